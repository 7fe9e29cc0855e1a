// Proves that neither a member that dies in a handshake nor one that dials a previous identity is taken for a stranger.
import { afterEach, expect, it, vi } from 'vitest'
import { reportForeignTokens } from '../../../src/adapters/libp2p/handshakes.ts'

afterEach(() => void vi.useRealTimers())

const undecryptable = 'Unsupported state or unable to authenticate data'

it.each([
  ['inbound', '/ip6/fe80::7/tcp/50000', 'closed', 0],
  ['inbound', '/ip6zone/eth0/ip6/fe80::7/tcp/50000', 'closed', 0],
  ['outbound', '/ip6zone/eth0/ip6/fe80::7/tcp/4710', undecryptable, 1],
  ['outbound', '/ip4/192.0.2.7/tcp/4710', 'closed', 0],
  ['inbound', '/ip4/192.0.2.7/tcp/50000', 'closed', 1],
] as const)(
  'an %s handshake with %s that fails with "%s" is reported %i times',
  (direction, address, why, times) => {
    vi.useFakeTimers()
    const report = vi.fn<(address: string, detail: string) => void>()
    reportForeignTokens({ hasPeerAt: () => false }, report)(address, direction, new Error(why))
    vi.runAllTimers()
    expect(report).toHaveBeenCalledTimes(times)
  },
)
