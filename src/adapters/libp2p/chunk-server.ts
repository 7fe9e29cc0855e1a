import type { Stream } from '@libp2p/interface'
import type { Hash, NodeId } from '../../core/model/ids.ts'
import { noteBulkBytes } from '../../system/bulk-heap.ts'
import type { Answer } from './chunk-frames.ts'
import { ChunkFrames, encodeAnswer } from './chunk-frames.ts'
import type { ChunkRateLimit } from './chunk-rate-limit.ts'
import { PacedWriter } from './paced-writer.ts'
import type { ChunkLimits } from './settings.ts'

/** Chunks that are read from the disk while an earlier one is sent. */
const readAheadMax = 8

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
    const writer = new PacedWriter(stream, this.#rateLimit, this.#limits.responseTimeoutMs)
    const abort = (error: unknown): void =>
      stream.abort(error instanceof Error ? error : new Error(String(error)))
    const { waitMs } = this.#limits
    let hasMissed = false
    const respond = async (
      reading: ReturnType<ReadChunk> | 'busy',
      previous?: Promise<void>,
    ): Promise<void> => {
      const dueAt = performance.now() + waitMs
      await previous
      // The requests that were queued behind a miss will probably miss too, so their time in the queue counts.
      const leftMs = hasMissed ? Math.max(dueAt - performance.now(), waitMs / 10) : waitMs
      const answer = reading === 'busy' ? reading : await this.#awaitChunk(peer, reading, leftMs)
      hasMissed = answer === 'absent'
      await writer.write(encodeAnswer(answer))
    }
    const responses: Promise<void>[] = []
    try {
      while (stream.status === 'open') {
        const chunk = await frames.readRequest()
        if (!isAllowed()) throw new Error('chunks are only served to cluster members')
        const reading = this.#hasSlot(peer) ? this.#read(chunk).catch(() => undefined) : 'busy'
        responses.push(respond(reading, responses.at(-1)).catch(abort))
        if (responses.length > readAheadMax) await responses.shift()
      }
    } catch (error) {
      abort(error)
    }
  }

  async #awaitChunk(peer: NodeId, reading: ReturnType<ReadChunk>, waitMs: number): Promise<Answer> {
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<undefined>((resolve) => {
      timer = setTimeout(() => resolve(undefined), waitMs)
    })
    const found = await Promise.race([reading, late])
    clearTimeout(timer)
    if (found === undefined) return 'absent'
    if (!this.#hasSlot(peer)) return 'busy'
    this.#clients.set(peer, performance.now())
    noteBulkBytes(found.byteLength)
    return found
  }

  #hasSlot(peer: NodeId): boolean {
    const now = performance.now()
    for (const [client, servedAt] of this.#clients)
      if (now - servedAt > this.#limits.slotHoldMs) this.#clients.delete(client)
    return this.#clients.has(peer) || this.#clients.size < this.#limits.clientsMax
  }
}
