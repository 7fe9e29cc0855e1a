// Proves that a live system counts as rebooting only after more than a missed poll.
import { expect, it, vi } from 'vitest'
import { MachineWatch } from '../../src/client/connect/machines.ts'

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
