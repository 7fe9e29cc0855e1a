import type { Verdict } from '../consensus/acceptor.ts'
import { charterQuorum } from '../consensus/terms.ts'
import type { ConsensusView } from '../consensus/consensus.ts'
import { Consensus } from '../consensus/consensus.ts'
import { registerCodec } from '../consensus/register.ts'
import type { Membership } from '../membership/membership.ts'
import { decodeTree } from '../model/codec.ts'
import { clusterIdDigits } from '../model/epoch.ts'
import { Memo } from '../model/memo.ts'
import { Selector } from '../model/selector.ts'
import type { Hash, Instant, NodeId } from '../model/ids.ts'
import { shortId } from '../model/ids.ts'
import type { ConsensusMessage } from '../model/message.ts'
import type { CertifiedPlan, CharterTerms, ClusterPlan } from '../model/plan.ts'
import type { Random } from '../model/random.ts'
import { rolloutOf } from '../model/rollout.ts'
import { TokenBuckets } from '../model/token-bucket.ts'
import { planCharter } from '../planner/charter.ts'
import type { PlannedView, PlannerContext, Planned } from '../planner/context.ts'
import { nextPlanningAt, sameToPlanner } from '../planner/context.ts'
import { judge } from '../planner/judge.ts'
import { planNext } from '../planner/next.ts'
import { hasRemoteLinks } from '../planner/places.ts'
import { untilWindowChanges } from '../model/window.ts'
import type { Wait } from '../planner/notes.ts'
import { actionSentence } from '../planner/sentences.ts'
import { settingsDigest } from './own-record.ts'
import type { BootstrapOffer, BootstrapSituation } from './bootstrap.ts'
import { admitBootstrap, bootstrapElectors, offerBootstrap } from './bootstrap.ts'
import type { AdmissionControl } from './admission-control.ts'
import type { Execution } from './execution.ts'
import type { History } from './history.ts'
import type { Keyring } from './keyring.ts'
import { Listening } from './listening.ts'
import type { NodeView } from './node-view.ts'
import type { NodeContext } from './outbox.ts'
import type { Refusals } from './refusals.ts'
import { SeenIdentities } from './seen.ts'
import type { Statements } from './statements.ts'

/** How long a site with remote nodes waits with its charter, for relayed links to become direct and records to show that. */
const pathsSettleMs = 3_000

/** Rate limit for a peer's ballots: per second, and burst. An honest one sends a few a second. */
const ballotsPerSecond = 20
const ballotsAtOnce = 100

/** The parts of the node that decisions depend on. They are read at the moment of use. */
export interface DecisionSources {
  readonly random: Random
  readonly history: History
  readonly membership: Membership
  readonly statements: Statements
  readonly execution: Execution
  readonly refusals: Refusals
  readonly admission: AdmissionControl
  readonly keyring: Keyring
}

/**
 * This node's part in decisions: on the charter while there is no plan, then, if it is a voter, on the next plan. The
 * planner says what the plan should be, consensus decides it.
 */
export class Decisions {
  readonly #context: NodeContext
  readonly #sources: DecisionSources
  readonly #consensus: Consensus
  readonly #seen: SeenIdentities
  readonly #listening: Listening
  readonly #specHash: Hash
  readonly #offered = new Memo<CharterTerms | undefined>()
  readonly #electors = new Memo<readonly NodeId[]>()
  readonly #plannedView = new Selector<PlannedView>(sameToPlanner)
  readonly #planned = new Memo<Planned>()
  readonly #ballots = new TokenBuckets(ballotsPerSecond, ballotsAtOnce)
  #isSeenToWrite = false
  #lastNewIdentityAt: Instant
  /** When this node may propose a charter for a site with remote nodes. */
  #pathsSettledAt: Instant | undefined
  #planning: readonly Wait[] = []
  /** The last plan that this node drafted, so that each is logged only once. */
  #proposed: ClusterPlan | undefined
  #charterRefused: NodeView['clusterObstacle']

  constructor(context: NodeContext, sources: DecisionSources) {
    const { self, boot, crypto, stored } = context.init
    const { register } = stored.values
    this.#context = context
    this.#sources = sources
    this.#seen = new SeenIdentities(stored.values.seen)
    this.#listening = new Listening(context.init)
    this.#specHash = settingsDigest(context.init)
    this.#lastNewIdentityAt = context.moment.now
    this.#consensus = new Consensus(
      {
        self,
        bootCounter: boot.counter,
        crypto,
        random: sources.random,
        timers: () => sources.history.spec.timers,
        electorate: sources.history.electorate,
        register: register === undefined ? undefined : decodeTree(registerCodec, register),
        leader: sources.history.chain.newest?.certificate.ballot.proposer,
        now: context.moment.now,
      },
      {
        terms: () => this.#terms(),
        electors: (terms) => this.#electorsUnder(terms),
        admits: (terms, proposer) => admitBootstrap(this.#situation(), terms, proposer),
        // Only `auto` asks everybody it has heard of. Elsewhere, invented names would only count as too many.
        hear: (ids) => void (context.init.bootstrap.mode === 'auto' && this.hear(ids)),
        alive: (id) => sources.membership.isAlive(id),
        judge: (plan) => this.#judge(plan),
        draft: (promisers) => this.#draft(promisers),
      },
    )
  }

  /** Every identity ever heard of. */
  get seen(): readonly NodeId[] {
    return this.#seen.all()
  }

  /** How long voting on a charter is still held back: the configured delay, or until others had time to show up. */
  get holdMs(): number {
    const { init, moment } = this.#context
    const { bootstrap } = init
    const enabledAt = Math.max(init.now + init.bootstrapDelayMs, this.#listening.until)
    const settledAt = bootstrap.mode === 'auto' ? this.#lastNewIdentityAt + init.spec.timers.settleMs : 0
    return Math.max(0, Math.max(enabledAt, settledAt) - moment.now)
  }

  get consensus(): ConsensusView {
    return this.#consensus.view()
  }

  /** The plan that this voter has accepted for the next generation. */
  get accepted(): ClusterPlan | undefined {
    return this.#consensus.accepted
  }

  /** Whether other voters remember votes that this disk lacks. */
  get hasOldDisk(): boolean {
    return this.#consensus.hasOldDisk
  }

  /** What this node offers or waits for at bootstrap; undefined once there is a plan. */
  get founding(): BootstrapOffer | undefined {
    return this.#sources.history.plan === undefined ? offerBootstrap(this.#situation()) : undefined
  }

  /** Why the last attempt could not draft a charter with these machines; undefined if it could. */
  get charterRefused(): NodeView['clusterObstacle'] {
    return this.#charterRefused
  }

  /** Why there is no next plan to propose; empty while there is one, and on a node that is no voter. */
  get planning(): readonly Wait[] {
    return this.#planning
  }

  /** Adds identities that were heard of; they are persisted before a decision uses them. Returns whether any is new. */
  hear(ids: readonly NodeId[]): boolean {
    if (!this.#seen.add(ids)) return false
    this.#lastNewIdentityAt = this.#context.moment.now
    this.#isSeenToWrite = true
    return true
  }

  /** Persists new identities before any message that results from the same input is sent. Only a bootstrap needs them. */
  #writeSeen(): void {
    if (!this.#isSeenToWrite) return
    this.#isSeenToWrite = false
    const { outbox } = this.#context
    const write = { op: 'put', key: 'seen', value: this.#seen.stored() } as const
    if (this.#sources.history.plan === undefined) outbox.persist(write)
    else outbox.remember(write)
  }

  linkChanged(hasLink: boolean, networks: readonly string[]): void {
    this.#listening.linkChanged(hasLink, networks, this.#context.moment.now)
  }

  peerUp(peer: NodeId): void {
    this.hear([peer])
    this.#consensus.peerUp(peer)
  }

  /**
   * Whether a peer is within its ballot rate limit. Every ballot is answered, so a flood would cause a message storm.
   */
  mayAsk(peer: NodeId): boolean {
    return this.#ballots.take(peer, 1, this.#context.moment.now)
  }

  /**
   * Takes a message of consensus. A node whose identity is in doubt ignores it: it does not vote. Returns whether
   * `drain` has anything to carry out.
   */
  handle(from: NodeId, message: ConsensusMessage): boolean {
    if (this.#context.quarantine.isActive) return false
    this.#consensus.handle(from, message, this.#context.moment.now)
    return this.#consensus.hasOutputs
  }

  handleDeadline(): void {
    this.#consensus.handleDeadline(this.#context.moment.now)
  }

  /** Starts a ballot that is due now, without waiting for the next input. Returns whether there was one. */
  hurry(): boolean {
    const due = this.#consensus.nextDeadline()
    if (due === undefined || due > this.#context.moment.now) return false
    this.handleDeadline()
    return true
  }

  nextDeadline(): Instant | undefined {
    const { holdMs } = this
    const { now } = this.#context.moment
    const next = this.#consensus.nextDeadline()
    const waitMs = holdMs > 0 ? holdMs : (this.#pathsSettledAt ?? now) - now
    if (waitMs <= 0 || this.#sources.history.plan !== undefined) return next
    return Math.min(now + waitMs, next ?? Number.POSITIVE_INFINITY)
  }

  /** The next moment at which time alone may change what this node would plan. */
  get plannedUntil(): Instant {
    const { plan } = this.#sources.history
    const plans = plan === undefined || plan.header.voters.includes(this.#context.init.self)
    return plans ? this.#planned.until : Number.POSITIVE_INFINITY
  }

  /** Begins the next generation. */
  adopted({ plan, certificate }: CertifiedPlan): void {
    this.#consensus.advance(
      this.#sources.history.electorate,
      certificate.ballot.proposer,
      this.#context.moment.now,
    )
    this.hear(plan.body.assignments.map((assignment) => assignment.nodeId))
  }

  /** Notifies consensus whether there is something to propose. */
  want(): void {
    this.#writeSeen()
    const { init, moment, quarantine } = this.#context
    const { plan } = this.#sources.history
    if (quarantine.isActive) return
    const isBootstrapping = plan === undefined && this.#terms() !== undefined
    // What is wrong with our charter matters only while we would propose one.
    if (!isBootstrapping) this.#charterRefused = undefined
    if (plan === undefined)
      return this.#consensus.want(isBootstrapping && this.#arePathsSettled(), moment.now)
    if (!plan.header.voters.includes(init.self)) {
      this.#planning = []
      return
    }
    const planned = this.#planNext()
    this.#planning = planned.kind === 'nothing' ? planned.waits : []
    this.#consensus.want(planned.kind === 'propose', moment.now)
  }

  /** Called while enough nodes are there for a charter. A site in one place never waits. */
  #arePathsSettled(): boolean {
    const { now } = this.#context.moment
    if (!hasRemoteLinks(this.#sources.membership.view())) return true
    this.#pathsSettledAt ??= now + pathsSettleMs
    return now >= this.#pathsSettledAt
  }

  /** Executes what consensus asks for. Returns the plans that it saw certified, in order. */
  drain(): readonly CertifiedPlan[] {
    const { outbox, moment } = this.#context
    const certified: CertifiedPlan[] = []
    for (const output of this.#consensus.drain()) {
      switch (output.kind) {
        case 'persist':
          outbox.persist({ op: 'put', key: 'register', value: output.register })
          break
        case 'send':
          outbox.send(output.to, output.message)
          break
        case 'certified':
          certified.push(output.certified)
          break
        case 'misconduct': {
          const { voter: peer, detail } = output
          this.#sources.refusals.note({ peer, address: '', code: 'Equivocation', detail }, moment.now)
          outbox.event('error', 'Equivocation', `ignoring ${shortId(peer)} from now on: ${detail}`)
          break
        }
        case 'rolled-back':
          outbox.event('error', 'RolledBackDisk', output.detail)
          break
      }
    }
    return certified
  }

  #terms(): CharterTerms | undefined {
    if (this.#context.quarantine.isActive) return undefined
    const { history, membership, statements } = this.#sources
    // The terms depend on whether voting is held back, not for how long.
    const held = this.holdMs > 0
    return this.#offered.of(
      this.#context.moment.now,
      [
        this.#seen.all(),
        membership.view(),
        statements.all(),
        history.heardOfPlan,
        held,
        this.#sources.admission.isLetIn,
      ],
      () => {
        // In a large network, most views before bootstrap are too small for it.
        if (membership.view().members.length < charterQuorum(this.#context.init.bootstrap, 0))
          return undefined
        const offer = offerBootstrap(this.#situation())
        return offer.kind === 'offer' ? offer.terms : undefined
      },
    )
  }

  #electorsUnder(terms: CharterTerms): readonly NodeId[] {
    const { now } = this.#context.moment
    const view = this.#sources.membership.view()
    return this.#electors.of(now, [view, terms], () => bootstrapElectors(this.#situation(), terms))
  }

  #situation(): BootstrapSituation {
    const { self, bootstrap, spec, facts } = this.#context.init
    const { history, membership, statements } = this.#sources
    return {
      self,
      setting: bootstrap,
      specHash: this.#specHash,
      controlPlane: spec.controlPlane,
      durable: facts.durable,
      seen: this.#seen.all(),
      view: membership.view(),
      isLetIn: this.#sources.admission.isLetIn,
      planHeard: history.heardOfPlan,
      holdMs: this.holdMs,
      without: statements.without((signer) => this.#seen.has(signer)),
    }
  }

  #judge(plan: ClusterPlan): Verdict {
    const { chain } = this.#sources.history
    if (chain.newest === undefined && !this.#isOwnCharter(plan.body))
      return {
        ok: false,
        reason: 'OperatorKeyDiffers',
        message: 'the initial plan has a different operator key',
      }
    return judge(chain.newest?.plan, chain.hash, plan, this.#context.init.crypto)
  }

  /**
   * Whether a charter has the operator key and the prefix of this network. Its spec may be an older one than that of this
   * machine: a plan that was accepted before the configurations changed must be completed all the same.
   */
  #isOwnCharter({ operatorKey, prefix6 }: ClusterPlan['body']): boolean {
    const { init } = this.#context
    return operatorKey === init.operatorKey && prefix6 === init.prefix6
  }

  #draft(promisers: readonly NodeId[]): ClusterPlan | undefined {
    if (this.#sources.history.plan === undefined) return this.#draftCharter(promisers)
    const planned = this.#planNext()
    if (planned.kind === 'nothing') return undefined
    if (this.#proposed !== planned.plan)
      this.#context.outbox.event('info', 'PlanProposed', planned.done.map(actionSentence).join(' '))
    this.#proposed = planned.plan
    return planned.plan
  }

  #draftCharter(promisers: readonly NodeId[]): ClusterPlan | undefined {
    const { spec, operatorKey, admission = 'open', prefix6, crypto, entropy } = this.#context.init
    const origin = { entropy, sequence: this.#sources.random.next() }
    const clusterId = crypto.digest('muster/cluster-id/1', origin).slice(0, clusterIdDigits)
    const result = planCharter({
      ...this.#plannerContext(),
      spec,
      operatorKey,
      admission,
      prefix6,
      clusterId,
      promisers,
      quorum: this.#terms()?.quorum,
    })
    this.#charterRefused = result.kind === 'refused' ? result : undefined
    return result.kind === 'plan' ? result.plan : undefined
  }

  #planNext(): Planned {
    const { history, execution } = this.#sources
    const { observation } = execution
    const context = this.#plannerContext()
    const parent = history.chain.newest as CertifiedPlan
    const statements = this.#sources.statements.all()
    const { leavers } = this.#sources.statements
    const secrets = this.#sources.keyring.digests
    const etcdAnswers = observation === undefined || observation.members !== undefined
    const lapsed = ifVoucherExpired(this.#planned.last, context.clock)
    return this.#planned.of(
      context.now,
      [context.view, context.graceUntil, parent, statements, leavers, etcdAnswers, secrets.length, lapsed],
      () => planNext({ ...context, parent, statements, leavers, etcdAnswers, secrets }),
      () => {
        const { spec } = parent.plan.body
        const { pace } = rolloutOf(parent.plan.body)
        const windowAt = context.now + 1_000 * untilWindowChanges(pace.window, context.clock)
        return Math.min(nextPlanningAt(context, spec.timers.promoteAfterMs), windowAt)
      },
    )
  }

  #plannerContext(): PlannerContext {
    const { init, moment } = this.#context
    const { history, membership } = this.#sources
    return {
      self: init.self,
      networkId: init.networkId,
      crypto: init.crypto,
      view: this.#plannedView.of(membership.view()),
      now: moment.now,
      clock: moment.clock,
      graceUntil: moment.graceUntil(history.spec.timers.bootGraceMs),
    }
  }
}

/** This draft, if it admits a node by a voucher that has expired since: it must be planned again. */
function ifVoucherExpired(draft: Planned | undefined, clock: number): Planned | undefined {
  if (draft?.kind !== 'propose') return undefined
  const { passes = [], access } = draft.plan.body
  const expired = access?.vouchers.filter(({ voucher }) => clock > voucher.until) ?? []
  return expired.some(({ voucher }) => passes.some(({ signer }) => signer === voucher.key))
    ? draft
    : undefined
}
