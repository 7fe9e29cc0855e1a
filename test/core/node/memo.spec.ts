// Proves that a node that memoises does exactly the same as one that computes everything on every input: random histories
// of whole sites, compared effect by effect.
import { afterEach, describe, expect, it, vi } from 'vitest'
import { Memo } from '../../../src/core/model/memo.ts'
import { Selector } from '../../../src/core/model/selector.ts'
import { Random } from '../../../src/core/model/random.ts'
import type { BootstrapSetting } from '../../../src/core/model/spec.ts'
import { defaultSpec } from '../../../src/core/model/spec.ts'
import { IdleTracker } from '../../../src/core/node/idle-tracker.ts'
import { VirtualCluster } from '../../support/virtual-cluster.ts'

/** Short waits, so that deaths, promotions and revocations happen within a virtual minute. */
const timers = {
  ...defaultSpec.timers,
  deadAfterMs: 15_000,
  promoteAfterMs: 5_000,
  settleMs: 3_000,
  initTimeoutMs: 12_000,
  bootGraceMs: 8_000,
  antiEntropyIntervalMs: 5_000,
}

afterEach(() => vi.restoreAllMocks())

describe('a memo', () => {
  it('is computed again when a value is another, when its time has come, and not otherwise', () => {
    const memo = new Memo<number>()
    let computed = 0
    const at = (now: number, ...from: unknown[]): number =>
      memo.of(
        now,
        from,
        () => ++computed,
        () => 100,
      )
    const view = {}
    expect([at(0, view, 1), at(99, view, 1)]).toEqual([1, 1])
    expect(at(99, view, 2)).toBe(2)
    expect(at(99, {}, 2)).toBe(3)
    expect(at(100, view, 2)).toBe(4)
  })

  it('is computed again after it changed one of its inputs', () => {
    const memo = new Memo<void>()
    let value = 0
    const look = (): void => memo.of(0, [value], () => void (value = Math.min(value + 1, 2)))
    for (let times = 0; times < 5; times++) look()
    expect(value).toBe(2)
  })
})

describe('a site', () => {
  it.each(Array.from({ length: 4 }, (_, seed) => seed))('history %i is the same either way', (seed) => {
    const sparing = play(seed)
    let computed = 0
    vi.spyOn(Memo.prototype, 'of').mockImplementation((_now, _from, compute) => {
      computed += 1
      return compute()
    })
    vi.spyOn(Selector.prototype, 'of').mockImplementation((view) => view)
    vi.spyOn(IdleTracker.prototype, 'holds').mockReturnValue(false)
    const thorough = play(seed)
    expect(computed).toBeGreaterThan(1_000)
    expect(thorough.length).toBeGreaterThan(200)
    expect(sparing).toEqual(thorough)
  })
})

/** A minute and more of power cuts, partitions, losses and goodbyes; every effect of every node in order. */
function play(seed: number): readonly string[] {
  const entropy = new Uint8Array(16)
  new DataView(entropy.buffer).setUint32(0, seed)
  const random = new Random(entropy)
  const count = 2 + random.below(5)
  const settings: readonly BootstrapSetting[] = [{ mode: 'expect', expect: count }, { mode: 'auto' }]
  const cluster = new VirtualCluster({
    count,
    seed,
    bootstrap: settings[seed % 4 === 3 ? 1 : 0] as BootstrapSetting,
    spec: { timers },
    loss: [0, 0.1][random.below(2)] as number,
    startAt: (index) => index * random.below(700),
  })
  if (random.below(4) === 0) cluster.hosts[0]!.quarantine = 'the hardware is another'
  for (let step = 0; step < 9; step++) {
    cluster.run(500 + random.below(12_000))
    disturb(cluster, random, step)
  }
  cluster.cut(() => false)
  for (const host of cluster.hosts) if (host.node === undefined) cluster.start(host.index)
  cluster.run(30_000)
  return cluster.trace
}

function disturb(cluster: VirtualCluster, random: Random, step: number): void {
  const index = random.below(cluster.hosts.length)
  const powered = cluster.hosts[index]?.node !== undefined
  switch (random.below(7)) {
    case 0:
    case 1:
      if (powered) cluster.kill(index)
      else cluster.start(index)
      break
    case 2:
      cluster.cut((a, b) => a <= index !== b <= index)
      break
    case 3:
      cluster.cut(() => false)
      break
    case 4:
      if (cluster.hosts.length < 8) cluster.addHost()
      break
    case 5:
      if (!powered) break
      cluster.tell(index, { kind: 'request', requestId: step, request: { kind: 'leave', cancel: false } })
      break
    default:
      if (!powered) break
      cluster.tell(index, { kind: 'k3s-result', result: { kind: 'failed', step: 'start', detail: 'no' } })
  }
}
