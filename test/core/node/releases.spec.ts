// Proves that a machine which never uses its turn does not hold up the others, and that plans do not follow each other
// for ever because of it.
import { expect, it } from 'vitest'
import type { SystemIntent } from '../../../src/core/model/rollout.ts'
import { rolloutOf } from '../../../src/core/model/rollout.ts'
import type { RolloutStatement } from '../../../src/core/model/statement.ts'
import type { WeeklyWindow } from '../../../src/core/model/window.ts'
import { networkId, VirtualCluster, virtualCrypto } from '../../support/virtual-cluster.ts'

const operatorKey = 'f0'.repeat(32)
const image = {
  id: 'b1'.repeat(32),
  version: '0.3.0',
  pieces: 'b2'.repeat(32),
  bytes: 1,
  k3sVersion: '',
}
const hour = 3_600

/** A cluster in which every machine has the image at once, and runs it as soon as it may restart. */
class RollingCluster extends VirtualCluster {
  readonly restarted: number[] = []

  constructor(count: number) {
    super({ count, operatorKey })
    this.afterEffect = ({ index }, effect) => {
      if (effect.kind === 'system') this.after(100, () => this.#answer(index, effect.intent))
    }
  }

  #answer(index: number, { number: answers, serial, turn }: SystemIntent): void {
    if (turn !== null && !this.restarted.includes(index)) this.restarted.push(index)
    const state = this.restarted.includes(index) ? 'done' : 'ready'
    this.tell(index, {
      kind: 'system-reported',
      report: { answers, serial, state, detail: '', turn: null, check: null },
    })
  }

  order(from: number, until: number, weekly?: WeeklyWindow): void {
    const { header } = this.view(0).chain.newest!.plan
    const { epoch, clusterId, generation } = header
    const statement: RolloutStatement = {
      kind: 'rollout',
      networkId,
      epoch,
      clusterId,
      serial: 1,
      generation,
      image,
      config: null,
      pace: { workers: 1, isShare: false, window: { from, until, ...(weekly && { weekly }) }, check: '' },
      isPaused: false,
      without: [],
    }
    const signature = virtualCrypto(operatorKey).sign('muster/order/1', statement)
    const signed = { statement, signer: operatorKey, signature }
    this.tell(0, { kind: 'request', requestId: 1, request: { kind: 'order', signed } })
  }
}

it.each([0, 1, 2])('a machine whose clock is wrong misses the window, and the others do not: %s', (wrong) => {
  const cluster = new RollingCluster(3)
  expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
  for (const { index } of cluster.hosts)
    cluster.tell(index, { kind: 'clock', seconds: (index === wrong ? 20 : 10) * hour })
  cluster.order(600, 720)
  const others = [0, 1, 2].filter((index) => index !== wrong)
  cluster.run(600_000, () => others.every((index) => cluster.restarted.includes(index)))
  expect(cluster.restarted.toSorted((a, b) => a - b)).toEqual(others)

  const generation = (): number => cluster.view(0).chain.newest!.plan.header.generation
  const before = generation()
  cluster.run(hour * 1_000)
  expect(generation() - before).toBeLessThan(16)
  cluster.tell(wrong, { kind: 'clock', seconds: 11 * hour })
  for (const index of others) cluster.tell(index, { kind: 'clock', seconds: 11 * hour })
  expect(cluster.run(hour * 1_000, () => cluster.restarted.includes(wrong))).toBe(true)
  expect(rolloutOf(cluster.view(0).chain.newest!.plan.body).failures).toEqual([])
})

it('nodes reboot when daylight saving time moves the wall clock into the window', () => {
  const cluster = new RollingCluster(3)
  expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
  for (const { index } of cluster.hosts) cluster.tell(index, { kind: 'clock', seconds: 7 * hour - 120 })
  const offsets = [
    { since: 0, minutes: -300 },
    { since: 7 * hour, minutes: -240 },
  ]
  cluster.order(0, 0, { zone: 'No/Database', offsets, periods: [{ days: [3], from: 150, until: 240 }] })
  cluster.run(110_000)
  expect(cluster.restarted).toEqual([])
  expect(cluster.run(300_000, () => cluster.restarted.length === 3)).toBe(true)
})
