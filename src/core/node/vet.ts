import type { Chain } from '../consensus/chain.ts'
import { sameSetting } from '../consensus/terms.ts'
import { accessOf } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import type { NodeId } from '../model/ids.ts'
import { levelOf } from '../model/level.ts'
import type { CertifiedPlan } from '../model/plan.ts'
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
  { headers, newest }: Chain,
  refused: Pick<RefusedPlan, 'generation' | 'hash'> | undefined,
  crypto: Crypto,
): Violation | undefined {
  const { plan } = newest as CertifiedPlan
  const first = headers.find(({ header }) => header.baseline !== undefined)?.header.baseline
  if (first !== plan.header.baseline)
    return violation('ProvenanceChanged', "the plan's baseline differs from that of the earlier plans")
  if (held.newest === undefined) return undefined
  const { header, body } = held.newest.plan
  if (levelOf(plan.header) < levelOf(header))
    return violation('LevelLowered', 'the protocol level of a cluster cannot be lowered')
  if (body.caHash !== '' && plan.body.caHash !== body.caHash)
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
