import { setMaxListeners } from 'node:events'
import type { Hash, NodeId } from '../core/model/ids.ts'
import type { ChunkExchange } from '../core/ports.ts'
import { counted } from '../core/status/phrases.ts'
import { chunksAheadMax } from '../core/model/limits.ts'
import type { Time } from '../system/time.ts'
import { ahead } from '../system/ahead.ts'
import { chunksOf } from '../system/chunk-index.ts'
import { RequestDepth } from './request-depth.ts'
import { SharedChunks } from './shared-chunks.ts'

/**
 * How long to wait for the followed peer if it does not have the next chunk yet. Nodes start seconds apart, and
 * switching to another peer too early would fork the download chain.
 */
const followMs = 10_000

/** How long a peer is skipped after it was slow or did not respond. */
const skipMs = 30_000

/** If a chunk takes longer, other peers are asked too, so that one slow peer does not hold up the whole chain. */
const slowMs = 5_000

/**
 * The delay before the same peer is asked again, and how long a chunk may take. A `spreading` one, of a release, may still be
 * on its way to the peers, and a `busy` reply resets its timeout. A `stored` one, of a backup, is there or not.
 */
const paces = { spreading: { pauseMs: 200, stallMs: 60_000 }, stored: { pauseMs: 500, stallMs: 45_000 } }

/** How often a peer with this answer is asked for a stored chunk. A slow disk also answers `absent`. */
const roundsMax = { absent: 2, silent: 4, busy: Number.POSITIVE_INFINITY }

type Answer = Uint8Array | 'absent' | 'busy' | 'silent'

export interface ChunkFetcherInit {
  readonly chunks: Pick<ChunkExchange, 'fetch'>
  /** Peers that may have chunks, in order of preference. */
  readonly sources: () => readonly NodeId[]
  /** Asked before the peers: this node's own disk, or a registry. */
  readonly origin?: ((chunk: Hash) => Promise<Uint8Array | undefined>) | undefined
  readonly time: Time
  /** The chunks of each stream that may be in flight or in memory. */
  readonly chunksAhead?: number
}

/**
 * Downloads chunks from peers. It follows one peer, by default the first, which receives the same chunks slightly
 * earlier. Other peers are asked only if that one stalls.
 */
export class ChunkFetcher {
  readonly #init: ChunkFetcherInit
  readonly #kind: keyof typeof paces
  #shared = new SharedChunks()
  /** Peers in backoff, and until when. */
  readonly #backoffUntil = new Map<NodeId, number>()
  /** The followed peer, and its deadline for the next chunk. */
  #followed: { readonly id: NodeId; readonly until: number } | undefined
  readonly #depth: RequestDepth
  #receivedAt = Number.NEGATIVE_INFINITY
  #comparedAt = Number.NEGATIVE_INFINITY

  constructor(init: ChunkFetcherInit, kind: 'spreading' | 'stored' = 'spreading') {
    this.#kind = kind
    this.#init = init
    this.#depth = new RequestDepth(init.time, kind === 'spreading' ? 8 : 2)
  }

  /** Fetches a chunk. Rejects with a readable reason if no peer sends it in time, or if the signal is aborted. */
  fetch(chunk: Hash, signal: AbortSignal): Promise<Uint8Array> {
    return this.#shared.get(chunk, async () => {
      const { origin, sources } = this.#init
      const bytes = (origin && (await origin(chunk))) ?? (await this.download(chunk, signal))
      if (bytes === undefined) throw new Error(describeStall(sources().length))
      return bytes
    })
  }

  /** These chunks in order, with several requests in flight. Throws what `missing` returns if no peer sends one. */
  async *stream(
    chunks: Iterable<Hash>,
    signal: AbortSignal,
    missing: () => Error,
  ): AsyncGenerator<Uint8Array> {
    const ended = new AbortController()
    const either = AbortSignal.any([signal, ended.signal])
    const get = async (chunk: Hash): Promise<Uint8Array> => {
      either.throwIfAborted()
      const bytes = (await this.#init.origin?.(chunk)) ?? (await this.download(chunk, either))
      if (bytes === undefined) throw missing()
      return bytes
    }
    try {
      yield* ahead(this.#init.chunksAhead ?? chunksAheadMax, get)(chunks)
    } finally {
      ended.abort()
    }
  }

  /** The bytes of the file whose index has this hash. Each chunk comes from whichever node has a good copy. */
  async *file(id: Hash, signal: AbortSignal, missing: (detail: string) => Error): AsyncGenerator<Uint8Array> {
    const index = (await this.#init.origin?.(id)) ?? (await this.download(id, signal))
    const chunks = index && chunksOf(index)
    if (chunks === undefined) throw missing('no reachable node has it')
    yield* this.stream(chunks, signal, () => missing('no reachable node has an undamaged copy'))
  }

  /** A chunk that is in flight or has just arrived, for the peer that follows this node. */
  find(chunk: Hash): Promise<Uint8Array> | undefined {
    return this.#shared.find(chunk)
  }

  /** Frees the cached chunks. */
  forget(): void {
    this.#shared = new SharedChunks()
  }

  /** Without the cache. Undefined if no peer sends it in time. */
  download(chunk: Hash, signal: AbortSignal): Promise<Uint8Array | undefined> {
    setMaxListeners(0, signal)
    return this.#depth.run(() => this.#download(chunk, signal))
  }

  async #download(chunk: Hash, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { time } = this.#init
    const { pauseMs, stallMs } = paces[this.#kind]
    const isSpreading = this.#kind === 'spreading'
    let giveUpAt = time.now() + stallMs
    for (let round = 1; ; round++) {
      let shouldRetry = isSpreading
      for (const source of this.#candidates()) {
        const answer = await (isSpreading
          ? this.#requestWithFallback(source, chunk, signal)
          : this.#request(source, chunk, signal))
        signal.throwIfAborted()
        if (typeof answer !== 'string') return answer
        shouldRetry ||= round < roundsMax[answer]
        if (!isSpreading) continue
        if (answer === 'silent') this.#backoffUntil.set(source, time.now() + skipMs)
        if (answer === 'busy') giveUpAt = time.now() + stallMs
        const isFollowed = source === this.#followed?.id && time.now() < this.#followed.until
        if (isFollowed && answer !== 'silent') break
      }
      if (!shouldRetry || time.now() >= giveUpAt) return undefined
      await time.sleep(pauseMs, signal)
      signal.throwIfAborted()
    }
  }

  /** Peers that can be asked now, starting with the followed one. */
  #candidates(): readonly NodeId[] {
    const available = this.#init.sources().filter((id) => !this.#isBackedOff(id))
    const first = available.find((id) => id === this.#followed?.id) ?? available[0]
    if (first === undefined) return []
    if (first !== this.#followed?.id) this.#follow(first)
    return [first, ...available.filter((id) => id !== first)]
  }

  /** Asks one peer. If it is slow, returns the chunk from whichever other peer has it. */
  async #requestWithFallback(source: NodeId, chunk: Hash, signal: AbortSignal): Promise<Answer> {
    const { time } = this.#init
    const answered = new AbortController()
    const answer = this.#request(source, chunk, signal).finally(() => answered.abort('answered'))
    await time.sleep(slowMs, answered.signal)
    if (answered.signal.aborted) return answer
    // While chunks arrive, this node's own link may be the slow one, and every duplicate would make it slower.
    if (time.now() < Math.min(this.#receivedAt + slowMs, this.#comparedAt + skipMs)) return answer
    this.#comparedAt = time.now()
    for (const other of this.#candidates()) {
      if (answered.signal.aborted) break
      const found = other === source ? 'absent' : await this.#request(other, chunk, signal)
      if (typeof found === 'string') continue
      this.#backoffUntil.set(source, time.now() + skipMs)
      return found
    }
    return answer
  }

  #follow(id: NodeId): void {
    this.#followed = { id, until: this.#init.time.now() + followMs }
  }

  async #request(source: NodeId, chunk: Hash, signal: AbortSignal): Promise<Answer> {
    try {
      const answer = await this.#init.chunks.fetch(source, chunk, signal)
      if (typeof answer === 'string') return answer
      this.#receivedAt = this.#init.time.now()
      if (!this.#isBackedOff(source)) this.#follow(source)
      return answer
    } catch {
      return 'silent'
    }
  }

  #isBackedOff(id: NodeId): boolean {
    return (this.#backoffUntil.get(id) ?? 0) > this.#init.time.now()
  }
}

function describeStall(sources: number): string {
  return sources === 0
    ? 'no connected node has it'
    : `none of the ${counted(sources, 'connected node')} is sending the next chunk`
}
