import { unitAlive } from '../k3s/decision.ts'
import type { K3sObservation } from '../k3s/types.ts'
import { isOnOtherHistory } from '../model/epoch.ts'
import type { Instant, NodeId } from '../model/ids.ts'
import { withId } from '../model/ids.ts'
import type { MembershipView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import type { PeerAddress } from '../model/peer.ts'
import type { ClusterPlan, PlanBody } from '../model/plan.ts'
import { buildOverlayIntent } from '../overlay/build-intent.ts'
import type { OverlayIntent, OverlayState } from '../overlay/intent.ts'
import { sameData } from '../model/same-data.ts'
import { Memo } from '../model/memo.ts'
import { paceMs } from '../membership/throttle.ts'
import type { NodeView } from './node-view.ts'
import type { NodeContext } from './outbox.ts'
import { overlapOf } from '../planner/overlap.ts'

/** Shortest time between two writes of the remembered peers. */
const rememberIntervalMs = 30_000

/** Most peers that are remembered across a restart. */
const rememberedMax = 64

/**
 * The connections of this node, the peers to keep, and the overlay between them. It asks the network and the overlay
 * for something only when what it wants has changed.
 */
export class Connectivity {
  readonly #context: NodeContext
  readonly #connections = new Map<NodeId, string>()
  /** A new object after each change of the connections. */
  #links: object = {}
  /** The plan and the connections from which the overlay was last built. */
  #drawn: { readonly plan: ClusterPlan; readonly links: object } | undefined
  #connected: readonly NodeId[] = []
  #dueAt: Instant = 0
  #linkUp = true
  #isFenced = false
  #localNetworks: readonly string[]
  readonly #k3s: () => K3sObservation | undefined
  #overlayRefused: NodeView['clusterObstacle']
  #overlay: OverlayState | undefined
  #intent: OverlayIntent | undefined
  readonly #intended = new Memo<void>()
  #pace: 'forming' | 'settled' | undefined
  #contacts: readonly PeerAddress[] | undefined
  #remembered: readonly PeerAddress[] | undefined
  #rememberedAt: Instant = Number.NEGATIVE_INFINITY

  /** @param k3s returns the last observation of k3s */
  constructor(context: NodeContext, k3s: () => K3sObservation | undefined) {
    this.#context = context
    this.#k3s = k3s
    this.#localNetworks = context.init.facts.localNetworks
  }

  /** Connected peers, sorted. The same object as long as nothing changes. */
  get connected(): readonly NodeId[] {
    return this.#connected
  }

  get linkUp(): boolean {
    return this.#linkUp
  }

  /** The last observed state of the overlay. */
  get overlay(): OverlayState | undefined {
    return this.#overlay
  }

  peerUp(peer: NodeId, endpoint: string): void {
    if (this.#connections.get(peer) === endpoint) return
    this.#connections.set(peer, endpoint)
    this.#links = {}
    this.#connected = withId(this.#connected, peer)
  }

  peerDown(peer: NodeId): void {
    if (!this.#connections.delete(peer)) return
    this.#links = {}
    this.#connected = this.#connected.filter((id) => id !== peer)
  }

  /** Why this node has no overlay: the cluster's networks overlap one of this machine, which would be cut off. */
  get overlayRefused(): NodeView['clusterObstacle'] {
    return this.#overlayRefused
  }

  linkChanged(up: boolean, localNetworks: readonly string[]): void {
    this.#linkUp = up
    this.#localNetworks = localNetworks
  }

  overlayObserved(state: OverlayState): void {
    this.#overlay = state
  }

  /**
   * Asks the network and the overlay for what this node needs now.
   * @param ways another object whenever the overlay would read something else from the view (`Membership.ways`)
   * @param isFenced a server of an earlier epoch may still run here: it must reach no other node
   */
  settle(
    plan: ClusterPlan | undefined,
    view: MembershipView,
    ways: object,
    contacts: readonly PeerAddress[],
    banned: readonly NodeId[],
    isFenced = false,
  ): void {
    if (plan !== undefined) {
      this.#isFenced = isFenced
      const k3s = this.#k3s()
      const isBound = k3s !== undefined && unitAlive(k3s)
      const from = [plan, ways, this.#linksToShow(plan, view), this.#localNetworks, isBound, banned, isFenced]
      this.#intended.of(this.#context.moment.now, from, () => this.#applyOverlay(plan, view, isBound, banned))
    }
    this.#setPace(plan === undefined ? 'forming' : 'settled')
    this.#keepPeers(contacts)
  }

  /** When `settle` next has something to do although nothing changed: to persist the remembered peers. */
  get settledUntil(): Instant {
    const peers = this.#contacts
    const isKnown = peers === undefined || peers.length === 0 || peers === this.#remembered
    return isKnown ? Number.POSITIVE_INFINITY : this.#rememberedAt + rememberIntervalMs
  }

  /** When the overlay of a large network takes over new connections; undefined if it has all. */
  nextDeadline(): Instant | undefined {
    return this.#drawn === undefined || this.#drawn.links === this.#links ? undefined : this.#dueAt
  }

  /** The connections to build the overlay from. A large network takes over new ones together, at intervals. */
  #linksToShow(plan: ClusterPlan, view: MembershipView): object {
    const { now } = this.#context.moment
    const due = this.#drawn === undefined || this.#drawn.plan !== plan || now >= this.#dueAt
    if (due && this.#drawn?.links !== this.#links) {
      this.#drawn = { plan, links: this.#links }
      this.#dueAt = now + paceMs(view.members.length)
    }
    return this.#drawn?.links ?? this.#links
  }

  #applyOverlay(
    { header, body }: ClusterPlan,
    view: MembershipView,
    isBound: boolean,
    banned: readonly NodeId[],
  ): void {
    this.#overlayRefused = isBound ? undefined : this.#overlapFound(body)
    if (this.#overlayRefused !== undefined) return
    const { self, overlay } = this.#context.init
    const { device, mtu } = overlay
    const source = { self, body, view, banned, connections: this.#connections, device, mtu }
    // A node that was retired keeps its last overlay, but no route to a node that is banned afterwards.
    const last = this.#intent
    const all =
      buildOverlayIntent(source) ??
      (last && { ...last, peers: last.peers.filter(({ id }) => !banned.includes(id)) })
    const members = membersById(view)
    const isOurs = (id: NodeId): boolean =>
      !this.#isFenced && !isOnOtherHistory(members.get(id)?.record, header)
    const peers = all?.peers.filter(({ id }) => isOurs(id)) ?? []
    let routed: ReadonlySet<NodeId> | undefined
    const isRouted = (id: NodeId): boolean => (routed ??= new Set(peers.map((peer) => peer.id))).has(id)
    const isAwaited = (id: NodeId): boolean =>
      !members.has(id) && !this.#isFenced && !banned.includes(id) && !isRouted(id)
    const awaited = body.assignments.map(({ nodeId }) => nodeId).filter(isAwaited)
    const intent = all && { ...all, peers, awaited, epoch: header.epoch }
    if (intent === undefined || sameData(intent, this.#intent)) return
    this.#intent = intent
    this.#context.outbox.push({ kind: 'overlay', intent })
  }

  /** Checks the networks of this machine, which the charter may not have known. An existing overlay stays. */
  #overlapFound({ spec }: PlanBody): NodeView['clusterObstacle'] {
    if (this.#intent !== undefined || this.#overlay?.up === true) return undefined
    const overlap = overlapOf(spec, this.#localNetworks)
    if (overlap === undefined) return undefined
    return {
      reason: 'AddressOverlap',
      message: `${overlap}, a local network of this machine.`,
      hint: "Renumber this machine's network, or bootstrap a new cluster with prefixes that no local network uses.",
    }
  }

  #setPace(pace: 'forming' | 'settled'): void {
    if (pace === this.#pace) return
    this.#pace = pace
    this.#context.outbox.push({ kind: 'pace', pace })
  }

  #keepPeers(peers: readonly PeerAddress[]): void {
    const { moment, outbox } = this.#context
    if (peers !== this.#contacts) {
      const same = sameData(peers, this.#contacts)
      this.#contacts = peers
      if (!same) outbox.push({ kind: 'keep-peers', peers })
    }
    if (moment.now < this.#rememberedAt + rememberIntervalMs) return
    if (peers.length === 0 || peers === this.#remembered) return
    const known = sameData(peers, this.#remembered)
    this.#remembered = peers
    if (known) return
    this.#rememberedAt = moment.now
    outbox.remember({ op: 'put', key: 'peers', value: { peers: peers.slice(0, rememberedMax) } })
  }
}
