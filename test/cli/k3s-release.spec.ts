// Proves that a version of k3s is downloaded once, and that nothing stays whose checksum is wrong. The releases are on a
// server of this test.
import { createHash } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { type K3sAsset, k3sFile } from '../../src/cli/k3s-release.ts'

const program = Buffer.from('#!/bin/sh\necho k3s\n')
const sum = createHash('sha256').update(program).digest('hex')

let directory: string
let server: Server
let files: Record<string, string | Buffer>
let asked: string[]
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'muster-k3s-'))
  asked = []
  files = {
    '/v1.36.3%2Bk3s1/sha256sum-amd64.txt': `00ff  k3s-airgap-images-amd64.tar\n${sum}  k3s\n`,
    '/v1.36.3%2Bk3s1/k3s': program,
  }
  server = createServer((request, response) => {
    const { url = '' } = request
    asked.push(url)
    response.writeHead(files[url] === undefined ? 404 : 200).end(files[url])
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
})
afterEach(() => {
  server.close()
  rmSync(directory, { recursive: true, force: true })
})

async function get(wanted: string, file: K3sAsset = 'program'): Promise<{ path: string; said: string }> {
  const stderr = new PassThrough()
  const environment = {
    XDG_CACHE_HOME: directory,
    MUSTER_K3S_RELEASES: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  }
  const terminal = { stdin: new PassThrough(), stdout: new PassThrough(), stderr, environment }
  const path = await k3sFile(wanted, file, { terminal, signal: new AbortController().signal }, 'x64')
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
