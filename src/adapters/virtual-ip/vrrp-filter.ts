import { parseAddress, widthOf } from '../../core/addresses/ip.ts'
import type { RunProgram } from '../../core/ports.ts'
import { forApi } from './purposes.ts'

/** How long another group is reported after its last advertisement. */
const rememberMinutes = 10

/** The VRRP group that shares an address. */
export interface VrrpGroup {
  readonly address: string
  readonly device: string
  readonly vrrpId: number
}

/**
 * Drops the advertisements of other VRRP groups with the same id, and resolves with their senders. keepalived before
 * 2.3.3 ignores an advertisement for other addresses; newer versions obey it, and then no server holds the address.
 * Idempotent. Without nftables nothing is filtered, and k3s does not run either.
 */
export async function filterOtherGroups(
  exec: RunProgram,
  group: VrrpGroup,
  table: string = forApi.table,
): Promise<readonly string[]> {
  await nft(exec, ['-f', '-'], scriptFor(group, table))
  const listed = await nft(exec, ['list', 'table', ...table.split(' ')])
  return [...listed.matchAll(/([\da-f.:]+) (?:timeout \w+ )?expires /g)].map(([, sender = '']) => sender)
}

/** Removes the filter, and forgets the senders. */
export async function removeVrrpFilter(exec: RunProgram, table: string = forApi.table): Promise<void> {
  await nft(exec, ['-f', '-'], `add table ${table}\ndelete table ${table}\n`)
}

/** An advertisement has the id in its second byte, and the first address from its ninth (RFC 5798, section 5.1). */
function scriptFor({ address, device, vrrpId }: VrrpGroup, table: string): string {
  const { family = 4, value = 0n } = parseAddress(address) ?? {}
  const set = `senders${family}`
  const advertisement = `iifname ${JSON.stringify(device)} meta nfproto ipv${family} meta l4proto 112`
  const isOther = `@th,8,8 ${vrrpId} @th,64,${widthOf(family)} != 0x${value.toString(16)}`
  return [
    `add table ${table}`,
    `add set ${table} ${set} { type ipv${family}_addr; flags dynamic, timeout; timeout ${rememberMinutes}m; size 16; }`,
    `add chain ${table} input { type filter hook input priority -5; policy accept; }`,
    `flush chain ${table} input`,
    // Two rules: the first one ends early when the set is full.
    `add rule ${table} input ${advertisement} ${isOther} update @${set} { ${family === 4 ? 'ip' : 'ip6'} saddr }`,
    `add rule ${table} input ${advertisement} ${isOther} drop`,
    '',
  ].join('\n')
}

async function nft(exec: RunProgram, args: readonly string[], input = ''): Promise<string> {
  const result = await exec(['nft', ...args], { input, timeoutMs: 10_000 }).catch(() => undefined)
  return result?.stdout ?? ''
}
