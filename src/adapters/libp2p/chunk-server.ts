import type { Stream } from '@libp2p/interface'
import type { Hash, NodeId } from '../../core/model/ids.ts'
import type { Answer } from './chunk-frames.ts'
import { ChunkFrames } from './chunk-frames.ts'
import type { ChunkRateLimit } from './chunk-rate-limit.ts'
import type { ChunkLimits } from './settings.ts'

/** What a question costs at least, whatever the answer is: this machine has looked for the piece. */
const questionBytes = 16 * 1_024

/** Reads a piece of this machine. */
export type ReadChunk = (piece: Hash) => Promise<Uint8Array | undefined>

/** Answers other machines that ask for pieces. */
export class ChunkServer {
  readonly #limits: ChunkLimits
  #read: ReadChunk = () => Promise.resolve(undefined)
  /** Who is being served, and since when without a piece. */
  readonly #askers = new Map<NodeId, number>()
  readonly #pace: ChunkRateLimit

  constructor(limits: ChunkLimits, pace: ChunkRateLimit) {
    this.#limits = limits
    this.#pace = pace
  }

  serve(read: ReadChunk): void {
    this.#read = read
  }

  /** Answers one question after the other until the stream ends. `mayAsk`: whether the peer is still a member. */
  async answer(stream: Stream, peer: NodeId, mayAsk: () => boolean): Promise<void> {
    const frames = new ChunkFrames(stream)
    let { patienceMs } = this.#limits
    try {
      for (;;) {
        const piece = await frames.readQuestion()
        if (!mayAsk()) throw new Error('only members get pieces')
        const answer = await this.#find(peer, piece, patienceMs)
        // Who waited in vain has more such questions in the same row. A disk needs a moment, too.
        patienceMs = this.#limits.patienceMs / (answer === 'absent' ? 10 : 1)
        await this.#pace.take(Math.max(questionBytes, answer.length))
        const watch = setTimeout(
          () => stream.abort(new Error('it does not read the answer')),
          this.#limits.answerMs,
        )
        await frames.answer(answer).finally(() => clearTimeout(watch))
      }
    } catch (error) {
      stream.abort(error instanceof Error ? error : new Error(String(error)))
    }
  }

  async #find(peer: NodeId, piece: Hash, patienceMs: number): Promise<Answer> {
    if (!this.#hasPlace(peer)) return 'busy'
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<undefined>((resolve) => {
      timer = setTimeout(() => resolve(undefined), patienceMs)
    })
    const found = await Promise.race([this.#read(piece).catch(() => undefined), late])
    clearTimeout(timer)
    if (found === undefined) return 'absent'
    if (!this.#hasPlace(peer)) return 'busy'
    this.#askers.set(peer, performance.now())
    return found
  }

  #hasPlace(peer: NodeId): boolean {
    const now = performance.now()
    for (const [asker, servedAt] of this.#askers)
      if (now - servedAt > this.#limits.placeMs) this.#askers.delete(asker)
    return this.#askers.has(peer) || this.#askers.size < this.#limits.askersMax
  }
}
