import { isOnOtherHistory } from '../model/epoch.ts'
import type { NodeId } from '../model/ids.ts'
import { majorityOf } from '../model/majority.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan, NodeAssignment } from '../model/plan.ts'
import { changeOf, newServerOf } from '../model/plan.ts'
import { isReady } from '../planner/context.ts'
import { serversOf, voterOf } from '../planner/evidence.ts'
import { sparesIn } from '../planner/spares.ts'
import { type ConditionDraft, draft } from './condition-log.ts'
import { lockoutOf } from './lockout.ts'
import {
  aliveAmong,
  canDecide,
  counted,
  listed,
  lostMajorityHint,
  namesOf,
  rebootHint,
  spanText,
} from './phrases.ts'
import type { StatusInput } from './types.ts'

/** The servers that count for etcd's quorum: one that is being added does not, before a list shows it as a voter. */
export function votingServers(
  { view }: StatusInput,
  { header, body }: ClusterPlan,
): readonly NodeAssignment[] {
  const servers = serversOf(body.assignments)
  const added = newServerOf(header)
  const joining = servers.find(({ nodeId }) => nodeId === added)
  if (joining === undefined) return servers
  const lists = view.members.filter(
    ({ record }) => record.plan.generation >= header.generation && !isOnOtherHistory(record, header),
  )
  const isVoter = lists.some(({ record }) => voterOf(record.etcd, joining) !== undefined)
  return isVoter ? servers : servers.filter((one) => one !== joining)
}

/**
 * Whether etcd has applied the open change. One that leaves an even number of servers stays open until another joins.
 * Only the leader's planner reports that; the other nodes see it in the servers' member lists.
 */
export function isChangeMade(
  { view, planning }: Pick<StatusInput, 'view' | 'planning'>,
  { header, body }: ClusterPlan,
): boolean {
  if (planning.some(({ code }) => code === 'even-servers')) return true
  const change = changeOf(header)
  if (change === null) return false
  const members = membersById(view)
  const servers = serversOf(body.assignments)
  return servers.some(({ nodeId }) => {
    const { etcd = [] } = members.get(nodeId)?.record ?? {}
    if (change.kind !== 'remove')
      return servers.length % 2 === 0 && servers.every((one) => voterOf(etcd, one) !== undefined)
    return etcd.length > 0 && etcd.every(({ id }) => id !== change.etcdMemberId)
  })
}

/** Whether enough servers are alive for the Kubernetes API. */
export function etcdQuorum(input: StatusInput): ConditionDraft {
  const { plan, k3s } = input
  if (plan === undefined || plan.plan.header.phase !== 'active') {
    return draft('EtcdQuorum', 'unknown', 'NotActive', 'Not checked until the cluster is active.')
  }
  const servers = votingServers(input, plan.plan)
  if (servers.some((one) => one.nodeId === input.self) && k3s !== undefined && k3s.members !== undefined) {
    return draft(
      'EtcdQuorum',
      'true',
      'Listed',
      `etcd is responding and has ${counted(k3s.members.length, 'member')}.`,
    )
  }
  const alive = aliveAmong(
    input,
    servers.map((one) => one.nodeId),
  )
  const absent = servers.filter((one) => !alive.has(one.nodeId)).map((one) => one.name)
  return alive.size > servers.length / 2
    ? draft(
        'EtcdQuorum',
        'true',
        'ServersAlive',
        `${alive.size} of ${counted(servers.length, 'server')} reachable.`,
      )
    : draft(
        'EtcdQuorum',
        'false',
        'NoQuorum',
        `etcd has no quorum: only ${alive.size} of ${servers.length} servers are reachable; unreachable: ${listed(absent)}. The Kubernetes API is unavailable on this node.`,
        lostMajorityHint(input),
      )
}

/**
 * Whether the control plane survives one more loss: only servers whose k3s is ready count. If it is complete but too
 * small for that, nothing is wrong.
 */
export function etcdRedundant(input: StatusInput): ConditionDraft {
  const { plan, self, view } = input
  const quorum = etcdQuorum(input)
  if (plan === undefined || quorum.status !== 'true')
    return draft(
      'EtcdRedundant',
      'unknown',
      quorum.status === 'false' ? 'NoQuorum' : 'NotActive',
      `Not checked ${quorum.status === 'false' ? 'while etcd has no quorum' : 'until the cluster is active'}.`,
    )
  const { header, body } = plan.plan
  const members = membersById(view)
  const servers = votingServers(input, plan.plan)
  // A suspected node usually answers again in a moment.
  const isHere = (id: NodeId): boolean =>
    id === self || ['alive', 'suspect'].includes(members.get(id)?.liveness ?? '')
  const away = servers.filter(({ nodeId }) => !isHere(nodeId) || !isReady(members.get(nodeId)))
  const left = servers.length - away.length
  const spare = left - majorityOf(servers.length)
  if (spare > 0)
    return draft('EtcdRedundant', 'true', 'Spare', `etcd tolerates the loss of ${counted(spare, 'server')}.`)
  // Three servers minus a banned one. Unlike a single server, two are never intended.
  const isOneShort =
    serversOf(body.assignments).length === 2 && servers.length === 2 && body.spec.controlPlane > 2
  if (away.length === 0 && isOneShort && body.assignments.some(({ nodeId }) => nodeId === self)) {
    const hint =
      sparesIn(view, plan.plan).length > 0
        ? 'A worker becomes the third server automatically.'
        : 'Add a node that can be a server: it becomes the third one automatically.'
    return draft(
      'EtcdRedundant',
      'false',
      'TwoServers',
      'etcd has two servers, and loses quorum if either fails.',
      hint,
    )
  }
  if (away.length === 0 || servers.length === 1) {
    const message = `A control plane of ${counted(servers.length, 'server')} cannot tolerate a failure; the spec asks for ${body.spec.controlPlane}.`
    return draft('EtcdRedundant', 'unknown', 'FewServers', message)
  }
  const isOnlyBanned = away.every(({ nodeId }) => input.gater.banned.includes(nodeId))
  const outgoing = away.map(({ nodeId }) => nodeId)
  const promotion =
    sparesIn(view, plan.plan, outgoing).length > 0
      ? 'A worker is promoted automatically'
      : `${isOnlyBanned ? 'Add' : 'Bring the missing servers back, or add'} a node that can be a server: it is promoted automatically`
  const voter = header.voters.includes(self) ? undefined : header.voters.find(isHere)
  const more =
    voter === undefined
      ? ''
      : ` Run \`muster why\` on ${namesOf(input)(voter)} to see what that is waiting for.`
  const when = isOnlyBanned
    ? ''
    : ` once a server has been unreachable for ${spanText(body.spec.timers.deadAfterMs)}`
  // The etcd member of a server that is not ready may still run.
  const risk = spare < 0 ? 'may have no quorum' : 'loses quorum if one more server fails'
  const [first] = away
  const isOnlyUnready = away.every(({ nodeId }) => isHere(nodeId))
  const whyUnready =
    first?.nodeId === self ? '' : `Run \`muster why\` on ${first?.name} to see why its k3s is not ready.`
  return draft(
    'EtcdRedundant',
    'false',
    'NoSpare',
    `etcd ${risk}: ${left} of ${servers.length} servers are healthy; down: ${listed(away.map(({ name }) => name))}.`,
    isOnlyUnready
      ? whyUnready
      : !canDecide(input) || lockoutOf(input) !== undefined
        ? lostMajorityHint(input)
        : (rebootHint(input, away) ?? `${promotion}${when}.${more}`),
  )
}
