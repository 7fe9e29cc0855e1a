// Proves that downloads follow the proxy variables in their usual forms, wait as the server asks, and show its reason.
import { mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { fetchBytes } from '../../src/adapters/fetch.ts'
import { openMachine } from '../../src/os/boot/open.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { proxyOf } from '../../src/system/proxy.ts'
import { MockRegistry } from '../os/registry/mock.ts'

let server: MockRegistry
beforeEach(async () => void (server = await MockRegistry.start()))
afterEach(() => server[Symbol.asyncDispose]())

const get = async (login = '', say?: (line: string) => void): Promise<string> =>
  String(await fetchBytes(`http://${login}${server.host}/file`, 60_000, { say }))

it.each([
  [{ NO_PROXY: 'a.example b.example' }, 'b.example'],
  [{ NO_PROXY: 'a.example;*.b.example' }, 'x.b.example'],
  [{ NO_PROXY: '"a.example|b.example"' }, 'b.example'],
  [{ NO_PROXY: 'a.example', no_proxy: 'b.example' }, 'b.example'],
  [{ NO_PROXY: 'https://b.example/' }, 'b.example'],
  [{ NO_PROXY: 'b.example' }, 'b.example.'],
  [{ NO_PROXY: '192.168.*' }, '192.168.3.4'],
  [{ NO_PROXY: '10.*.*.*' }, '10.2.3.4'],
  [{ NO_PROXY: 'FD00:0::1' }, '[fd00::1]'],
])('takes %o as an exception for %s', (exceptions, host) => {
  const environment = { HTTPS_PROXY: 'proxy:3128', ...exceptions }
  expect(proxyOf(new URL(`https://${host}`), environment)).toBeUndefined()
  expect(proxyOf(new URL('https://192.0.2.1'), environment)).toBe('http://proxy:3128')
})

it.each([
  ['etc/muster/site.yaml', "k3s: { env: { HTTP_PROXY: 'URL' } }"],
  ['etc/default/muster', "http_proxy='URL'"],
])('downloads at boot through the proxy in %s, with a login that is not escaped', async (path, text) => {
  for (const name of ['HTTP_PROXY', 'http_proxy', 'NO_PROXY', 'no_proxy']) vi.stubEnv(name, undefined)
  using root = scratchDirectory(join(tmpdir(), 'muster-download-'))
  const login = String.raw`CORP\ann:a#b/c@d%`
  mkdirSync(dirname(join(root.path, path)), { recursive: true })
  writeFileSync(join(root.path, path), text.replace('URL', `http://${login}@${server.host}`))
  server.intercept = (_, response) => response.end()
  // The same server, by an address that is not exempt from proxies.
  const url = `http://${server.host.replace('127.0.0.1', '0.0.0.0')}/keys`
  await openMachine(root.path, () => undefined).fetch(url, 60_000)
  expect(server.requests).toMatchObject([{ url, headers: { 'proxy-authorization': `Basic ${btoa(login)}` } }])
})

it("downloads at boot from a server that k3s' proxy does not reach", async () => {
  for (const name of ['HTTP_PROXY', 'http_proxy', 'NO_PROXY', 'no_proxy']) vi.stubEnv(name, undefined)
  using root = scratchDirectory(join(tmpdir(), 'muster-download-'))
  await using proxy = await MockRegistry.start()
  proxy.intercept = (_, response) => response.writeHead(404).end()
  server.intercept = (_, response) => response.end('keys')
  mkdirSync(join(root.path, 'etc/muster'), { recursive: true })
  writeFileSync(join(root.path, 'etc/muster/site.yaml'), `k3s: { env: { HTTP_PROXY: '${proxy.host}' } }`)
  const url = `http://${server.host.replace('127.0.0.1', '0.0.0.0')}/keys`
  const machine = openMachine(root.path, () => undefined)
  expect(String(await machine.fetch(url, 60_000))).toBe('keys')
  server.intercept = proxy.intercept
  await expect(machine.fetch(url, 60_000)).rejects.toThrow('through the proxy')
})

it('downloads directly, and says so, if the proxy speaks SOCKS', async () => {
  server.intercept = (_, response) => response.end('text')
  const say = vi.fn<(line: string) => void>()
  const environment = { HTTP_PROXY: `socks5://${server.host}` }
  await fetchBytes(`http://${server.host.replace('127.0.0.1', '0.0.0.0')}/`, 60_000, { environment, say })
  expect(say).toHaveBeenCalledWith(expect.stringContaining('SOCKS'))
})

it('retries when the server asks it to, and says so', async () => {
  server.intercept = (_, response) =>
    response.writeHead(server.requests.length === 1 ? 429 : 200, { 'retry-after': '0' }).end('text')
  const say = vi.fn<(line: string) => void>()
  expect(await get('', say)).toBe('text')
  expect(say.mock.calls).toEqual([[`${server.host} returned HTTP 429 (text); retrying in 1 s`]])
})

it("reports a long wait, by the server's clock", async () => {
  const headers = {
    date: new Date(1e12).toUTCString(),
    'retry-after': new Date(1e12 + 600_000).toUTCString(),
  }
  server.intercept = (_, response) => response.writeHead(503, headers).end()
  await expect(get()).rejects.toThrow('it asks to retry in 600 s')
  expect(server.requests).toHaveLength(1)
})

it.each([
  'Blocked\u001B by policy\n',
  '{"message":"Blocked by policy"}',
  '<html><style>p{}</style><h1>Blocked</h1><p>by policy</p>',
  '<Error><Code>X</Code><Message>Blocked by policy</Message><Key>secret</Key></Error>',
])('shows the reason in %j', async (body) => {
  server.intercept = (_, response) => response.writeHead(403).end(body)
  await expect(get()).rejects.toThrow('HTTP 403 (Blocked by policy)')
})

it('sends the login of a URL to its own server only, and decompresses', async () => {
  await using storage = await MockRegistry.start()
  storage.intercept = (_, response) =>
    response.writeHead(200, { 'content-encoding': 'gzip' }).end(gzipSync('text'))
  server.intercept = (_, response) => response.writeHead(302, { location: `http://${storage.host}/` }).end()
  expect(await get('me:secret@')).toBe('text')
  const logins = [server, storage].map(({ requests }) => requests[0]!.headers.authorization)
  expect(logins).toEqual([`Basic ${btoa('me:secret')}`, undefined])
})

it.each([
  ['a strong ETag', { etag: '"1"' }, 'abcd', 'bytes=2-', 'abcd'],
  ['a weak ETag', { etag: 'W/"1"' }, 'abcd', undefined, 'abcd'],
  ['no validator, and another file', {}, 'ABCD', undefined, 'has changed'],
  ['a shorter file', { etag: '"1"' }, 'a', 'bytes=2-', 'has changed'],
])(
  'continues a broken body from a server that ignores ranges, with %s',
  async (_name, headers, later, range, result) => {
    server.intercept = (_, response) =>
      server.requests.length > 1
        ? response.end(later)
        : response
            .writeHead(200, { ...headers, 'content-length': 4 })
            .write('ab', () => response.socket?.end()) || true
    expect(await get().catch(String)).toContain(result)
    expect(server.requests[1]!.headers.range).toBe(range)
  },
)

it.each([
  ['begins earlier', 206, (from: number) => [from - 1, 6]],
  ['ends earlier', 206, (from: number) => [from, from + 1]],
  ['has status 200', 200, (from: number) => [from, 6]],
])('continues a broken body with a range that %s', async (_, status, rangeFrom) => {
  server.intercept = ({ headers: { range } }, response) => {
    if (range === undefined)
      return (
        response
          .writeHead(200, { etag: '"1"', 'content-length': 6 })
          .write('ab', () => response.socket?.end()) || true
      )
    const [from, end] = rangeFrom(Number(/\d+/.exec(range)![0]))
    return response
      .writeHead(status, { 'content-range': `bytes ${from}-${end! - 1}/6` })
      .end('abcdef'.slice(from, end))
  }
  expect(await get()).toBe('abcdef')
})

it('reads a data URL', async () => {
  expect(String(await fetchBytes('data:,a%20b', 60_000))).toBe('a b')
})
