import type { NodeId } from '../core/model/ids.ts'
import type { MemberRecord } from '../core/model/member.ts'
import type { NodeView } from '../core/node.ts'
import { multiaddrHost } from '../core/overlay/path.ts'

/** What QEMU and VirtualBox give every guest behind a NAT of its own. */
const behindOwnNat = /^(10\.0\.2\.15$|fec0:|fd17:625c:f037:2:)/
const linkLocal = /^(169\.254\.|fe80:)/

export type AddressHolders = ReadonlyMap<string, readonly { readonly nodeId: NodeId }[]>

export function hostsOf(record: MemberRecord | undefined): readonly string[] {
  return [...new Set(record?.endpoints.flatMap((endpoint) => multiaddrHost(endpoint) ?? []))]
}

/** A dead node's address may have gone to another. */
export function holdersOfAddresses({ membership }: NodeView): AddressHolders {
  const all = membership.members.flatMap(({ record, liveness }) =>
    liveness === 'alive' ? hostsOf(record).map((address) => ({ address, nodeId: record.nodeId })) : [],
  )
  return Map.groupBy(all, ({ address }) => address)
}

export function isOfOthers(holders: AddressHolders, address: string, self: NodeId): boolean {
  return holders.get(address)?.some(({ nodeId }) => nodeId !== self) === true
}

/**
 * A node's addresses, with those last at which it is unlikely to be reached. Otherwise they keep their order.
 * @param isShared another node has it too, so it is behind a NAT of each machine, or on a bridge of its own
 */
export function reachableFirst(
  addresses: readonly string[],
  isShared: (address: string) => boolean,
): readonly string[] {
  const rank = (address: string): number =>
    isShared(address) || behindOwnNat.test(address) ? 2 : Number(linkLocal.test(address))
  return addresses.toSorted((a, b) => rank(a) - rank(b))
}
