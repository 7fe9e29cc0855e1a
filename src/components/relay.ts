import { randomBytes } from 'node:crypto'
import { createSecureContext } from 'node:tls'
import { selfSigned } from '../adapters/k3s/self-signed.ts'
import { linkPath } from '../adapters/libp2p/relay-protocol.ts'
import { startLinkRelay } from '../adapters/libp2p/relay-server.ts'
import type { Logger } from '../adapters/log.ts'
import { bindClamped } from '../adapters/tun/clamped-socket.ts'
import { startFrameRelay } from '../adapters/tun/frame-relay.ts'
import { errorText, MusterError } from '../errors/index.ts'
import { serveWebSockets } from '../system/web-socket.ts'

export { createLogger } from '../adapters/log.ts'
export type { LogFormat } from '../adapters/log.ts'

/** A node has up to two: one for links, and one for frames. */
const connectionsMax = 8_192

/** All machines behind a NAT may start together. */
const pendingPerHostMax = 128
const handshakeTimeoutMs = 15_000

export interface RelayInit {
  readonly port: number
  /** One for each network. */
  readonly relayKeys: readonly Uint8Array[]
  /** For each sender. */
  readonly bytesPerSecond: number
  /** In PEM. Undefined: a self-signed certificate. */
  readonly tls: { readonly cert: string; readonly key: string } | undefined
  /** Servers of the public DHT, in which the relay advertises itself. Undefined: it does not. */
  readonly dhtBootstrap?: readonly string[] | undefined
  readonly logger: Logger
}

/** The composition root of `muster relay`. Throws ERR_RELAY_PORT and ERR_PORT_IN_USE. */
export async function startRelay(init: RelayInit): Promise<{ stop(): Promise<void> }> {
  const { port, relayKeys, bytesPerSecond, logger } = init
  const tls = await certificateOf(init)
  const running = new AsyncDisposableStack()
  try {
    const links = await startLinkRelay({ relayKeys, bytesPerSecond, logger })
    running.defer(() => links.stop())
    const frames = await startFrameRelay({ port, relayKeys, bytesPerSecond })
    running.defer(() => frames.stop())
    const server = await serveWebSockets({
      listen: { fd: bindClamped(port) },
      tls,
      paths: {
        [linkPath]: (stream, from) => links.accept(stream, from),
        '/frames': (stream, from) => frames.accept(stream, from),
      },
      connectionsMax,
      pendingPerHostMax,
      handshakeTimeoutMs,
    })
    running.defer(() => server.stop())
    if (init.dhtBootstrap !== undefined) {
      const { PublicDht } = await import('../adapters/libp2p/public-dht.ts')
      const dht = new PublicDht({
        relayKeys,
        bootstrap: init.dhtBootstrap,
        secret: randomBytes(32),
        owner: 'relay',
        addresses: () => ({ known: [], guessedPort: port }),
        logger,
      })
      running.defer(() => dht.stop())
    }
  } catch (error) {
    await running.disposeAsync()
    throw startFailure(error, port)
  }
  return { stop: () => running.disposeAsync() }
}

async function certificateOf({ tls }: RelayInit): Promise<{ readonly cert: string; readonly key: string }> {
  if (tls === undefined) {
    const { certificate, key } = await selfSigned('muster-relay', new Date())
    return { cert: certificate, key }
  }
  try {
    createSecureContext(tls)
    return tls
  } catch (error) {
    const detail = `--tls-cert and --tls-key are not a certificate and its key in PEM (${errorText(error)})`
    throw new MusterError('ERR_USAGE', { detail }, { cause: error })
  }
}

function startFailure(error: unknown, port: number): unknown {
  const { code } = error as NodeJS.ErrnoException
  if (code === 'EADDRINUSE')
    return new MusterError('ERR_PORT_IN_USE', { address: `port ${port}` }, { cause: error })
  return String(error).includes('EACCES')
    ? new MusterError('ERR_RELAY_PORT', { port }, { cause: error })
    : error
}
