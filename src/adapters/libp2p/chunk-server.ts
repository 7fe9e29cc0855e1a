import type { Stream } from '@libp2p/interface'
import type { Hash, NodeId } from '../../core/model/ids.ts'
import type { Answer } from './chunk-frames.ts'
import { ChunkFrames } from './chunk-frames.ts'
import type { ChunkRateLimit } from './chunk-rate-limit.ts'
import type { ChunkLimits } from './settings.ts'

/** Minimum cost of a request against the rate limit, since even a miss takes a lookup. */
const requestBytes = 16 * 1_024

/** Reads a chunk of this machine. */
export type ReadChunk = (chunk: Hash) => Promise<Uint8Array | undefined>

/** Serves chunks to peers. */
export class ChunkServer {
  readonly #limits: ChunkLimits
  #read: ReadChunk = () => Promise.resolve(undefined)
  /** The peers being served, and when each last got a chunk. */
  readonly #clients = new Map<NodeId, number>()
  readonly #rateLimit: ChunkRateLimit

  constructor(limits: ChunkLimits, rateLimit: ChunkRateLimit) {
    this.#limits = limits
    this.#rateLimit = rateLimit
  }

  serve(read: ReadChunk): void {
    this.#read = read
  }

  /** Answers requests in order until the stream ends. `isAllowed`: whether the peer is still a member. */
  async answer(stream: Stream, peer: NodeId, isAllowed: () => boolean): Promise<void> {
    const frames = new ChunkFrames(stream)
    let { waitMs } = this.#limits
    try {
      for (;;) {
        const chunk = await frames.readRequest()
        if (!isAllowed()) throw new Error('chunks are only served to cluster members')
        const answer = await this.#find(peer, chunk, waitMs)
        // After a miss, the pipelined requests behind it will probably miss too. Wait just long enough for the disk.
        waitMs = this.#limits.waitMs / (answer === 'absent' ? 10 : 1)
        await this.#rateLimit.take(Math.max(requestBytes, answer.length))
        const timeout = setTimeout(
          () => stream.abort(new Error('the peer is not reading the response')),
          this.#limits.responseTimeoutMs,
        )
        await frames.answer(answer).finally(() => clearTimeout(timeout))
      }
    } catch (error) {
      stream.abort(error instanceof Error ? error : new Error(String(error)))
    }
  }

  async #find(peer: NodeId, chunk: Hash, waitMs: number): Promise<Answer> {
    if (!this.#hasSlot(peer)) return 'busy'
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<undefined>((resolve) => {
      timer = setTimeout(() => resolve(undefined), waitMs)
    })
    const found = await Promise.race([this.#read(chunk).catch(() => undefined), late])
    clearTimeout(timer)
    if (found === undefined) return 'absent'
    if (!this.#hasSlot(peer)) return 'busy'
    this.#clients.set(peer, performance.now())
    return found
  }

  #hasSlot(peer: NodeId): boolean {
    const now = performance.now()
    for (const [client, servedAt] of this.#clients)
      if (now - servedAt > this.#limits.slotHoldMs) this.#clients.delete(client)
    return this.#clients.has(peer) || this.#clients.size < this.#limits.clientsMax
  }
}
