// Proves that a machine with a rotated token is dialled immediately, again after each restart, and otherwise rarely.
import { expect, it } from 'vitest'
import { OldTokenNotifier } from '../../../src/adapters/libp2p/old-token-notifier.ts'

it('backs off for one run of an agent, and limits the dials for invented peers', async () => {
  let second = 0
  const dialled: number[] = []
  const dial = (): Promise<never> => (dialled.push(second), Promise.reject(new Error('refused')))
  const notifier = new OldTokenNotifier(dial, () => second * 1_000)
  for (; second < 60; second++)
    await notifier.notify({ peer: 'old', session: 'a' }, '/ip4/192.0.2.7/tcp/4710')
  await notifier.notify({ peer: 'old', session: 'b' }, '/ip4/192.0.2.7/tcp/4710')
  expect(dialled.splice(0)).toEqual([0, 2, 6, 14, 30, 60])

  for (let peer = 0; peer < 1_000; peer++) await notifier.notify({ peer: `${peer}`, session: 'a' }, '')
  expect(dialled.length).toBeLessThan(40)
})
