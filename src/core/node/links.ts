import type { Membership } from '../membership/membership.ts'
import type { Instant, NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import type { MembershipView, MemberView } from '../model/member.ts'
import { Memo } from '../model/memo.ts'
import { mayStretch, shownPaths, writePaths } from '../model/paths.ts'
import type { Link, LinkPath, PeerAddress } from '../model/peer.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { serversOf } from '../planner/evidence.ts'

/** How this node reaches its peers, and which of them it does not. Its record shows the paths once the site has remote nodes. */
export class Links {
  readonly #membership: Membership
  readonly #open = new Map<NodeId, Link>()
  /** The last path of each peer. It outlasts the link, so that a peer's restart changes no record here. */
  readonly #paths = new Map<NodeId, LinkPath>()
  /** A new object after each change of `#paths`. */
  #revision: object = {}
  #wasRemote = false
  readonly #shown = new Memo<void>()
  readonly #watched = new Memo<void>()
  #missing: ReadonlyMap<NodeId, Instant> = new Map()

  constructor(membership: Membership) {
    this.#membership = membership
  }

  /** The links that are up. */
  get open(): ReadonlyMap<NodeId, Link> {
    return this.#open
  }

  /** Wanted peers that seem alive and have no link, and since when. */
  get missing(): ReadonlyMap<NodeId, Instant> {
    return this.#missing
  }

  peerUp(peer: NodeId, link: Link): void {
    this.#open.set(peer, link)
    if (this.#paths.get(peer) === link.path) return
    this.#wasRemote ||= link.path !== 'lan'
    this.#paths.set(peer, link.path)
    this.#revision = {}
  }

  peerDown(peer: NodeId): void {
    this.#open.delete(peer)
    // Only members are remembered, so that strangers cannot fill the map.
    if (this.#membership.member(peer) === undefined && this.#paths.delete(peer)) this.#revision = {}
  }

  /** Notes which of the wanted peers have no link. */
  watch(contacts: readonly PeerAddress[], connected: readonly NodeId[], now: Instant): void {
    this.#watched.of(now, [contacts, connected], () => {
      const missing = contacts.filter(({ id }) => !this.#open.has(id) && !this.#is(id, 'dead'))
      this.#missing = new Map(missing.map(({ id }) => [id, this.#missing.get(id) ?? now]))
    })
  }

  /** Updates what the record shows. */
  show(plan: ClusterPlan | undefined, now: Instant): void {
    const view = this.#membership.view()
    this.#shown.of(now, [this.#revision, plan, view], () => {
      const { specKeys } = this.#membership.own().record
      const paths = this.#describe(plan, view)
      if (paths === specKeys['paths']) return
      const { paths: _, ...others } = specKeys
      this.#membership.update({ specKeys: paths === undefined ? others : { ...others, paths } }, now)
    })
  }

  #describe(plan: ClusterPlan | undefined, view: MembershipView): string | undefined {
    const hasRemote = this.#wasRemote && this.#peersBy('direct').length + this.#peersBy('relayed').length > 0
    const showsRemote = ({ record, liveness }: MemberView): boolean =>
      shownPaths(record)?.hasRemote === true && record.nodeId !== view.self && liveness !== 'left'
    if (!hasRemote && !view.members.some(showsRemote)) return undefined
    const servers = serversOf(plan?.body.assignments ?? []).map(({ nodeId }) => nodeId)
    const weight = (id: NodeId): number =>
      servers.includes(id) ? 2 : Number(plan?.header.voters.includes(id) ?? 0)
    // Other workers matter only where two of them may be promoted together: in the charter, or in a stretched cluster.
    const listsAll = plan === undefined || mayStretch(this.#membership.own().record)
    const remote = (path: LinkPath): readonly NodeId[] =>
      this.#peersBy(path)
        .filter((id) => listsAll || weight(id) > 0)
        .toSorted((a, b) => weight(b) - weight(a))
    const lan = this.#peersBy('lan').filter((id) => !this.#is(id, 'dead'))
    return writePaths({ hasRemote, lan, direct: remote('direct'), relayed: remote('relayed') })
  }

  /** Sorted, and without those that have left. */
  #peersBy(path: LinkPath): readonly NodeId[] {
    return [...this.#paths]
      .flatMap(([id, its]) => (its === path && !this.#is(id, 'left') ? id : []))
      .toSorted(compareIds)
  }

  #is(id: NodeId, liveness: MemberView['liveness']): boolean {
    return this.#membership.member(id)?.liveness === liveness
  }
}
