import type { Stream } from '@libp2p/interface'
import type { Hash, NodeId } from '../../core/model/ids.ts'
import type { ChunkExchange } from '../../core/ports.ts'
import { noteBulkBytes } from '../../system/bulk-heap.ts'
import { sha256InPool } from '../../system/sha256.ts'
import type { Answer } from './chunk-frames.ts'
import { ChunkFrames, chunksProtocol } from './chunk-frames.ts'
import { ChunkRateLimit } from './chunk-rate-limit.ts'
import type { ReadChunk } from './chunk-server.ts'
import { ChunkServer } from './chunk-server.ts'
import { ended, type MemberGater, MemberProtocol } from './member-protocol.ts'
import { widenWindow } from './paced-writer.ts'
import type { ChunkLimits } from './settings.ts'

/** A peer that sends less at a time counts as silent. The lowest cap sends 625 bytes. */
const progressBytesMin = 512

/** What `Libp2pChunks` needs. */
export interface ChunkExchangeInit {
  readonly limits: ChunkLimits
  readonly gater: MemberGater
  readonly bytesPerSecond: number | undefined
}

/** Port `ChunkExchange` on the connections that the network keeps. */
export class Libp2pChunks extends MemberProtocol implements ChunkExchange {
  readonly #init: ChunkExchangeInit
  readonly #rateLimit: ChunkRateLimit
  readonly #server: ChunkServer
  readonly #streams = new Map<NodeId, Promise<ChunkStream>>()

  constructor(init: ChunkExchangeInit) {
    super(init.gater, chunksProtocol, { maxInboundStreams: 2 })
    this.#init = init
    this.#rateLimit = new ChunkRateLimit(init.bytesPerSecond)
    this.#server = new ChunkServer(init.limits, new ChunkRateLimit(init.bytesPerSecond))
  }

  protected answer(stream: Stream, peer: NodeId, isAllowed: () => boolean): Promise<void> {
    return this.#server.answer(stream, peer, isAllowed)
  }

  serve(read: ReadChunk): void {
    this.#server.serve(read)
  }

  async fetch(from: NodeId, chunk: Hash, signal: AbortSignal, isRange = false): Promise<Answer> {
    signal.throwIfAborted()
    const answer = await unlessAborted(this.#requestWithinRate(from, chunk), signal)
    if (typeof answer === 'string') return answer
    noteBulkBytes(answer.byteLength)
    if (isRange || (await sha256InPool(answer)) === chunk) return answer
    const fault = new Error(`${from} sent a chunk that does not match its hash`)
    void this.#streams.get(from)?.then((stream) => stream.end(fault))
    throw fault
  }

  /** Holding an answer back delays the caller's next request. */
  async #requestWithinRate(from: NodeId, chunk: Hash): Promise<Answer> {
    const answer = await this.#request(from, chunk)
    if (typeof answer !== 'string') await this.#rateLimit.take(answer.byteLength)
    return answer
  }

  async #request(from: NodeId, chunk: Hash): Promise<Answer> {
    const stream = await this.#streamTo(from)
    try {
      return await stream.request(chunk)
    } catch (error) {
      // One of two duplicate connections is closed soon after it opens; the other may still work.
      if (this.connectionTo(from) === undefined) throw error
      return (await this.#streamTo(from)).request(chunk)
    }
  }

  #streamTo(peer: NodeId): Promise<ChunkStream> {
    const known = this.#streams.get(peer)
    if (known !== undefined) return known
    const onEnd = (): void => void this.#streams.delete(peer)
    const { responseTimeoutMs, idleMs } = this.#init.limits
    const opening = this.open(peer, AbortSignal.timeout(responseTimeoutMs)).then(
      (stream) => new ChunkStream({ stream, responseTimeoutMs, idleMs, onEnd }),
    )
    this.#streams.set(peer, opening)
    opening.catch(onEnd)
    return opening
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

/** What `ChunkStream` needs. */
export interface ChunkStreamInit {
  readonly stream: Stream
  /** How long the peer may be silent while a response is due. */
  readonly responseTimeoutMs: number
  /** How long the stream stays open while none is due. */
  readonly idleMs: number
  readonly onEnd: () => void
}

/** A stream on which this node requests chunks from one peer, pipelined. */
class ChunkStream {
  readonly #init: ChunkStreamInit
  readonly #frames: ChunkFrames
  readonly #pending: PromiseWithResolvers<Answer>[] = []
  #timeout: NodeJS.Timeout | undefined
  #isOver = false

  constructor(init: ChunkStreamInit) {
    this.#init = init
    this.#frames = new ChunkFrames(init.stream)
    widenWindow(init.stream)
    // On a slow link, a single chunk can take longer than the timeout.
    init.stream.addEventListener(
      'message',
      ({ data }) => data.byteLength >= progressBytesMin && this.#timeout?.refresh(),
    )
    void this.#readAll()
  }

  /** Rejects if the stream ends before the response. */
  request(chunk: Hash): Promise<Answer> {
    const pending = Promise.withResolvers<Answer>()
    this.#pending.push(pending)
    if (this.#pending.length === 1) this.#resetTimeout()
    this.#frames.request(chunk).catch((error: unknown) => this.end(error))
    return pending.promise
  }

  end(reason: unknown): void {
    if (this.#isOver) return
    this.#isOver = true
    clearTimeout(this.#timeout)
    this.#init.onEnd()
    this.#init.stream.abort(reason instanceof Error ? reason : new Error(String(reason)))
    for (const { reject } of this.#pending.splice(0)) reject(reason)
  }

  async #readAll(): Promise<void> {
    try {
      for (;;) {
        const answer = await this.#frames.readAnswer()
        const pending = this.#pending.shift()
        if (pending === undefined) throw new Error('the peer sent an unrequested response')
        this.#resetTimeout()
        pending.resolve(answer)
      }
    } catch (error) {
      this.end(error)
    }
  }

  /** Restarts the timeout for the peer's next response, or for this node's next request. */
  #resetTimeout(): void {
    const { responseTimeoutMs, idleMs } = this.#init
    clearTimeout(this.#timeout)
    this.#timeout =
      this.#pending.length === 0
        ? setTimeout(() => this.end(ended), idleMs).unref()
        : setTimeout(() => this.end(new Error('the peer is not responding')), responseTimeoutMs)
  }
}
