import type { Hash, NodeId } from '../../core/model/ids.ts'
import type { ChunkExchange } from '../../core/ports.ts'
import { counted } from '../../core/status/phrases.ts'
import { SharedChunks } from './shared-chunks.ts'
import type { Time } from './time.ts'

/**
 * How long this machine waits for the one that it follows, if that does not have the next piece yet. Machines begin seconds
 * apart, and one that goes to another machine too soon makes a second row.
 */
const followMs = 10_000

/** Pause before the same machine is asked again. */
const pauseMs = 200

/** How long a machine is left alone that did not answer, or was slow. */
const restMs = 30_000

/** If a piece takes longer, another machine is asked for it, too. One that is slow must not hold up all behind it. */
const slowMs = 5_000

/**
 * Without a piece for this long, the work ends, and begins again when there are other machines: meanwhile, nothing else
 * could change the images of this machine. A busy machine counts as one that will send something.
 */
const patienceMs = 60_000

type Answer = Uint8Array | 'absent' | 'busy' | 'silent'

/** What `ChunkFetcher` needs. */
export interface ChunkFetcherInit {
  readonly pieces: Pick<ChunkExchange, 'fetch'>
  /** Machines that may have pieces, in the order in which they are to be asked. */
  readonly sources: () => readonly NodeId[]
  readonly time: Time
}

/**
 * Gets pieces from the other machines. It follows one of them, by default the first, which gets the same pieces a moment
 * earlier. Another one is asked only when that one does not get on.
 */
export class ChunkFetcher {
  readonly #init: ChunkFetcherInit
  #shared = new SharedChunks()
  /** Machines that are not asked now, and until when. */
  readonly #resting = new Map<NodeId, number>()
  /** The machine that is followed, and how long it has time for the next piece. */
  #followed: { readonly id: NodeId; readonly until: number } | undefined

  constructor(init: ChunkFetcherInit) {
    this.#init = init
  }

  /** A piece. Rejects with a reason for people when nobody sends it for a while, or when the signal is aborted. */
  fetch(piece: Hash, signal: AbortSignal): Promise<Uint8Array> {
    return this.#shared.get(piece, () => this.#fetch(piece, signal))
  }

  /** A piece that is on its way, or came a moment ago: the machine that follows this one wants it now. */
  find(piece: Hash): Promise<Uint8Array> | undefined {
    return this.#shared.find(piece)
  }

  /** Frees the memory of what came. */
  forget(): void {
    this.#shared = new SharedChunks()
  }

  async #fetch(piece: Hash, signal: AbortSignal): Promise<Uint8Array> {
    const { time, sources } = this.#init
    let giveUpAt = time.now() + patienceMs
    for (;;) {
      for (const source of this.#row()) {
        const answer = await this.#askInTime(source, piece, signal)
        signal.throwIfAborted()
        if (typeof answer !== 'string') return answer
        if (answer === 'silent') this.#resting.set(source, time.now() + restMs)
        if (answer === 'busy') giveUpAt = time.now() + patienceMs
        const isFollowed = source === this.#followed?.id && time.now() < this.#followed.until
        if (isFollowed && answer !== 'silent') break
      }
      if (time.now() >= giveUpAt) throw new Error(lackOf(sources().length))
      await time.sleep(pauseMs, signal)
      signal.throwIfAborted()
    }
  }

  /** Machines that can be asked now, first the one that is followed. */
  #row(): readonly NodeId[] {
    const awake = this.#init.sources().filter((id) => !this.#isResting(id))
    const first = awake.find((id) => id === this.#followed?.id) ?? awake[0]
    if (first === undefined) return []
    if (first !== this.#followed?.id) this.#follow(first)
    return [first, ...awake.filter((id) => id !== first)]
  }

  /** The answer of a machine; where it takes long, the piece of another one that was faster. */
  async #askInTime(source: NodeId, piece: Hash, signal: AbortSignal): Promise<Answer> {
    const { time } = this.#init
    const answered = new AbortController()
    const answer = this.#ask(source, piece, signal).finally(() => answered.abort())
    await time.sleep(slowMs, answered.signal)
    for (const other of this.#row()) {
      if (answered.signal.aborted) break
      const found = other === source ? 'absent' : await this.#ask(other, piece, signal)
      if (typeof found === 'string') continue
      this.#resting.set(source, time.now() + restMs)
      return found
    }
    return answer
  }

  #follow(id: NodeId): void {
    this.#followed = { id, until: this.#init.time.now() + followMs }
  }

  async #ask(source: NodeId, piece: Hash, signal: AbortSignal): Promise<Answer> {
    try {
      const answer = await this.#init.pieces.fetch(source, piece, signal)
      if (typeof answer !== 'string' && !this.#isResting(source)) this.#follow(source)
      return answer
    } catch {
      return 'silent'
    }
  }

  #isResting(id: NodeId): boolean {
    return (this.#resting.get(id) ?? 0) > this.#init.time.now()
  }
}

function lackOf(sources: number): string {
  return sources === 0
    ? 'no machine that has it is connected'
    : `of ${counted(sources, 'connected machine')}, none sends the next part`
}
