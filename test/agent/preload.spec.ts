// Proves when an agent prepares the first start of k3s, and that k3s never starts beside that work.
import { expect, it } from 'vitest'
import { preloadFeature } from '../../src/agent/features/preload/index.ts'
import type { K3sObservation, K3sStep } from '../../src/core/k3s/types.ts'
import type { Preloading } from '../../src/core/ports.ts'
import { blank } from '../core/k3s/support.ts'

function machine(observation: K3sObservation, team: string[] = []) {
  const events: string[] = []
  const finish: Preloading['finish'] = async ({ waits, flags }) => {
    await Promise.resolve()
    events.push(`${waits ? 'completed' : 'ended'} ${flags?.join()}`)
    return undefined
  }
  const k3s = preloadFeature({
    distribution: { preload: async () => (events.push('begun'), { finish }) },
    glance: () => ({
      membership: { self: 'own' },
      chain: {
        newest: {
          plan: { header: { grant: { team } }, body: { spec: { k3s: { serverArgs: { docker: [] } } } } },
        },
      },
    }),
  } as never).aroundK3s!({
    observe: async () => observation,
    run: async ({ kind }) => (events.push(kind), { kind: 'done', step: kind }),
  })
  return { k3s, events }
}

it.each([
  ['agent', 'completed docker'],
  ['server', 'ended docker'],
])('prepares once, and not beyond the start of a %s', async (role, end) => {
  const { k3s, events } = machine({ ...blank, unit: 'absent' })
  for (const _ of [1, 2]) await k3s.observe()
  await k3s.run({ kind: 'make-authority', grant: 1 })
  await k3s.run({ kind: 'start', role } as K3sStep)
  await k3s.observe()
  expect(events).toEqual(['begun', 'make-authority', end, 'start'])
})

it('imports no further once the node is an initial server', async () => {
  const { k3s, events } = machine({ ...blank, unit: 'absent' }, ['own'])
  await k3s.observe()
  await expect.poll(() => events).toEqual(['begun', 'ended docker'])
})

it.each<Partial<K3sObservation>>([
  { off: 'DataDiskUnavailable' },
  { unit: 'stopped' },
  { hasEtcdData: true },
])('writes nothing with %j', async (change) => {
  const { k3s, events } = machine({ ...blank, unit: 'absent', ...change })
  await k3s.observe()
  expect(events).toEqual([])
})
