import { createHash } from 'node:crypto'
import type { Connection, Libp2p } from '@libp2p/interface'
import type { Hash, NodeId } from '../../core/model/ids.ts'
import type { ChunkExchange } from '../../core/ports.ts'
import type { ConnectionGater } from './connection-gater.ts'
import type { Answer } from './chunk-frames.ts'
import { chunksProtocol } from './chunk-frames.ts'
import { ChunkStream } from './chunk-stream.ts'
import { ChunkRateLimit } from './chunk-rate-limit.ts'
import type { ReadChunk } from './chunk-server.ts'
import { ChunkServer } from './chunk-server.ts'
import type { ChunkLimits } from './settings.ts'

/** What `Libp2pChunks` needs. */
export interface ChunkExchangeInit {
  readonly limits: ChunkLimits
  readonly door: Pick<ConnectionGater, 'isMember' | 'refusal'>
}

/** Port `ChunkExchange` on the connections that the network keeps. */
export class Libp2pChunks implements ChunkExchange {
  readonly #init: ChunkExchangeInit
  readonly #pace: ChunkRateLimit
  readonly #server: ChunkServer
  readonly #lines = new Map<NodeId, Promise<ChunkStream>>()
  #libp2p: Libp2p | undefined

  constructor(init: ChunkExchangeInit) {
    this.#init = init
    this.#pace = new ChunkRateLimit(init.limits.bytesPerSecond)
    this.#server = new ChunkServer(init.limits, this.#pace)
  }

  async start(libp2p: Libp2p): Promise<void> {
    this.#libp2p = libp2p
    const { door } = this.#init
    await libp2p.handle(
      chunksProtocol,
      (stream, { remotePeer, encryption }) => {
        const peer = remotePeer.toString()
        const mayAsk = (): boolean => door.isMember(peer) && door.refusal(peer, encryption) === undefined
        return this.#server.answer(stream, peer, mayAsk)
      },
      { maxInboundStreams: 2 },
    )
  }

  serve(read: ReadChunk): void {
    this.#server.serve(read)
  }

  async fetch(from: NodeId, piece: Hash, signal: AbortSignal): Promise<Answer> {
    signal.throwIfAborted()
    const answer = await unlessAborted(this.#ask(from, piece), signal)
    if (typeof answer === 'string') return answer
    // The next question waits for it.
    await this.#pace.take(answer.byteLength)
    if (createHash('sha256').update(answer).digest('hex') === piece) return answer
    const fault = new Error(`${from} sent other bytes than those of the piece`)
    void this.#lines.get(from)?.then((line) => line.end(fault))
    throw fault
  }

  async #ask(from: NodeId, piece: Hash): Promise<Answer> {
    const line = await this.#lineTo(from)
    try {
      return await line.ask(piece)
    } catch (error) {
      // Of two connections, one is closed soon: the other one may still work.
      if (this.#connectionTo(from) === undefined) throw error
      return (await this.#lineTo(from)).ask(piece)
    }
  }

  #lineTo(peer: NodeId): Promise<ChunkStream> {
    const known = this.#lines.get(peer)
    if (known !== undefined) return known
    const onEnd = (): void => void this.#lines.delete(peer)
    const opening = this.#open(peer, onEnd)
    this.#lines.set(peer, opening)
    opening.catch(onEnd)
    return opening
  }

  async #open(peer: NodeId, onEnd: () => void): Promise<ChunkStream> {
    const connection = this.#connectionTo(peer)
    if (connection === undefined) throw new Error(`${peer} is not connected`)
    const { answerMs } = this.#init.limits
    const stream = await connection.newStream(chunksProtocol, { signal: AbortSignal.timeout(answerMs) })
    return new ChunkStream({ stream, answerMs, onEnd })
  }

  #connectionTo(peer: NodeId): Connection | undefined {
    return this.#libp2p
      ?.getConnections()
      .findLast((one) => one.remotePeer.toString() === peer && one.status === 'open')
  }
}

/** Rejects as soon as the signal is aborted. The answer is dropped when it comes. */
async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  const { promise, reject } = Promise.withResolvers<never>()
  const abort = (): void => reject(signal.reason)
  signal.addEventListener('abort', abort, { once: true })
  try {
    return await Promise.race([work, promise])
  } finally {
    signal.removeEventListener('abort', abort)
  }
}
