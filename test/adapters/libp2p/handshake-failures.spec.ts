// Proves that neither a member that dies in a handshake nor one that dials a previous identity is taken for a stranger.
import { afterEach, expect, it, vi } from 'vitest'
import { reportForeignTokens } from '../../../src/adapters/libp2p/handshakes.ts'

afterEach(() => void vi.useRealTimers())

const undecryptable = 'Unsupported state or unable to authenticate data'

const [linkLocal, zoned, lan] = [
  '/ip6/fe80::7/tcp/1',
  '/ip6zone/eth0/ip6/fe80::7/tcp/1',
  '/ip4/192.0.2.7/tcp/1',
]
const thrice = ['closed', 'closed', 'closed']

it.each([
  ['inbound', linkLocal, thrice, 0],
  ['inbound', zoned, thrice, 0],
  ['outbound', zoned, [undecryptable], 1],
  ['outbound', lan, thrice, 0],
  ['inbound', lan, thrice, 1],
  ['inbound', lan, ['closed', 'closed', 'success', 'closed'], 0],
] as const)(
  '%s handshakes with %s that end as %j are reported %i times',
  (direction, address, ends, times) => {
    vi.useFakeTimers()
    const report = vi.fn<(address: string, detail: string) => void>()
    const note = reportForeignTokens({ hasLinkWith: () => false }, report)
    for (const end of ends) note(address, direction, end === 'success' ? undefined : new Error(end))
    vi.runAllTimers()
    expect(report).toHaveBeenCalledTimes(times)
  },
)
