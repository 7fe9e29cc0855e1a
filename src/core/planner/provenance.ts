import { accessOf } from '../model/access.ts'
import { asRequested, isNewer } from '../model/channel.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash } from '../model/ids.ts'
import { sortedIds } from '../model/ids.ts'
import { revokedSecretsMax } from '../model/limits.ts'
import type { Baseline, ClusterPlan, PlanBody, Provenance } from '../model/plan.ts'
import { rolloutOf } from '../model/rollout.ts'
import { sameData } from '../model/same-data.ts'
import { isSettingsRequest, settingsDigest, settingsIn, settingsKinds } from '../model/settings.ts'
import type { SignedStatement } from '../model/statement.ts'
import type { Violation } from './judge-rule.ts'
import { violation } from './judge-rule.ts'

// Only the newest plan is kept whole, so a node that catches up cannot judge it by its parent. From level 3 on, a plan
// carries the signed requests that lead from a fixed baseline to its settings, and any node can replay them.

/** The settings and bans of a plan as the operator signed them: the starting point of a replay. */
export function baselineOf(body: PlanBody, crypto: Crypto): Baseline {
  const { operators, banned } = accessOf(body)
  const digestOf = (kind: (typeof settingsKinds)[number]): Hash =>
    settingsDigest(settingsIn(body, kind), crypto)
  return {
    spec: digestOf('spec'),
    access: digestOf('access'),
    rollout: settingsDigest({ kind: 'rollout', ...asRequested(rolloutOf(body)) }, crypto),
    operators,
    banned,
  }
}

/** What the headers say of a baseline. */
export function baselineHash(baseline: Baseline, crypto: Crypto): Hash {
  return crypto.digest('muster/baseline/1', baseline)
}

/**
 * The provenance of a plan with this evidence.
 * @param before the body of its parent; for a charter, its own
 */
export function provenanceAfter(
  before: PlanBody,
  evidence: readonly SignedStatement[],
  crypto: Crypto,
): Provenance {
  const provenance = before.provenance ?? { baseline: baselineOf(before, crypto), requests: [] }
  const added = requestsAfter(before, evidence)
  if (added.length === 0) return provenance
  // The operator keys of the parent signed them all, so a change of these keys comes last.
  const rank = ({ statement }: SignedStatement): number =>
    statement.kind === 'access' ? Number.MAX_SAFE_INTEGER : 'serial' in statement ? statement.serial : 0
  const { baseline, requests } = provenance
  return {
    baseline,
    requests: compacted(baseline, [...requests, ...added.toSorted((a, b) => rank(a) - rank(b))]),
  }
}

/** The bans and settings requests among these statements that a plan has not applied. */
export function requestsAfter(
  body: PlanBody,
  statements: readonly SignedStatement[],
): readonly SignedStatement[] {
  const { banned } = accessOf(body)
  return statements.filter(({ statement }) =>
    statement.kind === 'ban'
      ? statement.subjects.some((id) => !banned.includes(id))
      : isSettingsRequest(statement) && statement.serial > settingsIn(body, statement.kind).serial,
  )
}

/** Keeps every ban, every change of the operator keys, the latest rotations, and the newest request of each group. */
function compacted(baseline: Baseline, requests: readonly SignedStatement[]): readonly SignedStatement[] {
  const newest = new Map(requests.map((signed) => [signed.statement.kind, signed]))
  const rotations = requests.filter(({ statement }) => 'revokes' in statement).slice(-revokedSecretsMax)
  let { operators } = baseline
  return requests.filter((signed) => {
    const { statement } = signed
    const changesKeys = statement.kind === 'access' && !sameData(statement.operators, operators)
    if (changesKeys) operators = statement.operators
    if ('revokes' in statement && (statement.revokes.keys.length > 0 || rotations.includes(signed)))
      return true
    return changesKeys || statement.kind === 'ban' || newest.get(statement.kind) === signed
  })
}

/** Checks that a plan's provenance is that of its parent with the requests in its evidence. */
export function judgeProvenance(
  parent: ClusterPlan | undefined,
  { body }: ClusterPlan,
  crypto: Crypto,
): Violation | undefined {
  const { provenance, ...own } = body
  if (provenance === undefined) return undefined
  return sameData(provenance, provenanceAfter(parent?.body ?? own, body.evidence, crypto))
    ? undefined
    : violation('ProvenanceChanged', 'the plan does not keep the signed requests behind its settings')
}

const unsigned = {
  spec: violation('SpecUnordered', 'no operator key signed its spec'),
  access: violation('AccessChanged', 'no operator key signed its admission, operator keys or secret'),
  rollout: violation('RolloutChanged', 'no operator key signed its rollout'),
  banned: violation('AccessChanged', 'its bans differ from those that the operator signed'),
}

/** Replays requests from a baseline. Each needs a key that could sign at that point, and they must end at the plan's settings. */
export function judgeReplay(
  { baseline, requests }: Provenance,
  { header, body }: ClusterPlan,
  crypto: Crypto,
): Violation | undefined {
  const reached = { ...baseline }
  const serials = { spec: -1, access: -1, rollout: -1 }
  for (const { statement, signer, signature } of requests) {
    if (statement.kind !== 'ban' && !isSettingsRequest(statement))
      return violation('ProvenanceKind', `a ${statement.kind} statement proves no setting`)
    const isGenuine =
      statement.networkId === header.networkId &&
      statement.clusterId === header.clusterId &&
      reached.operators.includes(signer) &&
      crypto.verifyOperator(signer, 'muster/order/1', statement, signature)
    if (!isGenuine)
      return violation(
        'ProvenanceForged',
        `no operator key of this cluster signed its ${statement.kind} request`,
      )
    if (statement.kind === 'ban') {
      reached.banned = sortedIds([...reached.banned, ...statement.subjects])
      continue
    }
    if (statement.serial <= serials[statement.kind])
      return violation('SerialUsed', 'its requests are out of sequence')
    serials[statement.kind] = statement.serial
    reached[statement.kind] = settingsDigest(statement, crypto)
    if (statement.kind === 'access') reached.operators = statement.operators
  }
  const actual = baselineOf(body, crypto)
  const differing = [...settingsKinds, 'banned' as const].find((key) => !sameData(reached[key], actual[key]))
  return differing && unsigned[differing]
}

/**
 * Checks what needs no signature to be seen: a serial never goes back, the settings of one serial never change, and a ban is
 * permanent. Below level 3 this is all that a node can check across plans that it has missed.
 */
export function judgeSerials(held: PlanBody, offered: PlanBody, crypto: Crypto): Violation | undefined {
  for (const kind of settingsKinds) {
    const [before, after] = [settingsIn(held, kind), settingsIn(offered, kind)]
    if (after.serial < before.serial) return violation('SerialUsed', `it reverts to earlier ${kind} settings`)
    if (after.serial === before.serial && settingsDigest(after, crypto) !== settingsDigest(before, crypto))
      return unsigned[kind]
  }
  const [was, is] = [rolloutOf(held), rolloutOf(offered)]
  const isAdvanced = is.serial > was.serial && asRequested(is).serial === asRequested(was).serial
  if (isAdvanced && is.image !== null && !isNewer(was, is.image))
    return violation('SerialUsed', 'it reverts to an earlier image of its channel')
  const { banned } = accessOf(offered)
  return accessOf(held).banned.every((id) => banned.includes(id)) ? undefined : unsigned.banned
}
