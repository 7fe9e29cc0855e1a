import { networkInterfaces } from 'node:os'
import { overlaps } from '../../../core/addresses/prefix.ts'
import type { Instant, NodeId } from '../../../core/model/ids.ts'
import type { MemberView, MembershipView } from '../../../core/model/member.ts'
import type { NodeView } from '../../../core/node.ts'
import { placesOf } from '../../../core/planner/places.ts'
import type { PeerStatus } from '../../../core/ports.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import { listed, namesOf } from '../../../core/status/phrases.ts'

/** Two machines with one address take each other's traffic, so each seems dead now and then. */
const holdMs = 120_000

export interface AddressWatchInit {
  readonly peers: () => readonly Pick<PeerStatus, 'id' | 'connected' | 'endpoint'>[]
  /** The `address/prefix` of each address of one of this machine's devices. */
  readonly networksOn?: (device: string) => readonly string[]
}

interface Claim {
  readonly address: string
  readonly network: string
  readonly member: MemberView
}

/**
 * Notices nodes that have the same IPv4 address on one link. Equal addresses alone prove nothing: two shops may use the
 * same network, and every guest of VirtualBox has 10.0.2.15 on a link of its own.
 */
export class AddressWatch {
  readonly #init: AddressWatchInit
  #claims: { readonly view: MembershipView; readonly rivals: readonly (readonly Claim[])[] } | undefined
  /** When the nodes that claim an address were last all seen running on one link. */
  #provenAt = new Map<string, Instant>()

  constructor(init: AddressWatchInit) {
    this.#init = init
  }

  condition({
    membership: view,
    chain,
    now,
  }: Pick<NodeView, 'membership' | 'chain' | 'now'>): ConditionDraft | undefined {
    if (this.#claims?.view !== view) this.#claims = { view, rivals: rivalsIn(view) }
    const provenAt = new Map<string, Instant>()
    const name = namesOf({ plan: chain.newest, view })
    const sentences = this.#claims.rivals.flatMap((claims) => {
      const running = claims.filter(({ member }) => member.liveness === 'alive')
      const { address } = claims[0]!
      const at = this.#shareLink(running, view) ? now : this.#provenAt.get(address)
      if (at === undefined || now - at > holdMs) return []
      provenAt.set(address, at)
      const names = (running.length > 1 ? running : claims).map(({ member }) => name(member.record.nodeId))
      return `The same address ${address} is in use by several nodes on one network: ${listed(names.toSorted())}.`
    })
    this.#provenAt = provenAt
    const hint =
      'Give one of them another address: correct its static address, or the reservations of the DHCP server.'
    return sentences.length === 0
      ? undefined
      : draft('AddressUnique', 'false', 'Duplicate', sentences.slice(0, 3).join(' '), hint)
  }

  #shareLink(claims: readonly Claim[], view: MembershipView): boolean {
    const [first] = claims
    if (first === undefined || claims.length < 2) return false
    const ids = claims.map(({ member }) => member.record.nodeId)
    return (ids.includes(view.self) && this.#meetsOn(first.network, ids)) || hasNeighbour(first, ids, view)
  }

  /** Whether one of these nodes is connected through a link-local address of the device that has this network. */
  #meetsOn(network: string, ids: readonly NodeId[]): boolean {
    const { peers, networksOn = ownNetworksOn } = this.#init
    return peers().some(({ id, connected, endpoint }) => {
      const device = /^\/ip6zone\/([^/]+)|%([^/]+)/.exec(endpoint)?.slice(1).find(Boolean)
      return connected && ids.includes(id) && device !== undefined && networksOn(device).includes(network)
    })
  }
}

/** For each address that several nodes have, their claims. A /32 is no network, and may be a virtual IP. */
function rivalsIn({ members }: MembershipView): readonly (readonly Claim[])[] {
  const claims = members.flatMap((member) =>
    member.liveness === 'left'
      ? []
      : member.record.facts.localNetworks
          .filter((network) => /^[\d.]+\/(?!32)/.test(network))
          .map((network) => ({ address: network.split('/')[0]!, network, member })),
  )
  return [...Map.groupBy(claims, ({ address }) => address).values()].filter(
    (same) => new Set(same.map(({ member }) => member)).size > 1,
  )
}

/** Whether two of these nodes stand in one place with a third, which has another address of their network. */
function hasNeighbour({ network }: Claim, ids: readonly NodeId[], view: MembershipView): boolean {
  const places = placesOf(view)
  return view.members.some(
    ({ record: { nodeId, facts }, liveness }) =>
      liveness === 'alive' &&
      !facts.localNetworks.includes(network) &&
      overlaps(network, facts.localNetworks).length > 0 &&
      ids.filter((id) => places?.of(id) === places?.of(nodeId)).length > 1,
  )
}

function ownNetworksOn(device: string): readonly string[] {
  return (networkInterfaces()[device] ?? []).flatMap(({ cidr }) => cidr ?? [])
}
