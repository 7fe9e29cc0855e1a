// Byte streams over WebSocket and TLS, which pass firewalls and proxies that allow only HTTPS. Import this file lazily.
import type { IncomingMessage } from 'node:http'
import { createServer } from 'node:https'
import { connect, isIP, isIPv6 } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { connect as connectTls } from 'node:tls'
import { WebSocket, WebSocketServer } from 'ws'
import type { Environment } from './proxy.ts'
import { proxyOf } from './proxy.ts'
import { bodyStart, reasonIn, Refusal } from './refusal.ts'
import { connected, step, tunnel } from './tunnel.ts'

export interface HostAndPort {
  readonly host: string
  readonly port: number
}

/** Longer writes are split, and a longer message ends the connection. */
export const webSocketMessageBytesMax = 256 * 1_024

const socketOptions = { maxPayload: webSocketMessageBytesMax, perMessageDeflate: false } as const

/** A site may depend on its relay, so a longer `Retry-After` is cut to this. */
const holdMsMax = 300_000

/** The refusal of each server whose `Retry-After` has not passed. Callers retry at their own pace. */
const held = new Map<string, Error>()

export interface OpenOptions {
  /** Ends the attempt. It has no effect on the open stream. */
  readonly signal: AbortSignal
  /** Has HTTPS_PROXY and NO_PROXY. Default: that of this process. */
  readonly environment?: Environment
}

/**
 * Opens a byte stream to `wss://HOST:PORT/PATH`. The certificate is not checked: the caller must authenticate the other
 * end and protect what it sends. Rejects with an error whose message says which step failed.
 */
export async function openWebSocket(
  server: HostAndPort,
  path: string,
  options: OpenOptions,
): Promise<Duplex> {
  const name = `${server.host} ${server.port}`
  const refusal = held.get(name)
  if (refusal !== undefined) throw refusal
  return openOnce(server, path, options).catch((error: unknown) => {
    if (error instanceof Error && error.cause instanceof Refusal && error.cause.afterMs) {
      held.set(name, error)
      setTimeout(() => held.delete(name), Math.min(error.cause.afterMs, holdMsMax)).unref()
    }
    throw error
  })
}

async function openOnce(
  { host, port }: HostAndPort,
  path: string,
  { signal, environment = process.env }: OpenOptions,
): Promise<Duplex> {
  const authority = `${isIPv6(host) ? `[${host}]` : host}:${port}`
  const proxy = proxyOf(new URL(`https://${authority}`), environment)
  const socket =
    proxy === undefined
      ? await connected(connect({ host, port }), authority, signal)
      : await tunnel(proxy, authority, signal)
  socket.setNoDelay(true)
  const servername = isIP(host) === 0 ? { servername: host } : {}
  const webSocket = new WebSocket(`wss://${authority}${path}`, {
    ...socketOptions,
    createConnection: () => connectTls({ socket, rejectUnauthorized: false, ...servername }),
    // Masks keep scripts in browsers from choosing the bytes that a proxy sees. Zeros save a pass over all data.
    generateMask: (mask) => void mask.fill(0),
  })
  return step(socket, `WebSocket to ${authority}`, signal, (resolve, reject) => {
    webSocket.on('error', reject)
    webSocket.once('unexpected-response', (_request, response) => {
      void bodyStart(response).then((body) =>
        reject(new Refusal(`it responded with ${response.statusCode}${reasonIn(body)}`, response)),
      )
    })
    webSocket.once('open', () => resolve(streamOf(webSocket)))
  })
}

/** The stream has no half-closed state. Its errors need no listener: `close` always follows. */
function streamOf(webSocket: WebSocket): Duplex {
  const send = (bytes: Buffer, done: (error?: Error) => void): void => {
    let at = 0
    for (; bytes.length - at > webSocketMessageBytesMax; at += webSocketMessageBytesMax)
      webSocket.send(bytes.subarray(at, at + webSocketMessageBytesMax))
    webSocket.send(bytes.subarray(at), done)
  }
  const stream = new Duplex({
    allowHalfOpen: false,
    read: () => webSocket.resume(),
    write: (chunk: Buffer, _encoding, done) => send(chunk, done),
    writev: (chunks, done) => send(Buffer.concat(chunks.map(({ chunk }) => chunk as Buffer)), done),
    final: (done) => {
      webSocket.close()
      done()
    },
    destroy: (error, done) => {
      webSocket.terminate()
      done(error)
    },
  })
  webSocket.on('message', (data: Buffer) => stream.push(data) || webSocket.pause())
  webSocket.on('error', (error) => stream.destroy(error))
  webSocket.on('close', () => (stream.readableLength === 0 ? stream.destroy() : stream.push(null)))
  return stream.on('error', () => undefined)
}

export interface WebSocketServerInit {
  /** An address, or a bound socket. Port 0 takes any free one. */
  readonly listen: HostAndPort | { readonly fd: number }
  /** In PEM. */
  readonly tls: { readonly cert: string; readonly key: string }
  /** What takes the streams of each path. */
  readonly paths: Readonly<Record<string, (stream: Duplex, from: HostAndPort) => void>>
  readonly connectionsMax: number
  /** Connections of one address that have not become a WebSocket yet. */
  readonly pendingPerHostMax: number
  /** From the first byte to an open WebSocket. */
  readonly handshakeTimeoutMs: number
}

/** Serves WebSockets over TLS, and answers every other request with 404. Rejects with the error of `listen`. */
export async function serveWebSockets(
  init: WebSocketServerInit,
): Promise<{ readonly port: number; stop(): Promise<void> }> {
  const webSockets = new WebSocketServer({ ...socketOptions, noServer: true, clientTracking: false })
  const server = createServer({ ...init.tls, noDelay: true }, (_request, response) =>
    response.writeHead(404, { connection: 'close' }).end(),
  )
  server.maxConnections = init.connectionsMax
  const sockets = new Set<Socket>()
  /** The deadline of each handshake, by remote host and port. */
  const pending = new Map<string, Map<number, NodeJS.Timeout>>()
  const settle = ({ host, port }: HostAndPort): void => {
    clearTimeout(pending.get(host)?.get(port))
    pending.get(host)?.delete(port)
    if (pending.get(host)?.size === 0) pending.delete(host)
  }
  server.on('connection', (socket: Socket) => {
    const from = remoteOf(socket)
    const ofHost = pending.get(from.host) ?? new Map<number, NodeJS.Timeout>()
    if (ofHost.size >= init.pendingPerHostMax) return void socket.destroy()
    const deadline = setTimeout(() => socket.destroy(), init.handshakeTimeoutMs)
    pending.set(from.host, ofHost.set(from.port, deadline))
    sockets.add(socket)
    socket.once('close', () => {
      sockets.delete(socket)
      settle(from)
    })
  })
  server.on('upgrade', (message: IncomingMessage, socket: Duplex, head: Buffer) => {
    const path = message.url ?? ''
    const accept = Object.hasOwn(init.paths, path) ? init.paths[path] : undefined
    if (accept === undefined)
      return void socket.on('error', () => undefined).end('HTTP/1.1 404 Not Found\r\n\r\n')
    const from = remoteOf(message.socket)
    webSockets.handleUpgrade(message, socket, head, (webSocket) => {
      settle(from)
      accept(streamOf(webSocket), from)
    })
  })
  await new Promise<void>((resolve, reject) => {
    server.on('error', reject).listen(init.listen, resolve)
  })
  return {
    port: (server.address() as AddressInfo).port,
    stop: async () => {
      const closed = new Promise((resolve) => server.close(resolve))
      for (const socket of sockets) socket.destroy()
      await closed
    },
  }
}

function remoteOf({ remoteAddress = '', remotePort = 0 }: Socket): HostAndPort {
  return { host: remoteAddress.replace(/^::ffff:(?=\d+\.)/, ''), port: remotePort }
}
