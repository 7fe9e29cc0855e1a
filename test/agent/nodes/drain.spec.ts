// Proves that a drain keeps one replica of a workload running, and that this cannot hold it up for long.
import { expect, it } from 'vitest'
import { Drain } from '../../../src/agent/features/nodes/drain.ts'
import { VirtualNodes } from '../../support/virtual-nodes.ts'

it.each(['another is ready', 'a minute has passed'])(
  'the last ready replica stays until %s',
  async (until) => {
    const nodes = new VirtualNodes()
    for (const name of ['a', 'b']) nodes.set(name, {})
    for (const name of ['web-1', 'web-2']) nodes.place(name, 'a')
    nodes.lastReplicas.add('web-2')
    let now = 0
    const drain = new Drain({ nodes, name: 'a', reason: 'restart', limitMs: 300_000, now: () => now })
    await drain.step()
    expect(nodes.on('a')).toEqual(['web-2'])
    expect(drain.message).toContain('default/web-2 (waiting for another replica to be ready)')
    if (until === 'another is ready') nodes.lastReplicas.clear()
    else now += 60_000
    await drain.step()
    expect(nodes.on('a')).toEqual([])
  },
)
