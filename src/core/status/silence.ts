import type { NodeId } from '../model/ids.ts'
import { membersById } from '../model/member.ts'
import type { NodeAssignment } from '../model/plan.ts'
import { type ConditionDraft, draft } from './condition-log.ts'
import { etcdQuorum } from './etcd.ts'
import { lockoutOf } from './lockout.ts'
import {
  are,
  canDecide,
  isIsolated,
  listed,
  lostMajorityHint,
  namesOf,
  otherNodes,
  rebootHint,
  runningHint,
} from './phrases.ts'
import type { StatusInput } from './types.ts'

// Nodes of the plan that are unreachable. A node that is off looks the same as one that is cut off, so the hints never
// suggest anything that would harm a running node.

/** After this long, the operator has probably checked the network and knows whether a node will return. */
const longSilenceMs = 3_600_000

/** Whether all nodes of the plan are reachable. An unreachable worker blocks nothing, but the operator should know. */
export function membersHeard(input: StatusInput): ConditionDraft {
  const { plan, view } = input
  if (plan === undefined)
    return draft('MembersHeard', 'unknown', 'NoPlan', 'The cluster has not been bootstrapped yet.')
  if (isIsolated(input) || lockoutOf(input) !== undefined)
    return draft('MembersHeard', 'unknown', 'Alone', 'This node cannot reach any other node.')
  const members = membersById(view)
  const silent = otherNodes(input).filter(
    ({ nodeId }) => (members.get(nodeId)?.liveness ?? 'dead') === 'dead',
  )
  return silent.length === 0
    ? draft('MembersHeard', 'true', 'AllHeard', 'All nodes are reachable.')
    : draft(
        'MembersHeard',
        'false',
        'Silent',
        `${listed(silent.map(({ name }) => name))} ${are(silent.length)} unreachable.`,
        rebootHint(input, silent) ?? silentHint(input, silent),
      )
}

/** What to do about unreachable nodes. Those whose removal is requested need no further action. */
function silentHint(input: StatusInput, silent: readonly NodeAssignment[]): string {
  const missed = silent.filter(({ nodeId }) => !input.ordered.includes(nodeId))
  // Without etcd quorum, an unreachable server's disk may be needed. Without voter quorum, no node can be removed.
  if (etcdQuorum(input).status === 'false' || !canDecide(input)) return lostMajorityHint(input)
  if (missed.length === 0)
    return silent.some(({ role }) => role === 'control-plane')
      ? 'Removal is requested. A server stays in the plan until another node has replaced it.'
      : 'Removal is requested: waiting for the voters to apply it.'
  const running = runningHint(input, missed)
  if (running !== undefined) return running
  const again = missed.flatMap((one) => {
    const successor = successorOf(input, one, silent)
    return successor === undefined
      ? []
      : [`If ${one.name} was reinstalled as ${successor}, remove the old node with ${removal(one.name)}.`]
  })
  const [it, its] = missed.length === 1 ? ['it', 'it is'] : ['them', 'they are']
  const checkNetwork = `${again.length > 0 ? 'Otherwise check' : 'Check'} that ${its} powered on, then check the cables, switches and firewalls on the way to ${it}.`
  const gone = missed.filter(({ nodeId }) => isLongSilent(input, nodeId))
  const [first] = gone
  const last =
    first === undefined || again.length > 0
      ? []
      : [`If ${first.name} is permanently gone, remove it with ${removal(first.name)}.`]
  return [...again.slice(0, 1), checkNetwork, ...last].join(' ')
}

function removal(name: string): string {
  return `\`muster node remove ${name} --operator-key FILE\``
}

/** The only live node with the hostname of an unreachable one: probably the same machine, reinstalled. */
function successorOf(
  input: StatusInput,
  { nodeId, name }: NodeAssignment,
  silent: readonly NodeAssignment[],
): string | undefined {
  const members = membersById(input.view)
  const hostOf = (id: NodeId): string | undefined => members.get(id)?.record.facts.hostname
  const host = hostOf(nodeId) ?? name
  const namesakes = input.view.members.filter(
    ({ record, liveness }) => liveness === 'alive' && record.facts.hostname === host,
  )
  const [successor] = namesakes
  const isOnly = namesakes.length === 1 && silent.filter((one) => hostOf(one.nodeId) === host).length <= 1
  return successor === undefined || !isOnly ? undefined : namesOf(input)(successor.record.nodeId)
}

function isLongSilent({ view, now }: StatusInput, id: NodeId): boolean {
  const member = membersById(view).get(id)
  return member !== undefined && now - member.since >= longSilenceMs
}
