import type { Chain } from '../consensus/chain.ts'
import { commonLength } from '../consensus/chain.ts'
import { sameSetting } from '../consensus/terms.ts'
import { accessOf } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import { epochRequestOf, healRequestOf, historyOf } from '../model/epoch.ts'
import type { NodeId } from '../model/ids.ts'
import { levelOf } from '../model/level.ts'
import type { CertifiedPlan, PlanHeader } from '../model/plan.ts'
import { judge, judgeAlone } from '../planner/judge.ts'
import type { Violation } from '../planner/judge-rule.ts'
import { violation } from '../planner/judge-rule.ts'
import { baselineOf, judgeReplay, judgeSerials, requestsAfter } from '../planner/provenance.ts'
import type { RefusedPlan } from '../status/types.ts'
import type { NodeInit } from './node-view.ts'

/**
 * Why a node does not follow a certified plan; undefined if it does. A follower judges like a voter, because a
 * certificate proves who voted and not that they were right. A plan is judged by its parent. A node that lacks the
 * plans in between checks the settings against the operator's signatures, and its first plan against its own token and
 * configuration.
 * @param isLetIn whether a node shows a join ticket, as far as this one knows
 * @param refused the last plan that this node has refused
 */
export function vetPlan(
  init: NodeInit,
  held: Chain,
  offered: Chain,
  isLetIn: (id: NodeId) => boolean,
  refused?: Pick<RefusedPlan, 'generation' | 'hash'>,
): Violation | undefined {
  const { plan } = offered.newest as CertifiedPlan
  const isNext = offered.headers.length === held.headers.length + 1
  const verdict = isNext
    ? judge(held.newest?.plan, held.hash, plan, init.crypto)
    : judgeAlone(plan, init.crypto)
  if (!verdict.ok) return verdict
  const gap = isNext ? undefined : vetGap(held, offered, refused, init.crypto)
  if (gap !== undefined) return gap
  if (held.newest === undefined) return vetFirstPlan(init, offered, isLetIn)
  const { operatorKey, prefix6 } = held.newest.plan.body
  return plan.body.operatorKey === operatorKey && plan.body.prefix6 === prefix6
    ? undefined
    : violation('Frozen', 'the operator key and the IPv6 prefix cannot change after bootstrap')
}

/** Checks what may not have changed in the plans that a node has missed, or only with the operator's signature. */
function vetGap(
  held: Chain,
  offered: Chain,
  refused: Pick<RefusedPlan, 'generation' | 'hash'> | undefined,
  crypto: Crypto,
): Violation | undefined {
  const { headers, newest } = offered
  const { plan } = newest as CertifiedPlan
  const unsigned = vetBaseline(offered) ?? vetRequests(held, offered, held.headers.length)
  if (unsigned !== undefined || held.newest === undefined) return unsigned
  const { header, body } = held.newest.plan
  if (levelOf(plan.header) < levelOf(header))
    return violation('LevelLowered', 'the protocol level of a cluster cannot be lowered')
  const isRestored = headers.slice(held.headers.length).some((link) => isRestore(link.header))
  if (!isRestored && body.caHash !== '' && plan.body.caHash !== body.caHash)
    return violation('CaHashChanged', 'the CA of an active cluster cannot change')
  const found = judgeSerials(body, plan.body, crypto)
  if (found !== undefined) return found
  // Below level 3 a higher serial cannot be checked. It is believed, unless the plan descends from one that broke the rules.
  const isTainted =
    refused !== undefined && headers[refused.generation + 1]?.header.parentHash === refused.hash
  if (body.provenance === undefined && !isTainted) return undefined
  const requests = requestsAfter(body, plan.body.provenance?.requests ?? plan.body.evidence)
  return judgeReplay({ baseline: baselineOf(body, crypto), requests }, plan, crypto)
}

function vetBaseline({ headers, newest }: Chain): Violation | undefined {
  const first = headers.find(({ header }) => header.baseline !== undefined)?.header.baseline
  return first === newest?.plan.header.baseline
    ? undefined
    : violation('ProvenanceChanged', "the plan's baseline differs from that of the earlier plans")
}

function isRestore(header: PlanHeader): boolean {
  return (epochRequestOf(header)?.source.kind ?? 'running') !== 'running'
}

/**
 * Checks who signed the requests in the headers from a generation on. The key must be an operator's in this node's own
 * plan, or have become one since: a key that this node knows to be removed cannot branch off an older plan (R1).
 */
function vetRequests(held: Chain, { headers, newest }: Chain, from: number): Violation | undefined {
  const signers = headers.slice(from).flatMap(({ header }) => header.request?.signer ?? [])
  if (signers.length === 0) return undefined
  const { baseline, requests = [] } = newest?.plan.body.provenance ?? {}
  const own = held.newest?.plan.body
  const keys = new Set(own === undefined ? baseline?.operators : accessOf(own).operators)
  for (const { statement, signer } of own === undefined ? requests : requestsAfter(own, requests))
    if (statement.kind === 'access' && keys.has(signer)) for (const key of statement.operators) keys.add(key)
  return signers.every((signer) => keys.has(signer))
    ? undefined
    : violation('EpochForged', 'no operator key of this cluster signed its recovery')
}

/** Why a node does not move to a chain of another history, although that would take it in; undefined if it does. */
export function vetRival(held: Chain, rival: Chain, crypto: Crypto): Violation | undefined {
  const { plan } = rival.newest as CertifiedPlan
  const { header, body } = (held.newest as CertifiedPlan).plan
  const verdict = judgeAlone(plan, crypto)
  if (!verdict.ok) return verdict
  // A site that was restored on new machines may have begun with its second key.
  const hasChangedKey =
    plan.header.clusterId === header.clusterId && plan.body.operatorKey !== body.operatorKey
  if (hasChangedKey || plan.body.prefix6 !== body.prefix6)
    return violation('Frozen', 'the other side has a different operator key or IPv6 prefix')
  const common = commonLength(held, rival)
  if (common === held.headers.length) return vetGap(held, rival, undefined, crypto)
  // The request names its parent, so the operator has vouched for the chain up to there.
  const healed = rival.headers.findLastIndex((link) => healRequestOf(link.header)?.drop === historyOf(header))
  const signer = rival.headers[healed]?.header.request?.signer ?? ''
  return accessOf(body).operators.includes(signer)
    ? (vetBaseline(rival) ?? vetRequests(held, rival, healed))
    : violation('EpochForged', 'no operator key of this cluster signed the request to give it up')
}

/** Whether a cluster is the one that this machine's token and configuration mean. */
function vetFirstPlan(
  init: NodeInit,
  { headers, newest }: Chain,
  isLetIn: (id: NodeId) => boolean,
): Violation | undefined {
  const { body } = (newest as CertifiedPlan).plan
  const access = accessOf(body)
  if (![body.operatorKey, ...access.operators].includes(init.operatorKey))
    return violation(
      'OperatorKeyDiffers',
      "the cluster's operator key differs from the one in this machine's token",
    )
  if (body.prefix6 !== init.prefix6)
    return violation('PrefixDiffers', 'the cluster has a different IPv6 prefix')
  const { terms, votes } = headers[0]!.certificate
  const { bootstrap } = init
  if (init.isBootstrapInToken === true && terms !== null && !sameSetting(terms.setting, bootstrap))
    return violation('BootstrapDiffers', "the cluster's bootstrap setting differs from the one in the token")
  if (bootstrap.mode === 'voters' && !votes.some(({ voter }) => bootstrap.voters.includes(voter)))
    return violation('BootstrapDiffers', 'none of the nodes under `voters` bootstrapped this cluster')
  if ((init.admission ?? 'open') === 'open') return undefined
  // A signed request overrides the configuration. Only voters with a join ticket can confirm the plan (`Follow`).
  if (access.admission === 'open' && access.serial === 0)
    return violation(
      'OpenCluster',
      "the cluster admits any machine with the token, but this machine's configuration requires restricted `admission`",
    )
  const founders = new Set(body.assignments.map(({ nodeId }) => nodeId))
  // A machine that lost its disk meanwhile votes with a new key for a charter that has its previous one.
  const isStranger = (id: NodeId): boolean => !founders.has(id) && !isLetIn(id)
  const stranger = headers.length === 1 ? votes.find(({ voter }) => isStranger(voter)) : undefined
  return stranger && violation('NotLetIn', 'a node that is not admitted voted for the initial plan')
}
