// Proves that a version of k3s is downloaded once, and that nothing stays whose checksum is wrong. The releases are on a
// server of this test.
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { globSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs'
import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { PassThrough } from 'node:stream'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { type K3sAsset, k3sFile } from '../../src/cli/k3s-release.ts'

const program = Buffer.from('#!/bin/sh\necho k3s\n')
const sum = createHash('sha256').update(program).digest('hex')

let directory: string
let server: Server
let files: Record<string, string | Buffer>
let asked: string[]
let offsets: number[]
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'muster-k3s-'))
  asked = []
  offsets = []
  files = {
    '/v1.36.3%2Bk3s1/sha256sum-amd64.txt': `00ff  k3s-airgap-images-amd64.tar\n${sum}  k3s\n`,
    '/v1.36.3%2Bk3s1/k3s': program,
  }
  server = createServer((request, response) => {
    const { url = '' } = request
    asked.push(url)
    const from = Number(/\d+/.exec(request.headers.range ?? '')?.[0] ?? 0)
    offsets.push(from)
    if (from >= program.length) response.writeHead(416).end()
    else if (from > 0)
      response.writeHead(206, { 'content-range': `bytes ${from}-` }).end(program.subarray(from))
    else response.writeHead(files[url] === undefined ? 404 : 200).end(files[url])
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
})
afterEach(() => {
  server.close()
  rmSync(directory, { recursive: true, force: true })
})

async function get(
  wanted: string,
  file: K3sAsset = 'program',
  signal = new AbortController().signal,
): Promise<{ path: string; said: string }> {
  const stderr = new PassThrough()
  const environment = {
    XDG_CACHE_HOME: directory,
    MUSTER_K3S_RELEASES: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  }
  const terminal = { stdin: new PassThrough(), stdout: new PassThrough(), stderr, environment }
  const path = await k3sFile(wanted, file, { terminal, signal }, 'x64')
  return { path, said: String(stderr.read() ?? '') }
}

it.each(['v1.36.3', 'v1.36.3+k3s1'])('downloads %s once', async (version) => {
  const first = await get(version)
  expect(readFileSync(first.path)).toEqual(program)
  expect(statSync(first.path).mode & 0o111).toBe(0o111)
  expect(first.said).toContain('downloading k3s from release v1.36.3+k3s1')
  const count = asked.length
  expect((await get(version)).path).toBe(first.path)
  expect(asked).toHaveLength(count)
})

it.each([
  ['continues', program.subarray(0, 9), [9]],
  ['replaces a damaged', Buffer.from('other'), [5, 0]],
  ['replaces too long a', Buffer.alloc(99), [99, 0]],
])('%s part that an earlier command has left', async (_, part, expected) => {
  const [serve] = server.listeners('request') as RequestListener[]
  const outage = new AbortController()
  server.removeAllListeners('request').on('request', (request, response) => {
    if (outage.signal.aborted || !request.url!.endsWith('/k3s')) serve!(request, response)
    else if (request.headers.range !== undefined) outage.abort()
    else
      response
        .writeHead(200, { etag: '"1"', 'content-length': 100 })
        .write(part, () => response.socket?.end())
  })
  await expect(get('v1.36.3', 'program', outage.signal)).rejects.toMatchObject({ code: 'ERR_K3S_RELEASE' })
  // That command was another process, which has ended.
  const [left = ''] = globSync(`${directory}/**/.k3s*`)
  renameSync(left, left.replace(/\d+$/, String(spawnSync('sh', ['-c', '']).pid)))
  const { path } = await get('v1.36.3')
  expect(readFileSync(path)).toEqual(program)
  expect(offsets.slice(2)).toEqual(expected)
  expect(readdirSync(dirname(path))).toEqual(['k3s'])
})

it('leaves a path as it is', async () => {
  expect((await get('/usr/local/bin/k3s')).path).toBe('/usr/local/bin/k3s')
  expect(asked).toEqual([])
})

it.each([
  ['a wrong checksum', 'v1.36.3', { '/v1.36.3%2Bk3s1/k3s': 'other' }, 'the checksum of k3s is'],
  ['a release that does not exist', 'v1.99.0', {}, 'returned HTTP 404'],
  [
    'a release without the checksum',
    'v1.36.3',
    { '/v1.36.3%2Bk3s1/sha256sum-amd64.txt': '' },
    'no checksum for k3s',
  ],
])('refuses %s, and keeps nothing', async (_, version, change, reason) => {
  Object.assign(files, change)
  const error = await get(version).catch((thrown: unknown) => thrown as Error)
  expect(error).toMatchObject({ code: 'ERR_K3S_RELEASE', message: expect.stringContaining(reason) })
  const left = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) =>
    entry.isFile(),
  )
  expect(left).toEqual([])
})
