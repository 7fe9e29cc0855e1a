import type { NodeId } from '../model/ids.ts'
import type { EtcdMember } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import type { K3sSpec } from '../model/spec.ts'
import type { K3sInput } from './decision.ts'
import { shortName } from './files.ts'
import type { K3sRole } from './types.ts'

const flagsKeys = new WeakMap<K3sSpec, { readonly agent: string; readonly server: string }>()

/** A short key for what k3s reads of the spec in this role when it starts: if it changes, k3s has to restart. */
export function flagsKeyOf(role: K3sRole, spec: K3sSpec, withoutApi = false): string {
  if (withoutApi) return shortName({ witness: flagsKeyOf(role, spec) })
  let keys = flagsKeys.get(spec)
  if (keys === undefined) {
    const { agentArgs, ...rest } = spec
    // The version is no flag: a new one is an upgrade. Servers do not read the arguments of agents.
    keys = { agent: shortName({ agentArgs }), server: shortName({ ...rest, version: '' }) }
    flagsKeys.set(spec, keys)
  }
  return role === 'agent' ? keys.agent : keys.server
}

/** A worker restarts while at most one in this many is starting: from ten others on, a broken one stops nobody. */
const workersPerBusy = 10

/**
 * The nodes that a due restart waits for; empty if this node is next.
 *
 * Servers restart first, one at a time, then workers, each in the order of their ids. So etcd usually has only one
 * member down, and if new flags break the first nodes, the others keep the old ones. The state of others is read from
 * their records under this plan. A halted server needs the operator, so workers do not wait for it, and servers only if
 * etcd cannot tolerate two failures.
 * @param servers the control plane of the plan
 * @param isReady whether k3s on this node is ready
 */
export function restartWaitsFor(
  input: K3sInput,
  servers: readonly NodeId[],
  isReady: boolean,
): readonly NodeId[] {
  const { self, plan, peers, aliveNodes, observation } = input
  const { generation, openChange } = plan.header
  const phaseOf = (id: NodeId): string => {
    const peer = peers.find((one) => one.id === id)
    return peer !== undefined && aliveNodes.includes(id) && peer.generation >= generation ? peer.phase : ''
  }
  const isOver = openChange === null || openChange.node === self || isCarriedOut(plan, observation?.members)
  const changing = isOver ? [] : [openChange.node]
  const others = servers.filter((id) => id !== self)
  const halted = others.filter((id) => phaseOf(id) === 'stopped')
  if (!servers.includes(self)) {
    const workers = plan.body.assignments
      .map(({ nodeId }) => nodeId)
      .filter((id) => id !== self && !servers.includes(id) && aliveNodes.includes(id))
    const before = workers.filter((id) => id < self)
    const busy = before.filter((id) => isBusy(phaseOf(id)))
    return [
      ...others.filter((id) => phaseOf(id) !== 'k3s-ready' && !halted.includes(id)),
      ...(busy.length * workersPerBusy > workers.length ? busy : []),
      ...before.filter((id) => phaseOf(id) === 'k3s-outdated'),
    ]
  }
  const ignored = 2 * (halted.length + 1) < servers.length ? halted : []
  const unwell = others.filter(
    (id) => phaseOf(id) !== 'k3s-ready' && phaseOf(id) !== 'k3s-outdated' && !ignored.includes(id),
  )
  // A server that is down may restart at once: nothing more is lost.
  const earlier = isReady ? others.filter((id) => id < self && phaseOf(id) === 'k3s-outdated') : []
  return [...new Set([...changing, ...unwell, ...earlier])]
}

/** Whether etcd has made the open change. If that leaves an even number of servers, it stays open until the next one. */
function isCarriedOut({ header, body }: ClusterPlan, members: readonly EtcdMember[] = []): boolean {
  const { openChange } = header
  if (openChange === null || members.length === 0) return false
  if (openChange.kind === 'remove') return members.every(({ id }) => id !== openChange.etcdMemberId)
  const address = assignmentOf(body, openChange.node)?.address4
  return members.some((member) => member.address === address && !member.learner)
}

/** Whether k3s is still starting. Nobody waits for a node that has halted (`stopped`). */
function isBusy(phase: string): boolean {
  return ['chartered', 'overlay', 'k3s-starting', 'k3s-joining'].includes(phase)
}
