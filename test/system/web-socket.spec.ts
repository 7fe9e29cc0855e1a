// Proves that byte streams cross TLS, WebSocket and an HTTP proxy unchanged, and that failures say which step failed.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { describe, expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { selfSigned } from '../../src/adapters/k3s/self-signed.ts'
import { openWebSocket, serveWebSockets, webSocketMessageBytesMax } from '../../src/system/web-socket.ts'

const host = '127.0.0.1'
const { certificate: cert, key } = await selfSigned('test', new Date())
const direct = { signal: new AbortController().signal, environment: {} }

async function echoServer(limits: { handshakeTimeoutMs?: number; pendingPerHostMax?: number } = {}) {
  const server = await serveWebSockets({
    listen: { host, port: 0 },
    tls: { cert, key },
    paths: { '/echo': (stream) => void stream.pipe(stream) },
    connectionsMax: 16,
    pendingPerHostMax: 8,
    handshakeTimeoutMs: 600_000,
    ...limits,
  })
  onTestFinished(() => server.stop())
  return server
}

/** A proxy that wants a password, and sends every tunnel to `port`. */
async function proxyTo(port: number): Promise<string> {
  const proxy = createServer().on('connect', ({ headers }, socket: Duplex) => {
    if (headers['proxy-authorization'] !== `Basic ${btoa('ann:p@ss')}`)
      return void socket.end('HTTP/1.1 407 Proxy Authentication Required\r\n\r\n')
    socket.on('error', () => undefined).write('HTTP/1.1 200 OK\r\n\r\n')
    socket.pipe(connect(port, host).on('error', () => undefined)).pipe(socket)
  })
  await once(proxy.listen(0, host), 'listening')
  onTestFinished(() => void proxy.close())
  return `${host}:${(proxy.address() as AddressInfo).port}`
}

async function echoes(stream: Duplex, bytes: Buffer): Promise<boolean> {
  stream.write(bytes)
  let received = Buffer.alloc(0)
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    received = Buffer.concat([received, chunk])
    if (received.length >= bytes.length) break
  }
  return received.equals(bytes)
}

describe('a WebSocket stream', () => {
  it('carries writes that are longer than a message', async () => {
    const { port } = await echoServer()
    const stream = await openWebSocket({ host, port }, '/echo', direct)
    expect(await echoes(stream, randomBytes(3 * webSocketMessageBytesMax + 1))).toBe(true)
  })

  it('goes through HTTPS_PROXY with its credentials, and never shows them', async () => {
    const proxy = await proxyTo((await echoServer()).port)
    const open = (login: string): Promise<Duplex> =>
      openWebSocket({ host: 'relay.invalid', port: 443 }, '/echo', {
        ...direct,
        environment: { HTTPS_PROXY: `http://${login}@${proxy}` },
      })
    expect(await echoes(await open('ann:p%40ss'), randomBytes(100))).toBe(true)
    await expect(open('ann:wrong')).rejects.toThrow(
      `proxy ${proxy}: it responded to CONNECT relay.invalid:443 with 407 Proxy Authentication Required`,
    )
  })

  it('closes when the server stops, and says why it cannot be opened', async () => {
    const server = await echoServer()
    const address = { host, port: server.port }
    await expect(openWebSocket(address, '/other', direct)).rejects.toThrow(/WebSocket to .* 404/)
    await expect(openWebSocket(address, '/echo', { signal: AbortSignal.abort() })).rejects.toThrow(
      'no response',
    )
    const closed = once(await openWebSocket(address, '/echo', direct), 'close')
    await server.stop()
    await closed
    await expect(openWebSocket(address, '/echo', direct)).rejects.toThrow('connection refused')
  })
})

describe('the WebSocket server', () => {
  it('ends a connection that sends too long a message', async () => {
    const { port } = await echoServer()
    const client = new WebSocket(`wss://${host}:${port}/echo`, { rejectUnauthorized: false })
    await once(client, 'open')
    client.send(Buffer.alloc(webSocketMessageBytesMax + 1))
    const event = await Promise.race(['close', 'message'].map((name) => once(client, name).then(() => name)))
    expect(event).toBe('close')
  })

  it('ends handshakes that take too long, or of which an address has too many', async () => {
    await once(connect((await echoServer({ handshakeTimeoutMs: 20 })).port, host), 'close')
    const { port } = await echoServer({ pendingPerHostMax: 1 })
    await once(connect(port, host), 'connect')
    await expect(openWebSocket({ host, port }, '/echo', direct)).rejects.toThrow('WebSocket to')
  })
})

it("shows a proxy's reason, and leaves it alone for as long as it asks", async () => {
  let requests = 0
  await using proxy = createServer().on('connect', (_, client) => {
    requests++
    client.resume().end('HTTP/1.1 503 Busy\r\nRetry-After: 300\r\nX-Squid-Error: ERR_DNS_FAIL\r\n\r\n')
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const options = {
    ...direct,
    environment: { HTTPS_PROXY: `127.0.0.1:${(proxy.address() as AddressInfo).port}` },
  }
  for (const path of ['/one', '/two'])
    await expect(openWebSocket({ host: 'busy.invalid', port: 443 }, path, options)).rejects.toThrow(
      '503 Busy (ERR_DNS_FAIL)',
    )
  expect(requests).toBe(1)
})
