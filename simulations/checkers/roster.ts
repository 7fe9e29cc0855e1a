import type { NodeId } from '../../src/core/model/ids.ts'
import type { ClusterPlan, NodeAssignment } from '../../src/core/model/plan.ts'
import { bannedIn, endedLives, isOrderedAway } from './evidence.ts'
import type { Finding } from './violations.ts'

/**
 * S8: no address is held twice, and a node keeps its name and its addresses until it is retired: after its goodbye or
 * by the operator's order, when a majority of the voters has signed that it is gone, and when it is no server any more.
 * Who is banned needs no such signatures.
 * Its address is free for others from the next plan on. It leaves its LAN address only for that of a node that retires.
 * @param leavers nodes that ever said goodbye
 */
export function rosterViolations(
  before: ClusterPlan | undefined,
  after: ClusterPlan,
  leavers: ReadonlySet<NodeId>,
): readonly Finding[] {
  const { assignments } = after.body
  const held = assignments.flatMap(({ address4, address6, lan }) => [address4, address6, lan ?? []].flat())
  const texts = new Set(held).size === held.length ? [] : ['one address is held twice']
  if (before !== undefined) {
    const own = new Map(assignments.map((one) => [one.nodeId, one]))
    const owners = new Map(assignments.map((one) => [one.address4, one.nodeId]))
    for (const one of before.body.assignments) {
      const now = own.get(one.nodeId)
      if ((owners.get(one.address4) ?? one.nodeId) !== one.nodeId)
        texts.push(`${one.address4} goes from ${one.name} to another node at once`)
      const isInherited = before.body.assignments.some(
        ({ nodeId, lan }) => lan && lan === now?.lan && !own.has(nodeId),
      )
      if (one.lan && now && now.lan !== one.lan && !isInherited)
        texts.push(`${one.name} moves from ${one.lan} to ${now.lan} on the LAN`)
      if (now === undefined) texts.push(...retirementViolations(before, after, one, leavers))
      else if (now.name !== one.name || now.address4 !== one.address4 || now.address6 !== one.address6)
        texts.push(`${one.name} at ${one.address4} becomes ${now.name} at ${now.address4}`)
    }
  }
  return texts.map((text) => ['S8', text])
}

function retirementViolations(
  before: ClusterPlan,
  after: ClusterPlan,
  { nodeId, name, role }: NodeAssignment,
  leavers: ReadonlySet<NodeId>,
): readonly string[] {
  const lives = endedLives(before, after, nodeId)
  const texts: string[] = []
  // The operator's word is enough for that.
  const isBanned = bannedIn(after).includes(nodeId)
  if (!after.body.retired.some((one) => one.nodeId === nodeId))
    texts.push(`${name} is gone and was not retired`)
  if (lives.length === 0 && !isBanned) texts.push(`${name} is retired on the word of no majority`)
  if (!leavers.has(nodeId) && !isBanned && !isOrderedAway(after, nodeId, lives))
    texts.push(`${name} is retired, and neither it nor the operator said so`)
  if (role === 'control-plane' || after.header.openChange?.node === nodeId)
    texts.push(`${name} is retired before etcd has let go of it`)
  return texts
}
