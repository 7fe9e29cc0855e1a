// Proves what `muster fleet status` believes of the files at an off-site target.
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { StatusReader } from '../../../src/components/fleet.ts'
import { newSecret, tokenOf, tokenPrimitives } from '../../../src/components/keys.ts'
import { rotated } from '../../../src/core/token/key-schedule.ts'
import { formatToken } from '../../../src/core/token/text.ts'
import { muster } from '../../cli/fake-agent.ts'
import { PaperFleet, type PaperSite, releaseWith } from '../../support/fleet.ts'

let fleet: PaperFleet
let berlin: PaperSite

const run = async (...words: readonly string[]): Promise<string> => {
  const { code, stdout, stderr } = await muster(['fleet', ...words, '--file', fleet.file])
  return `${code} ${stdout}${stderr}`
}
const store = (content: string | Buffer): void => writeFileSync(berlin.path, content)

beforeEach(async () => {
  fleet = new PaperFleet()
  berlin = fleet.site('berlin')
  await run('add', berlin.config, '--channel', 'canary')
})
afterEach(() => fleet[Symbol.dispose]())

it('shows versions and the age of the backup, and a site without a status until it is removed', async () => {
  berlin.report({ addedLater: true } as object)
  await run('add', fleet.site('oslo').config)
  expect(await run('status')).toMatch(
    /^3 .*\noslo +silent .*has no status.\nberlin +healthy +canary +3\/3 +image 1.4.0, shop 2.1.0 +12m /,
  )
  expect(await run('dashboard')).toMatch(
    /oslo +Silent: .*\n.*berlin +3\/3 +image 1.4.0, shop 2.1.0 +12m ago +Healthy/,
  )
  await run('remove', 'oslo')
  expect(await run('status')).toMatch(/^0 [^]*1 site: 1 healthy/)
})

it.each<[string, () => void, RegExp]>([
  ["another site's", () => store(fleet.site('oslo').signed()), /invalid .*not signed/],
  ['an edited', () => store(String(berlin.signed()).replace('7200000', '9200000')), /invalid .*not signed/],
  ['a truncated', () => store(berlin.signed().subarray(0, 300)), /invalid .*malformed/],
  ['a huge', () => store(Buffer.alloc(600_000)), /invalid .*larger than 512 KiB/],
  ['a never expiring', () => berlin.report({ intervalMs: 1e12 }), /invalid .*malformed/],
  ['a future', () => berlin.report({ timeMs: Date.now() + 600_000 }), /invalid .*in the future/],
  ['an old', () => berlin.report({ timeMs: Date.now() - 960_000 }), /silent .*is 16m\d+s old/],
])('does not trust %s status, and recovers with the next', async (_, write, shown) => {
  write()
  expect(await run('status')).toMatch(shown)
  berlin.report()
  expect(await run('status')).toMatch(/^0 /)
})

it('notices a replayed status that has not expired yet', async () => {
  berlin.report()
  await run('status')
  berlin.report({ timeMs: Date.now() - 60_000 })
  for (const _ of [1, 2]) expect(await run('status')).toMatch(/invalid .*older than one that was read before/)
})

it('prints no control character of a site', async () => {
  const text = '\u001B]0;x\u0007\u009B2J\u202E\nend'
  berlin.report({
    releases: [releaseWith({ versions: [text] })],
    problems: [{ name: 'DiskFull', severity: 'critical', node: text, message: text, hint: text }],
  })
  const shown = await run('status')
  expect(shown).toContain('DiskFull ( ]0;x 2J end)')
  expect(shown.replaceAll('\n', '')).not.toMatch(/[\p{Cc}\p{Cf}]/u)
})

it('names a channel that the fleet file lacks', async () => {
  berlin.report({ releases: [releaseWith({ channel: 'oci:example.com/os:beta' })] })
  expect(await run('status')).toMatch(/degraded .*os:beta, which the fleet file does not list/)
})

it('trusts only the new token of a site that was added again', async () => {
  const token = formatToken(rotated(tokenOf(berlin.token), newSecret(), tokenPrimitives), tokenPrimitives)
  const renewed = fleet.site('berlin', undefined, token)
  expect(await run('add', renewed.config)).toContain('berlin, on canary')
  renewed.report()
  expect(await run('status')).toMatch(/^0 /)
  berlin.report()
  expect(await run('status')).toContain('not signed')
})

it('takes a site folder, and none of its secrets', async () => {
  const s3 = {
    endpoint: 'http://127.0.0.1:1',
    bucket: 'all',
    access_key_id: 'hunter1',
    secret_access_key: 'hunter2',
    proxy: 'http://a:hunter3@127.0.0.1:1',
  }
  fleet.site('site', { s3 })
  writeFileSync(join(fleet.directory, 'muster-site.json'), '{"name":"lisbon"}')
  expect(await run('add', fleet.directory)).toContain('lists lisbon')
  expect(readFileSync(fleet.file, 'utf8')).not.toMatch(/hunter|muster\d-/)
  expect(await run('status')).toContain('ERR_FLEET_CREDENTIALS')
})

it('refuses sites that it could not tell apart, show or read', async () => {
  expect(await run('add', berlin.config, '--name', 'twin')).toContain('cannot share one token')
  expect(await run('add', berlin.config, '--name', '\u001B[2J')).toMatch(/^2 /)
  expect(await run('add', fleet.site('berlin').config)).toContain('cannot both be named berlin')
  expect(await run('add', fleet.site('oslo', {}).config)).toContain('no off-site target')
  expect(await run('add', fleet.site('oslo', { directory: '/mnt', status: false }).config)).toContain(
    'is false',
  )
  expect(await run('add', fleet.site('oslo', { directory: '/mnt', status_interval: '2h' }).config)).toContain(
    'has errors',
  )
  expect(await run('remove', 'oslo')).toContain('has no site named oslo')
})

it('stops asking an endpoint that keeps failing', async () => {
  let requests = 0
  const garble = (socket: Socket): void => void (requests++, socket.end('no HTTP\r\n').resume())
  await using server = createServer(garble).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const target = { endpoint, region: 'r', bucket: 'b', prefix: '', accessKeyId: 'a', secretAccessKey: 's' }
  using reader = new StatusReader(100, {}, new AbortController().signal)
  for (let site = 0; site < 40; site++)
    await expect(reader.fromBucket(target, 'status')).rejects.toThrow('127.0.0.1')
  expect(requests).toBe(32)
})

it('reads a status again after its connections were reset for a moment', async () => {
  let until: number | undefined
  const serve = (socket: Socket): void =>
    void socket.once('data', () =>
      Date.now() < (until ??= Date.now() + 400)
        ? socket.resetAndDestroy()
        : socket.end('HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok'),
    )
  await using server = createServer(serve).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const target = { endpoint, region: 'r', bucket: 'b', prefix: '', accessKeyId: 'a', secretAccessKey: 's' }
  using reader = new StatusReader(100, {}, new AbortController().signal)
  expect(String(await reader.fromBucket(target, 'status'))).toBe('ok')
})
