// Proves that every client of a server outside the cluster survives a link with 300 ms of round trip that resets a first
// connection, breaks in the middle of a transfer, and then stays down for a while. Each name also has an IPv6 address that
// the client cannot reach, as on most IPv4 networks.
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo, Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { WebSocketServer } from 'ws'
import { writeRelease } from '../../simulations/sequences/site/apps.ts'
import { S3Pool } from '../../src/adapters/backups/s3-client.ts'
import { getObject, putObject } from '../../src/adapters/backups/s3.ts'
import { labProgram } from '../../src/lab/programs.ts'
import { freePort } from '../../src/lab/vm/free-port.ts'
import { keyText } from '../../src/os/image/base/header.ts'
import { sha256 } from '../../src/system/sha256.ts'
import { tarBytes, tarEnd } from '../../src/system/tar.ts'
import { version } from '../../src/version.ts'
import { MockRegistry } from '../os/registry/mock.ts'
import { BadLink } from '../support/bad-link.ts'
import { startMinio, type TestBucket } from '../support/minio.ts'
import { createNetLab, type NetHost, type NetProcess } from '../support/netns.ts'
import { publisherKey, smallBase } from '../support/small-base.ts'
import { clients, hostOf, type Settings } from './bad-link/clients.ts'

const directory = mkdtempSync(join(tmpdir(), 'muster-bad-link-'))
const at = (name: string): string => join(directory, name)
const running = new AsyncDisposableStack()
const object = { signal: new AbortController().signal, sender: running.use(new S3Pool()) }

/** A release keeps the small one as one chunk. The large one has two parts in a bucket, and two chunks in a registry. */
const [small, large] = [randomBytes(60_000), randomBytes(6 * 2 ** 20)]
const moved: Record<string, Buffer> = { small, large }
const links = new Map<string, BadLink>()
let [bucket, registry, program] = [] as unknown as [TestBucket, MockRegistry, NetProcess]

/** What each upload must have stored. */
const uploads: Readonly<Record<string, () => Promise<Uint8Array | undefined>>> = {
  'etcd-upload': () =>
    buffer(getObject(bucket.target, { ...object, name: 'muster-c-e000-r000000000001-i.age' })),
  'volume-upload': () => buffer(getObject(bucket.target, { ...object, name: 'pack' })),
  'release-upload': () => buffer(getObject(bucket.target, { ...object, name: 'large.app' })),
  push: async () => registry.stored.get(`sha256:${sha256(large)}`),
}

/** Serves the files of all downloads with ranges, and returns its port. */
async function startWeb(): Promise<number> {
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=web
    -addext subjectAltName=DNS:${hostOf('*')} -keyout key.pem -out cert.pem`
  execFileSync('openssl', request.split(/\s+/), { cwd: directory, stdio: 'ignore' })
  const helm = tarBytes({ path: 'linux/helm', kind: 'file', mode: 0o755, content: small }, 0)
  moved['helm'] = gzipSync(Buffer.concat([helm, tarEnd]))
  moved['base'] = readFileSync(await smallBase(directory, { version }))
  const files: Record<string, string | Buffer> = {
    '/ping': '',
    '/keys': `ssh-ed25519 ${'A'.repeat(68)}\n`,
    '/config': 'hostname: a\n',
    '/small': small,
    '/k3s': small,
    '.txt': `${sha256(small)}  k3s\n`,
    '.tar.gz': moved['helm'],
    '.sha256sum': sha256(moved['helm']),
    '/base': moved['base'],
  }
  const tls = { key: readFileSync(at('key.pem')), cert: readFileSync(at('cert.pem')) }
  const server = createServer(tls, ({ url = '', headers }, response) => {
    const file = Buffer.from(Object.entries(files).find(([ending]) => url.endsWith(ending))![1])
    const from = Number(/\d+/.exec(headers.range ?? '')?.[0] ?? 0)
    const range = from > 0 && { 'content-range': `bytes ${from}-${file.length - 1}/${file.length}` }
    response.writeHead(range ? 206 : 200, { etag: '"1"', ...range }).end(file.subarray(from))
  })
  new WebSocketServer({ server }).on('connection', (socket) => socket.on('error', () => undefined))
  await once(running.use(server).listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

/** A socket stays in the network namespace in which it was opened, so this process can serve there. */
async function listenIn(host: NetHost, port: number): Promise<Server> {
  const code = `const server = require('node:net').createServer()
    server.listen(${port}, '0.0.0.0', () => process.send('', server, () => process.exit()))`
  const child = spawn('ip', ['netns', 'exec', host.name, process.execPath, '-e', code], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  })
  const [[, server]] = await Promise.all([once(child, 'message'), once(child, 'exit')])
  return server as Server
}

beforeAll(async () => {
  const lab = running.use(await createNetLab('muster-link', [{}, {}]))
  const [near, far] = [lab.host(0), lab.host(1)]
  const [node, line] = labProgram('delay-line')
  await far
    .spawn(node!, [line!, 'near', 'far', '150'])
    .until('the delay line', (text) => text === 'forwarding')
  far.ip('link', 'set', 'near', 'netns', near.name)
  for (const [host, device, address] of [
    [near, 'near', '192.0.2.1'],
    [far, 'far', '192.0.2.2'],
  ] as const) {
    host.ip('addr', 'add', `${address}/24`, 'dev', device)
    host.ip('link', 'set', device, 'up')
  }
  near.ip('route', 'add', '198.51.100.0/24', 'via', '192.0.2.2')
  far.ip('route', 'add', 'local', '198.51.100.0/24', 'dev', 'lo')

  bucket = running.use(await startMinio(`127.0.0.1:${await freePort()}`))
  registry = running.use(await MockRegistry.start())
  registry.put('', small)
  moved['release'] = readFileSync(await writeRelease(at('shop.app'), '1', small))
  for (const [name, content] of [
    ['volumes/one/small', small],
    ['shop.app', moved['release']],
  ] as const)
    await putObject(bucket.target, { ...object, name, content, bytes: content.length })
  const portOf = (host: string): number => Number(host.split(':').at(-1))
  const ports = {
    web: await startWeb(),
    bucket: portOf(bucket.target.endpoint),
    registry: portOf(registry.host),
  }

  const addresses = new Map(Object.keys(clients).map((name, index) => [`198.51.100.${index + 1}`, name]))
  near.setNames(
    [...addresses]
      .map(([address, name]) => `${address} ${hostOf(name)}\n2001:db8::1 ${hostOf(name)}\n`)
      .join(''),
  )
  for (const [name, { server, moves }] of Object.entries(clients)) {
    // A registry's first request has the whole blob, and is lost.
    const breaksAt =
      moves === undefined
        ? []
        : [...(name === 'push' ? [100_000] : []), Math.round(0.9 * moved[moves]!.length)]
    links.set(name, new BadLink(ports[server], { resetsFirst: true, breaksAt, outageMs: 1_500 }))
  }
  for (const port of [80, 443])
    running
      .use(await listenIn(far, port))
      .on('connection', (socket) => links.get(addresses.get(socket.localAddress!)!)!.carry(socket))
  running.defer(() => links.forEach((link) => link.close()))

  mkdirSync(at('cache'))
  for (const name of ['small', 'large']) writeFileSync(at(name), moved[name]!)
  const settings: Settings = {
    files: directory,
    cache: at('cache'),
    root: at('root'),
    bucket: bucket.target,
    publisher: keyText(publisherKey),
  }
  const words = [process.execPath, join(import.meta.dirname, 'bad-link/clients.ts'), JSON.stringify(settings)]
  program = near.spawn('env', ['-i', `SSL_CERT_FILE=${at('cert.pem')}`, `TMPDIR=${at('root')}`, ...words])
})

afterAll(async () => {
  await running.disposeAsync()
  rmSync(directory, { recursive: true })
})

it.each(Object.entries(clients))('%s survives the link', async (name, { moves }) => {
  type Result = { name?: string; sum?: string; error?: string }
  const { sum, error } = await program.until(
    name,
    (line) => (line as Result).name === name && (line as Result),
    120_000,
  )
  const link = links.get(name)!
  expect(error).toBeUndefined()
  expect(link.breaksAt).toEqual([])
  // It pauses during an outage.
  expect(link.connections).toBeLessThanOrEqual(10)
  expect(existsSync(at('root'))).toBe(false)
  if (moves === undefined) return
  const content = ['large', 'base'].includes(moves) ? moved[moves]! : small
  const stored = await uploads[name]?.()
  if (name !== 'named-base') expect(stored ? sha256(stored) : sum).toBe(sha256(content))
  // Starting again would take 1.9 times the file. An upload of one part has to.
  if (stored?.length !== small.length) expect(link.bytes).toBeLessThan(1.5 * moved[moves]!.length)
})

/** The files that send requests, and are no client of their own. */
const others: Readonly<Record<string, string>> = {
  'system/download.ts': 'shared by the downloads',
  'system/download-file.ts': 'shared by the downloads',
  'system/tunnel.ts': 'shared by all that use a proxy',
  'adapters/backups/s3-transport.ts': 'shared by the clients of a bucket',
  'os/registry/transport.ts': 'shared by the clients of a registry',
  'adapters/tun/process/client.ts': "the forwarder's socket",
  'api/call.ts': "the agent's socket",
  'adapters/k3s/etcd-snapshot.ts': 'the own node',
  'adapters/k3s/local-https.ts': 'the own cluster',
  'adapters/port-mapping/upnp.ts': 'the router on the LAN',
  'os/netboot/sealed-config.ts': 'a node on the LAN',
}

// test/architecture.spec.ts sees to it that nothing sends HTTP, or calls `fetch`, past these functions.
it('has every client', () => {
  const source = join(import.meta.dirname, '../../src')
  const calls =
    /(?<![.#]|function )\b(sendRequest|outboundAgent|openUrl|downloadFile|openWebSocket|new Connection)\(/
  const sends = new RegExp(`${calls.source}|/s3\\.ts'`)
  const found = globSync('**/*.ts', { cwd: source }).filter((path) =>
    sends.test(readFileSync(join(source, path), 'utf8')),
  )
  const covered = Object.values(clients).flatMap(({ covers }) => covers)
  expect(found.toSorted()).toEqual([...covered, ...Object.keys(others)].toSorted())
})
