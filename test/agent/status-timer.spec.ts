import { expect, it, vi } from 'vitest'
import { statusFeature } from '../../src/agent/features/status/index.ts'
import type { NodeView } from '../../src/core/node.ts'
import { contextWith, runControllers } from '../support/controllers.ts'
import { VirtualTime } from '../support/virtual-time.ts'

it.each([
  [3, 12],
  [100, 3],
])(
  'a node of a site of %i records its status %i times in 12 s, and not after it stopped',
  async (nodes, times) => {
    const view = { membership: { members: Array.from({ length: nodes }) } } as unknown as NodeView
    const [onStatus, showUnreached] = [vi.fn<() => void>(), vi.fn<() => void>()]
    const [time, stop] = [new VirtualTime(), new AbortController()]
    const context = contextWith({
      view: () => view,
      agent: { showUnreached },
      status: () => ({ waiting: [] }),
    })
    runControllers(statusFeature(context, { record: onStatus } as never, undefined).controllers, time, stop)
    await time.pass(12_000)
    stop.abort()
    await time.pass(12_000)
    expect([onStatus.mock.calls.length, showUnreached.mock.calls.length]).toEqual([times, times])
  },
)
