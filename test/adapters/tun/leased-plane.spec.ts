// Proves how long the forwarder runs alone, and that neither its restart nor the agent's brings a banned peer back.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import type { DataPlane } from '../../../src/adapters/tun/data-plane.ts'
import { LeasedPlane } from '../../../src/adapters/tun/process/leased-plane.ts'
import type { OverlayIntent } from '../../../src/core/overlay/intent.ts'

const settings = { self: 'self', psk: '00', relayKey: '00', port: 1 }
const routing = (ids: readonly string[], more: Partial<OverlayIntent> = {}) => ({
  intent: {
    device: 'muster0',
    address6: 'fd77::1',
    epoch: 0,
    peers: ids.map((id) => ({ id })),
    ...more,
  } as OverlayIntent,
})

/** A machine whose forwarder has the peers a and b since second 0. */
async function machine() {
  const directory = mkdtempSync(join(tmpdir(), 'muster-lease-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const now = { second: 0, peers: '' }
  const plane: DataPlane = {
    start: async () => ({ port: 1, publicKey: '' }),
    update: async ({ intent }) => void (now.peers = intent?.peers.map(({ id }) => id).join() ?? now.peers),
    attach: async () => false,
    state: () => ({ peers: [], slowdowns: [] }),
    stop: () => void (now.peers = ''),
  }
  const restart = async () => {
    plane.stop()
    const next = new LeasedPlane({
      directory,
      createPlane: () => plane,
      uptimeMs: () => now.second * 1_000,
      onEvent: () => undefined,
    })
    await next.resume()
    return next
  }
  const forwarder = await restart()
  await forwarder.start(settings, false)
  await forwarder.update(routing(['a', 'b']))
  return { now, forwarder, restart }
}

it('forwards for three minutes without an agent, however often it or a failing agent starts', async () => {
  const { now, restart } = await machine()
  now.second = 179
  const forwarder = await restart()
  await forwarder.start(settings, false)
  await forwarder.update(routing([], { awaited: ['a', 'b'] }))
  expect([await forwarder.expire(), now.peers]).toEqual([false, 'a,b'])
  now.second = 180
  expect([await forwarder.expire(), now.peers]).toEqual([true, ''])
  await restart()
  expect(now.peers).toBe('')
})

it('goes on while an agent renews the lease, also one that hung beyond it', async () => {
  const { now, forwarder } = await machine()
  for (now.second of [100, 200, 900]) {
    expect(await forwarder.expire()).toBe(now.second === 900)
    await forwarder.renew()
    expect(now.peers).toBe('a,b')
  }
})

it.each([
  ['awaits both records', { awaited: ['a', 'b'] }, 'a,b'],
  ['knows that b is banned', { awaited: ['a'] }, 'a'],
  ['is in another epoch', { awaited: ['a', 'b'], epoch: 1 }, ''],
  ['is in another cluster', { awaited: ['a', 'b'], address6: 'fd88::1' }, ''],
])('keeps the right peers for a restarted agent that %s', async (_, change, peers) => {
  const { now, forwarder, restart } = await machine()
  await forwarder.update(routing([], change))
  expect(now.peers).toBe(peers)
  await restart()
  expect(now.peers).toBe(peers)
})

it.each([
  ['has another identity', 'other', false],
  ['may be a clone', 'self', true],
])('forgets its peers if the node %s', async (_, self, isFresh) => {
  const { now, forwarder, restart } = await machine()
  await forwarder.start({ ...settings, self }, isFresh)
  await restart()
  expect(now.peers).toBe('')
})
