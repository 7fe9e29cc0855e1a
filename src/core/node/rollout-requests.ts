import type { LocalAnswer } from '../effect.ts'
import { accessOf } from '../model/access.ts'
import type { NodeId } from '../model/ids.ts'
import type { MembershipView } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import { rolloutOf } from '../model/rollout.ts'
import type { RolloutStatement } from '../model/statement.ts'

/** Why a request about a rollout cannot be applied now; undefined if it can. */
export function refuseRollout(
  { serial, image, without }: RolloutStatement,
  plan: ClusterPlan | undefined,
  view: MembershipView,
): Pick<LocalAnswer, 'reason' | 'message'> | undefined {
  if (plan === undefined) return { reason: 'NoPlan', message: 'there is no cluster yet' }
  if (serial <= rolloutOf(plan.body).serial)
    return { reason: 'SerialUsed', message: 'another rollout request was applied first' }
  // A request repeats the image of the one before. It causes skew only on nodes that were not to get that image yet.
  const before = rolloutOf(plan.body)
  const isAffected = (id: NodeId): boolean =>
    !without.includes(id) && (image?.id !== before.image?.id || before.without.includes(id))
  const { banned } = accessOf(plan.body)
  const members = view.members.filter(
    ({ record: { nodeId } }) =>
      assignmentOf(plan.body, nodeId) !== undefined && !banned.includes(nodeId) && isAffected(nodeId),
  )
  return refuseSkew(
    image?.k3sVersion ?? '',
    members.map(({ record }) => record.facts.k3sVersion),
  )
}

/**
 * Kubernetes upgrades one minor version at a time, and never back: a server must understand what the one before has
 * written, and what the others still write.
 */
export function refuseSkew(
  wanted: string,
  running: readonly string[],
): Pick<LocalAnswer, 'reason' | 'message'> | undefined {
  const minor = minorOf(wanted)
  const minors = running.flatMap((version) => minorOf(version) ?? [])
  if (minor === undefined || minors.length === 0) return undefined
  const [oldest, newest] = [Math.min(...minors), Math.max(...minors)]
  if (minor > oldest + 1) {
    const message = `the image has k3s ${wanted}, and a node still runs v1.${oldest}: upgrade to an image with v1.${oldest + 1} first`
    return { reason: 'SkewTooLarge', message }
  }
  if (minor < newest) {
    const message = `the image has k3s ${wanted}, and a node already runs v1.${newest}: Kubernetes does not support downgrades`
    return { reason: 'SkewBackwards', message }
  }
  return undefined
}

function minorOf(version: string): number | undefined {
  const [, minor] = /^v?1\.(\d{1,3})\./.exec(version) ?? []
  return minor === undefined ? undefined : Number(minor)
}
