import type { LocalAnswer } from '../effect.ts'
import type { K3sStatements } from '../k3s/decision.ts'
import { accessOf, presentedTicket } from '../model/access.ts'
import { attachedTo, historyOf } from '../model/epoch.ts'
import type { Instant, NodeId } from '../model/ids.ts'
import { compareIds, shortId, sortedIds } from '../model/ids.ts'
import { announced, levelOf } from '../model/level.ts'
import type { MemberRecord, MembershipView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import { sameData } from '../model/same-data.ts'
import { isSettingsRequest, isStale } from '../model/settings.ts'
import type { InitialisedStatement, SignedStatement, Statement } from '../model/statement.ts'
import { awaitsPlan, levelOfStatement } from '../model/statement.ts'
import { serversOf } from '../planner/evidence.ts'
import { Memo } from '../model/memo.ts'
import { Selector } from '../model/selector.ts'
import type { History } from './history.ts'
import { MovedKeys } from './moved-keys.ts'
import { Returned } from './returned.ts'
import {
  keepRequests,
  keptRequests,
  operatorOnly,
  outdatedRequest,
  refuseRequest,
  staleRequest,
} from './signed-requests.ts'
import type { NodeContext } from './outbox.ts'
import type { StatementScope } from './statement-book.ts'
import {
  isSignedRequest,
  isPast,
  isPending,
  isShown,
  isAppliedByPlan,
  StatementBook,
} from './statement-book.ts'
import type { TestifiedView, TestimonySituation } from './testimony.ts'
import { dueTestimony, nextTestimonyAt, sameToTestimony } from './testimony.ts'

/** How often this node repeats its statements to those who wait for them. */
const repeatMs = 3_000

/** How often it repeats the others, as long as they matter: one may have been lost on its way. */
const remindMs = 30_000

/** Shortest time between two equal answers to one node. */
const vouchMs = 1_000

/**
 * Signed statements: this node's own, those of others, and the operator's requests. Only these can be a plan's
 * evidence.
 */
export class Statements {
  readonly #context: NodeContext
  readonly #history: History
  readonly #book: StatementBook
  readonly #returned: Returned
  /** What the initialiser has reported under this grant, and when it last reported something new. */
  #progress: { readonly grant: number | undefined; readonly said: ReadonlySet<string>; readonly at: Instant }
  #repeatedAt: Instant
  readonly #moved = new MovedKeys()
  /** Nodes of the plan that this one has no record of since its start, and from when on that counts as silence. */
  #unheard: ReadonlyMap<NodeId, Instant> = new Map()
  readonly #testified = new Selector<TestifiedView>(sameToTestimony)
  readonly #initialised = new Memo<InitialisedStatement | undefined>()
  readonly #testimony = new Memo<void>()
  readonly #leaving = new Memo<readonly NodeId[]>()
  #leavers: readonly NodeId[] = []
  /** Voters of the newest plan: they have received the earlier statements. */
  #voters: readonly NodeId[]
  /** Connected peers that may have ignored all statements, since they followed no plan: each gets them once more. */
  readonly #unsynced = new Set<NodeId>()
  readonly #connected = new Set<NodeId>()
  readonly #recordOf: (id: NodeId) => MemberRecord | undefined
  /** When this node last repeated to a machine that it vouches for it. */
  readonly #vouchedAt = new Map<NodeId, Instant>()
  readonly #testimonyAt = new Memo<Instant | undefined>()

  /** @param recordOf the record of a node, as far as it is known */
  constructor(
    context: NodeContext,
    history: History,
    recordOf: (id: NodeId) => MemberRecord | undefined = () => undefined,
  ) {
    this.#recordOf = recordOf
    this.#context = context
    this.#history = history
    this.#book = new StatementBook(context.init.crypto)
    this.#progress = { grant: undefined, said: new Set(), at: context.moment.now }
    this.#voters = history.plan?.header.voters ?? []
    this.#repeatedAt = context.moment.now
    this.#returned = new Returned(context.init.stored.values.returned)
    for (const signed of keptRequests(context.init.stored.values.orders, history.plan))
      if (!this.#isStale(signed.statement)) this.#book.add(signed, this.#scope())
    this.#takeAttached()
  }

  /** What a certified request carries is pending until a plan applies it, whichever nodes are left by then. */
  #takeAttached(): void {
    const { plan, chain } = this.#history
    for (const { header } of chain.headers)
      for (const signed of attachedTo(header.request))
        if (isPending(signed.statement, plan!) && !this.#isStale(signed.statement))
          this.#book.add(signed, this.#scope())
  }

  /** Servers and voters that are leaving but still connected. The same object as long as it names the same nodes. */
  get leavers(): readonly NodeId[] {
    return this.#leavers
  }

  /** All statements that count under the newest plan, in an order that does not depend on when they arrived. */
  all(): readonly SignedStatement[] {
    return this.#book.all()
  }

  /**
   * Nodes that are excluded from bootstrap, by the operator or, without an operator key, by root on a known machine.
   */
  without(isKnown: (signer: NodeId) => boolean): readonly NodeId[] {
    const { operators } = this.#scope()
    return this.#book
      .ofKind('without')
      .filter(([signer]) => operators.includes(signer) || isKnown(signer))
      .flatMap(([, { without }]) => without)
      .toSorted(compareIds)
  }

  /** Signs and submits root's request to bootstrap without some nodes, if there is no operator key. */
  submitWithout(without: readonly NodeId[], view: MembershipView): LocalAnswer {
    const { networkId, operators } = this.#scope()
    const { init } = this.#context
    if (operators.length > 0) return operatorOnly
    const held = this.#book.ofKind('without').find(([signer]) => signer === init.self)?.[1].serial ?? 0
    const statement: Statement = { kind: 'without', networkId, serial: held + 1, without: sortedIds(without) }
    const signature = init.crypto.sign('muster/statement/1', statement)
    return this.submit({ statement, signer: init.self, signature }, view)
  }

  /** The statement of the newest initialiser that it made the CA. */
  initialised(): InitialisedStatement | undefined {
    return this.#initialised.of(this.#context.moment.now, [this.#history.plan, this.#book.all()], () =>
      this.#findInitialised(),
    )
  }

  #findInitialised(): InitialisedStatement | undefined {
    const grant = this.#history.plan?.header.grant
    if (grant === null || grant === undefined) return undefined
    const signed = this.#book.find(
      'initialised',
      (statement, signer) => statement.grant === grant.number && signer === grant.team[0],
    )
    return signed?.statement.kind === 'initialised' ? signed.statement : undefined
  }

  /**
   * Takes a statement from a peer. A peer that passes on a forged one is cut off; one that is out of scope is ignored.
   * Returns whether the statement is new.
   */
  hear(from: NodeId, signed: SignedStatement): boolean {
    const { plan } = this.#history
    const { statement } = signed
    const isOurs = 'clusterId' in statement && statement.clusterId === plan?.header.clusterId
    if (plan !== undefined && isOurs && isPast(statement, plan)) return false
    // If this node is behind, the request comes again: it is repeated until a plan applies it.
    if (this.#isStale(statement)) return false
    if (this.#returned.isOld(statement) || isShown(statement, this.#recordOf)) return false
    const outcome = this.#book.add(signed, this.#scopeOf(statement))
    if (outcome === 'forged') {
      this.#context.outbox.cutOff(from, 'a forged statement')
    }
    if (outcome === 'added') this.#forward(signed, from)
    // A node that asks again has not received the answer.
    if (outcome === 'known' && statement.kind === 'moved' && from === signed.signer)
      this.#vouchAgain(from, statement.boot)
    return outcome === 'added'
  }

  /** Whether a request was signed for other settings than those in force. No plan may apply it. */
  #isStale(statement: Statement): boolean {
    const { plan } = this.#history
    return plan !== undefined && isStale(statement, plan, this.#context.init.crypto)
  }

  /**
   * Passes on the requests that concern every node: whom to cut off, whom to admit, and new settings, on which the next
   * request must build wherever it is made. A ban is kept on disk, since the node acts on it before a plan says so.
   */
  #forward(signed: SignedStatement, from: NodeId | undefined): void {
    const { kind } = signed.statement
    if (kind !== 'ban' && kind !== 'admit' && !isSettingsRequest(signed.statement)) return
    if (kind === 'ban') this.#context.outbox.persist(keepRequests(this.#book.all()))
    for (const peer of this.#connected) {
      if (peer !== from && this.#mayRead(peer, signed.statement))
        this.#context.outbox.send(peer, { kind: 'statement', signed })
    }
  }

  /** Whether a peer reads this statement: older releases do not know all forms, and would take it for garbage. */
  #mayRead(peer: NodeId, statement: Statement): boolean {
    const level = levelOfStatement(statement)
    if (level === 1) return true
    const { plan } = this.#history
    const isAssigned = plan !== undefined && assignmentOf(plan.body, peer) !== undefined
    const record = this.#recordOf(peer)
    return isAssigned ? levelOf(plan.header) >= level : announced(record?.facts.version ?? '').level >= level
  }

  #vouchAgain(subject: NodeId, boot: string): void {
    const { init, outbox, moment } = this.#context
    const said = this.#book.find(
      'silent',
      (one, signer) => signer === init.self && one.subject === subject && one.boot === boot,
    )
    const { now } = moment
    if (said === undefined || now < (this.#vouchedAt.get(subject) ?? Number.NEGATIVE_INFINITY) + vouchMs)
      return
    this.#vouchedAt.set(subject, now)
    outbox.send(subject, { kind: 'statement', signed: said })
  }

  /** Takes a signed request from the local API, and sends it to the voters or, before the charter, to all members. */
  submit(signed: SignedStatement, view: MembershipView, isForced = false): LocalAnswer {
    const plan = this.#history.plan
    const refusal = refuseRequest(signed.statement, plan, view, isForced)
    if (refusal !== undefined) return { accepted: false, ...refusal }
    if (this.#isStale(signed.statement)) return staleRequest
    const outcome = this.#book.add(signed, this.#scopeOf(signed.statement))
    if (outcome === 'forged' || typeof outcome === 'object') {
      const violation = outcome === 'forged' ? 'a forged signature' : outcome.violation
      const message = `the request is not valid here: ${violation}`
      return { accepted: false, reason: 'NotGenuine', message }
    }
    const isHeld = this.#book.all().some(({ statement }) => sameData(statement, signed.statement))
    if (!isHeld && signed.statement.kind === 'remove')
      return {
        accepted: true,
        reason: 'AlreadyOrdered',
        message: 'this was already requested and is still pending',
      }
    if (!isHeld) return outdatedRequest(signed.statement)
    this.#context.outbox.persist(keepRequests(this.#book.all()))
    const audience = plan?.header.voters ?? view.members.map((member) => member.record.nodeId)
    for (const peer of audience)
      if (this.#mayRead(peer, signed.statement))
        this.#context.outbox.send(peer, { kind: 'statement', signed })
    this.#forward(signed, undefined)
    return { accepted: true, reason: 'HandedToVoters', message: 'the request was sent to the voters' }
  }

  /** Makes the statements that a decision about k3s asks for. */
  publishK3s({ initialised, ready, members, lost, cannotJoin }: K3sStatements): void {
    if (initialised !== undefined) this.publish({ kind: 'initialised', ...initialised })
    if (ready !== undefined) this.publish({ kind: 'ready', ...ready })
    if (members !== undefined) this.publish({ kind: 'members', ...members })
    if (lost !== undefined) this.publish({ kind: 'lost', ...lost })
    if (cannotJoin !== undefined) this.publish({ kind: 'cannot-join', ...cannotJoin })
  }

  /** Signs a statement and sends it to the voters and the team. Does nothing if this node has already made it. */
  publish(content: OwnStatement): void {
    const { init, outbox } = this.#context
    const { networkId, epoch, clusterId } = this.#scope()
    const statement: Statement = { ...content, networkId, epoch, clusterId }
    const signature = init.crypto.sign('muster/statement/1', statement)
    const signed: SignedStatement = { statement, signer: init.self, signature }
    if (this.#book.add(signed, this.#scope()) !== 'added') return
    outbox.event('info', 'Stated', describeStatement(content))
    const audience = this.#audience()
    if (statement.kind === 'silent' && !audience.includes(statement.subject)) audience.push(statement.subject)
    for (const peer of audience)
      if (this.#mayRead(peer, statement)) outbox.send(peer, { kind: 'statement', signed })
  }

  /** Another start of this key was heard: this node never attests that the start that asks now is the only one. */
  heardTwice(id: NodeId): void {
    this.#moved.heardTwice(this.#book.ofKind('moved').filter(([signer]) => signer === id))
  }

  peerUp(peer: NodeId): void {
    this.#connected.add(peer)
    this.#unsynced.add(peer)
    this.repeatTo([peer])
  }

  peerDown(peer: NodeId): void {
    this.#connected.delete(peer)
    this.#unsynced.delete(peer)
  }

  /** Sends peers the operator's requests, and the statements of this node that concern them. */
  repeatTo(peers: readonly NodeId[]): void {
    const { self } = this.#context.init
    const due = this.#book.all().filter((one) => one.signer === self || isSignedRequest(one.statement))
    if (due.length === 0) return
    const audience = new Set(this.#audience())
    for (const signed of due) {
      const { statement } = signed
      const isRequest = isSignedRequest(statement)
      for (const peer of peers) {
        const asked = statement.kind === 'silent' && statement.subject === peer
        if ((isRequest || asked || audience.has(peer)) && this.#mayRead(peer, statement))
          this.#context.outbox.send(peer, { kind: 'statement', signed })
      }
    }
  }

  /**
   * Takes a changed record. A node that begins to follow this cluster ignored earlier statements, and gets them again.
   * Returns whether the record shows progress of the initialiser. Only a new report counts: an initialiser that fails
   * and retries repeats itself.
   */
  recorded(record: MemberRecord): boolean {
    const header = this.#history.plan?.header
    const follows = header !== undefined && record.plan.clusterId === historyOf(header)
    if (follows && this.#unsynced.delete(record.nodeId)) this.repeatTo([record.nodeId])
    this.#noteAdmitted(record)
    return this.#noteProgress(record)
  }

  /** Drops the `admit` request of a machine that shows it as its ticket. */
  #noteAdmitted(record: MemberRecord): void {
    const shown = presentedTicket(record)?.pass.serial
    if (shown === undefined || this.#book.ofKind('admit').length === 0) return
    this.#book.prune(
      (statement) =>
        statement.kind !== 'admit' || statement.subject !== record.nodeId || statement.serial > shown,
    )
  }

  #noteProgress(record: MemberRecord): boolean {
    const header = this.#history.plan?.header
    if (header?.phase !== 'granted' || header.grant?.team[0] !== record.nodeId) return false
    const { grant, said } = this.#progress
    const content = `${record.phase} ${record.note} ${record.etcd.length}`
    if (said.has(content)) return false
    this.#progress = { grant, said: new Set([...said, content]), at: this.#context.moment.now }
    return true
  }

  /** The node has moved to another epoch or cluster. Only bans and join tickets still count. */
  changedHistory(before: ClusterPlan, plan: ClusterPlan): void {
    const { header } = plan
    this.#book.prune(
      (one) => one.kind === 'admit' || (one.kind === 'ban' && one.clusterId === header.clusterId),
    )
    this.#book.prune((one) => !awaitsPlan(one, before.header.epoch))
    // The bans of a dropped epoch become requests again.
    for (const signed of before.body.provenance?.requests ?? [])
      if (signed.statement.kind === 'ban' && isPending(signed.statement, plan))
        this.#book.add(signed, this.#scope())
    this.#context.outbox.persist(keepRequests(this.#book.all()))
    for (const peer of this.#connected) this.#unsynced.add(peer)
  }

  /** Drops obsolete statements, sends the others to new voters, and starts the time of a new initialiser. */
  adopted(plan: ClusterPlan): void {
    this.#book.prune((statement) => isPending(statement, plan))
    // The next request builds on those that are pending, so none may stay that no plan can apply.
    const { operators } = accessOf(plan.body)
    this.#book.prune(
      (statement, signer) =>
        !isSettingsRequest(statement) || (operators.includes(signer) && !this.#isStale(statement)),
    )
    this.#book.prune((statement) => statement.kind !== 'ban' || !this.#isStale(statement))
    // No plan can apply a ban or a removal by a key that is gone, and no other node would take it.
    this.#book.prune(
      ({ kind }, signer) => (kind !== 'ban' && kind !== 'remove') || operators.includes(signer),
    )
    this.#takeAttached()
    const { voters } = plan.header
    this.repeatTo(voters.filter((id) => !this.#voters.includes(id)))
    this.#voters = voters
    const grant = plan.header.grant?.number
    if (grant !== this.#progress.grant) {
      this.#progress = { grant, said: new Set(), at: this.#context.moment.now }
    }
  }

  /** Makes the statements that are due about other nodes, and repeats those that others may wait for. */
  testify(membership: MembershipView, connected: readonly NodeId[]): void {
    const { plan } = this.#history
    if (plan !== undefined) this.#testifyUnder(plan, membership, connected)
    const { now } = this.#context.moment
    if (now < this.#repeatedAt + this.#repeatAfterMs(plan)) return
    this.#repeatedAt = now
    const audience = this.#audience()
    this.repeatTo(plan === undefined ? connected : connected.filter((id) => audience.includes(id)))
    // Every node acts on a ban before a plan names it, and there may be no majority for a plan.
    const others = plan === undefined ? [] : connected.filter((id) => !audience.includes(id))
    for (const signed of this.#book.all().filter(({ statement }) => statement.kind === 'ban'))
      for (const peer of others)
        if (this.#connected.has(peer) && this.#mayRead(peer, signed.statement))
          this.#context.outbox.send(peer, { kind: 'statement', signed })
  }

  #testifyUnder(plan: ClusterPlan, membership: MembershipView, connected: readonly NodeId[]): void {
    const view = this.#testified.of(membership)
    const { quarantine, moment } = this.#context
    const { now } = moment
    this.#noteLeavers(plan, view, connected)
    const heard = [this.#leavers, this.#moved.alone, this.#moved.disproved, this.#progress, this.#graceUntil]
    this.#testimony.of(
      now,
      [plan, view, this.#book.all(), quarantine.isActive, ...heard],
      () => this.#publishDue(plan, view),
      () => this.#nextTestimonyAt(plan, view),
    )
  }

  #noteLeavers(plan: ClusterPlan, view: TestifiedView, connected: readonly NodeId[]): void {
    const leavers = this.#leaving.of(this.#context.moment.now, [plan, view, connected], () => {
      const left = view.members.filter(({ liveness }) => liveness === 'left')
      const there = left
        .map(({ record }) => record.nodeId)
        .filter((id) => id === view.self || connected.includes(id))
      if (there.length === 0) return there
      const servers = serversOf(plan.body.assignments).map(({ nodeId }) => nodeId)
      return there.filter((id) => plan.header.voters.includes(id) || servers.includes(id))
    })
    if (!sameData(this.#leavers, leavers)) this.#leavers = leavers
  }

  /** When `testify` may have more to say. */
  nextDeadline(membership: MembershipView): Instant {
    const { plan } = this.#history
    const testimony = plan && this.#nextTestimonyAt(plan, this.#testified.of(membership))
    return Math.min(this.#repeatedAt + this.#repeatAfterMs(plan), testimony ?? Number.POSITIVE_INFINITY)
  }

  get #graceUntil(): Instant {
    return this.#context.moment.graceUntil(this.#history.spec.timers.bootGraceMs)
  }

  /**
   * The interval at which statements are repeated. It is short while others may be waiting: for a pending request,
   * during a grant, and while this node is quarantined.
   */
  #repeatAfterMs(plan: ClusterPlan | undefined): number {
    const said = this.#book.all()
    if (plan?.header.phase === 'granted' || this.#context.quarantine.isActive) return repeatMs
    if (said.some(({ statement }) => isAppliedByPlan(statement))) return repeatMs
    return said.some(({ signer }) => signer === this.#context.init.self) ? remindMs : Number.POSITIVE_INFINITY
  }

  #nextTestimonyAt(plan: ClusterPlan, view: TestifiedView): Instant | undefined {
    let next: Instant | undefined
    return this.#testimonyAt.of(
      this.#context.moment.now,
      [plan, view, this.#moved.alone, this.#unheard, this.#progress, this.#graceUntil],
      () => (next = nextTestimonyAt(this.#situation(plan, view))),
      () => next,
    )
  }

  #publishDue(plan: ClusterPlan, view: TestifiedView): void {
    const { init, quarantine } = this.#context
    if (quarantine.isActive && !this.#hasPublishedMoved())
      this.publish({ kind: 'moved', boot: init.boot.nonce })
    this.#moved.watch(this.#book.ofKind('moved'), view, this.#context.moment.now)
    this.#watchUnheard(plan, view)
    this.#watchRemoved(view)
    for (const content of dueTestimony(this.#situation(plan, view))) {
      if (!this.#hasPublished(content)) this.publish(content)
    }
  }

  /** Drops requests to remove nodes that have come back. */
  #watchRemoved(view: TestifiedView): void {
    const back = this.#returned.note(this.#book.ofKind('remove'), view)
    if (back === undefined) return
    this.#book.prune((statement) => !this.#returned.isOver(statement))
    this.#context.outbox.persist(back)
    this.#context.outbox.persist(keepRequests(this.#book.all()))
  }

  #hasPublishedMoved(): boolean {
    const { init } = this.#context
    return this.#book.ofKind('moved').some(([id, { boot }]) => id === init.self && boot === init.boot.nonce)
  }

  /** Notes planned nodes without a record: after a power loss of the whole site, some may not have come back. */
  #watchUnheard({ header, body }: ClusterPlan, view: TestifiedView): void {
    const { init, moment } = this.#context
    if (!header.voters.includes(init.self)) return
    const members = membersById(view)
    const silent = body.assignments.filter(({ nodeId }) => nodeId !== init.self && !members.has(nodeId))
    if (silent.length === this.#unheard.size && silent.every(({ nodeId }) => this.#unheard.has(nodeId)))
      return
    const since = Math.max(moment.now, moment.startGraceUntil(body.spec.timers.bootGraceMs))
    this.#unheard = new Map(silent.map(({ nodeId }) => [nodeId, this.#unheard.get(nodeId) ?? since]))
  }

  #hasPublished(content: OwnStatement): boolean {
    const own = this.#book.all().filter(({ signer }) => signer === this.#context.init.self)
    return own.some(({ statement }) => {
      if (content.kind === 'stalled') return statement.kind === 'stalled' && statement.grant === content.grant
      if (content.kind === 'silent')
        return (
          statement.kind === 'silent' &&
          statement.subject === content.subject &&
          statement.boot === content.boot
        )
      return (
        content.kind === 'dead' &&
        statement.kind === 'dead' &&
        statement.subject === content.subject &&
        statement.incarnation === content.incarnation
      )
    })
  }

  #situation(plan: ClusterPlan, view: TestifiedView): TestimonySituation {
    const { init, moment } = this.#context
    const grants = new Set(this.#history.chain.headers.map((link) => link.header.grant?.number ?? -1))
    grants.delete(-1)
    return {
      self: init.self,
      plan,
      view,
      leavers: this.#leavers,
      progressAt: this.#progress.at,
      revocations: Math.max(0, grants.size - 1),
      graceUntil: this.#graceUntil,
      moved: this.#moved.alone,
      unheard: this.#unheard,
      removed: new Map(
        this.#book.ofKind('remove').map(([, { subject, incarnation }]) => [subject, incarnation]),
      ),
      now: moment.now,
    }
  }

  /**
   * Who receives statements: the voters, which decide, and the team, which waits for them. The plan names its team
   * forever, also those who have long since left the cluster.
   */
  #audience(): NodeId[] {
    const { plan } = this.#history
    if (plan === undefined) return []
    const { header, body } = plan
    const isListed = (id: NodeId): boolean =>
      assignmentOf(body, id) !== undefined || body.retired.some(({ nodeId }) => nodeId === id)
    const all = sortedIds([...header.voters, ...(header.grant?.team ?? []).filter(isListed)])
    return all.filter((id) => id !== this.#context.init.self)
  }

  /**
   * A node without an assignment gets no newer plans until it is admitted, so its plan may lack the current operator key.
   * It therefore also accepts its own join ticket from the key in its token. The members check the ticket themselves.
   */
  #scopeOf(statement: Statement): StatementScope {
    const scope = this.#scope()
    const { self, operatorKey } = this.#context.init
    const body = this.#history.plan?.body
    const isOwnTicket = statement.kind === 'admit' && statement.subject === self
    if (!isOwnTicket || body === undefined || assignmentOf(body, self) !== undefined) return scope
    const isUnknown = operatorKey !== 'none' && operatorKey !== body.operatorKey
    return isUnknown ? { ...scope, operators: [...scope.operators, operatorKey] } : scope
  }

  #scope(): StatementScope {
    const { networkId, operatorKey } = this.#context.init
    const plan = this.#history.plan
    const operators = operatorKey === 'none' ? [] : [operatorKey]
    return {
      networkId,
      epoch: plan?.header.epoch ?? 0,
      clusterId: plan?.header.clusterId ?? '',
      operators: plan === undefined ? operators : accessOf(plan.body).operators,
      witnesses: [...(plan?.header.voters ?? []), ...(plan?.header.grant?.team ?? [])],
    }
  }
}

/** A statement of this node, without the fields that are the same in all statements of a cluster. */
type OwnStatement = Statement extends infer Each
  ? Each extends { readonly clusterId: string }
    ? Omit<Each, 'networkId' | 'epoch' | 'clusterId'>
    : never
  : never

/** A statement of this node as a log message. */
function describeStatement(statement: OwnStatement): string {
  switch (statement.kind) {
    case 'initialised':
      return 'the first server is running: the other initial servers may join'
    case 'ready':
      return `all ${statement.members.length} initial servers are voting members of etcd`
    case 'stalled':
      return 'the first server makes no progress: requesting another one'
    case 'dead':
      return `${shortId(statement.subject)} has been unreachable for too long`
    case 'members':
      return `etcd lists ${statement.members.length} members`
    case 'lost':
      if (statement.hangs === true) return 'k3s hangs on this server: requesting a replacement'
      return `the data of etcd member ${statement.memberId} is gone from this machine`
    case 'cannot-join':
      return 'this node cannot join the control plane: requesting a replacement'
    case 'moved':
      return "this node's key is on different hardware: asking the voters whether the original machine is online"
    case 'silent':
      return `no other machine has used the key of ${shortId(statement.subject)} for long enough`
    case 'keep':
      return `signed request: ${shortId(statement.subject)} keeps its key`
    case 'remove':
      return `signed request: remove ${shortId(statement.subject)}`
    case 'access':
      return `signed request ${statement.serial}: change the access settings`
    case 'rollout':
      return `signed request ${statement.serial}: roll out ${[statement.image, statement.config].flatMap((one) => one?.version ?? []).join(' and ') || 'nothing'}`
    case 'release':
      return `the channel has image ${statement.image.version}: requesting its rollout`
    case 'turn-over':
      return statement.fault === ''
        ? 'the rollout no longer needs to wait for this node'
        : `this node rolled back: ${statement.fault}`
    case 'ban':
      return `signed request: ban ${statement.subjects.map(shortId).join(', ')}`
    case 'spec':
      return `signed request ${statement.serial}: change the spec`
    case 'epoch':
      return 'signed request: begin a new epoch'
    case 'heal':
      return `signed request: take in the nodes of ${statement.drop}`
  }
}
