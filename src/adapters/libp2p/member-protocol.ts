import type { Connection, Libp2p, Stream, StreamHandlerOptions } from '@libp2p/interface'
import type { NodeId } from '../../core/model/ids.ts'
import type { ConnectionGater } from './connection-gater.ts'

export type MemberGater = Pick<ConnectionGater, 'isMember' | 'refusal'>

export const ended: Error = new Error('the request has ended')

/** Requests and responses between the nodes of a plan, on the connections that the network keeps. It never dials. */
export abstract class MemberProtocol {
  readonly #gater: MemberGater
  readonly #id: string
  readonly #options: StreamHandlerOptions
  #libp2p: Libp2p | undefined

  constructor(gater: MemberGater, id: string, options: StreamHandlerOptions) {
    this.#gater = gater
    this.#id = id
    this.#options = options
  }

  async start(libp2p: Libp2p): Promise<void> {
    this.#libp2p = libp2p
    const gater = this.#gater
    const answer = (stream: Stream, { remotePeer, encryption }: Connection): Promise<void> => {
      const peer = remotePeer.toString()
      const isAllowed = (): boolean => gater.isMember(peer) && gater.refusal(peer, encryption) === undefined
      return this.answer(stream, peer, isAllowed)
    }
    await libp2p.handle(this.#id, answer, this.#options)
  }

  /** Serves a stream that a peer has opened. `isAllowed`: whether it is a member at this moment. */
  protected abstract answer(stream: Stream, peer: NodeId, isAllowed: () => boolean): Promise<void>

  protected connectionTo(peer: NodeId): Connection | undefined {
    return this.#libp2p
      ?.getConnections()
      .findLast((one) => one.remotePeer.toString() === peer && one.status === 'open')
  }

  protected async open(peer: NodeId, signal: AbortSignal): Promise<Stream> {
    const connection = this.connectionTo(peer)
    if (connection === undefined) throw new Error(`${peer} is not connected`)
    const { runOnLimitedConnection = false } = this.#options
    return connection.newStream(this.#id, { signal, runOnLimitedConnection })
  }

  /** One request on a stream of its own. `unsupported`: the peer's version lacks this protocol. */
  protected async ask<T>(
    peer: NodeId,
    signal: AbortSignal,
    talk: (stream: Stream) => Promise<T>,
  ): Promise<T | 'unsupported' | 'silent'> {
    let stream: Stream | undefined
    try {
      stream = await this.open(peer, signal)
      return await talk(stream)
    } catch (error) {
      return error instanceof Error && error.name === 'UnsupportedProtocolError' ? 'unsupported' : 'silent'
    } finally {
      // Not a graceful close, which would leave it to the peer how long the stream stays.
      stream?.abort(ended)
    }
  }
}
