// Proves in virtual time when controllers run, and that one that throws or hangs is named and harms no other.
import { expect, it, vi } from 'vitest'
import { type Controller, Wakeup } from '../../src/agent/runtime/controller.ts'
import { assemble, type Serving } from '../../src/agent/runtime/feature.ts'
import { runControllers, silent } from '../support/controllers.ts'
import { VirtualTime } from '../support/virtual-time.ts'

const minuteMs = 60_000

function running(create: (time: VirtualTime) => Omit<Controller, 'name'>) {
  const [time, stop, warn] = [new VirtualTime(), new AbortController(), vi.fn()]
  const other = { name: 'other', everyMs: minuteMs, pausesFirst: true, reconcile: vi.fn() }
  const runtime = runControllers([{ name: 'one', ...create(time) }, other], time, stop, { ...silent, warn })
  return { time, stop, warn, runtime, other: other.reconcile }
}

it('remembers wakeups during a pass as one, and never overlaps passes', async () => {
  const [wakeup, starts] = [new Wakeup(), [] as number[]]
  const rig = running((time) => ({ wakeup, reconcile: () => (starts.push(time.now()), time.sleep(100)) }))
  for (const ms of [10, 990, 60 * minuteMs]) {
    wakeup.wake()
    await rig.time.pass(ms)
  }
  expect([starts, rig.runtime.condition]).toEqual([[0, 100, 1_000], undefined])
})

it('begins regular passes on the second, however long they take', async () => {
  const starts: number[] = []
  const rig = running((time) => ({
    everyMs: 2_000,
    reconcile: () => time.sleep(300 * starts.push(time.now())),
  }))
  await rig.time.pass(9_000)
  expect(starts).toEqual([0, 2_000, 5_000, 8_000])
})

it('retries with backoff, logs once, and names a controller only while it keeps failing', async () => {
  const reconcile = vi.fn<() => void>(() => {
    throw new Error('EIO')
  })
  const { time, runtime, warn, other } = running(() => ({ reconcile }))
  await time.pass(4 * minuteMs)
  expect([reconcile.mock.calls.length, runtime.condition]).toEqual([9, undefined])
  await time.pass(2 * minuteMs)
  expect(runtime.condition?.message).toMatch(/^The controller one keeps failing: .*EIO\.$/)
  reconcile.mockReturnValue()
  await time.pass(minuteMs)
  expect([runtime.condition, warn.mock.calls.length, other.mock.calls.length]).toEqual([undefined, 1, 7])
})

it('takes a long pass for hung only once it makes no progress, and stops without it', async () => {
  const rig = running((time) => ({
    reconcile: async (pass) => {
      await pass.pause(30 * minuteMs)
      for (let step = 0; step < 6; step++) await time.sleep(5 * minuteMs).then(() => pass.progress())
      await new Promise(() => undefined)
    },
  }))
  while (rig.runtime.condition === undefined && rig.time.now() < 99 * minuteMs) await rig.time.pass(minuteMs)
  expect([rig.runtime.condition?.reason, rig.other.mock.calls.length]).toEqual(['Hung', 70])
  rig.stop.abort()
  const stopped = vi.fn()
  void rig.runtime.stopped().then(stopped)
  await rig.time.pass(1_000)
  expect([stopped.mock.calls.length, rig.time.sleepers]).toEqual([1, 0])
})

it('does not count a route as served if its feature may be left out', () => {
  const peers = { routes: { 'GET /v1/peers': vi.fn() } }
  type Needed = Serving<'peers'>['routes']
  expect(assemble([peers, false]).routes satisfies Needed).toEqual(peers.routes)
  // @ts-expect-error the handler may be missing
  expect(assemble([[peers].at(1)]).routes satisfies Needed).toEqual({})
})
