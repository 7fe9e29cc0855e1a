import { assignmentOf } from '../model/plan.ts'
import { runsApplications } from '../model/readiness.ts'
import { machinesNeeded, machinesPresent } from './bootstrap-waits.ts'
import type { ConditionLog } from './condition-log.ts'
import { conditionsOf } from './conditions.ts'
import type { NodeStatus, StatusInput, StatusPhase } from './types.ts'
import { waitsOf } from './waiting.ts'
import { missedOrHere } from './phrases.ts'

/** The status of a node at one moment. `log` adds since when conditions hold and waits last. */
export function buildStatus(input: StatusInput, log: ConditionLog): NodeStatus {
  const { plan, self } = input
  const assignment = plan && assignmentOf(plan.plan.body, self)
  const phase = phaseOf(input)
  const conditions = conditionsOf(input)
  const isReady = runsApplications(conditions)
  return {
    phase,
    ready: phase === 'k3s' && isReady && plan?.plan.header.phase === 'active',
    bootstrap: input.bootstrap,
    bootstrapInToken: input.bootstrapInToken,
    plan: plan && { clusterId: plan.plan.header.clusterId, phase: plan.plan.header.phase },
    assignment,
    conditions: log.stamp(conditions, input.now),
    waiting: log.stampWaits(waitsOf(input), input.now),
    members: countMembers(input),
  }
}

/** The first stage that this node has not completed yet. */
export function phaseOf(input: StatusInput): StatusPhase {
  const { plan, self, overlay, k3s } = input
  if (plan === undefined) {
    if (machinesPresent(input) >= machinesNeeded(input)) return 'plan'
    return input.connected.length === 0 ? 'discovery' : 'membership'
  }
  const { header, body } = plan.plan
  if (assignmentOf(body, self) === undefined) return 'plan'
  if (overlay?.up !== true) return 'overlay'
  const mayStart = header.phase === 'active' || header.grant?.team.includes(self) === true
  if (!mayStart) return 'plan'
  return k3s?.installed === true ? 'k3s' : 'install'
}

/** How many machines are in the plan or heard of, without banned ones, and how many of them are alive. */
function countMembers(input: StatusInput): NodeStatus['members'] {
  const present = missedOrHere(input)
  const placed = input.plan?.plan.body.assignments.map(({ nodeId }) => nodeId) ?? []
  const known = new Set([...placed, ...present.map(({ record }) => record.nodeId)])
  for (const id of input.gater.banned) if (id !== input.self) known.delete(id)
  const alive = present.filter(({ record, liveness }) => record.nodeId === input.self || liveness === 'alive')
  return { known: known.size, alive: alive.length }
}
