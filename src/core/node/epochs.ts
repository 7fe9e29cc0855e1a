import { voteClaim } from '../consensus/electorate.ts'
import type { Chain } from '../consensus/chain.ts'
import type { LocalAnswer } from '../effect.ts'
import type { Membership } from '../membership/membership.ts'
import { accessOf } from '../model/access.ts'
import {
  arbiterOf,
  attachedTo,
  bannedBy,
  epochRequestOf,
  healRequestOf,
  historyOf,
  isOnOtherHistory,
  writeDatabase,
} from '../model/epoch.ts'
import type { Instant, NodeId } from '../model/ids.ts'
import { majorityOf } from '../model/majority.ts'
import type { CertifiedPlan, ClusterPlan, PlanHeader } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import { planHash } from '../model/plan-hash.ts'
import type { EpochStatement } from '../model/statement.ts'
import { trustOf } from '../model/trust.ts'
import { isReady } from '../planner/context.ts'
import type { HeaderRequest } from '../planner/epoch.ts'
import { judgeRequest, planOfRequest } from '../planner/epoch.ts'
import { serversOf } from '../planner/evidence.ts'
import { isNewestKnown } from '../planner/newest.ts'
import type { Decisions } from './decisions.ts'
import type { Execution } from './execution.ts'
import type { History } from './history.ts'
import type { NodeContext } from './outbox.ts'
import { ServedApart } from './served-apart.ts'
import { refuseAtLevel } from './signed-requests.ts'
import type { Statements } from './statements.ts'
import { vetRival } from './vet.ts'

/** The parts of the node that epochs concern. */
export interface EpochParts {
  readonly history: History
  readonly membership: Membership
  readonly statements: Statements
  readonly decisions: Decisions
  readonly execution: Execution
}

type Refusal = Pick<LocalAnswer, 'reason' | 'message'>

/**
 * This node's part in disasters (docs/internals/protocol.md): it certifies a recovery if it is the arbiter, stays out of an epoch
 * that would discard what it has served, and moves to another history when that one has taken it in.
 */
export class Epochs {
  readonly #context: NodeContext
  readonly #parts: EpochParts
  readonly #apart: ServedApart
  #certified: CertifiedPlan | undefined
  #shown = ''
  /** While this node waits for a `heal` request of its own side: when it gives up. */
  #waitsUntil: Instant | undefined

  constructor(context: NodeContext, parts: EpochParts) {
    this.#context = context
    this.#parts = parts
    this.#apart = new ServedApart(context)
  }

  nextDeadline(): Instant {
    const { now } = this.#context.moment
    const waitsUntil = this.#waitsUntil ?? now
    return Math.min(this.#apart.nextDeadline(), waitsUntil > now ? waitsUntil : Infinity)
  }

  /** Takes a request from the local API. */
  submit(request: HeaderRequest): LocalAnswer {
    const { history, membership, statements } = this.#parts
    const refusal = this.#refuse(request) ?? this.#refuseHeal(request)
    if (refusal !== undefined) return { accepted: false, ...refusal }
    const arbiter = this.#arbiterOf(request)
    if (arbiter === undefined) return statements.submit(request, membership.view())
    // Not stored and not repeated: it must not take effect days later, when the same nodes are down again.
    this.#context.outbox.send(arbiter, { kind: 'statement', signed: request })
    const name = assignmentOf(history.plan!.body, arbiter)?.name ?? arbiter
    return { accepted: true, reason: 'HandedToArbiter', message: `the request was sent to ${name}` }
  }

  /** Takes a request from a peer. Returns false if it is for the voters to decide. */
  hear(request: HeaderRequest): boolean {
    const { init } = this.#context
    const { plan, electorate } = this.#parts.history
    const arbiter = this.#arbiterOf(request)
    if (arbiter === undefined) return false
    if (arbiter !== init.self || this.#certified !== undefined || this.#refuse(request) !== undefined)
      return true
    const next = planOfRequest(plan!, request, init.crypto)
    const ballot = { number: 0, proposer: init.self }
    const claim = voteClaim(electorate, planHash(next.header, init.crypto), ballot, null)
    const vote = { voter: init.self, signature: init.crypto.sign('muster/vote/1', claim) }
    this.#certified = { plan: next, certificate: { ballot, terms: null, votes: [vote] } }
    return true
  }

  /** The plan that this node has just certified as the arbiter. It is on disk before any other node learns of it. */
  takeCertified(): CertifiedPlan | undefined {
    const certified = this.#certified
    this.#certified = undefined
    return certified
  }

  #arbiterOf({ statement }: HeaderRequest): NodeId | undefined {
    const { plan } = this.#parts.history
    return statement.kind === 'epoch' && plan !== undefined ? arbiterOf(plan, statement) : undefined
  }

  #refuse(request: HeaderRequest): Refusal | undefined {
    const { init, quarantine } = this.#context
    const { history, membership } = this.#parts
    const { plan } = history
    if (plan === undefined) return { reason: 'NoPlan', message: 'there is no cluster yet' }
    const found = refuseAtLevel(request.statement, plan) ?? judgeRequest(plan, request, init.crypto)
    if (found !== undefined) return found
    const lost = request.statement.kind === 'epoch' ? request.statement.lost : []
    // A plan that only lost nodes hold is lost with them.
    const members = membership.view().members.filter(({ record }) => !lost.includes(record.nodeId))
    if (!isNewestKnown(plan, { self: init.self, members }))
      return { reason: 'PlanChanged', message: 'another node has a newer plan' }
    const back = lost.find((id) => this.#isHere(id, plan) && !bannedBy(request).includes(id))
    if (back !== undefined) {
      const name = assignmentOf(plan.body, back)?.name ?? back
      return { reason: 'NotLost', message: `${name} is not lost: it is reachable` }
    }
    const arbiter = this.#arbiterOf(request)
    if (arbiter === init.self && quarantine.isActive)
      return { reason: 'Quarantined', message: 'this node is quarantined: run `muster identity keep` first' }
    const { voters } = plan.header
    const canDecide = voters.filter((id) => this.#isHere(id, plan)).length >= majorityOf(voters.length)
    return arbiter !== undefined || canDecide
      ? undefined
      : { reason: 'NoMajority', message: 'the voters have no majority: use `muster recover`' }
  }

  /** The dropped side would not follow a heal that leaves a key in place which it has removed. */
  #refuseHeal(request: HeaderRequest): Refusal | undefined {
    const { statement } = request
    const { plan, rivals } = this.#parts.history
    if (statement.kind !== 'heal') return undefined
    const dropped = rivals.find(({ newest }) => historyOf(newest!.plan.header) === statement.drop)
    const change = attachedTo(request)
      .map((one) => one.statement)
      .find((one) => one.kind === 'access')
    const key = dropped && removedAmong((change ?? accessOf(plan!.body)).operators, dropped)?.slice(0, 12)
    if (key === undefined) return undefined
    const message = `the other side has removed an operator key: run \`muster operator remove ${key}\` here first`
    return { reason: 'KeyRevoked', message }
  }

  /** A node without a plan is not: it cannot adopt one before the voters have a majority again. */
  #isHere(id: NodeId, { header }: ClusterPlan): boolean {
    const member = this.#parts.membership.member(id)
    if (id === this.#context.init.self) return true
    return member?.liveness === 'alive' && member.record.plan.clusterId === historyOf(header)
  }

  /**
   * Whether this node stays out of a chain that continues its own. It was declared lost, but its side kept serving: a
   * server knows that of itself, and a worker stays with its servers.
   */
  staysOutOf(offered: Chain): boolean {
    const { plan, chain } = this.#parts.history
    const request = this.#requestAgainst(offered)
    if (plan === undefined || request === undefined) return false
    if (this.#hasServedWithout(request, plan)) return true
    const { self } = this.#context.init
    const servers = serversOf(plan.body.assignments).map(({ nodeId }) => nodeId)
    // A banned server never learns of the new epoch.
    const { banned } = accessOf(offered.newest!.plan.body)
    const isWith = (id: NodeId): boolean => {
      const member = this.#parts.membership.member(id)
      if (member === undefined || banned.includes(id) || !request.lost.includes(id)) return false
      // Along with its chain, the other side brings the claim that this server is dead, which makes it a suspect.
      if (member.liveness !== 'alive' && member.liveness !== 'suspect') return false
      const { clusterId, generation } = member.record.plan
      return clusterId === historyOf(plan.header) && generation < chain.headers.length
    }
    return !servers.includes(self) && servers.some(isWith)
  }

  /** The first request in the new part of a chain that replaces etcd, if it has declared this node lost. */
  #requestAgainst({ headers }: Chain): EpochStatement | undefined {
    const request = headers
      .slice(this.#parts.history.chain.headers.length)
      .flatMap(({ header }) => epochRequestOf(header) ?? [])
      .find(({ source }) => source.kind !== 'running')
    return request?.lost.includes(this.#context.init.self) === true ? request : undefined
  }

  #hasServedWithout({ first }: EpochStatement, { body }: ClusterPlan): boolean {
    const { nodes } = this.#apart
    return assignmentOf(body, first) === undefined ? nodes.length > 0 : nodes.includes(first)
  }

  /** A chain that this node has to move to now; undefined if there is none. */
  chooseRival(): Chain | undefined {
    const { history } = this.#parts
    const { now } = this.#context.moment
    const isDropped = history.rivals.some((rival) => this.#isTakenInBy(rival, []))
    // The voters that it waits for may be gone for good.
    this.#waitsUntil = isDropped ? (this.#waitsUntil ?? now + history.spec.timers.deadAfterMs) : undefined
    const pending = now < (this.#waitsUntil ?? now) ? this.#mayBeChosen() : []
    return history.rivals.find((rival) => {
      const isHealed = this.#isTakenInBy(rival, pending)
      if (isHealed && removedAmong(accessOf(rival.newest!.plan.body).operators, history.chain) !== undefined)
        return false
      const mayFollow = isHealed || (history.continues(rival) && !this.staysOutOf(rival))
      return mayFollow && vetRival(history.chain, rival, this.#context.init.crypto) === undefined
    })
  }

  /** Whether a chain has taken in this node's history. If each has taken in the other, the later request counts (R9). */
  #isTakenInBy(rival: Chain, pending: readonly Pick<PlanHeader, 'request'>[]): boolean {
    const { history } = this.#parts
    const serialOf = (headers: readonly Pick<PlanHeader, 'request'>[], dropped: Chain): number => {
      const drop = historyOf(dropped.newest!.plan.header)
      const requests = headers.flatMap((header) => healRequestOf(header) ?? [])
      return Math.max(-1, ...requests.flatMap((request) => (request.drop === drop ? request.serial : [])))
    }
    const theirs = serialOf(headersOf(rival), history.chain)
    if (theirs < 0) return false
    const ours = serialOf([...headersOf(history.chain), ...pending], rival)
    if (theirs !== ours) return theirs > ours
    // Both sides must reach the same result, however their chains have grown.
    return historyOf(rival.newest!.plan.header) > historyOf(history.plan!.header)
  }

  /**
   * The plan that this node has voted for, and pending requests: they may be certified without its knowledge. Their
   * voters would stay as well, so they are void once too many have left for a majority.
   */
  #mayBeChosen(): readonly Pick<PlanHeader, 'request'>[] {
    const { history, decisions, membership, statements } = this.#parts
    const { header } = history.plan!
    const hasLeft = (id: NodeId): boolean => {
      const record = membership.member(id)?.record
      return record !== undefined && isOnOtherHistory(record, header)
    }
    const staying = header.voters.filter((id) => !hasLeft(id))
    if (staying.length < majorityOf(header.voters.length)) return []
    return [decisions.accepted?.header ?? {}, ...statements.all().map((request) => ({ request }))]
  }

  /** This node has moved to a plan under which its etcd data is no longer the cluster's. */
  leftData(): void {
    this.#apart.reset()
  }

  /** Tracks whom this server serves without, and shows in the record what an operator needs after a disaster. */
  settle(): void {
    const { history, membership, execution } = this.#parts
    const { plan } = history
    if (plan === undefined) return
    const isServing =
      plan.header.phase === 'active' &&
      execution.observation?.members !== undefined &&
      !execution.hasOldData(plan)
    this.#apart.settle(plan, membership.view(), isServing)
    const isApart = history.rivals.some((rival) => {
      const request = history.continues(rival) ? this.#requestAgainst(rival) : undefined
      return request !== undefined && this.#hasServedWithout(request, plan)
    })
    const database = this.#database(plan)
    const shown = `${isApart ? 'apart ' : ''}${database}`
    if (shown === this.#shown) return
    this.#shown = shown
    const { apart: _, database: __, ...others } = membership.own().record.specKeys
    const own = { ...(isApart ? { apart: 'true' } : {}), ...(database === '' ? {} : { database }) }
    membership.update({ specKeys: { ...others, ...own } }, this.#context.moment.now)
  }

  /** What this node's etcd database holds, while it could become the source of a recovery; otherwise empty. */
  #database(plan: ClusterPlan): string {
    const { history, execution, membership } = this.#parts
    const { database } = execution.observation ?? {}
    const grant = execution.dataGrant
    if (database === undefined || grant === undefined) return ''
    // A server that merely restarts would change its record with every write.
    const servers = serversOf(plan.body.assignments).map(({ nodeId }) => nodeId)
    const isServing = (id: NodeId): boolean => this.#isHere(id, plan) && isReady(membership.member(id))
    if ((plan.header.phase !== 'active' && plan.header.epoch === 0) || servers.some(isServing)) return ''
    const last = history.chain.headers.findLast(({ header }) => header.grant?.number === grant)
    return last === undefined ? '' : writeDatabase({ ...database, epoch: last.header.epoch })
  }
}

/** One of these keys that a chain has removed. */
function removedAmong(keys: readonly string[], { newest }: Chain): string | undefined {
  return trustOf(newest!.plan.body).revoked.keys.find((key) => keys.includes(key))
}

function headersOf({ headers }: Chain): readonly ClusterPlan['header'][] {
  return headers.map(({ header }) => header)
}
