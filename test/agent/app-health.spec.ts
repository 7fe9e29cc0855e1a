// Proves that a server checks its applications again as soon as a node dies, and forgets what a release has outdated.
import { expect, it } from 'vitest'
import { HealthCheck } from '../../src/agent/features/apps/health-check.ts'

it('follows a death and a release without waiting for its next round', async () => {
  const world = { off: [] as string[], serial: 1, isServer: true, checks: 0 }
  const check = new HealthCheck({
    now: () => 0,
    canCheck: () => world.isServer,
    items: () => [{ name: 'shop', serial: world.serial, step: 'running' }],
    off: () => world.off,
    check: async () => {
      world.checks++
      return [{ name: 'shop', restarts: {}, fault: world.off[0] && 'In shop, Deployment web is not ready.' }]
    },
  })
  const next = (): Promise<string | undefined> => check.reconcile().then(() => check.condition?.status)
  expect([await next(), await next(), world.checks]).toEqual(['true', 'true', 1])
  world.off = ['h2']
  expect(await next()).toBe('false')
  world.serial++
  expect(check.condition).toBeUndefined()
  world.isServer = false
  expect(await next()).toBeUndefined()
})
