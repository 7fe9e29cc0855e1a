// The two ends of a circuit. A `carrier` is a connection to a relay; the circuit becomes a connection of `host`.
import type { Connection, Libp2p, MultiaddrConnection, Stream, Upgrader } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import type { NodeId } from '../../core/model/ids.ts'
import type { CircuitMessage } from './circuit-wire.ts'
import { exchangeOn, hopProtocol, statuses, stopProtocol } from './circuit-wire.ts'
import { connectionOf, duplexOf } from './duplex.ts'
import type { NetworkLimits } from './settings.ts'

export interface CircuitEnd {
  readonly upgrader: Upgrader
  readonly limits: Pick<NetworkLimits, 'circuitsPerPeerMax' | 'connectTimeoutMs' | 'handshakeTimeoutMs'>
}

const refusals: Readonly<Record<number, string>> = {
  [statuses.denied]: 'it does not relay for this node',
  [statuses.limitExceeded]: 'too many requests',
  [statuses.noReservation]: 'the peer is not connected to it',
  [statuses.connectionFailed]: 'the peer did not accept the connection',
}

/** Asks a relay whether it relays for this node. Rejects with the reason if not. */
export async function reserve(carrier: Connection, { limits }: Pick<CircuitEnd, 'limits'>): Promise<void> {
  const stream = await request(carrier, { type: 'reserve' }, limits)
  stream.abort(new Error('the reservation is made'))
}

/** Connects to a peer through a relay. */
export async function dialCircuit(carrier: Connection, peer: NodeId, end: CircuitEnd): Promise<Connection> {
  const raw = rawCircuit(await request(carrier, { type: 'connect', peer }, end.limits), carrier, peer)
  try {
    return await end.upgrader.upgradeOutbound(raw, {
      signal: AbortSignal.timeout(end.limits.handshakeTimeoutMs),
    })
  } catch (error) {
    raw.abort(error as Error)
    throw error
  }
}

/** Accepts the circuits that arrive on those connections of `carriers` for which `mayRelay` holds. */
export async function acceptCircuits(
  carriers: Libp2p,
  mayRelay: (carrier: Connection) => boolean,
  { upgrader, limits }: CircuitEnd,
): Promise<void> {
  const accept = async (stream: Stream, carrier: Connection): Promise<void> => {
    const signal = AbortSignal.timeout(limits.handshakeTimeoutMs)
    const stop = exchangeOn(stream, 'stop', signal)
    const message = await stop.read()
    if (message.type !== 'connect' || !mayRelay(carrier)) throw new Error('not a relay of this node')
    await stop.write({ type: 'status', status: statuses.ok })
    await upgrader.upgradeInbound(rawCircuit(stop.unwrap(), carrier, message.peer), { signal })
  }
  await carriers.handle(stopProtocol, accept, { maxInboundStreams: limits.circuitsPerPeerMax })
}

async function request(
  carrier: Connection,
  message: CircuitMessage,
  limits: CircuitEnd['limits'],
): Promise<Stream> {
  const signal = AbortSignal.timeout(limits.connectTimeoutMs)
  let stream: Stream | undefined
  try {
    stream = await carrier.newStream(hopProtocol, { signal, maxOutboundStreams: limits.circuitsPerPeerMax })
    const hop = exchangeOn(stream, 'hop', signal)
    await hop.write(message)
    const response = await hop.read()
    const status = response.type === 'status' ? response.status : statuses.unexpected
    if (status !== statuses.ok) throw new Error(refusals[status] ?? `it responded with status ${status}`)
    return hop.unwrap()
  } catch (error) {
    stream?.abort(error as Error)
    if ((error as Error).name === 'UnsupportedProtocolError')
      throw new Error('it does not relay', { cause: error })
    throw signal.aborted ? new Error('no response', { cause: error }) : error
  }
}

/** Its address contains no IP address: nothing can take the relay's for the peer's, or count it against the relay. */
function rawCircuit(stream: Stream, carrier: Connection, peer: NodeId): MultiaddrConnection {
  const remoteAddr = multiaddr(`/p2p/${carrier.remotePeer.toString()}/p2p-circuit/p2p/${peer}`)
  return connectionOf(duplexOf(stream), { remoteAddr, direction: stream.direction, log: stream.log })
}
