import type { Chain } from '../consensus/chain.ts'
import {
  commonLength,
  emptyChain,
  extendChain,
  generationOf,
  hashAt,
  nextElectorate,
} from '../consensus/chain.ts'
import type { Electorate } from '../consensus/electorate.ts'
import { serversOfPlan } from '../k3s/unit.ts'
import { decodeTree, list } from '../model/codec.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash, Instant, NodeId } from '../model/ids.ts'
import { shortId, sortedIds } from '../model/ids.ts'
import { headersPerMessageMax } from '../model/limits.ts'
import type { MemberRecord } from '../model/member.ts'
import type { PlanAnnounceMessage, PlanChainMessage, PlanRequestMessage } from '../model/message.ts'
import type { CertifiedHeader, CertifiedPlan, ClusterPlan } from '../model/plan.ts'
import { planHash } from '../model/plan-hash.ts'
import type { ClusterSpec } from '../model/spec.ts'
import { certifiedHeaderCodec, certifiedPlanCodec } from '../model/wire.ts'
import type { StoredState } from '../ports.ts'
import type { FollowSources, Offered } from './follow.ts'
import { candidatesMax, Follow } from './follow.ts'
import type { HeardCluster, RefusedPlan } from '../status/types.ts'
import type { ForkReport } from './node-view.ts'
import type { NodeContext } from './outbox.ts'
import { Rivals } from './rivals.ts'

/** How long to wait before peers that hold a missing plan are asked again. */
const askAgainMs = 3_000

/** A plan that no connected peer holds any more keeps this node from bootstrapping a cluster for this long. */
const forgetMs = 600_000

/** Peers that are asked for a plan as soon as it is heard of: one answer is enough, but any may be lost. */
const askedPeersMax = 3

/**
 * A node that is no voter announces a new plan to this many peers. Voters announce it to all their peers, and records
 * carry the news to the rest, so nobody depends on these few.
 */
const announceFanout = 8

/** What `History` asks the rest of the node. */
export interface HistorySources extends FollowSources {
  readonly isTokenRotated?: () => boolean
  /** Whether this node stays out of a valid chain that continues its own. */
  readonly staysOutOf?: (offered: Chain) => boolean
}

/**
 * The chain of certified plans that this node holds, and the talk with peers about it.
 *
 * ```
 *   announced, recorded, ballot ─▶ longer than ours? ─▶ ask ─▶ chain ─▶ descends ──▶ adopted
 *                                  shorter? ─▶ tell               ├───▶ fork ─────▶ reported, and tracked as a rival
 *                                                                 └───▶ no plan yet ▶ follow (confirm first)
 * ```
 * Methods that may move the node to a newer plan return it, so that the other parts can be told.
 */
export class History {
  readonly #context: NodeContext
  readonly #follow: Follow
  readonly #connected = new Set<NodeId>()
  readonly #forks = new Map<string, ForkReport>()
  /** Connected peers that said they hold a newer plan, and which. */
  readonly #ahead = new Map<NodeId, Pick<MemberRecord['plan'], 'generation' | 'hash'>>()
  /** Connected peers whose plan is not on our chain, and that have not sent theirs yet. */
  readonly #aside = new Set<NodeId>()
  /** Generations that connected peers said they hold: they need no announcement of these. */
  readonly #holds = new Map<NodeId, number>()
  /** By cluster: from which generation on plans were requested, and from how many peers. */
  readonly #asked = new Map<string, { readonly from: number; readonly at: Instant; readonly count: number }>()
  /** From which generations on each connected peer was asked for plans lately: these answers are on the way. */
  readonly #requested = new Map<NodeId, { readonly since: Instant; readonly from: Set<number> }>()
  /** When peers were last asked for missing plans; undefined while none is missing. */
  #askedAt: Instant | undefined
  /** When a part of a long chain last arrived, with more to come. */
  #partAt: Instant = Number.NEGATIVE_INFINITY
  /** When to forget plans that this node only heard of, and that no connected peer holds any more. */
  #forgetsAt: Instant = Number.POSITIVE_INFINITY
  #companions: readonly NodeId[] = []
  #chain: Chain
  readonly #vet: FollowSources['vet']
  readonly #sources: HistorySources
  readonly #rivals: Rivals
  #refused: RefusedPlan | undefined

  /** @throws if the chain on disk does not verify: the agent must not start with a damaged history */
  constructor(context: NodeContext, sources: HistorySources) {
    const { self, stored, networkId, crypto } = context.init
    this.#context = context
    this.#chain = loadChain(stored, networkId, crypto)
    this.#vet = sources.vet
    this.#sources = sources
    this.#rivals = new Rivals(networkId, crypto)
    this.#follow = new Follow(self, networkId, crypto, sources)
  }

  get chain(): Chain {
    return this.#chain
  }

  /** The newest certified plan; undefined before the charter. */
  get plan(): ClusterPlan | undefined {
    return this.#chain.newest?.plan
  }

  /** The spec in force: that of the newest plan, and before the charter that of the configuration. */
  get spec(): ClusterSpec {
    return this.plan?.body.spec ?? this.#context.init.spec
  }

  /** Who decides the next generation. */
  get electorate(): Electorate {
    return nextElectorate(this.#chain, this.#context.init.networkId)
  }

  /** Certified plans of this network that do not descend from ours. */
  get forks(): readonly ForkReport[] {
    return [...this.#forks.values()]
  }

  /** The chains of other histories that connected peers follow. */
  get rivals(): readonly Chain[] {
    return this.#rivals.chains
  }

  /** Whether a chain descends from this node's, and is longer. Moving to the same one would empty the register. */
  continues(chain: Chain): boolean {
    return chain.hash !== this.#chain.hash && hashAt(chain, generationOf(this.#chain)) === this.#chain.hash
  }

  /** Whether a connected peer has announced the newest plan, or a later one. */
  get isAnnounced(): boolean {
    return [...this.#holds.values()].some((generation) => generation >= generationOf(this.#chain))
  }

  /** Moves to one of the `rivals`. This is the only way in which a node leaves a plan that it has adopted. */
  moveTo(rival: Chain): Chain {
    this.#forks.clear()
    this.#holds.clear()
    this.#ahead.clear()
    this.#rivals.clear()
    return this.#adopt(rival)
  }

  /** The last certified plan that this node does not follow, since it breaks the rules. */
  get refused(): RefusedPlan | undefined {
    return this.#refused
  }

  /** The confirmations that a node without a plan still needs before it follows one. */
  get following(): readonly HeardCluster[] {
    return this.plan === undefined ? this.#follow.waiting() : []
  }

  /**
   * Nodes to which this one needs a connection, however large the network is. Without a plan: those whose confirmation
   * it waits for. With a plan: all voters, servers and the team, if it is one of them. The same object as long as it
   * names the same nodes.
   */
  get companions(): readonly NodeId[] {
    const { self } = this.#context.init
    const { plan } = this
    const circle = plan === undefined ? [] : circleOf(plan)
    const wanted =
      plan === undefined
        ? this.following.flatMap(({ missing }) => missing)
        : circle.includes(self)
          ? circle
          : []
    if (wanted.length !== this.#companions.length || wanted.some((id, at) => id !== this.#companions[at])) {
      this.#companions = wanted
    }
    return this.#companions
  }

  /** Whether a certified plan was heard of, followed or not: join beats init. Only a cluster rotates a token. */
  get heardOfPlan(): boolean {
    return this.#follow.heardOfPlan || this.#sources.isTokenRotated?.() === true
  }

  /** @param record its record, if known: the announcement may get lost, and the record may never change again */
  peerUp(peer: NodeId, record?: MemberRecord): void {
    this.#connected.add(peer)
    this.#announceTo(peer)
    if (record !== undefined) this.recorded(record)
  }

  /** A connected peer belongs to the cluster, or will: what it said before counts. */
  welcome(peer: NodeId): void {
    this.#follow.heed(peer)
  }

  peerDown(peer: NodeId): void {
    this.#connected.delete(peer)
    this.#aside.delete(peer)
    this.#ahead.delete(peer)
    this.#holds.delete(peer)
    this.#requested.delete(peer)
    this.#rivals.forget(peer)
    const wasAnnounced = this.#follow.isAnnounced
    this.#follow.peerDown(peer)
    const { init, moment } = this.#context
    // With `auto`, a node that forgets a plan could bootstrap a second cluster.
    if (wasAnnounced && !this.#follow.isAnnounced && init.bootstrap.mode !== 'auto')
      this.#forgetsAt = moment.now + forgetMs
  }

  /** Takes the newest plan that a peer names. Returns whether it differs from ours. */
  announced(from: NodeId, message: PlanAnnounceMessage): boolean {
    this.#forgetsAt = Number.POSITIVE_INFINITY
    this.#follow.announced(from, message)
    this.#noteHeld(from, message.clusterId, message.generation)
    this.#compare(from, message)
    const mine = this.plan?.header
    const isSame = mine?.clusterId === message.clusterId && mine.generation === message.generation
    return !isSame || message.hash !== this.#chain.hash
  }

  /**
   * A peer's signed record names its newest plan, which makes up for a lost announcement. Returns whether that plan is
   * newer than ours.
   */
  recorded({ nodeId, plan }: MemberRecord): boolean {
    const newer = plan.hash !== '' && plan.generation > generationOf(this.#chain)
    if (!this.#connected.has(nodeId) || !(newer || this.#isAside(plan))) return false
    this.#compare(nodeId, plan)
    return true
  }

  /** Whether a plan that is no newer than ours is not on our chain. */
  #isAside({ generation, hash }: Pick<MemberRecord['plan'], 'generation' | 'hash'>): boolean {
    const own = hash === '' ? undefined : hashAt(this.#chain, generation)
    return own !== undefined && own !== hash
  }

  /** Announces our plan to a proposer that is behind us, and asks one that is ahead of us for its plans. */
  heardBallot(from: NodeId, generation: number): void {
    if (generation <= generationOf(this.#chain)) this.#announceTo(from)
    else if (generation > this.#chain.headers.length) {
      this.#ask(from, this.plan?.header.clusterId ?? '', this.#chain.headers.length)
    }
  }

  /** Takes a plan that this node saw certified by counting the votes itself. */
  certified(certified: CertifiedPlan): Chain | undefined {
    const { networkId, crypto } = this.#context.init
    const { plan, certificate } = certified
    const link = { header: plan.header, certificate }
    const extension = extendChain(this.#chain, networkId, [link], certified, crypto)
    if (extension.kind !== 'extended') return undefined
    const violation = this.#vet(this.#chain, extension.chain)
    if (violation === undefined) return this.#adoptOrTrack(extension.chain, certificate.ballot.proposer)
    this.#refuse({ chain: extension.chain, ...violation }, certificate.ballot.proposer)
    return undefined
  }

  /** Moves a node without a plan to the one that is confirmed by now, if there is one. */
  followConfirmed(): Chain | undefined {
    const confirmed = this.plan === undefined ? this.#follow.confirmed() : undefined
    return confirmed === undefined ? undefined : this.#adopt(confirmed)
  }

  /** Asks again for plans that were heard of but did not arrive: messages may be lost. */
  askAgain(): void {
    const { now } = this.#context.moment
    if (now >= this.#forgetsAt) {
      this.#follow.forget()
      this.#forgetsAt = Number.POSITIVE_INFINITY
    }
    const peers = this.#peersToAsk()
    const rivals = [...this.#rivals.due, ...[...this.#aside].map((peer) => [peer, 0] as const)]
    if (peers.length + rivals.length === 0) {
      this.#askedAt = undefined
      return
    }
    // A peer that announced a newer plan was asked at once.
    this.#askedAt = Math.max(this.#askedAt ?? now, this.#partAt)
    if (now < this.#askedAt + askAgainMs) return
    this.#askedAt = now
    for (const [peer, from] of rivals) this.#request(peer, from)
    for (const peer of peers) {
      this.#request(peer, Math.max(this.#follow.begun(peer), this.#chain.headers.length))
      const announced = this.#ahead.get(peer)
      // Goes to the end of the list, so that others are asked next time.
      if (announced !== undefined && this.#ahead.delete(peer)) this.#ahead.set(peer, announced)
    }
  }

  /** When `askAgain` has something to do. */
  nextDeadline(): Instant {
    return Math.min(
      this.#forgetsAt,
      this.#askedAt === undefined ? Number.POSITIVE_INFINITY : this.#askedAt + askAgainMs,
    )
  }

  /** Connected peers to ask again: voters that still have to confirm a plan, and some that hold a newer one. */
  #peersToAsk(): readonly NodeId[] {
    const missing = this.following.flatMap((waiting) => waiting.missing)
    if (this.#ahead.size + missing.length === 0) return []
    const ahead = [...this.#ahead.keys()].slice(0, askedPeersMax)
    return sortedIds([...ahead, ...missing.filter((peer) => this.#connected.has(peer))])
  }

  #adoptOrTrack(chain: Chain, from: NodeId): Chain | undefined {
    if (this.#sources.staysOutOf?.(chain) !== true) return this.#adopt(chain)
    this.#ahead.delete(from)
    this.#rivals.track(from, chain)
    return undefined
  }

  /** Moves to a chain: persists it, then announces it. */
  #adopt(chain: Chain): Chain {
    const { outbox } = this.#context
    const { plan, certificate } = chain.newest as CertifiedPlan
    for (const link of chain.headers.slice(commonLength(this.#chain, chain))) {
      outbox.persist({ op: 'append', log: 'chain', value: link })
    }
    outbox.persist({ op: 'put', key: 'plan', value: { plan, certificate } })
    this.#chain = chain
    this.#refused = undefined
    this.#follow.forget()
    this.#rivals.forgetWithin(chain)
    for (const [peer, announced] of this.#ahead) {
      if (announced.generation > generationOf(chain)) continue
      this.#ahead.delete(peer)
      // The peer is on another history, and may never announce a plan again.
      if (this.#isAside(announced) && !this.#rivals.claims(peer, announced.hash)) this.#askForFork(peer)
    }
    this.#spread(plan)
    const { generation, phase } = plan.header
    outbox.event(
      'info',
      'PlanCertified',
      `generation ${generation}: ${phase}, ${plan.body.assignments.length} nodes, proposed by ${shortId(certificate.ballot.proposer)}`,
    )
    return chain
  }

  /** Announces a new plan to peers that lack it: to all of them if this node is a voter, else to a few. */
  #spread({ header, body }: ClusterPlan): void {
    const { self } = this.#context.init
    const parent = this.#chain.headers.at(-2)?.header
    const decides = header.voters.includes(self) || parent?.voters.includes(self) === true
    // A voter that has left waits to hear that it is not the only node with this plan.
    const isLeaver = (peer: NodeId): boolean =>
      parent?.voters.includes(peer) === true && body.retired.some(({ nodeId }) => nodeId === peer)
    const lacking = sortedIds(this.#connected).filter(
      (peer) => isLeaver(peer) || (this.#holds.get(peer) ?? -1) < header.generation,
    )
    if (decides || lacking.length <= announceFanout) {
      for (const peer of lacking) this.#announceTo(peer)
      return
    }
    // The next ones in the order of ids, so that different nodes tell different peers.
    const after = lacking.findIndex((peer) => peer > self)
    for (let step = 0; step < announceFanout; step++) {
      this.#announceTo(lacking[(Math.max(0, after) + step) % lacking.length] as NodeId)
    }
  }

  #noteHeld(peer: NodeId, clusterId: string, generation: number): void {
    const mine = this.plan?.header.clusterId
    if (this.#connected.has(peer) && (mine === undefined || mine === clusterId))
      this.#holds.set(peer, generation)
  }

  /** Asks a peer for a plan that was heard of, unless enough others were just asked for it. */
  #ask(peer: NodeId, clusterId: string, from: number): void {
    const { now } = this.#context.moment
    // One long chain at a time: checking them is slow, and many at once would never finish.
    if (now < this.#partAt + askAgainMs) return
    const asked = this.#asked.get(clusterId)
    const same = asked !== undefined && asked.from === from && now < asked.at + askAgainMs
    if ((same && asked.count >= askedPeersMax) || !this.#request(peer, from)) return
    if (!same && this.#asked.size >= candidatesMax) this.#asked.clear()
    this.#asked.set(clusterId, { from, at: same ? asked.at : now, count: same ? asked.count + 1 : 1 })
  }

  #compare(from: NodeId, announced: { clusterId: string; generation: number; hash: Hash }): void {
    const mine = this.plan?.header
    this.#aside.delete(from)
    // A voter's join ticket is in its record, which may come after the plan.
    if (announced.hash === this.#refused?.hash && this.#refused.reason !== 'NotLetIn') return
    if (hashAt(this.#chain, announced.generation) === announced.hash) this.#rivals.forget(from)
    if (this.#rivals.claims(from, announced.hash)) return this.#askRivals()
    // A record adds the epoch to the id of the cluster.
    const comparable = mine === undefined || announced.clusterId.startsWith(mine.clusterId)
    if (comparable && announced.generation > generationOf(this.#chain) && this.#connected.has(from)) {
      this.#ahead.set(from, announced)
    }
    if (mine === undefined) return this.#ask(from, announced.clusterId, 0)
    if (!comparable) {
      const isNew = !this.#forks.has(announced.clusterId) && this.#forks.size < candidatesMax
      if (isNew || this.#rivals.hasRoom) this.#askForFork(from)
    } else if (announced.generation > mine.generation)
      this.#ask(from, announced.clusterId, this.#chain.headers.length)
    else if (announced.generation < mine.generation && !this.#isAside(announced)) this.#announceTo(from)
    else if (announced.hash !== this.#chain.hash) this.#askForFork(from)
  }

  /** The request is repeated until it is answered: that chain may hold a heal. */
  #askForFork(peer: NodeId): void {
    if (this.#connected.has(peer) && this.#aside.size < candidatesMax) this.#aside.add(peer)
    this.#request(peer, 0)
  }

  #askRivals(): void {
    for (const [peer, from] of this.#rivals.due) this.#request(peer, from)
  }

  /** Takes the chain of a peer, or a part of it. */
  offered(from: NodeId, message: PlanChainMessage): Chain | undefined {
    if (this.#rivals.offered(from, message)) {
      this.#askRivals()
      return undefined
    }
    const extension = this.#follow.offered(from, message, this.#chain)
    const isWhole = message.newest !== null && extension.kind !== 'gap'
    if (isWhole || extension.kind === 'fork') this.#aside.delete(from)
    // A peer that sends a plan holds it, even if its announcement was lost.
    if (this.#follow.isAnnounced) this.#forgetsAt = Number.POSITIVE_INFINITY
    switch (extension.kind) {
      case 'known':
        // More may follow this part: the rest of the chain, or the point where another history branches off.
        if (message.newest === null && message.headers.length > 0)
          this.#request(from, message.headers.at(-1)!.header.generation + 1)
        return undefined
      case 'gap':
        this.#request(from, extension.from)
        return undefined
      case 'partial':
        // An honest peer fills every part except the last. One that sends tiny parts must not make the others wait.
        if (message.headers.length === headersPerMessageMax) this.#partAt = this.#context.moment.now
        this.#request(from, extension.chain.headers.length)
        return undefined
      case 'invalid':
        this.#context.outbox.cutOff(from, `a forged plan: ${extension.violation}`)
        return undefined
      case 'refused':
        this.#refuse(extension, from)
        return undefined
      case 'fork':
        this.#reportFork({ clusterId: extension.clusterId, generation: extension.generation, from })
        this.#trackFork(from, extension.generation, message)
        return undefined
      case 'extended':
        return this.plan === undefined ? undefined : this.#adoptOrTrack(extension.chain, from)
    }
  }

  /** Follows up on a peer whose chain differs from this generation on. */
  #trackFork(from: NodeId, generation: number, message: PlanChainMessage): void {
    const headers = this.#chain.headers.slice(0, generation)
    this.#ahead.delete(from)
    this.#rivals.track(from, { headers, newest: undefined, hash: hashAt(this.#chain, generation - 1) ?? '' })
    if (this.#rivals.offered(from, message)) this.#askRivals()
  }

  /** Does not follow a certified plan that breaks the rules, and does not ask for it again. */
  #refuse(
    { chain, reason, message }: Omit<Extract<Offered, { kind: 'refused' }>, 'kind'>,
    from: NodeId,
  ): void {
    this.#ahead.delete(from)
    if (this.#refused?.hash === chain.hash) return
    const { clusterId, generation } = chain.newest!.plan.header
    this.#refused = { clusterId, generation, hash: chain.hash, from, reason, message }
    this.#context.outbox.event(
      'error',
      'PlanRefused',
      `rejected generation ${generation} of cluster ${clusterId.slice(0, 8)}, received from ${shortId(from)}: ${message} (${reason})`,
    )
  }

  #reportFork(fork: ForkReport): void {
    const { clusterId, generation, from } = fork
    const ours = this.plan?.header.clusterId === clusterId
    const key = ours ? `${clusterId}/${generation}` : clusterId
    if (this.#forks.has(key) || this.#forks.size >= candidatesMax) return
    this.#forks.set(key, fork)
    this.#context.outbox.event(
      'error',
      'Fork',
      `${shortId(from)} has a conflicting plan history for this token (cluster ${clusterId.slice(0, 8)})`,
    )
  }

  /** Asks a peer for its plans, unless it was just asked for the same ones. Returns whether it was asked. */
  #request(peer: NodeId, fromGeneration: number): boolean {
    const { now } = this.#context.moment
    let asked = this.#requested.get(peer)
    if (asked === undefined || now >= asked.since + askAgainMs) {
      asked = { since: now, from: new Set() }
      this.#requested.set(peer, asked)
    }
    if (asked.from.has(fromGeneration)) return false
    asked.from.add(fromGeneration)
    this.#context.outbox.send(peer, { kind: 'plan-request', fromGeneration })
    return true
  }

  #announceTo(peer: NodeId): void {
    const { hash } = this.#chain
    if (this.plan === undefined || hash === '') return
    const { clusterId, generation } = this.plan.header
    this.#context.outbox.send(peer, { kind: 'plan-announce', clusterId, generation, hash })
  }

  /** Sends a peer the part of our chain that it asks for. */
  answer(from: NodeId, { fromGeneration }: PlanRequestMessage): void {
    const { headers, newest } = this.#chain
    if (newest === undefined) return
    const part = headers.slice(fromGeneration, fromGeneration + headersPerMessageMax)
    const complete = fromGeneration + part.length >= headers.length
    this.#context.outbox.send(from, { kind: 'plan-chain', headers: part, newest: complete ? newest : null })
  }
}

function loadChain(stored: StoredState, networkId: Hash, crypto: Crypto): Chain {
  const headers: CertifiedHeader[] = []
  for (const link of decodeTree(list(certifiedHeaderCodec, Number.MAX_SAFE_INTEGER), stored.chain)) {
    // The log only grows, also when the node moves to another history.
    headers.length = Math.min(headers.length, link.header.generation)
    headers.push(link)
  }
  if (headers.length === 0) return emptyChain
  const newest = decodeTree(certifiedPlanCodec, stored.values.plan)
  const hash = planHash(newest.plan.header, crypto)
  const whole = extendChain(emptyChain, networkId, headers, newest, crypto)
  if (whole.kind === 'extended' && whole.chain.hash === hash) return whole.chain
  throw new Error(`the plan history on disk fails verification: ${whole.kind}`)
}

/** The voters, the team and the servers of a plan. */
function circleOf(plan: ClusterPlan): readonly NodeId[] {
  const { voters, grant } = plan.header
  return [...voters, ...(grant?.team ?? []), ...serversOfPlan(plan).map(({ nodeId }) => nodeId)]
}
