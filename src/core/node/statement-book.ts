import { accessOf, presentedTicket } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash, NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import { statementsOfOthersMax, statementsPerSignerMax } from '../model/limits.ts'
import type { MemberRecord } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { rolloutOf } from '../model/rollout.ts'
import type { SignedStatement, Statement } from '../model/statement.ts'
import { isOfEpoch } from '../model/statement.ts'
import { refusalOf } from '../model/trust.ts'
import { compareVersions } from '../model/version.ts'

/** What statements must be about, and by whom, to count. */
export interface StatementScope {
  readonly networkId: Hash
  readonly epoch: number
  readonly clusterId: string
  /** Public keys that may sign requests. */
  readonly operators: readonly string[]
  /** Nodes whose statements the newest plan asks for: its voters and its team. */
  readonly witnesses: readonly NodeId[]
}

/** The signed statements that matter under the newest plan: the latest one for each kind, signer and subject. */
export class StatementBook {
  readonly #crypto: Crypto
  readonly #entries = new Map<string, SignedStatement>()
  #all: readonly SignedStatement[] | undefined

  constructor(crypto: Crypto) {
    this.#crypto = crypto
  }

  /**
   * Adds a statement if it is genuine and in scope. `violation` says why it is out of scope, `known` that it is not
   * new.
   */
  add(
    signed: SignedStatement,
    scope: StatementScope,
  ): 'added' | 'known' | 'forged' | { readonly violation: string } {
    const violation = this.#scopeViolation(signed, scope)
    if (violation !== undefined) return { violation }
    const key = keyOf(signed)
    const held = this.#entries.get(key)
    if (held === signed) return 'known'
    if (held !== undefined && JSON.stringify(held.statement) === JSON.stringify(signed.statement))
      return 'known'
    if (held !== undefined && isOlder(signed.statement, held.statement)) return 'known'
    if (!this.#genuine(signed, scope)) return 'forged'
    if (held === undefined && !this.#makeRoom(signed.signer, scope))
      return { violation: 'too many statements' }
    this.#entries.set(key, signed)
    this.#all = undefined
    return 'added'
  }

  /** All statements, whatever the order of their arrival. The same object as long as nothing changes. */
  all(): readonly SignedStatement[] {
    this.#all ??= [...this.#entries].toSorted(([a], [b]) => compareIds(a, b)).map(([, signed]) => signed)
    return this.#all
  }

  /** The first statement of this kind that matches; undefined if there is none. */
  find<K extends Statement['kind']>(
    kind: K,
    matches: (statement: Extract<Statement, { kind: K }>, signer: NodeId) => boolean,
  ): SignedStatement | undefined {
    return this.all().find(
      ({ statement, signer }) =>
        statement.kind === kind && matches(statement as Extract<Statement, { kind: K }>, signer),
    )
  }

  /** The signer and the content of all statements of this kind, in the order in which they first arrived. */
  ofKind<K extends Statement['kind']>(
    kind: K,
  ): readonly (readonly [NodeId, Extract<Statement, { kind: K }>])[] {
    const found: (readonly [NodeId, Extract<Statement, { kind: K }>])[] = []
    for (const { statement, signer } of this.#entries.values()) {
      if (statement.kind === kind) found.push([signer, statement as Extract<Statement, { kind: K }>])
    }
    return found
  }

  /** Removes all statements that `keep` returns false for. */
  prune(keep: (statement: Statement, signer: NodeId) => boolean): void {
    for (const [key, signed] of this.#entries) {
      if (keep(signed.statement, signed.signer)) continue
      this.#entries.delete(key)
      this.#all = undefined
    }
  }

  /**
   * Makes room for a statement. Signers that are neither witnesses nor operators share one limit, oldest dropped first.
   */
  #makeRoom(signer: NodeId, { witnesses, operators }: StatementScope): boolean {
    const counts = (id: NodeId): boolean => operators.includes(id) || witnesses.includes(id)
    const entries = [...this.#entries]
    if (counts(signer))
      return entries.filter(([, offered]) => offered.signer === signer).length < statementsPerSignerMax
    const others = entries.filter(([, offered]) => !counts(offered.signer))
    if (others.length >= statementsOfOthersMax) this.#entries.delete(others[0]![0])
    return true
  }

  #scopeViolation({ statement, signer }: SignedStatement, scope: StatementScope): string | undefined {
    if (statement.networkId !== scope.networkId) return 'another network'
    if (statement.kind === 'without')
      return scope.clusterId === '' ? undefined : 'the cluster is already bootstrapped'
    if (statement.kind !== 'admit') {
      if (statement.clusterId !== scope.clusterId) return 'another cluster'
      if (!isOfEpoch(statement, scope.epoch)) return 'another epoch'
    }
    if (isSignedRequest(statement) && refusalOf(scope, { key: signer }) !== undefined)
      return 'not an operator key of this cluster'
    return undefined
  }

  #genuine({ statement, signer, signature }: SignedStatement, scope: StatementScope): boolean {
    // Without an operator key, root on any machine of the network may exclude nodes from bootstrap.
    if (isSignedRequest(statement) && !(statement.kind === 'without' && scope.operators.length === 0)) {
      return (
        scope.operators.includes(signer) &&
        this.#crypto.verifyOperator(signer, 'muster/order/1', statement, signature)
      )
    }
    return this.#crypto.verify(signer, 'muster/statement/1', statement, signature)
  }
}

/** Whether this is an operator's signed request, as opposed to a node's testimony. */
export function isSignedRequest(statement: Statement): boolean {
  return isAppliedByPlan(statement) || ['keep', 'remove', 'admit'].includes(statement.kind)
}

/** Whether this is a request that the next plan applies. */
export function isAppliedByPlan({ kind }: Statement): boolean {
  return ['spec', 'without', 'access', 'ban', 'rollout', 'epoch', 'heal'].includes(kind)
}

/** Whether a statement can still matter under this plan. */
export function isPending(statement: Statement, { header, body }: ClusterPlan): boolean {
  switch (statement.kind) {
    case 'initialised':
      return statement.grant === header.grant?.number
    case 'ready':
    case 'stalled':
      return header.phase === 'granted' && statement.grant === header.grant?.number
    case 'dead':
    case 'remove':
      return body.assignments.some((assignment) => assignment.nodeId === statement.subject)
    case 'members':
    case 'lost':
    case 'cannot-join':
    case 'epoch':
    case 'heal':
      return statement.generation >= header.generation
    case 'spec':
      return statement.serial > body.operatorSerial
    case 'access':
      return statement.serial > accessOf(body).serial
    case 'ban':
      return statement.subjects.some((id) => !accessOf(body).banned.includes(id))
    case 'rollout':
      return statement.serial > rolloutOf(body).serial
    case 'turn-over':
      return statement.turn > header.generation || hasLease(body, statement.turn)
    case 'release':
      return statement.since >= rolloutOf(body).since
    case 'without':
      return false
    // It is dropped when its machine shows it as a ticket.
    case 'admit':
      return true
    // These are about one start of one machine, whatever the plan is.
    case 'moved':
    case 'silent':
    case 'keep':
      return true
  }
}

/**
 * Whether this plan has already settled what the statement is about. Old statements may arrive at any time. A statement
 * under a plan that has not arrived here yet is not past.
 */
export function isPast(statement: Statement, { header, body }: ClusterPlan): boolean {
  switch (statement.kind) {
    case 'initialised':
      return statement.grant < (header.grant?.number ?? 0)
    case 'ready':
    case 'stalled': {
      const newest = header.grant?.number ?? 0
      return statement.grant < newest || (statement.grant === newest && header.phase !== 'granted')
    }
    case 'members':
    case 'lost':
    case 'cannot-join':
    case 'epoch':
    case 'heal':
      return statement.generation < header.generation
    case 'spec':
      return statement.serial <= body.operatorSerial
    case 'access':
      return statement.serial <= accessOf(body).serial
    case 'ban':
      return statement.subjects.every((id) => accessOf(body).banned.includes(id))
    case 'rollout':
      return statement.serial <= rolloutOf(body).serial
    case 'turn-over':
      return statement.turn <= header.generation && !hasLease(body, statement.turn)
    case 'release':
      return statement.since < rolloutOf(body).since
    case 'dead':
    case 'remove':
    case 'admit':
    case 'without':
    case 'moved':
    case 'silent':
    case 'keep':
      return false
  }
}

/** Whether a node still holds the reboot lease with this number. */
function hasLease(body: ClusterPlan['body'], number: number): boolean {
  return rolloutOf(body).turns.some((lease) => lease.number === number)
}

/** Whether this is an `admit` request that its machine already shows. If it counted, nodes would forward it forever. */
export function isShown(statement: Statement, recordOf: (id: NodeId) => MemberRecord | undefined): boolean {
  const record = statement.kind === 'admit' ? recordOf(statement.subject) : undefined
  const shown = record && presentedTicket(record)?.pass.serial
  return shown !== undefined && statement.kind === 'admit' && statement.serial <= shown
}

/** Whether the statement is older than the one that is held: it may arrive late, or be repeated by others. */
function isOlder(offered: Statement, held: Statement): boolean {
  if (offered.kind === 'admit' && held.kind === 'admit') return offered.serial < held.serial
  if ('parentHash' in offered && 'parentHash' in held)
    return (offered.generation - held.generation || offered.serial - held.serial) <= 0
  if (
    (offered.kind === 'without' ||
      offered.kind === 'spec' ||
      offered.kind === 'access' ||
      offered.kind === 'rollout') &&
    held.kind === offered.kind
  ) {
    // Two requests may be given at the same time on two machines: all voters must keep the same one.
    if (offered.serial === held.serial) return JSON.stringify(offered) < JSON.stringify(held)
    return offered.serial < held.serial
  }
  if (offered.kind === 'turn-over' && held.kind === 'turn-over') return offered.turn < held.turn
  if (offered.kind === 'release' && held.kind === 'release')
    return (offered.since - held.since || compareVersions(offered.image.version, held.image.version)) <= 0
  if (
    (offered.kind === 'members' || offered.kind === 'lost' || offered.kind === 'cannot-join') &&
    held.kind === offered.kind
  )
    return offered.generation < held.generation
  return (
    (offered.kind === 'dead' || offered.kind === 'remove') &&
    held.kind === offered.kind &&
    offered.incarnation < held.incarnation
  )
}

function keyOf({ statement, signer }: SignedStatement): string {
  switch (statement.kind) {
    case 'initialised':
    case 'ready':
    case 'stalled':
      return `${statement.kind} ${statement.grant} ${signer}`
    case 'dead':
    case 'silent':
    case 'keep':
    case 'remove':
    case 'admit':
      return `${statement.kind} ${statement.subject} ${signer}`
    case 'ban':
      return `${statement.kind} ${statement.subjects.join()} ${signer}${statement.after === undefined ? '' : ` ${statement.after}`}`
    case 'members':
    case 'lost':
    case 'cannot-join':
    case 'moved':
    case 'spec':
    case 'access':
    case 'rollout':
    case 'turn-over':
    case 'release':
    case 'without':
    case 'epoch':
    case 'heal':
      return `${statement.kind} ${signer}`
  }
}
