// Proves that a reinstalled machine does not take the members that still dial its former identity for strangers.
import { afterEach, expect, it, vi } from 'vitest'
import { reportForeignTokens } from '../../../src/adapters/libp2p/handshakes.ts'

afterEach(() => void vi.useRealTimers())

it.each([
  ['inbound', '/ip6/fe80::7/tcp/50000', 0],
  ['inbound', '/ip6zone/eth0/ip6/fe80::7/tcp/50000', 0],
  ['outbound', '/ip6zone/eth0/ip6/fe80::7/tcp/4710', 1],
  ['inbound', '/ip4/192.0.2.7/tcp/50000', 1],
] as const)('an %s handshake with %s that fails is reported %i times', (direction, address, times) => {
  vi.useFakeTimers()
  const report = vi.fn<(address: string, detail: string) => void>()
  reportForeignTokens({ hasLinkWith: () => false }, report)(address, direction, new Error('closed'))
  vi.runAllTimers()
  expect(report).toHaveBeenCalledTimes(times)
})
