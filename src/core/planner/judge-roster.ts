import { parseAddress } from '../addresses/ip.ts'
import { address6, contains, parsePrefix } from '../addresses/prefix.ts'
import { accessOf } from '../model/access.ts'
import { Memo } from '../model/memo.ts'
import { isCause } from '../model/cause.ts'
import type { Crypto } from '../model/crypto.ts'
import { sortedIds } from '../model/ids.ts'
import { assignmentsMax, retiredMax } from '../model/limits.ts'
import type { ClusterPlan, NodeAssignment } from '../model/plan.ts'
import { sameData } from '../model/same-data.ts'
import { provenEnds, removalRequest } from './evidence.ts'
import type { Violation } from './judge-rule.ts'
import { violation } from './judge-rule.ts'
import { addressDigest } from './newcomers.ts'

/** Checks that names and addresses are unique, inside the prefixes, and kept for life (S8). */
export function judgeRoster(
  parent: ClusterPlan | undefined,
  plan: ClusterPlan,
  crypto: Crypto,
): Violation | undefined {
  const { assignments, retired } = plan.body
  const ids = assignments.map((one) => one.nodeId)
  if (!sameData(ids, sortedIds(ids)))
    return violation('AssignmentsNotSorted', 'assignments are not sorted, or a node has two')
  if (assignments.length > assignmentsMax || retired.length > retiredMax)
    return violation('RosterSize', 'too many nodes')
  if (new Set(assignments.map((one) => one.address4)).size !== assignments.length) {
    return violation('AddressTwice', 'two nodes have the same IPv4 address')
  }
  const names = [...assignments, ...retired].map((one) => one.name)
  if (new Set(names).size !== names.length) return violation('NameTwice', 'two nodes have the same name')
  const both = retired.find((one) => ids.includes(one.nodeId))
  if (both !== undefined)
    return violation('RetiredAndAssigned', `${both.nodeId} is both removed and assigned`)
  for (const one of assignments) {
    const found = judgeAssignment(one, plan, crypto)
    if (found !== undefined) return found
  }
  return parent === undefined ? undefined : judgeSticky(parent, plan)
}

/** Cached results: plans carry assignments over unchanged, so each is judged once while the prefixes stay the same. */
const judged = new WeakMap<NodeAssignment, Memo<Violation | undefined>>()

function judgeAssignment(one: NodeAssignment, plan: ClusterPlan, crypto: Crypto): Violation | undefined {
  let last = judged.get(one)
  if (last === undefined) judged.set(one, (last = new Memo()))
  const from = [plan.body.spec.addresses.ipv4, plan.body.prefix6, crypto.digest]
  return last.of(0, from, () => findViolation(one, plan, crypto))
}

function findViolation(one: NodeAssignment, plan: ClusterPlan, crypto: Crypto): Violation | undefined {
  if (!/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(one.name))
    return violation('NameForm', `${one.name} is not an RFC 1123 label`)
  const prefix = parsePrefix(plan.body.spec.addresses.ipv4)
  const address = parseAddress(one.address4)
  if (prefix === undefined || address === undefined || !contains(prefix, address)) {
    return violation('AddressOutside', `${one.address4} is not in ${plan.body.spec.addresses.ipv4}`)
  }
  return one.address6 === address6(plan.body.prefix6, addressDigest(one.nodeId, crypto))
    ? undefined
    : violation('Address6', `${one.address6} does not belong to ${one.nodeId}`)
}

function judgeSticky(parent: ClusterPlan, plan: ClusterPlan): Violation | undefined {
  const after = new Map(plan.body.assignments.map((one) => [one.nodeId, one]))
  const retired = new Map(plan.body.retired.map((one) => [one.nodeId, one]))
  const holder = new Map(plan.body.assignments.map((one) => [one.address4, one.nodeId]))
  const proven = provenEnds(plan, parent.header)
  const { banned } = accessOf(plan.body)
  for (const before of parent.body.assignments) {
    const now = after.get(before.nodeId)
    if (now !== undefined) {
      const kept = now.name === before.name && now.address4 === before.address4
      if (!kept) return violation('NotSticky', `the name and address of ${before.name} cannot change`)
      continue
    }
    const retiredEntry = retired.get(before.nodeId)
    if (
      retiredEntry === undefined ||
      retiredEntry.name !== before.name ||
      retiredEntry.address4 !== before.address4
    ) {
      return violation('NodeLost', `${before.name} is neither assigned nor removed`)
    }
    if (before.role !== 'worker')
      return violation('RetiredServer', `${before.name} is a server and must leave the control plane first`)
    const proof = proven.get(before.nodeId)
    if (proof === undefined)
      return violation('RetiredUnproven', `no majority of the voters confirms that ${before.name} is gone`)
    const request = removalRequest(plan.body.evidence, parent, before.nodeId, proof)
    if (isCause(retiredEntry.reason, 'removed-by-order') && request === undefined)
      return violation('RemovalUnordered', `the operator did not request the removal of ${before.name}`)
    if (
      typeof retiredEntry.reason !== 'string' &&
      retiredEntry.reason.code === 'banned' &&
      !banned.includes(before.nodeId)
    )
      return violation('BanUnordered', `the operator did not ban ${before.name}`)
    const successor = holder.get(before.address4)
    if (successor !== undefined)
      return violation('AddressReused', `${before.address4} cannot be reused by the plan that releases it`)
  }
  const known = new Set([...parent.body.assignments, ...parent.body.retired].map((one) => one.nodeId))
  const invented = plan.body.retired.find((one) => !known.has(one.nodeId))
  return invented === undefined
    ? undefined
    : violation('RetiredUnknown', `${invented.nodeId} was never in a plan`)
}
