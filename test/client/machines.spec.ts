// Proves that a live system counts as rebooting only after more than a missed poll, and that a search waits for a slow one.
import { expect, it, vi } from 'vitest'
import { MachineWatch } from '../../src/client/connect/machines.ts'
import { VirtualTime } from '../support/virtual-time.ts'

it('keeps the state of a busy machine, and gives a hint for one that does not come back', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  const statuses = [{ hostname: 'node-1', state: 'installing', message: 'step 3 of 8', erasable: [] }]
  const client = {
    installers: ['id'],
    lanAddress: () => '',
    askInstaller: async () => statuses.pop() ?? Promise.reject(new Error('no response')),
  }
  const watch = new MachineWatch({
    links: async () => [{ client } as never],
    refresh: () => Promise.reject(new Error('no node')),
  })
  const states: string[] = []
  for (const ms of [0, 10_000, 30_000, 300_000]) {
    vi.advanceTimersByTime(ms)
    states.push(...(await watch.poll()).items.map(({ state }) => state))
  }
  expect(states).toEqual(['installing', 'installing', 'rebooting', 'offline'])
})

it.each<[string, Record<string, readonly [heardAt: number, respondsAt: number]>, string[], number]>([
  ['ends early if all have responded', { a: [0, 0] }, ['a'], 2_000],
  ['waits for a first machine', { a: [9_000, 9_000] }, ['a'], 10_000],
  ['waits for one that it has heard', { a: [0, 0], b: [0, 19_000] }, ['a', 'b'], 20_000],
  ['gives up', { a: [0, 0], b: [0, Infinity] }, ['a'], 30_000],
])('a search %s', async (_, machines, names, tookMs) => {
  const time = new VirtualTime()
  const client = {
    present: [],
    get installers() {
      return Object.keys(machines).filter((id) => machines[id]![0] <= time.now())
    },
    lanAddress: () => '',
    askInstaller: async (hostname: string) => {
      if (time.now() < machines[hostname]![1]) throw new Error('no response')
      return { hostname, state: 'installing', message: '', erasable: [] }
    },
  }
  const watch = new MachineWatch({
    links: async () => [{ client } as never],
    refresh: () => Promise.reject(new Error('no node')),
  })
  const found = watch
    .search(new AbortController().signal, time)
    .then(({ items }) => [items.map(({ name }) => name), time.now()])
  await time.pass(60_000)
  expect(await found).toEqual([names, tookMs])
})
