import { withBackups } from './backups/shown.ts'
import type { Chain } from './consensus/chain.ts'
import { commonLength } from './consensus/chain.ts'
import type { Effect } from './effect.ts'
import type { Input } from './input.ts'
import { Membership } from './membership/membership.ts'
import type { MembershipView } from './model/member.ts'
import { historyOf } from './model/epoch.ts'
import { type Instant, type NodeId, shortId } from './model/ids.ts'
import type { MembershipMessage, Message, StatementMessage } from './model/message.ts'
import { withUnreached } from './model/paths.ts'
import { withMachine } from './model/shown-machine.ts'
import type { CertifiedPlan } from './model/plan.ts'
import { Random } from './model/random.ts'
import { isHeaderRequest } from './planner/epoch.ts'
import type { NetworkEvent } from './ports.ts'
import { Decisions } from './node/decisions.ts'
import { isOnlyHolder } from './node/departure.ts'
import { AdmissionControl } from './node/admission-control.ts'
import { PeerGate } from './node/peer-gate.ts'
import { Epochs } from './node/epochs.ts'
import { Execution } from './node/execution.ts'
import { History } from './node/history.ts'
import type { NodeGlance, NodeInit, NodeView } from './node/node-view.ts'
import { Keyring } from './node/keyring.ts'
import { Links } from './node/links.ts'
import { Moment } from './node/moment.ts'
import { Outbox } from './node/outbox.ts'
import { factsAfter, firstRecord, provenFacts } from './node/own-record.ts'
import { Quarantine } from './node/quarantine.ts'
import { Connectivity } from './node/connectivity.ts'
import { Refusals } from './node/refusals.ts'
import { RolloutMember } from './node/rollout-member.ts'
import { IdleTracker } from './node/idle-tracker.ts'
import { Requests } from './node/requests.ts'
import { vetPlan } from './node/vet.ts'
import { Statements } from './node/statements.ts'

export type { NodeGlance, NodeInit, NodeView }

/** Most rounds of one settling. In each, every part sees what the others concluded; two or three are usual. */
const settleRoundsMax = 16

/**
 * One node: the pure state machine that ties its parts together.
 *
 * ```
 *            ┌────────────────────────────────── settle ──────────────────────────────────┐
 *   input ─▶ │ membership ─▶ decisions ─▶ history ─▶ statements ─▶ execution ─▶ decisions │ ─▶ connectivity ─▶ drain
 *            │ who is there  what is      what was   what was      what runs    what to   │
 *            │               certified    adopted    stated        here         propose   │
 *            └──────────────────▲─────────────────────────────────────────────────────┬───┘
 *                               └─────────────── until nothing changes ───────────────┘
 * ```
 * All parts put their effects into one outbox, and `drain` returns them, beginning with what must be durable first. An
 * input that concerns no other part needs no settling (`IdleTracker`).
 */
export class ClusterNode {
  readonly #init: NodeInit
  readonly #moment: Moment
  readonly #outbox: Outbox
  readonly #quarantine: Quarantine
  readonly #membership: Membership
  readonly #history: History
  readonly #statements: Statements
  readonly #decisions: Decisions
  readonly #execution: Execution
  readonly #connectivity: Connectivity
  readonly #links: Links
  readonly #admission: AdmissionControl
  readonly #keyring: Keyring
  readonly #gate: PeerGate
  readonly #requests: Requests
  readonly #refusals = new Refusals()
  readonly #rollout: RolloutMember
  readonly #epochs: Epochs
  readonly #idle: IdleTracker
  /** The chain that all parts have been told of. */
  #chain: Chain
  /** When a part other than membership is next due. */
  #othersDueAt: Instant = Number.NEGATIVE_INFINITY
  #deadline: Instant | undefined
  #isGoingDown = false

  constructor(init: NodeInit) {
    const { self, networkId, crypto, now, stored } = init
    const random = new Random(init.entropy)
    this.#init = init
    this.#moment = new Moment(now, init.clock)
    this.#outbox = new Outbox(self)
    this.#quarantine = new Quarantine(self, init.boot.nonce, init.quarantine)
    const context = { init, moment: this.#moment, outbox: this.#outbox, quarantine: this.#quarantine }
    this.#admission = new AdmissionControl(context, {
      chain: () => this.#history.chain,
      record: (id) => this.#membership.member(id)?.record,
      own: () => this.#membership.own(),
    })
    this.#keyring = new Keyring(context)
    this.#history = new History(context, {
      vet: (held, offered) =>
        vetPlan(init, held, offered, (id) => this.#admission.isInside(id), this.#history.refused),
      isLetIn: (id) => this.#admission.isInside(id),
      isClosed: () => this.#admission.isClosed,
      isTokenRotated: () => this.#refusals.isTokenRotated,
      staysOutOf: (offered) => this.#epochs.staysOutOf(offered),
    })
    this.#chain = this.#history.chain
    this.#statements = new Statements(context, this.#history, (id) => this.#membership.member(id)?.record)
    this.#execution = new Execution(stored.values.k3s, init.boot.nonce, now)
    this.#connectivity = new Connectivity(context, () => this.#execution.observation)
    this.#idle = new IdleTracker(self)
    const { timers } = this.#history.spec
    const own = firstRecord(init, this.#history.chain)
    this.#membership = new Membership({ self, networkId, crypto, random, timers, own, now })
    this.#links = new Links(this.#membership)
    const parts = {
      admission: this.#admission,
      keyring: this.#keyring,
      membership: this.#membership,
      history: this.#history,
      statements: this.#statements,
    }
    const local = { execution: this.#execution, refusals: this.#refusals }
    this.#decisions = new Decisions(context, { ...parts, ...local, random })
    this.#gate = new PeerGate(context, {
      ...parts,
      decisions: this.#decisions,
      connectivity: this.#connectivity,
    })
    this.#epochs = new Epochs(context, { ...parts, ...local, decisions: this.#decisions })
    this.#requests = new Requests(context, { ...parts, epochs: this.#epochs })
    this.#rollout = new RolloutMember(context, { ...parts, connectivity: this.#connectivity })
    this.#outbox.persist({ op: 'put', key: 'boot', value: init.boot })
    this.#decisions.hear([self])
    this.#settle()
  }

  /** Takes one input. `drain` returns the effects afterwards. */
  handle(input: Input, now: Instant): void {
    this.#moment.advance(now, this.#deadline)
    this.#deadline = undefined
    const isQuiet = this.#take(input)
    if (isQuiet && this.#isIdle() && this.#drainMembership()) return
    this.#settle()
  }

  /** The effects in the order in which to carry them out: first what must be durable, then everything else. */
  drain(): readonly Effect[] {
    return this.#outbox.drain()
  }

  /** When to call `handle({kind: 'deadline'})` at the latest. It does not change between two inputs. */
  nextDeadline(): Instant {
    const { now } = this.#moment
    this.#deadline ??= Math.max(now, Math.min(this.#membership.nextDeadline(), this.#othersDueAt))
    return this.#deadline
  }

  /** The parts of the view that cost nothing to return. */
  glance(): NodeGlance {
    return { chain: this.#history.chain, membership: this.#membership.view() }
  }

  /** Generation of the newest certified plan; -1 before any. */
  get generation(): number {
    return this.#history.plan?.header.generation ?? -1
  }

  /** The current state, for the status and the API. */
  view(): NodeView {
    const { self, networkId, bootstrap, boot, now: startedAt } = this.#init
    return {
      self,
      networkId,
      now: this.#moment.now,
      startedAt,
      chain: this.#history.chain,
      spec: this.#history.spec,
      bootstrap,
      membership: this.#membership.view(),
      lastHeard: (id) => this.#membership.lastHeard(id),
      own: this.#membership.own().record,
      connected: this.#connectivity.connected,
      links: this.#links.open,
      missingLinks: this.#links.missing,
      consensus: this.#decisions.consensus,
      founding: this.#decisions.founding,
      clusterObstacle: this.#decisions.charterRefused ?? this.#connectivity.overlayRefused,
      planning: this.#decisions.planning,
      following: this.#history.following,
      isOnlyHolder: !this.#history.isAnnounced && isOnlyHolder(this.#history.chain, this.#membership.view()),
      forks: this.#history.forks,
      rivals: this.#history.rivals,
      refusedPlan: this.#history.refused,
      door: this.#admission.view(this.#membership.view()),
      secrets: this.#keyring.secrets,
      system: this.#rollout.report,
      overlay: this.#connectivity.overlay,
      k3s: this.#execution.decision,
      k3sObservation: this.#execution.observation,
      isRidOfSecrets: this.#execution.isRidOfSecrets,
      k3sFailure: this.#execution.lastFailure,
      statements: this.#statements.all(),
      refusals: this.#refusals.all(this.#moment.now),
      linkUp: this.#connectivity.linkUp,
      holdMs: this.#decisions.holdMs,
      quarantine: this.#quarantine.isActive
        ? this.#quarantine.reason(this.#history.plan, this.#statements.all())
        : undefined,
      boot: boot.nonce,
      seen: this.#decisions.seen,
    }
  }

  /** Takes an input. Returns true if it concerns other parts only through what membership reports. */
  #take(input: Input): boolean {
    const { now } = this.#moment
    switch (input.kind) {
      case 'message':
        return this.#takeMessage(input.from, input.message)
      case 'deadline':
        this.#membership.handleDeadline(now)
        if (!this.#isIdle()) this.#decisions.handleDeadline()
        return true
      case 'k3s-observed':
        this.#membership.update({ facts: factsAfter(input.observation, this.#membership.own().record) }, now)
        return !this.#execution.polled(input.observation, input.generation, now)
      case 'peer-found':
        // Under restricted admission, a peer counts only after it has shown its join ticket.
        if (this.#admission.isClosed) return true
        return !this.#decisions.hear([input.peer]) || this.#membership.isPaced
      case 'peer-up':
      case 'peer-down':
        this.#takeNetworkEvent(input)
        return this.#settleSoon()
      default:
        this.#takeReport(input)
        return false
    }
  }

  /** In a large network, defers settling to take many changes of connections together. Returns whether it did. */
  #settleSoon(): boolean {
    const { isPaced, paceMs } = this.#membership
    if (!isPaced) return false
    const by = this.#moment.now + paceMs
    this.#othersDueAt = Math.min(this.#othersDueAt, by)
    this.#idle.endBy(by)
    return true
  }

  #takeReport(input: Exclude<Input, { kind: 'message' | 'deadline' | 'k3s-observed' | 'peer-found' }>): void {
    const { now } = this.#moment
    switch (input.kind) {
      case 'overlay-observed':
        return this.#connectivity.overlayObserved(input.state)
      case 'k3s-result':
        return this.#execution.result(input.result, now)
      case 'request': {
        const answer = this.#requests.answer(input.request)
        return this.#outbox.push({ kind: 'answer', requestId: input.requestId, answer })
      }
      case 'identity-kept':
        this.#outbox.event('info', 'IdentityKept', 'identity confirmed: this node votes again')
        return this.#quarantine.lift()
      case 'system-reported':
        return this.#rollout.reported(input.report)
      case 'channel':
        return this.#rollout.polled(input.report)
      case 'proven':
        return this.#membership.update({ facts: provenFacts(this.#membership.own().record) }, now)
      case 'backups':
        return this.#membership.update(
          { specKeys: withBackups(this.#membership.own().record.specKeys, input.shown) },
          now,
        )
      case 'machine':
        return this.#membership.update(
          { specKeys: withMachine(this.#membership.own().record.specKeys, input.shown) },
          now,
        )
      case 'unreached':
        return this.#membership.update(
          { specKeys: withUnreached(this.#membership.own().record.specKeys, input.peers) },
          now,
        )
      case 'clock':
        return this.#moment.setClock(input.seconds)
      case 'stopping':
        this.#isGoingDown = true
        return this.#membership.update({ note: 'the agent is shutting down' }, now)
      default:
        return this.#takeNetworkEvent(input)
    }
  }

  #takeNetworkEvent(event: Exclude<NetworkEvent, { kind: 'message' | 'peer-found' }>): void {
    const { now } = this.#moment
    switch (event.kind) {
      case 'peer-up': {
        const { path = 'lan', relay } = event
        this.#links.peerUp(event.peer, relay === undefined ? { path } : { path, relay })
        // Before the greeting, so that the peer learns of this node and of its distance together.
        if (path !== 'lan') this.#links.show(this.#history.plan, now)
        this.#connectivity.peerUp(event.peer, event.endpoint)
        this.#refusals.admitted(event.peer, event.endpoint)
        this.#history.peerUp(event.peer, this.#membership.member(event.peer)?.record)
        return this.#gate.peerUp(event.peer)
      }
      case 'peer-down':
        this.#links.peerDown(event.peer)
        this.#connectivity.peerDown(event.peer)
        this.#history.peerDown(event.peer)
        return this.#gate.peerDown(event.peer)
      case 'peer-refused':
        if (event.code === 'TokenRotated') this.#keyring.noteRotated(this.#history.plan)
        return this.#refusals.note(event, now)
      case 'machine-changed': {
        const { endpoints, localNetworks, linkUp } = event
        const { facts } = this.#membership.own().record
        this.#connectivity.linkChanged(linkUp, localNetworks)
        this.#decisions.linkChanged(linkUp, localNetworks)
        return this.#membership.update({ endpoints, facts: { ...facts, localNetworks } }, now)
      }
    }
  }

  #takeMessage(from: NodeId, heard: Message): boolean {
    const message = this.#gate.hear(from, heard)
    if (message === undefined) return true
    switch (message.kind) {
      case 'hello':
      case 'ping':
      case 'ack':
      case 'ping-request':
      case 'nack':
      case 'gossip':
      case 'digest':
      case 'records-request':
        this.#membership.handle(from, message, this.#moment.now)
        return true
      case 'statement':
        if (isHeaderRequest(message.signed) && this.#epochs.hear(message.signed)) return false
        return !this.#statements.hear(from, message.signed)
      default:
        return this.#takeOther(from, message) && !this.#isGathering
    }
  }

  /** Takes a message about votes, plans or k3s. Returns true if it concerns no other part. */
  #takeOther(from: NodeId, message: Exclude<Message, MembershipMessage | StatementMessage>): boolean {
    switch (message.kind) {
      case 'prepare':
      case 'propose':
        if (!this.#decisions.mayAsk(from)) return true
        this.#decisions.handle(from, message)
        this.#history.heardBallot(
          from,
          message.kind === 'prepare' ? message.generation : message.plan.header.generation,
        )
        return false
      case 'secret':
        this.#keyring.take(message.secret, this.#history.plan, this.#statements.all())
        return false
      case 'promise':
      case 'refuse':
      case 'vote-check':
      case 'vote-check-reply':
        this.#decisions.handle(from, message)
        return false
      case 'accept':
        return !this.#decisions.handle(from, message)
      case 'plan-announce':
        return !this.#history.announced(from, message)
      case 'plan-request':
        this.#history.answer(from, message)
        return true
      case 'plan-chain':
        this.#adopted(this.#history.offered(from, message))
        return false
      case 'secrets-request':
      case 'team-check': {
        const answer = this.#execution.answer(from, message, this.#history.chain)
        if (answer !== undefined) this.#outbox.send(from, answer)
        return true
      }
      case 'secrets':
      case 'team-check-reply':
        this.#execution.answered(from, message)
        return false
    }
  }

  // Settling: all parts react to what has changed

  #isIdle(): boolean {
    return this.#idle.holds(this.#membership.view(), this.#moment.now, this.#isGathering)
  }

  /**
   * Whether changes that a large network gathers, or a message of this node to itself, wait for the next settling. Then
   * any message or new view causes one.
   */
  get #isGathering(): boolean {
    return this.#membership.isPaced || this.#outbox.hasOwn
  }

  #settle(): void {
    let seen = this.#membership.view()
    for (let round = 0; round < settleRoundsMax; round++) {
      this.#drainMembership()
      seen = this.#membership.view()
      for (const certified of this.#decisions.drain()) this.#adopted(this.#history.certified(certified))
      this.#adopted(this.#history.followConfirmed())
      this.#changeHistory()
      this.#history.askAgain()
      this.#gate.settle()
      this.#links.show(this.#history.plan, this.#moment.now)
      const view = this.#membership.view()
      this.#statements.testify(view, this.#admission.insiders(this.#connectivity.connected, view))
      this.#reviewIdentity()
      this.#execute()
      this.#epochs.settle()
      if (!this.#isGoingDown) this.#rollout.settle()
      this.#decisions.want()
      if (!this.#deliverOwn() && !this.#decisions.hurry()) break
    }
    // In quarantine, another machine may have this overlay address: the two would cut each other off.
    const plan = this.#quarantine.isActive ? undefined : this.#history.plan
    const membership = this.#membership
    const contacts = membership.contacts(this.#companions, this.#expectedSize)
    this.#links.watch(contacts, this.#connectivity.connected, this.#moment.now)
    const isFenced = plan !== undefined && this.#execution.mayRunOldServer(plan)
    const { banned } = this.#admission
    this.#connectivity.settle(plan, membership.view(), membership.ways(), contacts, banned, isFenced)
    this.#markIdle(seen)
  }

  /** Begins an epoch that this node has certified as the arbiter, or moves to a history that has taken it in. */
  #changeHistory(): void {
    const certified = this.#epochs.takeCertified()
    if (certified !== undefined) this.#adopted(this.#history.certified(certified))
    const rival = this.#epochs.chooseRival()
    if (rival !== undefined) this.#adopted(this.#history.moveTo(rival))
  }

  /** How many members there will be. A node that knows only some of a large network yet must not dial them all. */
  get #expectedSize(): number {
    const { bootstrap } = this.#init
    return this.#history.plan?.body.assignments.length ?? ('expect' in bootstrap ? bootstrap.expect : 0)
  }

  /** Peers to which this node needs a connection, however large the network is. */
  get #companions(): readonly NodeId[] {
    const { companions } = this.#history
    const { decision } = this.#execution
    if (decision === undefined || decision.needSecretsFrom.length + decision.needWordFrom.length === 0)
      return companions
    return [...companions, ...decision.needSecretsFrom, ...decision.needWordFrom]
  }

  /** Records that all parts have settled with this view, and when the next one is due. */
  #markIdle(seen: MembershipView): void {
    const never = Number.POSITIVE_INFINITY
    this.#othersDueAt = Math.min(
      this.#decisions.nextDeadline() ?? never,
      this.#connectivity.nextDeadline() ?? never,
      this.#execution.nextDeadline(this.#moment.now) ?? never,
      this.#statements.nextDeadline(this.#membership.view()) ?? never,
      ...[this.#history, this.#admission, this.#keyring, this.#rollout, this.#epochs].map((part) =>
        part.nextDeadline(),
      ),
    )
    const until = Math.min(this.#othersDueAt, this.#decisions.plannedUntil, this.#connectivity.settledUntil)
    this.#idle.begin(seen, this.#quarantine.isActive ? Number.NEGATIVE_INFINITY : until)
  }

  /** Executes what membership asks for. Returns true if no other part needs to react now. */
  #drainMembership(): boolean {
    let isQuiet = true
    for (const output of this.#membership.drain()) {
      isQuiet &&= output.kind === 'send' || output.kind === 'changed'
      switch (output.kind) {
        case 'send':
          if (this.#admission.maySend(output.to, output.message)) this.#outbox.send(output.to, output.message)
          break
        case 'changed': {
          const { record } = output.current
          this.#decisions.hear([record.nodeId])
          const isAsking = this.#history.recorded(record)
          const isProgress = this.#statements.recorded(record)
          // All other changes are noticed in the view.
          isQuiet &&= !isAsking && !isProgress
          break
        }
        case 'misconduct': {
          const { peer, code, detail } = output
          this.#outbox.push({ kind: 'cut-off', peer, code, detail })
          break
        }
        case 'clone': {
          const { id: peer, answers, incarnation, detail } = output
          this.#refusals.note({ peer, address: '', code: 'Clone', detail }, this.#moment.now)
          if (peer !== this.#init.self) this.#statements.heardTwice(peer)
          else if (this.#quarantine.isActive) this.#quarantine.hearOriginal()
          else if (!this.#execution.givesWay(answers > 1 && this.#decisions.hasOldDisk))
            this.#membership.outbid(incarnation)
          this.#outbox.event('error', 'Clone', `${shortId(peer)} is running on two machines: ${detail}`)
          break
        }
      }
    }
    return isQuiet
  }

  /** Tells all parts that depend on the plan that the node has moved to a newer one. */
  #adopted(chain: Chain | undefined): void {
    if (chain === undefined) return
    const newest = chain.newest as CertifiedPlan
    const { generation } = newest.plan.header
    const clusterId = historyOf(newest.plan.header)
    this.#leaveHistory(this.#chain, chain)
    this.#chain = chain
    this.#decisions.adopted(newest)
    this.#statements.adopted(newest.plan)
    this.#membership.setTimers(newest.plan.body.spec.timers, this.#moment.now)
    // A list from before this plan does not show whether etcd has made its change: servers read a new one.
    const plan = { clusterId, generation, hash: chain.hash }
    this.#membership.update({ plan, etcd: [] }, this.#moment.now)
  }

  /** Drops what belongs to the previous epoch or cluster, if the new plan is of another one. */
  #leaveHistory(before: Chain, after: Chain): void {
    const [was, is] = [before.newest?.plan, after.newest?.plan]
    if (was === undefined || is === undefined || historyOf(was.header) === historyOf(is.header)) return
    const write = this.#execution.abandon(before.headers.slice(commonLength(before, after)), this.#init.self)
    if (write !== undefined) this.#outbox.persist(write)
    if (write !== undefined || was.header.grant?.number !== is.header.grant?.number) this.#epochs.leftData()
    this.#statements.changedHistory(was, is)
    this.#outbox.event(
      'warn',
      'EpochChanged',
      `now in epoch ${is.header.epoch} of cluster ${is.header.clusterId.slice(0, 8)}`,
    )
  }

  /** Asks the agent, once, to end the quarantine when its outcome is clear. */
  #reviewIdentity(): void {
    if (!this.#quarantine.isActive) return
    const verdict = this.#quarantine.conclude(this.#history.plan, this.#statements.all())
    if (verdict === undefined) return
    this.#outbox.push({ kind: 'identity', verdict: verdict.kind, reason: verdict.reason })
  }

  #execute(): void {
    // k3s keeps running without the agent. Until it ends, the agent starts nothing and keeps its last note.
    if (this.#isGoingDown) return
    // The original may be alive, and its etcd member must not run twice.
    if (this.#quarantine.isActive) {
      return this.#membership.update(
        { phase: 'stopped', note: 'quarantined until its identity is confirmed' },
        this.#moment.now,
      )
    }
    const { effects, decision } = this.#execution.decide(
      {
        self: this.#init.self,
        chain: this.#history.chain,
        view: this.#membership.view(),
        own: this.#membership.own().record,
        overlayUp: this.#connectivity.overlay?.up === true,
        initialised: this.#statements.initialised(),
        connected: this.#connectivity.connected,
        barred: this.#admission.barredAddresses(this.#membership.view(), this.#statements.all()),
      },
      this.#moment.now,
    )
    for (const effect of effects) {
      if (effect.kind === 'persist') this.#outbox.persist(...effect.writes)
      else if (effect.kind === 'send') this.#outbox.send(effect.to, effect.message)
      else this.#outbox.push(effect)
    }
    if (decision === undefined) return
    this.#statements.publishK3s(decision.say)
    const { phase, note } = decision
    const etcd = this.#execution.members(this.#history.plan) ?? this.#membership.own().record.etcd
    this.#membership.update({ phase, note, etcd }, this.#moment.now)
  }

  /** Delivers this node's messages to itself. Returns whether there were any. */
  #deliverOwn(): boolean {
    const messages = this.#outbox.takeOwn()
    for (const message of messages) this.#takeMessage(this.#init.self, message)
    return messages.length > 0
  }
}
