// Proves that a release spreads over a site while it leaves its first machine about once, and about as fast as to one
// machine alone, whoever comes late, dies meanwhile or is slow.
import { createHash } from 'node:crypto'
import { pipe } from 'it-pipe'
import { describe, expect, it } from 'vitest'
import { ChunkFetcher } from '../../../src/agent/chunk-fetcher.ts'
import { inRow } from '../../../src/core/node/rollout-member.ts'
import { ahead } from '../../../src/system/ahead.ts'
import { realTime } from '../../../src/system/time.ts'
import { MemoryChunks } from '../../support/ports/memory-chunks.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

const chunkCount = 200
const chunkMs = 50
/** What it takes to send a release once. */
const copyMs = chunkCount * chunkMs

const chunks = new Map(
  Array.from({ length: chunkCount }, (_, index) => {
    const bytes = Buffer.from(`chunk ${index}`)
    return [createHash('sha256').update(bytes).digest('hex'), bytes] as const
  }),
)
const signal = new AbortController().signal

/** A site in virtual time, whose first machine has a release. */
class Site {
  readonly time = new VirtualTime()
  /** Machines that need twenty times as long. */
  readonly slow = new Set<string>()
  readonly medium = new MemoryChunks({
    time: this.time,
    chunkMs: (id) => (this.slow.has(id) ? 20 * chunkMs : chunkMs),
  })
  readonly ids: readonly string[]
  /** When each machine had everything. */
  readonly doneAt = new Map<string, number>()

  constructor(machines: number) {
    this.ids = Array.from({ length: machines }, (_, index) => `machine-${(index * 7 + 3) % machines}`)
    this.medium.members = new Set(this.ids)
    this.medium.join(this.ids[0]!).serve(async (chunk) => chunks.get(chunk))
  }

  /** A machine begins to get the release. It has some chunks already. */
  async get(id: string, startMs: number, own = 0): Promise<void> {
    const exchange = this.medium.join(id)
    const written = new Map([...chunks].slice(0, own))
    const sources = (): readonly string[] =>
      inRow(
        this.ids.filter((each) => this.medium.find(each) !== undefined),
        id,
      )
    const fetcher = new ChunkFetcher({ chunks: exchange, sources, time: this.time })
    exchange.serve(async (chunk) => written.get(chunk) ?? fetcher.find(chunk))
    await this.time.sleep(startMs)
    const get = async (chunk: string): Promise<readonly [string, Uint8Array]> => {
      const bytes = written.get(chunk) ?? (await fetcher.fetch(chunk, signal))
      return [chunk, bytes]
    }
    for await (const [chunk, bytes] of pipe([...chunks.keys()], ahead(8, get)))
      written.set(chunk, Buffer.from(bytes))
    this.doneAt.set(id, this.time.now())
  }

  get copies(): number {
    return (this.medium.sent.get(this.ids[0]!) ?? 0) / chunkCount
  }

  get lastMs(): number {
    return Math.max(...this.doneAt.values())
  }
}

describe('a release', () => {
  it('passes through ten machines in a row', async () => {
    const site = new Site(10)
    const others = site.ids.slice(1)
    for (const [index, id] of others.entries()) void site.get(id, (index * 370) % 1_000)
    await site.time.pass(10 * copyMs)
    expect(site.doneAt.size).toBe(9)
    expect(site.copies).toBeLessThan(1.5)
    expect(site.lastMs).toBeLessThan(1.5 * copyMs)
  })

  it('reaches all others when machines die, even the first one after it has sent everything', async () => {
    const site = new Site(10)
    const others = site.ids.slice(1)
    for (const id of others) site.get(id, 0).catch(() => undefined)
    await site.time.pass(copyMs / 2)
    for (const id of others.slice(0, 3)) site.medium.leave(id)
    await site.time.pass(copyMs)
    expect(site.copies).toBeLessThan(2)
    site.medium.leave(site.ids[0]!)
    await site.time.pass(10 * copyMs)
    for (const id of others.slice(3)) expect(site.doneAt.get(id)).toBeLessThan(3 * copyMs)
  })

  it('comes to a machine that is ahead of the others, and to one that was off', async () => {
    const site = new Site(10)
    const [ahead, late, ...others] = site.ids.slice(1)
    void site.get(ahead!, 0, chunkCount / 2)
    for (const id of others) void site.get(id, 0)
    void site.get(late!, 5 * copyMs)
    await site.time.pass(10 * copyMs)
    expect(site.doneAt.size).toBe(9)
    expect(site.doneAt.get(ahead!)).toBeLessThan(2.5 * copyMs)
    expect(site.lastMs).toBeLessThan(6.5 * copyMs)
    expect(site.copies).toBeLessThan(2)
  })

  it('goes round a slow machine', async () => {
    const site = new Site(10)
    const others = site.ids.slice(1)
    site.slow.add(others[2]!)
    for (const id of others) void site.get(id, 0)
    await site.time.pass(10 * copyMs)
    expect(site.lastMs).toBeLessThan(3 * copyMs)
    expect(site.copies).toBeLessThan(2.5)
  })
})

it('keeps the first chunks for followers, because a slot gets its first block last', async () => {
  const bytes = new Uint8Array(2 ** 19)
  const fetcher = new ChunkFetcher({
    chunks: { fetch: async () => 'absent' },
    origin: async () => bytes,
    sources: () => [],
    time: realTime,
  })
  for (let chunk = 0; chunk < 40; chunk++) await fetcher.fetch(`${chunk}`, signal)
  expect(['0', '20', '39'].map((chunk) => fetcher.find(chunk) !== undefined)).toEqual([true, false, true])
})
