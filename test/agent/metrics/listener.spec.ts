// Proves that metrics are off unless configured, that their port serves nothing else, and that counters never go back.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, it, vi } from 'vitest'
import { metricsFeature } from '../../../src/agent/features/metrics/index.ts'
import { OverlayTotals } from '../../../src/agent/features/metrics/overlay-totals.ts'
import { readConfig } from '../../../src/config/index.ts'
import type { OverlayState } from '../../../src/core/overlay/intent.ts'
import { realTime } from '../../../src/system/time.ts'
import { contextWith, runControllers, silent } from '../../support/controllers.ts'
import { ObservedCluster } from '../../support/observed-cluster.ts'

it.each([
  ['{}', undefined],
  ['{listen: ":9471"}', { host: '', port: 9_471 }],
  ['{listen: "[::1]:80"}', { host: '::1', port: 80 }],
  ['{listen: "127.0.0.1:0"}', 'refused'],
  ['{listen: "1.2.3:80"}', 'refused'],
  ['{listen: "9471"}', 'refused'],
])('reads `metrics: %s`', (block, expected) => {
  const { config } = readConfig([
    { path: 'site.yaml', text: `#cloud-config\nmuster:\n  metrics: ${block}\n` },
  ])
  expect(config === undefined ? 'refused' : config.metrics).toEqual(expected)
})

it('waits for a port that is in use, and then serves only /metrics', async () => {
  const other = createServer().listen(0, '127.0.0.1')
  await once(other, 'listening')
  const { port } = other.address() as AddressInfo
  const site = ObservedCluster.active({ count: 1 })
  const logger = { ...silent, info: vi.fn(), warn: vi.fn(() => void other.close()) }
  const runtime = runControllers([], realTime, undefined, logger)
  const config = { metrics: { host: '127.0.0.1', port } }
  const context = contextWith({
    config,
    runtime,
    logger,
    view: () => site.view(0),
    status: () => site.status(0),
  })
  const clock = { clock: { state: { kind: 'no-plan' } }, k3s: { certificates: [] } }
  const metrics = metricsFeature(context, clock as never, { counts: new Map() } as never)
  runtime.start(...metrics.controllers!)
  try {
    await vi.waitFor(() => expect(logger.info).toHaveBeenCalled(), 120_000)
    expect(logger.warn).toHaveBeenCalledOnce()
    const request = (path: string, method = 'GET'): Promise<Response> =>
      fetch(`http://127.0.0.1:${port}${path}`, { method })
    expect(await (await request('/metrics')).text()).toContain('\nmuster_ready 1\n')
    expect(await (await request('/metrics')).text()).toContain(
      'muster_controller_healthy{controller="metrics"} 1',
    )
    expect([(await request('/v1/token')).status, (await request('/metrics', 'POST')).status]).toEqual([
      404, 405,
    ])
  } finally {
    await metrics.stop?.(true)
  }
})

it('keeps the traffic of a peer that has left in its totals', () => {
  const state = (...sent: number[]): OverlayState =>
    ({
      peers: sent.map((sentBytes, id) => ({ id, sentBytes, receivedBytes: 0, drops: {} })),
    }) as unknown as OverlayState
  expect(new OverlayTotals().add(state(10, 100)).add(state(15)).add(state(2)).sentBytes).toBe(117)
})
