import type { NodeId } from '../model/ids.ts'
import { shortId } from '../model/ids.ts'
import { isWitness } from '../model/member.ts'
import { mayStretch } from '../model/paths.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf, changeOf } from '../model/plan.ts'
import { diskClassOf } from '../model/shown-machine.ts'
import type { PlannedView } from './context.ts'
import { serversOf } from './evidence.ts'
import { largestOdd, serverBlocker } from './fitness.ts'
import { causeText } from './sentences.ts'
import { remoteReason } from './together.ts'

/** The answer of `plan explain NODE`: one sentence a line, from the plan alone, so that every node says the same. */
export function explain(plan: ClusterPlan, node: NodeId): readonly string[] {
  const { header, body } = plan
  const assignment = assignmentOf(body, node)
  if (assignment === undefined) {
    const previous = body.retired.find((one) => one.nodeId === node)
    if (previous === undefined) return [`${shortId(node)} is not in plan generation ${header.generation}.`]
    const successor = body.assignments.find((one) => one.address4 === previous.address4)
    const now = successor === undefined ? 'is free' : `now belongs to ${successor.name}`
    return [
      `${previous.name} is no longer in the cluster: ${causeText(previous.reason)}. Its address ${previous.address4} ${now}.`,
    ]
  }
  const { name, role, address4, address6, reason } = assignment
  const lines = [
    `${name} is a ${role === 'worker' ? 'worker' : 'server'}: ${causeText(reason)}.`,
    `Its addresses are ${address4} and ${address6}; they never change.`,
  ]
  if (assignment.lan !== undefined) lines.push(`Its address on the LAN is ${assignment.lan}.`)
  const predecessor = assignment.replaces && assignmentOf(body, assignment.replaces)
  if (predecessor)
    lines.push(
      `It gets the LAN address of ${predecessor.name}, ${predecessor.lan}, once that node is removed.`,
    )
  lines.push(
    header.voters.includes(node)
      ? `It is one of ${header.voters.length} voters that decide the next plan.`
      : `It is not a voter; ${header.voters.length === 1 ? 'one other node decides' : `${header.voters.length} other nodes decide`} the next plan.`,
  )
  const place = header.grant?.team.indexOf(node) ?? -1
  if (place === 0) lines.push(`It was chosen as the first server in generation ${header.grant?.number}.`)
  if (place > 0)
    lines.push(`It was chosen as one of the initial servers in generation ${header.grant?.number}.`)
  const change = changeOf(header)
  if (change?.node === node) {
    lines.push(
      change.kind === 'remove'
        ? `Its etcd member ${change.etcdMemberId} is being removed.`
        : change.kind === 'add'
          ? 'It is joining etcd; no other server is added or removed until that is done.'
          : 'It is a server again; it never left etcd.',
    )
  }
  const servers = serversOf(body.assignments).length
  const wanted = largestOdd(body.spec.controlPlane)
  const rounded =
    wanted === body.spec.controlPlane ? '' : ` (${body.spec.controlPlane}, rounded down to an odd number)`
  lines.push(`The plan has ${servers} of the ${wanted} servers that the spec asks for${rounded}.`)
  return lines
}

/** What `plan explain NODE` adds for a worker that its network path keeps out of the control plane. */
export function explainPlace(view: PlannedView, plan: ClusterPlan, node: NodeId): readonly string[] {
  const reason = remoteReason(view, plan, node)
  if (reason === undefined) return []
  if (reason === 'relayed')
    return [
      'It stays a worker because it reaches a server only through a relay: servers and voters need direct connections.',
    ]
  const member = view.members.find(({ record }) => record.nodeId === node)
  return [
    member !== undefined && mayStretch(member.record)
      ? 'It stays a worker although it has `muster.stretch`, because it has no direct connection to every server and voter.'
      : 'It stays a worker because it is not on the same network as the servers. To stretch the control plane across networks, set `muster.stretch: true` on it.',
  ]
}

const diskTexts = { failing: 'is failing', unfit: 'is too slow for etcd', slow: 'is slow' } as const

/** What `plan explain NODE` adds about the node's machine. */
export function explainMachine(view: PlannedView, plan: ClusterPlan, node: NodeId): readonly string[] {
  const record = view.members.find((member) => member.record.nodeId === node)?.record
  const role = assignmentOf(plan.body, node)?.role
  if (record === undefined || role === undefined) return []
  const [disk, blocker] = [diskClassOf(record), serverBlocker(record.facts)]
  if (role === 'worker' && blocker !== undefined && !isWitness(record))
    return [`It cannot be a server: ${blocker}.`]
  if (disk === 'fast') return []
  return [
    role === 'worker'
      ? `Its disk ${diskTexts[disk]}, so nodes with better disks are preferred as servers.`
      : `Its disk ${diskTexts[disk]}. That counts only when a server is chosen, and never takes the role away.`,
  ]
}
