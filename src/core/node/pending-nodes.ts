import { accessOf } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import type { NodeId } from '../model/ids.ts'
import type { MembershipView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { admitNewcomers } from '../planner/access.ts'
import { isPresent } from '../planner/context.ts'
import type { PendingNode } from '../status/types.ts'
import type { NodeInit } from './node-view.ts'

/** 64 bits of a node's key as `12ab-34cd-56ef-7890`: short enough to compare two screens, too long to imitate. */
export function fingerprintOf(nodeId: NodeId, { digest }: Pick<Crypto, 'digest'>): string {
  const digits = digest('muster/fingerprint/1', { nodeId }).slice(0, 16)
  return digits.match(/..../g)!.join('-')
}

/**
 * Live members that no plan adds: their join ticket is genuine, but was used before or comes from a used-up voucher.
 * This node may be one of them.
 * @param clock seconds since 1970
 */
export function refusedMembers(
  plan: ClusterPlan | undefined,
  view: MembershipView,
  { networkId, crypto }: Pick<NodeInit, 'networkId' | 'crypto'>,
  clock: number,
): readonly PendingNode[] {
  if (plan === undefined) return []
  const { body } = plan
  const placed = new Set(body.assignments.map(({ nodeId }) => nodeId))
  const placeless = view.members.filter((member) => isPresent(member) && !placed.has(member.record.nodeId))
  if (placeless.length === 0) return []
  const members = membersById(view)
  const { refused } = admitNewcomers(
    {
      access: accessOf(body),
      networkId,
      retired: body.retired,
      crypto,
      clock,
      recordOf: (id) => members.get(id)?.record,
    },
    placeless.map(({ record }) => record.nodeId),
  )
  return refused.flatMap(({ node: nodeId, fault }) => {
    const member = members.get(nodeId)
    if (member === undefined) return []
    const { hostname } = member.record.facts
    return { nodeId, fingerprint: fingerprintOf(nodeId, crypto), hostname, since: member.since, fault }
  })
}
