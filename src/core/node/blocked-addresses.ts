import { parseAddress } from '../addresses/ip.ts'
import { accessOf } from '../model/access.ts'
import type { Codec } from '../model/codec.ts'
import { decodeTree, dictionary, list, ownState, text } from '../model/codec.ts'
import type { NodeId } from '../model/ids.ts'
import { sortedIds } from '../model/ids.ts'
import type { MembershipView, MemberView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import { Memo } from '../model/memo.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import { sameData } from '../model/same-data.ts'
import type { SignedStatement } from '../model/statement.ts'
import { multiaddrHost } from '../overlay/path.ts'
import type { NodeContext } from './outbox.ts'

/** Most addresses that are blocked; beyond that, the lowest are dropped. */
const blockedMax = 256

/** For each blocked address, the banned nodes that had it. */
type Owners = Readonly<Record<string, readonly NodeId[]>>

// The value under the state key `barred` has both. muster 0.2.0 wrote the addresses alone.
const addressesCodec: Codec<{ readonly addresses: readonly string[] }> = ownState({
  addresses: list(text(64), blockedMax),
})
const ownersCodec: Codec<{ readonly owners: Owners }> = ownState({
  owners: dictionary(list(text(64), Number.MAX_SAFE_INTEGER), blockedMax),
})

/**
 * The addresses that banned nodes had. Such a node may know the keys of k3s, and the API may be open to its network, so the
 * firewall blocks them until the operator unblocks the node, or a node of the cluster gets the address. They are on disk,
 * since no node may have a record of a banned one after a restart.
 */
export class BlockedAddresses {
  readonly #context: NodeContext
  readonly #updated = new Memo<void>()
  #owners: Owners
  #addresses: readonly string[]

  constructor(context: NodeContext) {
    const { barred } = context.init.stored.values
    this.#context = context
    this.#addresses = barred === undefined ? [] : decodeTree(addressesCodec, barred).addresses
    const hasOwners = barred !== undefined && Object.hasOwn(barred as object, 'owners')
    this.#owners = hasOwners ? decodeTree(ownersCodec, barred).owners : {}
  }

  /** Sorted. The same object as long as nothing changes. */
  get addresses(): readonly string[] {
    return this.#addresses
  }

  get owners(): Owners {
    return this.#owners
  }

  /** @param statements those that are pending */
  update(
    plan: ClusterPlan | undefined,
    banned: readonly NodeId[],
    view: MembershipView,
    statements: readonly SignedStatement[],
  ): void {
    if (plan === undefined || banned.length + this.#addresses.length === 0) return
    this.#updated.of(0, [plan, banned, view], () => {
      const owners = this.#ownersUnder(plan, banned, view, statements)
      const addresses = Object.keys(owners)
      if (sameData(owners, this.#owners) && sameData(addresses, this.#addresses)) return
      this.#owners = owners
      this.#addresses = addresses
      this.#context.outbox.persist({ op: 'put', key: 'barred', value: { addresses, owners } })
    })
  }

  #ownersUnder(
    { body }: ClusterPlan,
    banned: readonly NodeId[],
    view: MembershipView,
    statements: readonly SignedStatement[],
  ): Owners {
    const { unblocked = [] } = accessOf(body)
    const found = new Map(this.#addresses.map((address) => [address, this.#owners[address] ?? banned]))
    const members = membersById(view)
    const add = (id: NodeId, addresses: readonly string[]): void => {
      for (const address of addresses) found.set(address, [...(found.get(address) ?? []), id])
    }
    for (const id of banned) add(id, hostsOf(members.get(id)))
    for (const { statement } of [...(body.provenance?.requests ?? []), ...statements])
      if (statement.kind === 'ban')
        for (const id of statement.subjects) if (banned.includes(id)) add(id, statement.addresses?.[id] ?? [])
    // Only a running node of the cluster frees an address: any record can claim one.
    for (const member of view.members) {
      const { nodeId } = member.record
      const isActive = member.liveness !== 'dead' && !banned.includes(nodeId)
      if (isActive && assignmentOf(body, nodeId) !== undefined)
        for (const address of hostsOf(member)) found.delete(address)
    }
    const entries = sortedIds(found.keys())
      .map(
        (address) =>
          [
            address,
            sortedIds(found.get(address)!).filter((id) => banned.includes(id) && !unblocked.includes(id)),
          ] as const,
      )
      .filter(([, ids]) => ids.length > 0)
    return Object.fromEntries(entries.slice(-blockedMax))
  }
}

function hostsOf(member: MemberView | undefined): readonly string[] {
  return addressesIn(member?.record.endpoints ?? [])
}

/** The IP addresses in a node's endpoints. */
export function addressesIn(endpoints: readonly string[]): readonly string[] {
  const hosts = endpoints.map((endpoint) => multiaddrHost(endpoint)?.split('%')[0] ?? '')
  return sortedIds(hosts.filter((host) => parseAddress(host) !== undefined))
}
