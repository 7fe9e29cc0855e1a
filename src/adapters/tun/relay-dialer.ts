import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { connect, createServer } from 'node:net'
import type { Duplex } from 'node:stream'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import type { Environment } from '../../system/proxy.ts'
import type { RelayDialer } from './relay-pool.ts'

/**
 * Reaches relays over this machine's network. A member takes TCP on the number of its UDP port.
 *
 * @param environment has the proxy variables
 */
export const kernelDialer = (environment: Environment): RelayDialer => ({
  lookUp: async (host) => (await lookup(host, { all: true })).map(({ address }) => address),

  async connect(endpoints, signal) {
    const sockets = endpoints.map(({ host, port }) => connect({ host, port, noDelay: true }))
    let first: Socket | undefined
    try {
      first = await Promise.any(
        sockets.map((socket) => once(socket, 'connect', { signal }).then(() => socket)),
      )
      return first
    } catch (error) {
      const [cause] = (error as AggregateError).errors as readonly unknown[]
      throw signal.aborted || !(cause instanceof Error) ? new Error('no address answered') : cause
    } finally {
      for (const socket of sockets) if (socket !== first) socket.on('error', () => undefined).destroy()
    }
  },

  async open(relay, signal) {
    const { openWebSocket } = await import('../../system/web-socket.ts')
    return openWebSocket(relay, '/frames', { signal, environment })
  },
})

/** Takes the TCP connections of nodes that cannot use UDP. Returns a function that stops it. */
export function listenForStreams(
  port: number,
  onStream: (stream: Duplex, from: UdpEndpoint) => void,
  onError: (error: Error) => void,
): () => void {
  const server = createServer({ noDelay: true }, (socket) =>
    onStream(socket, {
      host: (socket.remoteAddress ?? '').replace(/^::ffff:/, ''),
      port: socket.remotePort ?? 0,
    }),
  )
  server.on('error', onError).listen(port).unref()
  return () => server.close()
}
