import { afterEach, expect, it, vi } from 'vitest'
import { startStatusTimer } from '../../src/agent/features/status/index.ts'
import type { NodeStatus } from '../../src/core/status/types.ts'
import type { NodeView } from '../../src/core/node.ts'

afterEach(() => vi.useRealTimers())

it.each([
  [3, 12],
  [100, 3],
])('a node of a site of %i records its status %i times in 12 s, and not after it stopped', (nodes, times) => {
  vi.useFakeTimers()
  const view = { membership: { members: Array.from({ length: nodes }) } } as unknown as NodeView
  const [onStatus, showUnreached] = [vi.fn<() => void>(), vi.fn<() => void>()]
  const stop = startStatusTimer({ view: () => view, showUnreached }, () => ({}) as NodeStatus, { onStatus })
  vi.advanceTimersByTime(12_000)
  stop()
  vi.advanceTimersByTime(12_000)
  expect([onStatus.mock.calls.length, showUnreached.mock.calls.length]).toEqual([times, times])
})
