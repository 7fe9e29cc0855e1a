// Proves with a played router how long ports stay open after a power loss. (test/lab/port-mapping.system.ts has a real one.)
import { expect, it, vi } from 'vitest'
import { PortMapper } from '../../../src/adapters/port-mapping/port-mapper.ts'
import type { Lease } from '../../../src/adapters/port-mapping/router.ts'

const router = vi.hoisted(() => ({
  map: vi.fn<(lease: Lease) => Promise<Lease>>(async (lease) => lease),
  unmap: async () => undefined,
}))
vi.mock('../../../src/adapters/port-mapping/gateway.ts', () => ({
  findGateway: async () => ({ address: '192.0.2.1' }),
}))
vi.mock('../../../src/adapters/port-mapping/probe.ts', () => ({
  isUnreachable: () => false,
  searchRouter: () => [Promise.resolve({ router, externalAddress: '203.0.113.1' })],
}))

it('asks for each of its three ports for 20 minutes', async () => {
  const { promise, resolve } = Promise.withResolvers<object>()
  const mapper = new PortMapper({ linkPort: 4_710, overlayPort: 4_711, onChange: resolve })
  await promise
  await mapper.stop()
  expect(router.map.mock.calls.map(([{ seconds }]) => seconds / 60)).toEqual([20, 20, 20])
})
