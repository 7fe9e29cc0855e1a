// Proves that a look at k3s that fails or hangs is noticed and repeated, but tells the core nothing before it has
// failed several times; and that a trouble that lasts is logged once.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { LocalK3s } from '../../src/agent/local-k3s.ts'
import type { LoopNode } from '../../src/agent/event-loop.ts'
import { EventLoop } from '../../src/agent/event-loop.ts'
import type { Input } from '../../src/core/input.ts'
import type { K3sObservation, K3sStep, K3sStepResult } from '../../src/core/k3s/types.ts'
import { realTime } from '../../src/system/time.ts'
import { blank } from '../core/k3s/support.ts'
import type { PlanHeader } from '../../src/core/model/plan.ts'
import { runControllers } from '../support/controllers.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const minuteMs = 60_000
const step: K3sStep = { kind: 'remove-member', memberId: 'a1' }

/** A k3s that is looked at, and what the core and the log were told of it. */
function watched(observe: () => Promise<K3sObservation>, run?: () => Promise<K3sStepResult>) {
  const log: string[] = []
  const heard: Input[] = []
  const node = {
    generation: 1,
    handle: (input: Input) => void heard.push(input),
    drain: () => [],
    nextDeadline: () => Number.POSITIVE_INFINITY,
  } as unknown as LoopNode
  const eventLoop = new EventLoop(node)
  const note = (_: object, text: string): void => void log.push(text)
  const logger = { debug: note, info: note, warn: note, error: note }
  const distribution = {
    observe: vi.fn(observe),
    run: run ?? (async () => ({ kind: 'done' as const, step: step.kind })),
  }
  const k3s = new LocalK3s({
    time: realTime,
    distribution,
    logger,
    eventLoop,
    onInput: () => void eventLoop.take(0),
  })
  /** Whether the core was told last that k3s is ready; undefined: that nobody can see it. */
  const ready = (): boolean | undefined => {
    const last = heard.findLast((input) => input.kind === 'k3s-observed')?.observation
    return last === undefined || 'unseen' in last ? undefined : last.ready
  }
  return { k3s, heard, log, ready, distribution }
}

const seen = async (): Promise<K3sObservation> => ({ ...blank, ready: true })

it('a disk that drops out ends what was seen, and is logged once until it is back', async () => {
  let isGone = false
  const { k3s, log, ready } = watched(() => (isGone ? Promise.reject(new Error('EIO')) : seen()))
  runControllers([k3s])
  await vi.advanceTimersByTimeAsync(10_000)
  expect(ready()).toBe(true)

  isGone = true
  await vi.advanceTimersByTimeAsync(5_000)
  // One failed look may have met half a file.
  expect(ready()).toBe(true)
  await vi.advanceTimersByTimeAsync(10 * minuteMs)
  expect(ready()).toBeUndefined()
  expect(log).toEqual([expect.stringContaining('EIO')])

  isGone = false
  await vi.advanceTimersByTimeAsync(2_000)
  expect(ready()).toBe(true)
  expect(log).toHaveLength(2)
})

it('a look that hangs is given up, and none begins beside it', async () => {
  let answer: (observation: K3sObservation) => void = () => undefined
  let looks = 0
  const { k3s, log, ready, distribution } = watched(() =>
    ++looks === 2 ? new Promise((resolve) => (answer = resolve)) : seen(),
  )
  runControllers([k3s])
  await vi.advanceTimersByTimeAsync(10_000)
  expect(ready()).toBe(true)
  await vi.advanceTimersByTimeAsync(3 * minuteMs)
  expect(ready()).toBeUndefined()
  expect(log).toEqual([expect.stringContaining('60 s')])
  expect(distribution.observe).toHaveBeenCalledTimes(2)

  // What comes late is taken all the same.
  answer(await seen())
  await vi.advanceTimersByTimeAsync(1)
  expect(ready()).toBe(true)
  expect(distribution.observe).toHaveBeenCalledTimes(2)
})

it.each([
  ['a timeout', true],
  ['EIO', true],
  ['EMFILE', false],
])('tells the core whether %s means that the machine is stuck', async (code, isStuck) => {
  const { k3s, heard } = watched(() =>
    code === 'a timeout'
      ? new Promise(() => undefined)
      : Promise.reject(Object.assign(new Error(code), { code })),
  )
  runControllers([k3s])
  await vi.advanceTimersByTimeAsync(5 * minuteMs)
  expect(heard.findLast(({ kind }) => kind === 'k3s-observed')).toMatchObject({ observation: { isStuck } })
})

it('a step that fails again and again is logged when it begins, when its error changes, and when it works', async () => {
  const results: K3sStepResult[] = ['busy', 'busy', 'full', 'full'].map((detail) => ({
    kind: 'failed',
    step: step.kind,
    detail,
  }))
  const { k3s, log } = watched(seen, async () => results.shift() ?? { kind: 'done', step: step.kind })
  for (let times = 0; times < 5; times++) await k3s.runStep(step)
  const what = 'removing etcd member a1'
  expect(log).toEqual([what, 'remove-member: busy', 'remove-member: full', `${what}: succeeded on retry`])
  await k3s.runStep(step)
  expect(log.slice(4)).toEqual([what])
})

it('rests after slow polls on a slow machine, but not after one that waited for k3s', async () => {
  let polls = 0
  const slowly = (): Promise<K3sObservation> => realTime.sleep(10_000).then(() => blank)
  const slow = watched(slowly)
  const quick = watched(async () => (++polls === 1 ? blank : polls === 2 ? slowly() : seen()))
  runControllers([slow.k3s])
  runControllers([quick.k3s])
  await vi.advanceTimersByTimeAsync(12_500)
  expect(quick.ready()).toBe(true)
  await vi.advanceTimersByTimeAsync(30_000)
  expect(slow.distribution.observe).toHaveBeenCalledTimes(1)
})

it('polls at once under a new plan, and every second while servers join', async () => {
  const { k3s, distribution } = watched(seen)
  const pollsUnder = async (generation: number, phase: string): Promise<number> => {
    distribution.observe.mockClear()
    k3s.follow({ generation, phase, openChange: null } as PlanHeader)
    await vi.advanceTimersByTimeAsync(3_500)
    return distribution.observe.mock.calls.length
  }
  runControllers([k3s])
  await vi.advanceTimersByTimeAsync(100)
  expect(await pollsUnder(1, 'granted')).toBe(4)
  expect(await pollsUnder(2, 'active')).toBe(1)
})
