import { accessOf } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash } from '../model/ids.ts'
import { sortedIds } from '../model/ids.ts'
import { levelOf } from '../model/level.ts'
import { evidenceMax, votersMax } from '../model/limits.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { bodyHash } from '../model/plan-hash.ts'
import { levelOfRollout } from '../model/rollout.ts'
import { sameData } from '../model/same-data.ts'
import { isStale } from '../model/settings.ts'
import { isOfEpoch, levelOfStatement } from '../model/statement.ts'
import { judgeRequested } from './epoch.ts'
import { provenEnds, readyProof, serversOf, sortedEvidence, stalledProof, statementsOf } from './evidence.ts'
import { judgeAccess } from './judge-access.ts'
import { judgeControlPlane } from './judge-control-plane.ts'
import { judgeFollowed, judgeRollout } from './judge-rollout.ts'
import { judgeRoster } from './judge-roster.ts'
import type { Violation } from './judge-rule.ts'
import { violation } from './judge-rule.ts'
import { judgeLan } from './lan.ts'
import { baselineHash, judgeProvenance, judgeReplay } from './provenance.ts'
import { checkSpecChange, specDigest } from './spec-change.ts'

/** Whether a voter may accept a plan on top of its parent. */
export type PlanVerdict =
  | { readonly ok: true }
  | { readonly ok: false; readonly reason: string; readonly message: string }

/**
 * Judges a plan by its parent and by the signed evidence in it alone, never by a clock or a view: what one
 * voter accepts every voter accepts, now and later.
 * @param parentHash hash of the parent's header; empty for the charter
 */
export function judge(
  parent: ClusterPlan | undefined,
  parentHash: Hash | '',
  plan: ClusterPlan,
  crypto: Crypto,
): PlanVerdict {
  const { digest, verify, verifyOperator } = crypto
  const from = [parent, parentHash, digest, verify, verifyOperator]
  const before = judged.get(plan)
  if (before?.from.every((value, index) => value === from[index]) === true) return before.verdict
  const verdict = judgeAnew(parent, parentHash, plan, crypto)
  judged.set(plan, { from, verdict })
  return verdict
}

/** Judges what can be seen of a plan without its parent. */
export function judgeAlone(plan: ClusterPlan, crypto: Crypto): PlanVerdict {
  const { provenance } = plan.body
  return verdictOf(
    judgeShape(plan, crypto) ??
      judgeRoster(undefined, plan, crypto) ??
      judgeLan(undefined, plan) ??
      judgeFollowed(plan, crypto) ??
      (provenance && judgeReplay(provenance, plan, crypto)),
  )
}

function verdictOf(found: Violation | undefined): PlanVerdict {
  return found === undefined ? { ok: true } : { ok: false, ...found }
}

/** Cached verdicts: a plan never changes but is judged many times, in a simulation by every machine. */
const judged = new WeakMap<
  ClusterPlan,
  { readonly from: readonly unknown[]; readonly verdict: PlanVerdict }
>()

function judgeAnew(
  parent: ClusterPlan | undefined,
  parentHash: Hash | '',
  plan: ClusterPlan,
  crypto: Crypto,
): PlanVerdict {
  const { request } = plan.header
  if (request !== undefined)
    return verdictOf(judgeShape(plan, crypto) ?? judgeRequested(parent, plan, request, crypto))
  const found =
    judgeShape(plan, crypto) ??
    judgeEvidence(parent, plan, crypto) ??
    (parent === undefined ? judgeCharter(plan) : judgeDescent(parent, parentHash, plan)) ??
    judgeRoster(parent, plan, crypto) ??
    judgeLan(parent, plan) ??
    judgeAccess(parent, plan, crypto) ??
    judgeRollout(parent, plan, crypto) ??
    (parent === undefined
      ? undefined
      : (judgeSpec(parent, plan, crypto) ??
        judgePhase(parent, plan) ??
        judgeVoters(parent, plan) ??
        judgeControlPlane(parent, plan))) ??
    judgeProvenance(parent, plan, crypto)
  return verdictOf(found)
}

/** Checks what does not depend on the parent. */
function judgeShape(plan: ClusterPlan, crypto: Crypto): Violation | undefined {
  const { header, body } = plan
  const { voters, grant, phase } = header
  if (header.bodyHash !== bodyHash(body, crypto))
    return violation('BodyHash', "the plan's body does not match the hash in its header")
  if (levelOfForms(plan) > levelOf(header))
    return violation('FormTooNew', 'the plan uses features above its protocol level')
  const baseline = body.provenance && baselineHash(body.provenance.baseline, crypto)
  if (levelOf(header) > 2 && (baseline === undefined || baseline !== header.baseline))
    return violation('ProvenanceMissing', "the plan's baseline is missing or does not match its header")
  if (!sameData(voters, sortedIds(voters)))
    return violation('VotersNotSorted', 'voters are not sorted, or one is listed twice')
  const odd = voters.length % 2 === 1 && voters.length <= votersMax
  if (!odd && voters.length !== 2)
    return violation('VoterCount', `${voters.length} voters: expected 2, or an odd number up to ${votersMax}`)
  const assigned = new Set(body.assignments.map((one) => one.nodeId))
  const stranger = voters.find((id) => !assigned.has(id))
  if (stranger !== undefined) return violation('VoterNotAssigned', `voter ${stranger} has no assignment`)
  if ((grant === null) !== (phase === 'chartered'))
    return violation('GrantPhase', `the initial servers do not match phase ${phase}`)
  if ((body.caHash !== '') !== (phase === 'active'))
    return violation('CaHashPhase', 'the CA must be pinned in phase `active`, and only then')
  if (header.openChange !== null && phase !== 'active')
    return violation('ChangePhase', 'the control plane cannot change before the cluster is active')
  return undefined
}

/** Checks that every statement is genuine, about this chain, and contained once. */
function judgeEvidence(
  parent: ClusterPlan | undefined,
  plan: ClusterPlan,
  crypto: Crypto,
): Violation | undefined {
  const { evidence } = plan.body
  const { operators } = accessOf((parent ?? plan).body)
  const { networkId, epoch, clusterId } = plan.header
  if (evidence.length > evidenceMax) return violation('EvidenceCount', `more than ${evidenceMax} statements`)
  if (!sameData(evidence, sortedEvidence(evidence, crypto)))
    return violation('EvidenceOrder', 'evidence is not sorted, or has duplicates')
  for (const signed of evidence) {
    const { statement, signer, signature } = signed
    if (statement.kind === 'without' || statement.kind === 'admit' || 'parentHash' in statement)
      return violation(
        'EvidenceKind',
        `a signed request of kind ${statement.kind} is not valid evidence for a plan`,
      )
    if (statement.kind === 'moved' || statement.kind === 'silent' || statement.kind === 'keep')
      return violation(
        'EvidenceKind',
        `a ${statement.kind} statement concerns one machine and is not valid evidence for a plan`,
      )
    if (
      statement.networkId !== networkId ||
      !isOfEpoch(statement, epoch) ||
      statement.clusterId !== clusterId
    ) {
      return violation('EvidenceForeign', `a ${statement.kind} statement of another cluster or epoch`)
    }
    const genuine = ['spec', 'remove', 'access', 'ban', 'rollout'].includes(statement.kind)
      ? operators.includes(signer) && crypto.verifyOperator(signer, 'muster/order/1', statement, signature)
      : crypto.verify(signer, 'muster/statement/1', statement, signature)
    if (!genuine)
      return violation('EvidenceForged', `a ${statement.kind} statement that ${signer} did not sign`)
    if (parent !== undefined && isStale(statement, parent, crypto))
      return violation('RequestStale', `a ${statement.kind} request that was signed for other settings`)
  }
  return undefined
}

/** The lowest level at which nodes can read a plan. */
function levelOfForms(plan: ClusterPlan): number {
  const { header, body } = plan
  const isOfLan = (one: object): boolean => 'lan' in one || 'replaces' in one
  if (isOfLan(body.spec) || body.assignments.some(isOfLan) || body.retired.some(isOfLan)) return 6
  const highest = Math.max(
    body.rollout ? levelOfRollout(body.rollout) : 1,
    ...[header.request ?? [], ...body.evidence].flat().map(({ statement }) => levelOfStatement(statement)),
  )
  if (highest > 2) return highest
  if (header.origin !== undefined || header.request !== undefined) return 3
  if (body.rollout?.followed !== undefined) return 3
  if (header.baseline !== undefined || body.provenance !== undefined || body.access?.unblocked !== undefined)
    return 3
  return Math.max(
    hasLaterForms(plan) ? 2 : 1,
    ...body.evidence.map(({ statement }) => levelOfStatement(statement)),
  )
}

/** Whether a plan has forms that came with level 2. */
function hasLaterForms({ header, body }: ClusterPlan): boolean {
  return (
    header.openChange?.kind === 'return' ||
    (header.openChange !== null && !('etcdMemberId' in header.openChange)) ||
    [...body.assignments, ...body.retired].some(({ reason }) => typeof reason !== 'string') ||
    body.access !== undefined ||
    body.passes !== undefined ||
    body.rollout !== undefined ||
    body.retired.some(({ after }) => after !== undefined)
  )
}

function judgeCharter(plan: ClusterPlan): Violation | undefined {
  const { header, body } = plan
  if (header.generation !== 0 || header.parentHash !== '' || header.epoch !== 0 || 'origin' in header) {
    return violation('NotACharter', 'the initial plan must be generation 0 of epoch 0, with no parent')
  }
  if (header.phase !== 'chartered')
    return violation('PhaseOrder', `the initial plan must be in phase chartered, not ${header.phase}`)
  if (header.clusterId === '') return violation('ClusterId', 'the initial plan has no cluster ID')
  if (body.retired.length > 0 || body.evidence.length > 0 || body.operatorSerial !== 0) {
    return violation('NotACharter', 'the initial plan cannot contain history')
  }
  return judgeEarlyRoles(plan)
}

function judgeDescent(parent: ClusterPlan, parentHash: Hash | '', plan: ClusterPlan): Violation | undefined {
  const { header, body } = plan
  const from = parent.header
  if (header.generation !== from.generation + 1) {
    return violation('Generation', `generation ${header.generation} cannot follow ${from.generation}`)
  }
  if (header.parentHash !== parentHash) return violation('ParentHash', 'the plan has a different parent')
  if (
    header.networkId !== from.networkId ||
    header.clusterId !== from.clusterId ||
    header.epoch !== from.epoch ||
    header.origin !== from.origin
  ) {
    return violation('Identity', 'network, cluster and epoch cannot change')
  }
  if (levelOf(header) < levelOf(from))
    return violation('LevelLowered', 'the protocol level of a cluster cannot be lowered')
  if (body.operatorKey !== parent.body.operatorKey || body.prefix6 !== parent.body.prefix6) {
    return violation('Frozen', 'the operator key and the IPv6 prefix cannot change after bootstrap')
  }
  return undefined
}

/** A changed spec needs a signed request that is newer than all applied ones. */
function judgeSpec(parent: ClusterPlan, plan: ClusterPlan, crypto: Crypto): Violation | undefined {
  const { spec, operatorSerial, evidence } = plan.body
  const changed = specDigest(spec, crypto) !== specDigest(parent.body.spec, crypto)
  if (operatorSerial === parent.body.operatorSerial) {
    return changed ? violation('SpecUnordered', 'the spec changed without a signed request') : undefined
  }
  if (operatorSerial < parent.body.operatorSerial)
    return violation('SerialUsed', 'the operator serial decreased')
  const request = statementsOf(evidence, 'spec', plan.header).find(
    ({ statement }) =>
      statement.serial === operatorSerial && specDigest(statement.spec, crypto) === specDigest(spec, crypto),
  )
  if (request === undefined)
    return violation('SpecUnordered', 'no signed request matches this serial and spec')
  const verdict = checkSpecChange(parent.body.spec, spec, levelOf(parent.header))
  return verdict.allowed ? undefined : violation('SpecFrozen', verdict.message)
}

/** chartered ─▶ granted ─▶ granted (other team) │ active ─▶ active */
function judgePhase(parent: ClusterPlan, plan: ClusterPlan): Violation | undefined {
  const from = parent.header
  const to = plan.header
  const step = `${from.phase}>${to.phase}`
  const steps = [
    'chartered>chartered',
    'chartered>granted',
    'granted>granted',
    'granted>active',
    'active>active',
  ]
  if (!steps.includes(step))
    return violation('PhaseOrder', `a plan cannot go from phase ${from.phase} to ${to.phase}`)
  if (step === 'granted>active') return judgeActivation(parent, plan)
  if (step === 'active>active') {
    if (plan.body.caHash !== parent.body.caHash)
      return violation('CaHashChanged', 'the CA of an active cluster cannot change')
    return sameData(to.grant, from.grant)
      ? undefined
      : violation('GrantChanged', 'the initial servers of an active cluster cannot change')
  }
  if (to.grant !== null && !sameData(to.grant, from.grant)) {
    if (to.grant.number !== to.generation)
      return violation(
        'GrantNumber',
        'the initial servers must carry the number of the generation that chose them',
      )
    const [initialiser] = to.grant.team
    if (initialiser === undefined || !to.voters.includes(initialiser)) {
      return violation('InitialiserNotVoter', 'the first server must be a voter')
    }
    if (new Set(to.grant.team).size !== to.grant.team.length || ![1, 3].includes(to.grant.team.length)) {
      return violation('TeamSize', 'there must be one or three initial servers')
    }
    if (from.grant !== null && stalledProof(plan.body.evidence, from) === undefined) {
      return violation(
        'GrantNotStalled',
        'the first server is replaced only if a majority of the voters reports it stalled',
      )
    }
  }
  return judgeEarlyRoles(plan)
}

/** Before `active`, the control plane is the granted team. Before the grant, it is a forecast of the team. */
function judgeEarlyRoles(plan: ClusterPlan): Violation | undefined {
  const servers = serversOf(plan.body.assignments).map((one) => one.nodeId)
  const { grant } = plan.header
  if (grant === null) {
    return servers.length === 0 || servers.length % 2 === 1
      ? undefined
      : violation('EvenControlPlane', `the number of servers (${servers.length}) is even`)
  }
  return sameData(sortedIds(servers), sortedIds(grant.team))
    ? undefined
    : violation('TeamRoles', 'before `active`, the control plane must consist of the initial servers')
}

function judgeActivation(parent: ClusterPlan, plan: ClusterPlan): Violation | undefined {
  const { header, body } = plan
  if (!sameData(header.grant, parent.header.grant))
    return violation('GrantChanged', 'activation cannot change the initial servers')
  const unchanged =
    sameData(header.voters, parent.header.voters) &&
    sameData(body.assignments, parent.body.assignments) &&
    sameData(body.retired, parent.body.retired) &&
    body.operatorSerial === parent.body.operatorSerial &&
    header.openChange === null
  if (!unchanged) return violation('ActivationOnly', 'activation can change only the phase and the CA')
  const ready = readyProof(body.evidence, parent.header, body.assignments)
  if (ready === undefined)
    return violation(
      'NotReady',
      'not all initial servers have reported ready with the same CA and etcd members',
    )
  return ready[0]?.statement.caHash === body.caHash
    ? undefined
    : violation('CaHash', 'the plan pins a different CA than the initial servers use')
}

/** Voters are dropped only with proof that they are dead. One may go without it, so that the number stays odd. */
function judgeVoters(parent: ClusterPlan, plan: ClusterPlan): Violation | undefined {
  const proven = provenEnds(plan, parent.header)
  const unproven = parent.header.voters.filter((id) => !plan.header.voters.includes(id) && !proven.has(id))
  return unproven.length <= 1
    ? undefined
    : violation('VotersDropped', `${unproven.length} voters are dropped without proof that they are dead`)
}
