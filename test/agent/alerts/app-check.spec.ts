import { expect, it } from 'vitest'
import { AppCheck } from '../../../src/agent/features/alerts/app-check.ts'

const fault = 'In shop, Deployment web is not ready.'

it.each([
  ['control-plane', fault, 'false'],
  ['control-plane', undefined, 'true'],
  ['worker', fault, undefined],
])('on a %s node, the fault "%s" makes ApplicationsReady %s', async (role, found, status) => {
  const glance = {
    chain: { newest: { plan: { body: { assignments: [{ nodeId: 'a', role }] } } } },
    membership: { members: [{ record: { nodeId: 'a' }, liveness: 'alive' }] },
  }
  const check = new AppCheck({
    self: 'a',
    glance: () => glance as never,
    checkApps: async () => [{ name: 'shop', restarts: {}, fault: found }],
  })
  await check.reconcile()
  expect(check.condition?.status).toBe(status)
})
