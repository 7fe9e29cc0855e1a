import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import type { NodeId } from '../../../src/core/model/ids.ts'
import { chunkBytesMax } from '../../../src/core/model/limits.ts'
import type { ChunkExchange } from '../../../src/core/ports.ts'
import { sha256 } from '../../../src/system/sha256.ts'
import type { PortCase } from './port-case.ts'

/** A machine of a case. */
export interface ChunkMachine {
  readonly id: NodeId
  readonly chunks: ChunkExchange
}

/** Makes the machines of one case. */
export interface ChunkExchangeHarness {
  /**
   * Starts connected machines that serve two others at once, who keep their places for half a second. They wait longer than
   * that for a chunk that is on its way. The last `strangers` of them are not in the plan.
   */
  start(machines: number, strangers: number): Promise<readonly ChunkMachine[]>
}

const content = (text: string): Uint8Array => Buffer.from(text.repeat(10_000))
const signal = new AbortController().signal

/** Serves these chunks. */
function serve({ chunks }: ChunkMachine, ...served: readonly Uint8Array[]): void {
  const known = new Map(served.map((bytes) => [sha256(bytes), bytes]))
  chunks.serve(async (chunk) => known.get(chunk))
}

function same(answer: Uint8Array | string, expected: Uint8Array): void {
  assert.ok(typeof answer !== 'string', `it answers ${String(answer)}`)
  assert.equal(sha256(answer), sha256(expected))
}

/** Everything that port `ChunkExchange` promises. */
export const chunkExchangeSuite: readonly PortCase<ChunkExchangeHarness>[] = [
  {
    name: 'hands out the chunks that a machine has, several at once, and says which it does not have',
    async run(harness) {
      const [a, b] = (await harness.start(2, 0)) as [ChunkMachine, ChunkMachine]
      const all = ['one', 'two', 'three', 'four'].map(content)
      assert.equal(await b.chunks.fetch(a.id, sha256(all[0]!), signal), 'absent')
      serve(a, ...all)
      const answers = await Promise.all(all.map((bytes) => b.chunks.fetch(a.id, sha256(bytes), signal)))
      for (const [index, answer] of answers.entries()) same(answer, all[index]!)
      assert.equal(await b.chunks.fetch(a.id, sha256(content('five')), signal), 'absent')
      same(await b.chunks.fetch(a.id, sha256(all[3]!), signal), all[3]!)
    },
  },
  {
    name: 'carries several chunks of the largest size in both directions',
    async run(harness) {
      const [a, b] = (await harness.start(2, 0)) as [ChunkMachine, ChunkMachine]
      const all = ['one', 'two', 'three'].map((text) => Buffer.alloc(chunkBytesMax, text))
      const copy = (from: ChunkMachine, to: ChunkMachine): Promise<void>[] => {
        serve(from, ...all)
        return all.map(async (bytes) => same(await to.chunks.fetch(from.id, sha256(bytes), signal), bytes))
      }
      await Promise.all([...copy(a, b), ...copy(b, a)])
    },
  },
  {
    name: 'waits a moment for a chunk that is on its way to the other machine, and not forever',
    async run(harness) {
      const [a, b] = (await harness.start(2, 0)) as [ChunkMachine, ChunkMachine]
      const [soon, never] = [content('soon'), content('never')]
      a.chunks.serve(async (chunk) => {
        if (chunk === sha256(never)) return new Promise(() => undefined)
        await pause(100)
        return soon
      })
      same(await b.chunks.fetch(a.id, sha256(soon), signal), soon)
      assert.equal(await b.chunks.fetch(a.id, sha256(never), signal), 'absent')
    },
  },
  {
    name: 'gives nothing to a machine that is not in the plan',
    async run(harness) {
      const [a, b, stranger] = (await harness.start(3, 1)) as [ChunkMachine, ChunkMachine, ChunkMachine]
      const secret = content('secret')
      serve(a, secret)
      await assert.rejects(stranger.chunks.fetch(a.id, sha256(secret), signal))
      same(await b.chunks.fetch(a.id, sha256(secret), signal), secret)
    },
  },
  {
    name: 'takes no other bytes than those that were asked for',
    async run(harness) {
      const [a, b] = (await harness.start(2, 0)) as [ChunkMachine, ChunkMachine]
      a.chunks.serve(async () => content('forged'))
      await assert.rejects(b.chunks.fetch(a.id, sha256(content('true')), signal))
      serve(a, content('true'))
      same(await b.chunks.fetch(a.id, sha256(content('true')), signal), content('true'))
    },
  },
  {
    name: 'stops waiting when it is told to',
    async run(harness) {
      const [a, b] = (await harness.start(2, 0)) as [ChunkMachine, ChunkMachine]
      a.chunks.serve(() => new Promise(() => undefined))
      const ending = new AbortController()
      const fetched = b.chunks.fetch(a.id, sha256(content('a')), ending.signal)
      ending.abort(new Error('told to'))
      await assert.rejects(fetched, /told to/)
      await assert.rejects(b.chunks.fetch(a.id, sha256(content('a')), ending.signal), /told to/)
      await assert.rejects(b.chunks.fetch('nobody', sha256(content('a')), signal))
    },
  },
  {
    name: 'serves only some machines at once, and the others later',
    async run(harness) {
      const [a, ...others] = (await harness.start(4, 0)) as [ChunkMachine, ...ChunkMachine[]]
      const bytes = content('wanted')
      serve(a, bytes)
      const ask = ({ chunks }: ChunkMachine): Promise<Uint8Array | 'absent' | 'busy'> =>
        chunks.fetch(a.id, sha256(bytes), signal)
      const [first, second, third] = others as [ChunkMachine, ChunkMachine, ChunkMachine]
      same(await ask(first), bytes)
      same(await ask(second), bytes)
      assert.equal(await ask(third), 'busy')
      same(await ask(first), bytes)
      await pause(700)
      same(await ask(third), bytes)
    },
  },
]
