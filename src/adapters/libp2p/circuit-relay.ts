import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Connection, Libp2p, Stream } from '@libp2p/interface'
import type { NodeId } from '../../core/model/ids.ts'
import { TokenBuckets } from '../../core/model/token-bucket.ts'
import type { CircuitExchange } from './circuit-wire.ts'
import { exchangeOn, hopProtocol, statuses, stopProtocol } from './circuit-wire.ts'
import { duplexOf } from './duplex.ts'
import type { NetworkLimits } from './settings.ts'

/** Bytes are counted and passed on in slices of at most this size. */
const sliceBytes = 16 * 1_024

/** How often a sender that is over its limit is looked at again. */
const throttleMs = 20

export interface CircuitRelayInit {
  /** Whether the peer of this connection may use the relay. */
  readonly maySend: (connection: Connection) => boolean
  /** The connection on which a destination is reached; undefined if it is not connected or not allowed. */
  readonly connectionTo: (peer: NodeId) => Connection | undefined
  /** For each sender, on all its circuits together. A faster one is slowed down. */
  readonly bytesPerSecond: number
  readonly limits: Pick<NetworkLimits, 'circuitsPerPeerMax' | 'circuitsPerSecondMax' | 'handshakeTimeoutMs'>
}

/**
 * The relay's side of circuits: joins a stream of one peer to a stream of another. The two encrypt what passes. A
 * reservation lasts as long as the connection, so it needs neither state nor a clock.
 */
export class CircuitRelay {
  readonly #init: CircuitRelayInit
  readonly #bytes: TokenBuckets
  readonly #requests: TokenBuckets

  constructor(init: CircuitRelayInit) {
    this.#init = init
    const { bytesPerSecond, limits } = init
    this.#bytes = new TokenBuckets(bytesPerSecond, Math.max(sliceBytes, bytesPerSecond / 4))
    this.#requests = new TokenBuckets(limits.circuitsPerSecondMax, limits.circuitsPerPeerMax)
  }

  async start(libp2p: Libp2p): Promise<void> {
    await libp2p.handle(hopProtocol, (stream, connection) => this.#answer(stream, connection), {
      maxInboundStreams: this.#init.limits.circuitsPerPeerMax,
    })
  }

  /** libp2p resets the stream if this rejects. */
  async #answer(stream: Stream, connection: Connection): Promise<void> {
    const signal = AbortSignal.timeout(this.#init.limits.handshakeTimeoutMs)
    const hop = exchangeOn(stream, 'hop', signal)
    const status = await this.#handle(hop, connection, signal)
    if (status === undefined) return
    await hop.write({ type: 'status', status })
    await stream.close({ signal })
  }

  /** Returns the status that ends the exchange; undefined if a circuit runs. */
  async #handle(hop: CircuitExchange, from: Connection, signal: AbortSignal): Promise<number | undefined> {
    const request = await hop.read()
    const source = from.remotePeer.toString()
    if (!this.#init.maySend(from)) return statuses.denied
    if (!this.#requests.take(source, 1, performance.now())) return statuses.limitExceeded
    if (request.type !== 'connect') return request.type === 'reserve' ? statuses.ok : statuses.unexpected
    const to = request.peer === source ? undefined : this.#init.connectionTo(request.peer)
    if (to === undefined) return statuses.noReservation
    let stream: Stream | undefined
    try {
      const maxOutboundStreams = this.#init.limits.circuitsPerPeerMax
      stream = await to.newStream(stopProtocol, { signal, maxOutboundStreams })
      const stop = exchangeOn(stream, 'stop', signal)
      await stop.write({ type: 'connect', peer: source })
      const response = await stop.read()
      if (response.type !== 'status' || response.status !== statuses.ok) throw new Error('refused')
      await hop.write({ type: 'status', status: statuses.ok })
      void this.#join(hop.unwrap(), source, stop.unwrap(), request.peer)
      return undefined
    } catch (error) {
      stream?.abort(error as Error)
      return statuses.connectionFailed
    }
  }

  async #join(first: Stream, firstPeer: NodeId, second: Stream, secondPeer: NodeId): Promise<void> {
    const [a, b] = [duplexOf(first), duplexOf(second)]
    await Promise.all([
      pipeline(a.iterator({ destroyOnReturn: false }), this.#throttle(firstPeer), b),
      pipeline(b.iterator({ destroyOnReturn: false }), this.#throttle(secondPeer), a),
    ]).catch(() => undefined)
    a.destroy()
    b.destroy()
  }

  #throttle(sender: NodeId): (source: AsyncIterable<Buffer>) => AsyncIterable<Buffer> {
    const bytes = this.#bytes
    return async function* (source) {
      for await (const chunk of source) {
        for (let at = 0; at < chunk.length; at += sliceBytes) {
          const slice = chunk.subarray(at, at + sliceBytes)
          while (!bytes.take(sender, slice.length, performance.now())) await sleep(throttleMs)
          yield slice
        }
      }
    }
  }
}
