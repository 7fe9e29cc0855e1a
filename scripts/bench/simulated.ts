import assert from 'node:assert/strict'
import type { SignedRecord } from '../../src/core/model/member.ts'
import type { Message } from '../../src/core/model/message.ts'
import { encodeMessage } from '../../src/core/model/wire.ts'
import { simulate } from '../../simulations/run/simulate.ts'
import { scenarioPlan } from '../../simulations/scenarios/to-plan.ts'
import type { Watcher } from '../../simulations/world/watcher.ts'
import type { World } from '../../simulations/world/world.ts'
import type { Figure } from './figures.ts'

// Large sites in the simulator, with the timers of production and with all its checkers.

const [formedMs, outageMs, backMs] = [120_000, 20_000, 90_000]

/** What each of so many nodes sends in the two minutes in which they form, against the size of their records. */
export function measureGossip(machines: number): readonly Figure[] {
  const sent = new Map<Message['kind'], number>()
  const watcher: Watcher = {
    sent: (_serial, _from, _to, message) =>
      void sent.set(message.kind, (sent.get(message.kind) ?? 0) + bytesOf(message) / machines),
  }
  const { world, readyMs } = run(machines, formedMs, [watcher], 'all')
  const records = world.machines.reduce((sum, { core }) => sum + recordBytes(signedLike(core!.view().own)), 0)
  const total = [...sent.values()].reduce((sum, bytes) => sum + bytes)
  const largest = [...sent].toSorted(([, a], [, b]) => b - a).slice(0, 4)
  return [
    {
      what: `${machines} simulated nodes: until all know that all are ready`,
      unit: 's',
      values: [readyMs[0]! / 1_000],
    },
    { what: 'sent by a node while they form', unit: 'MB', values: [total / 1e6] },
    ...largest.map(([kind, bytes]) => ({ what: `  of that as ${kind}`, unit: 'MB', values: [bytes / 1e6] })),
    { what: '  the size of all records', unit: 'MB', values: [records / 1e6] },
    { what: '  ratio', unit: '×', goal: { of: 'p50', most: 3 }, values: [total / records] },
  ]
}

/** The processor time in which so many nodes form and survive a power cut. */
export function measureSimulator(machines: number): readonly Figure[] {
  const before = process.cpuUsage()
  const { readyMs } = run(machines, formedMs + outageMs + backMs, [], 'own')
  const { user, system } = process.cpuUsage(before)
  assert.equal(readyMs.length, 2, 'the nodes are not ready after the power cut')
  return [
    {
      what: `${machines} simulated nodes: until all are ready and see all online`,
      unit: 's',
      values: [readyMs[0]! / 1_000],
    },
    {
      what: '  the same after a power cut',
      unit: 's',
      values: [(readyMs[1]! - formedMs - outageMs) / 1_000],
    },
    {
      what: '  processor time',
      unit: 'min',
      goal: { of: 'p50', most: 10 },
      values: [(user + system) / 60e6],
    },
  ]
}

/**
 * Returns the moments at which all nodes have become ready. The power fails after `formedMs`, if the run is longer.
 * @param phases whose readiness each node must know of
 */
function run(
  machines: number,
  durationMs: number,
  watchers: readonly Watcher[],
  phases: 'own' | 'all',
): { readonly world: World; readonly readyMs: readonly number[] } {
  const cut = { at: `${formedMs / 1_000}s`, power_cut: 'all', for: `${outageMs / 1_000}s` }
  const timeline = durationMs > formedMs ? [cut] : []
  const duration = `${durationMs / 1_000}s`
  const plan = scenarioPlan(
    { name: '', machines, bootstrap: { expect: machines }, duration, timeline, expect: [] },
    1,
  )
  const readyMs: number[] = []
  let [world, wasReady]: [World | undefined, boolean] = [undefined, false]
  const at = (now: World): void => {
    world = now
    const isReady = now.machines.every(({ core }) => {
      const { members = [], self } = core?.glance().membership ?? {}
      const isWell = ({ record, liveness }: (typeof members)[number]): boolean =>
        liveness === 'alive' && (record.phase === 'k3s-ready' || (phases === 'own' && record.nodeId !== self))
      return members.length === machines && members.every(isWell)
    })
    if (isReady && !wasReady) readyMs.push(now.timeline.now)
    wasReady = isReady
  }
  const { violations } = simulate(plan, { watchers, look: { everyMs: 1_000, at } }).result
  assert.deepEqual(violations, [])
  assert.ok(world !== undefined && wasReady, 'the nodes are not ready')
  return { world, readyMs }
}

/** The simulator's signatures are shorter than real ones. */
function signedLike(record: SignedRecord['record']): SignedRecord {
  return { record, signature: new Uint8Array(64) }
}

const recordSizes = new WeakMap<SignedRecord['record'], number>()

function recordBytes({ record }: SignedRecord): number {
  let bytes = recordSizes.get(record)
  if (bytes === undefined)
    recordSizes.set(record, (bytes = encodeMessage({ kind: 'hello', record: signedLike(record) }).length))
  return bytes
}

const digestSizes = new Map<number, number>()

function bytesOf(message: Message): number {
  // Digests of equally many members differ by a few bytes, and encoding each would take longer than the run.
  if (message.kind === 'digest') {
    const { length } = message.versions
    if (!digestSizes.has(length)) digestSizes.set(length, encodeMessage(message).length)
    return digestSizes.get(length)!
  }
  if (message.kind !== 'gossip') return encodeMessage(message).length
  const rest = encodeMessage({ ...message, records: [] }).length
  return message.records.reduce((sum, signed) => sum + recordBytes(signed), rest)
}
