import { setTimeout as timer } from 'node:timers/promises'
import type { Hash, NodeId } from '../../../src/core/model/ids.ts'
import type { ChunkExchange } from '../../../src/core/ports.ts'
import { sha256 } from '../../../src/system/sha256.ts'

/** How many others a machine serves at once, and how long each keeps its place. */
const askersMax = 2
const placeMs = 500
/** How long a question waits for a chunk that is on its way. */
const patienceMs = 800

/** Time for the machines: of this process, or virtual. */
export interface MemoryChunksTime {
  now(): number
  /** Resolves after a while, or as soon as the signal is aborted. */
  sleep(ms: number, signal: AbortSignal): Promise<void>
}

const realTime: MemoryChunksTime = {
  now: () => performance.now(),
  sleep: (ms, signal) => timer(ms, undefined, { signal, ref: false }).catch(() => undefined),
}

export interface MemoryChunksInit {
  readonly time?: MemoryChunksTime
  /** How long a machine sends a chunk. Meanwhile, it sends no other. */
  readonly chunkMs?: (machine: NodeId) => number
}

/** Joins the machines of one process, all of them connected. */
export class MemoryChunks {
  readonly time: MemoryChunksTime
  readonly chunkMs: (machine: NodeId) => number
  /** Who is in the plan. */
  members: ReadonlySet<NodeId> = new Set()
  /** How many chunks each machine has sent. */
  readonly sent = new Map<NodeId, number>()
  readonly #machines = new Map<NodeId, MemoryChunkExchange>()

  constructor({ time = realTime, chunkMs = () => 0 }: MemoryChunksInit = {}) {
    this.time = time
    this.chunkMs = chunkMs
  }

  join(id: NodeId): ChunkExchange {
    const machine = new MemoryChunkExchange(id, this)
    this.#machines.set(id, machine)
    return machine
  }

  /** Ends a machine: it gets and sends nothing any more. */
  leave(id: NodeId): void {
    this.#machines.delete(id)
  }

  /** @internal */
  find(id: NodeId): MemoryChunkExchange | undefined {
    return this.#machines.get(id)
  }
}

/** Port `ChunkExchange` within one process. */
class MemoryChunkExchange implements ChunkExchange {
  readonly #id: NodeId
  readonly #medium: MemoryChunks
  readonly #askers = new Map<NodeId, number>()
  /** When it can send the next chunk. */
  #freeAt = 0
  #read: (chunk: Hash) => Promise<Uint8Array | undefined> = async () => undefined

  constructor(id: NodeId, medium: MemoryChunks) {
    this.#id = id
    this.#medium = medium
  }

  serve(read: (chunk: Hash) => Promise<Uint8Array | undefined>): void {
    this.#read = read
  }

  async fetch(
    from: NodeId,
    chunk: Hash,
    signal: AbortSignal,
    isRange = false,
  ): Promise<Uint8Array | 'absent' | 'busy'> {
    signal.throwIfAborted()
    const source = this.#medium.find(from)
    const isThere = this.#medium.find(this.#id) === this && this.#medium.members.has(this.#id)
    if (source === undefined || !isThere) throw new Error(`${from} does not answer`)
    const { promise: end, reject } = Promise.withResolvers<never>()
    const abort = (): void => reject(signal.reason)
    signal.addEventListener('abort', abort)
    const answer = await Promise.race([source.answer(this.#id, chunk), end])
    signal.removeEventListener('abort', abort)
    if (this.#medium.find(from) !== source) throw new Error(`${from} has gone`)
    if (typeof answer === 'string') return answer
    if (isRange || sha256(answer) === chunk) return answer
    throw new Error(`${from} sent other bytes`)
  }

  async answer(peer: NodeId, chunk: Hash): Promise<Uint8Array | 'absent' | 'busy'> {
    const { time, sent } = this.#medium
    const chunkMs = this.#medium.chunkMs(this.#id)
    for (const [asker, at] of this.#askers) if (time.now() - at > placeMs) this.#askers.delete(asker)
    if (!this.#askers.has(peer) && this.#askers.size >= askersMax) return 'busy'
    const waiting = new AbortController()
    const late = time.sleep(patienceMs, waiting.signal).then(() => undefined)
    const found = await Promise.race([this.#read(chunk), late])
    waiting.abort()
    if (found === undefined) return 'absent'
    this.#askers.set(peer, time.now())
    sent.set(this.#id, (sent.get(this.#id) ?? 0) + 1)
    this.#freeAt = Math.max(this.#freeAt, time.now()) + chunkMs
    if (chunkMs > 0) await time.sleep(this.#freeAt - time.now(), new AbortController().signal)
    return found
  }
}
