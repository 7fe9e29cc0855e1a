import type { Effect } from '../effect.ts'
import type { K3sDecision, K3sInput } from '../k3s/decision.ts'
import { decideK3s } from '../k3s/decide.ts'
import { isSettledWorker, unitAlive } from '../k3s/decision.ts'
import { choicesOfCharter } from '../k3s/charter-choices.ts'
import { hasServers, treatHang } from '../k3s/hang.ts'
import type { K3sRecord } from '../k3s/record.ts'
import { activeGrants, k3sRecordCodec, secretsFor } from '../k3s/record.ts'
import { removedMembers } from '../k3s/removals.ts'
import { flagsKeyOf } from '../k3s/restart.ts'
import type { K3sObservation, K3sSecrets, K3sStepResult, K3sUnseen } from '../k3s/types.ts'
import type { Chain } from '../consensus/chain.ts'
import { decodeTree } from '../model/codec.ts'
import { rekeyedGrantOf, restoreRequestOf } from '../model/epoch.ts'
import type { Instant, NodeId } from '../model/ids.ts'
import type { EtcdMember, MemberRecord, MembershipView } from '../model/member.ts'
import type { CertifiedHeader, ClusterPlan } from '../model/plan.ts'
import type {
  Message,
  SecretsMessage,
  SecretsRequestMessage,
  TeamCheckMessage,
  TeamCheckReplyMessage,
} from '../model/message.ts'
import { sameData } from '../model/same-data.ts'
import type { InitialisedStatement } from '../model/statement.ts'
import { Memo } from '../model/memo.ts'
import type { Write } from '../ports.ts'
import { type HangContext, HangTimer } from './hang-timer.ts'
import { Newcomer } from './newcomer.ts'
import { type Noticed, Notices, type Seen } from './noticed.ts'
import { StepRetry } from './step-retry.ts'

/** After its record first shows that k3s must renew its certificates, a node waits this long with the restart. */
const announceMs = 60_000

/** For this long after its start, a node takes servers that it has not heard of yet for alive. */
const hearMs = 10_000

/**
 * A node that has not joined k3s yet waits this long for a server that is not ready or not connected. Then it tries
 * another one, and waits twice as long.
 */
const patienceMs = 30_000

/** A node that cannot join through a ready server waits longer, since the node itself may be slow. */
const joinPatienceMs = 120_000

/** From a tombstone until this node may join etcd again: longer than the lease that `mayJoinAgain` speaks of. */
const joinAgainMs = 60_000

/** How long to wait for an answer before another server is asked. */
const askAgainMs = 2_000

/** What execution reads of the rest of the node, at the moment of use. */
export interface ExecutionSurroundings extends Seen {
  /** This node's own record. */
  readonly own: MemberRecord
  readonly overlayUp: boolean
  /** The signed statement of the newest initialiser. */
  readonly initialised: InitialisedStatement | undefined
  /** Underlay addresses of banned machines, sorted. */
  readonly barred: readonly string[]
}

/** The result of `decide`; without a decision if nothing is new. */
export interface ExecutionStep {
  readonly effects: readonly Effect[]
  readonly decision: K3sDecision | undefined
}

const nothingNew: ExecutionStep = { effects: [], decision: undefined }

/**
 * Runs k3s on this node as the newest certified plan says: asks `decideK3s` after every change, remembers the
 * durable record, keeps at most one step under way, and fetches the secrets of the grant.
 */
export class Execution {
  #record: K3sRecord | undefined
  /** The record as it was last written to disk. */
  #written: K3sRecord | undefined
  #observation: K3sObservation | undefined
  #secrets: { grant: number; secrets: K3sSecrets } | undefined
  /** Answers of other nodes: whether they have joined the cluster that this node is to create under this grant. */
  #joined: { grant: number; said: ReadonlyMap<NodeId, boolean> } = { grant: -1, said: new Map() }
  /** Generation of the newest plan when the last observation began. */
  #seenUnder = -1
  /** Whether the observation was made after the last step. */
  #fresh = false
  /** Why k3s can no longer be observed; empty if it can. */
  #unseen = ''
  #busy = false
  /** The current step starts the unit: the last observation no longer holds. */
  #starting = false
  /** `flagsKeyOf` the spec of the restart under way; undefined: none. */
  #restarting: string | undefined
  /** Whether that restart failed, and nothing was observed since. */
  #restartFailed = false
  #startFailed = false
  readonly #retry = new StepRetry()
  #lastFailure = ''
  /** When k3s may restart to renew certificates that expire soon; undefined: none do. */
  #renewsAt: Instant | undefined
  /** When this node may join etcd again; undefined: etcd has not removed it. */
  #joinsAgainAt: Instant | undefined
  #askedAt: Instant | undefined
  #askedWhom: NodeId | undefined
  #isReplaced = false
  /** The server that k3s is still to join through, whether it serves, since when, and how many were tried before. */
  #serverWait:
    | { readonly for: NodeId; readonly serves: boolean; readonly since: Instant; readonly tries: number }
    | undefined
  readonly #newcomer = new Newcomer()
  readonly #hangs = new HangTimer()
  /** As of the last decision. */
  #hangContext: HangContext | undefined
  /** From the step that kills k3s until a poll shows what came of it. */
  #isKilled = false
  #decision: K3sDecision | undefined
  #decidedUnder: ClusterPlan | undefined
  readonly #decided = new Memo<ExecutionStep>()
  readonly #notices = new Notices()
  readonly #restartDue = new Memo<boolean>()
  readonly #activeGrants = new Memo<readonly number[]>()
  readonly #removed = new Memo<ReadonlySet<string>>()

  readonly #boot: string
  readonly #listensUntil: Instant

  /**
   * @param stored the value under the state key `k3s`, or undefined
   * @param boot nonce of this start of the node
   */
  constructor(stored: unknown, boot: string, now: Instant) {
    this.#boot = boot
    this.#listensUntil = now + hearMs
    this.#record = stored === undefined ? undefined : decodeTree(k3sRecordCodec, stored)
    this.#written = this.#record
  }

  get observation(): K3sObservation | undefined {
    return this.#observation
  }

  /** The members of this plan's etcd, if the observation began under that plan. */
  members(plan: ClusterPlan | undefined): readonly EtcdMember[] | undefined {
    const isCurrent = this.#seenUnder === plan?.header.generation && !this.hasOldData(plan)
    return isCurrent ? this.#observation?.members : undefined
  }

  /** Whether what k3s has here belongs to an epoch or a cluster that this plan has replaced. */
  hasOldData({ header }: ClusterPlan): boolean {
    const record = this.#record
    return record?.isAbandoned === true || (header.epoch > 0 && record?.grant !== header.grant?.number)
  }

  get decision(): K3sDecision | undefined {
    return this.#decision
  }

  /** The grant under which this node was last a server; undefined if it has no such data of its history. */
  get dataGrant(): number | undefined {
    const record = this.#record
    const isServer = (record?.secrets?.serverPassword ?? '') !== '' && record?.isAbandoned !== true
    return isServer ? record?.grant : undefined
  }

  /** Whether etcd may still run here on data that a new epoch has replaced. Its certificates would be accepted. */
  mayRunOldServer(plan: ClusterPlan): boolean {
    const role = this.#record?.role ?? null
    if (role === null || role === 'agent' || !this.hasOldData(plan)) return false
    return this.#starting || this.#observation === undefined || unitAlive(this.#observation)
  }

  /**
   * The node has changed its history, and given up these plans, if any. Returns the write that marks k3s data as
   * abandoned if it dates from them. It goes to the disk together with the new plan.
   */
  abandon(dropped: readonly CertifiedHeader[], self: NodeId): Write | undefined {
    const generation = dropped[0]?.header.generation
    this.#secrets = undefined
    this.#joined = { grant: -1, said: new Map() }
    // The other chain has generations with the same numbers.
    if (generation !== undefined) this.#seenUnder = -1
    if (this.#record === undefined || generation === undefined) return undefined
    // A restore replaces the database before the record says so.
    const mayHaveRestored = dropped.some(
      ({ header }) => header.grant?.number === header.generation && header.grant.team[0] === self,
    )
    if (this.#record.grant < generation && !mayHaveRestored) return undefined
    this.#record = { ...this.#record, isAbandoned: true }
    this.#written = this.#record
    return { op: 'put', key: 'k3s', value: this.#record }
  }

  /** Why the last step failed; empty if it did not. */
  get lastFailure(): string {
    return this.#lastFailure
  }

  /**
   * Whether the node has no secret of its cluster, and the last observation shows the disk as it is. A step begins only
   * when the record is written, so after the step that clears, this holds for the record on the disk too.
   */
  get isRidOfSecrets(): boolean {
    return !this.#busy && this.#fresh && (this.#record?.secrets ?? null) === null
  }

  /** Takes the result of a poll. Returns whether it shows anything new, or a hang has reached its next stage. */
  polled(observation: K3sObservation | K3sUnseen, generation: number, now: Instant): boolean {
    this.#isKilled &&= this.#busy
    const context = this.#isKilled ? undefined : this.#hangContext
    const hasAdvanced = context !== undefined && this.#hangs.polled(observation, context, now)
    return this.observed(observation, generation) || hasAdvanced
  }

  /** Takes an observation that began under this generation. Returns whether it shows anything new. */
  observed(observation: K3sObservation | K3sUnseen, generation: number): boolean {
    if ('unseen' in observation) return this.#markUnobserved(observation.unseen)
    this.#unseen = ''
    // If k3s is ready right after a failed restart, it never restarted, and still runs with the old flags.
    if (this.#restartFailed && !isSettledWorker(observation)) this.#noteFlags()
    this.#restartFailed = false
    const isNew = !sameData(observation, this.#observation)
    // An observation that shows nothing new does not replace the previous one, so that nobody reacts to it.
    if (!isNew && this.#fresh && generation === this.#seenUnder) return false
    if (isNew) this.#observation = observation
    this.#seenUnder = generation
    this.#fresh = true
    return true
  }

  /**
   * Discards the last observation's readiness: the node decides as it does right after its start. Returns whether the
   * reason is new.
   */
  #markUnobserved(why: string): boolean {
    if (why === this.#unseen) return false
    this.#unseen = why
    this.#fresh = false
    this.#decidedUnder = undefined
    if (this.#observation !== undefined) {
      const unknown = { ready: false, apiAnswers: false, members: undefined }
      this.#observation = { ...this.#observation, ...unknown, detail: why }
    }
    return true
  }

  /** Of two machines with one key, the one with the older disk yields permanently. Returns whether that is this one. */
  givesWay(isOlder: boolean): boolean {
    this.#isReplaced ||= isOlder
    return this.#isReplaced
  }

  result(result: K3sStepResult, now: Instant): void {
    this.#busy = false
    this.#starting = false
    // What was observed before the step is out of date: the next decision waits for a new observation.
    this.#fresh = false
    if (result.kind !== 'authority' && result.step === 'start')
      this.#startFailed = result.kind === 'failed' && this.#restarting === undefined
    if (result.kind === 'authority' && this.#record?.isAbandoned !== true)
      this.#secrets = { grant: result.grant, secrets: result.secrets }
    if (result.kind === 'failed') {
      this.#lastFailure = `${result.step}: ${result.detail}`
      this.#retry.failed(now)
      this.#restartFailed = this.#restarting !== undefined
    } else {
      this.#noteFlags()
      this.#lastFailure = ''
      this.#retry.succeeded()
    }
  }

  /** k3s has restarted: it runs with the flags of that restart. */
  #noteFlags(): void {
    if (this.#restarting === undefined || this.#record === undefined) return
    this.#record = { ...this.#record, flags: this.#restarting }
    this.#restarting = undefined
  }

  /** Answers a request for secrets (undefined: refused), or whether this node has joined the cluster of the asker. */
  answer(
    asker: NodeId,
    question: SecretsRequestMessage | TeamCheckMessage,
    chain: Chain,
  ): SecretsMessage | TeamCheckReplyMessage | undefined {
    const plan = chain.newest?.plan
    const newest = plan?.header.grant?.number ?? -1
    if (question.kind === 'team-check') {
      const { grant, boot } = question
      const held = this.#record?.secrets === null ? -1 : (this.#record?.grant ?? -1)
      const joined = held >= grant || (plan?.header.phase === 'active' && newest >= grant)
      return { kind: 'team-check-reply', grant, boot, joined }
    }
    const secrets = plan === undefined ? undefined : secretsFor(asker, plan, this.#record)
    return secrets === undefined ? undefined : { kind: 'secrets', grant: newest, ...secrets }
  }

  /** Takes an answer to a question of this start of the node, and ignores any other. */
  answered(from: NodeId, answer: SecretsMessage | TeamCheckReplyMessage): void {
    if (answer.kind === 'team-check-reply') {
      const { grant, boot, joined } = answer
      if (boot !== this.#boot) return
      const before = this.#joined.grant === grant ? this.#joined.said : []
      this.#joined = { grant, said: new Map([...before, [from, joined]]) }
      // So that the next one is asked at once.
      this.#askedAt = undefined
      return
    }
    if (from !== this.#askedWhom || this.#decision?.needSecretsFrom.includes(from) !== true) return
    const { grant, caHash, serverPassword, agentPassword } = answer
    this.#secrets = { grant, secrets: { caHash, serverPassword, agentPassword } }
    this.#askedWhom = undefined
  }

  /** Decides what to do if anything is new. The effects are in the order in which to carry them out. */
  decide(around: ExecutionSurroundings, now: Instant): ExecutionStep {
    let step = nothingNew
    const { chain, view, own, overlayUp, initialised } = around
    const noticed = this.#notices.of(around, now < this.#listensUntil, now)
    const endSoon = (this.#observation?.certificatesEnd ?? 'later') !== 'later'
    this.#renewsAt = endSoon ? (this.#renewsAt ?? now + announceMs) : undefined
    const isRemoved = this.#observation?.tombstone === true
    this.#joinsAgainAt = isRemoved ? (this.#joinsAgainAt ?? now + joinAgainMs) : undefined
    const isRestartDue = this.#restartDue.of(now, [chain.newest, this.#record, endSoon], () =>
      this.#isRestartDue(chain),
    )
    this.#noteServer(noticed, now)
    this.#newcomer.note(around, this.#observation?.hasEtcdData === true, now)
    const from = [
      chain,
      noticed,
      isRestartDue || this.#hangs.hang !== undefined ? view : undefined,
      this.#hangs.hang,
      own,
      overlayUp,
      initialised,
      this.#record,
      this.#secrets,
      this.#joined,
      this.#busy,
      this.#starting,
      this.#startFailed,
      this.#observation,
      this.#seenUnder,
      this.#fresh,
      this.#unseen,
      this.#isReplaced,
      this.#serverWait,
      around.barred,
    ]
    this.#decided.of(
      now,
      from,
      () => (step = this.#decide(around, noticed, isRestartDue, now)),
      () => this.nextDeadline(now),
    )
    return step
  }

  /** Tracks how long k3s has waited for the server that it joins through. */
  #noteServer({ serving }: Noticed, now: Instant): void {
    const server = this.#record?.server ?? ''
    const before = this.#serverWait
    const serves = serving.includes(server)
    // An agent can join through any server that serves. A new etcd member needs one that reaches all others.
    const joins = this.#record?.role === 'server' && this.#observation?.hasEtcdData !== true
    const isSettled = this.#observation !== undefined && isSettledWorker(this.#observation)
    if (server === '' || isSettled || (serves && !joins)) this.#serverWait = undefined
    else if (before?.for !== server || before.serves !== serves) {
      const tries = before === undefined ? 0 : before.tries + (before.for === server ? 0 : 1)
      this.#serverWait = { for: server, serves, since: now, tries }
    }
  }

  /** Whether k3s is due for a restart: then it waits for its turn among all nodes, workers included. */
  #isRestartDue(chain: Chain): boolean {
    const plan = chain.newest?.plan
    if (plan === undefined || this.#record === undefined || this.#record.role === null) return false
    const role = this.#record.role === 'agent' ? 'agent' : 'server'
    const flags = flagsKeyOf(role, plan.body.spec.k3s, this.#record.withoutApi)
    return this.#renewsAt !== undefined || this.#record.flags !== flags
  }

  #decide(
    around: ExecutionSurroundings,
    noticed: Noticed,
    isRestartDue: boolean,
    now: Instant,
  ): ExecutionStep {
    const plan = around.chain.newest?.plan
    if (plan === undefined) return nothingNew
    // Nothing more is known before the next observation. Statements made under this plan stand: others rely on them.
    const { hang } = this.#hangs
    if (!this.#fresh && this.#decidedUnder === plan && hang?.part !== 'unseen') return nothingNew
    this.#decidedUnder = plan
    // The unit's last log line differs on every attempt, and must not reset the backoff.
    if (!this.#busy) this.#retry.observe({ plan, noticed, observation: { ...this.#observation, detail: '' } })
    const decided = decideK3s({
      self: around.self,
      plan,
      ...choicesOfCharter(around.chain, plan.body.spec.k3s),
      activeGrants: this.#activeGrants.of(now, [around.chain], () =>
        activeGrants(around.chain.headers.map((link) => link.header)),
      ),
      removed: this.#removed.of(now, [around.chain], () =>
        removedMembers(
          around.chain.headers.map((link) => link.header),
          around.self,
        ),
      ),
      restore: restoreRequestOf(around.chain.headers),
      ...(plan.header.phase === 'granted' && { rekeyedGrant: rekeyedGrantOf(around.chain.headers) }),
      failure: this.#lastFailure,
      record: this.#record,
      observation: this.#fresh ? this.#observation : undefined,
      initialised: around.initialised,
      secrets: this.#secrets,
      joined: this.#joined.grant === plan.header.grant?.number ? this.#joined.said : new Map(),
      lists: noticed.lists,
      haltedServers: noticed.haltedServers,
      witnesses: noticed.witnesses,
      serving: noticed.serving,
      givesUp: now >= this.#givesUpAt,
      mayJoinAgain: now >= (this.#joinsAgainAt ?? now),
      isHopeless: this.#newcomer.isHopeless(around, now),
      startFailed: this.#startFailed,
      overlayUp: around.overlayUp,
      barred: around.barred,
      replaced: this.#isReplaced,
      ...(isRestartDue ? allPeers(around.view, noticed) : { aliveNodes: noticed.aliveServers, peers: [] }),
      renewalAnnounced: this.#renewsAt !== undefined && now >= this.#renewsAt,
      busy: this.#busy || now < this.#retry.at,
    })
    const startsNow = decided.steps.some((step) => step.kind === 'start')
    const { generation } = plan.header
    const current = this.#seenUnder === generation ? decided : withoutList(decided)
    const isStarting = this.#starting || startsNow || this.#startFailed
    const { serving, connected } = noticed
    const place = { self: around.self, plan, view: around.view, serving, connected }
    const couldBeReady = around.overlayUp && decided.phase !== 'stopped' && hasServers(place)
    this.#hangContext = { deadAfterMs: plan.body.spec.timers.deadAfterMs, couldBeReady }
    const busy = this.#busy || !this.#fresh
    const treated = treatHang(current, hang, { ...place, observation: this.#observation, busy })
    const decision = isStarting || this.#isKilled ? notReady(treated) : treated
    const effects: Effect[] = []
    // A repeated decision makes a new record with the same content, which is on disk already.
    if (!sameData(decision.record, this.#written)) {
      if (decision.record !== undefined)
        effects.push({ kind: 'persist', writes: [{ op: 'put', key: 'k3s', value: decision.record }] })
      this.#written = decision.record
    }
    if (!sameData(decision.record, this.#record)) this.#record = decision.record
    this.#decision = decision
    this.#ask(decision, around.chain, noticed, now, effects)
    for (const step of decision.steps) {
      this.#busy = true
      this.#starting = step.kind === 'start'
      this.#isKilled = step.kind === 'kill'
      if (this.#isKilled) this.#hangs.restarted()
      this.#restarting =
        step.kind === 'start' && step.restart
          ? flagsKeyOf(step.role, plan.body.spec.k3s, this.#record?.withoutApi)
          : undefined
      effects.push({ kind: 'k3s', step })
    }
    return { effects, decision }
  }

  get #givesUpAt(): Instant {
    if (this.#serverWait === undefined) return Number.POSITIVE_INFINITY
    const { serves, since, tries } = this.#serverWait
    return since + (serves ? joinPatienceMs : patienceMs) * 2 ** Math.min(tries, 6)
  }

  /** When to call `decide` again although nothing has happened. */
  nextDeadline(now: Instant): Instant | undefined {
    const askAgainAt = (this.#askedAt ?? -askAgainMs) + askAgainMs
    const ahead = [
      this.#retry.at,
      askAgainAt,
      this.#renewsAt ?? 0,
      this.#joinsAgainAt ?? 0,
      this.#listensUntil,
      this.#givesUpAt,
      this.#newcomer.nextDeadline(now),
    ].filter((at) => at > now)
    return ahead.length === 0 ? undefined : Math.min(...ahead)
  }

  #ask(decision: K3sDecision, chain: Chain, { connected }: Noticed, now: Instant, effects: Effect[]): void {
    const grant = chain.newest?.plan.header.grant
    const { needSecretsFrom, needWordFrom } = decision
    const peers = [...needSecretsFrom, ...needWordFrom].filter((id) => connected.includes(id))
    if (peers.length === 0 || grant === null || grant === undefined) return
    if (this.#askedAt !== undefined && now < this.#askedAt + askAgainMs) return
    const last = this.#askedWhom === undefined ? -1 : peers.indexOf(this.#askedWhom)
    const next = peers[(last + 1) % peers.length] as NodeId
    this.#askedAt = now
    this.#askedWhom = next
    const message: Message =
      needWordFrom.length === 0
        ? { kind: 'secrets-request', grant: grant.number }
        : { kind: 'team-check', grant: grant.number, boot: this.#boot }
    effects.push({ kind: 'send', to: next, message })
  }
}

/** Hides the readiness that was observed before: nobody may rely on k3s while it starts or is about to. */
function notReady(decision: K3sDecision): K3sDecision {
  if (decision.phase !== 'k3s-ready' && decision.phase !== 'k3s-outdated') return decision
  return { ...decision, phase: 'k3s-starting', note: 'restarting k3s' }
}

/** Leaves out the member list. It was read under an older plan, and may show what the newest plan has just undone. */
function withoutList(decision: K3sDecision): K3sDecision {
  const { members: _, ...say } = decision.say
  return { ...decision, say }
}

/** All members, for a unit that waits for its turn among them. */
function allPeers(
  { members }: MembershipView,
  { aliveServers }: Noticed,
): Pick<K3sInput, 'aliveNodes' | 'peers'> {
  return {
    aliveNodes: members
      // A server that is leaving still serves, and without a spare it does so for a long time.
      .filter(({ liveness, record }) => liveness === 'alive' || aliveServers.includes(record.nodeId))
      .map((member) => member.record.nodeId),
    peers: members.map(({ record }) => ({
      id: record.nodeId,
      phase: record.phase,
      generation: record.plan.generation,
    })),
  }
}
