import { callRoute } from '../api/call.ts'
import type { StatusResource } from '../api/resources.ts'
import type { Waiting } from '../core/model/condition.ts'
import { isReady } from '../core/model/readiness.ts'
import { type AgentState, agentState, socketOf } from './hosts.ts'
import type { Location } from './places.ts'
import { type LabState, locationOf } from './state.ts'

/** What is known of one host from outside: the state of its agent, and what the agent reports. */
export interface HostObservation {
  readonly name: string
  readonly agent: AgentState
  /** Undefined while the agent does not answer. */
  readonly status: StatusResource | undefined
  /** Only in a lab with places. */
  readonly location?: Location
}

/** State that a lab should reach. */
export type LabGoal = 'chartered' | 'active' | 'ready'

/** Whether a goal is reached; if not, what is missing, host by host. */
export interface GoalReport {
  readonly reached: boolean
  /** Why the goal can never be reached, for example two clusters; empty if it still can. */
  readonly failure: string
  readonly lacking: readonly string[]
}

/** Observes all hosts in parallel. Waits at most `timeoutMs` for an agent that does not answer. */
export function observeHosts(state: LabState, timeoutMs = 3_000): Promise<HostObservation[]> {
  return Promise.all(
    state.hosts.map(async (host) => {
      const agent = agentState(state, host)
      const status =
        agent === 'running'
          ? await callRoute(socketOf(host), 'GET /v1/status', undefined, {
              timeoutMs,
            }).catch(() => undefined)
          : undefined
      const location = locationOf(state, host.name)
      return { name: host.name, agent, status, ...(location === undefined ? {} : { location }) }
    }),
  )
}

/** Judges a lab by what its agents report. (Tests check etcd and pings instead.) */
export function judgeGoal(goal: LabGoal, hosts: readonly HostObservation[]): GoalReport {
  const report = judgeStatuses(
    goal,
    hosts.map(({ name, status, ...host }) => ({
      name,
      status,
      situation: situationOf({ name, status, ...host }),
    })),
  )
  if (report.failure === '' && hosts.length > 0 && hosts.every((host) => host.agent === 'stopped')) {
    return { reached: false, failure: 'every agent has exited', lacking: hosts.map(({ name }) => name) }
  }
  return report
}

/** Judges by what agents report, wherever they run. `situation`: what a node that has not reached the goal is doing. */
export function judgeStatuses(
  goal: LabGoal,
  nodes: readonly {
    readonly name: string
    readonly status: StatusResource | undefined
    readonly situation: string
  }[],
): GoalReport {
  const clusters = [...new Set(nodes.map((node) => node.status?.plan?.clusterId).filter(Boolean))]
  if (clusters.length > 1) {
    return { reached: false, failure: `there are ${clusters.length} clusters`, lacking: [] }
  }
  const lacking = nodes
    .filter((node) => !hasReached(goal, node.status))
    .map((node) => `${node.name}: ${node.situation}`)
  return { reached: nodes.length > 0 && lacking.length === 0, failure: '', lacking }
}

/** What a host is waiting for or, if nothing, what it is doing, in one line. */
export function situationOf(host: HostObservation): string {
  if (host.agent === 'off') return 'powered off'
  if (host.agent === 'stopped') return `agent stopped: see \`lab logs ${host.name}\``
  if (host.agent !== 'running') return `agent ${host.agent}`
  return host.status === undefined ? 'waiting for the agent to respond' : situationOfStatus(host.status)
}

/** What an agent is waiting for or, if nothing, what it is doing. */
export function situationOfStatus(status: StatusResource): string {
  const waiting = status.waiting[0]
  return waiting === undefined ? status.note : `waiting for ${describeWaiting(waiting)}`
}

/** Values of `Waiting.for` that are protocol terms, as people read them. */
const waitLabels: Readonly<Record<string, string>> = {
  charter: 'the initial plan',
  grant: 'the choice of servers',
  initialiser: 'the first server',
  'first servers': 'servers',
  founders: 'the bootstrap voters',
  'roll-out': 'the rollout',
}

/** `votes 1/3 (missing h2, h4)`, or `the first server (h2)` if there is only one thing to wait for. */
function describeWaiting(waiting: Waiting): string {
  const label = waitLabels[waiting.for] ?? waiting.for
  // Names in a lab are unique, so `NAME (ID)` needs no id. `2 unknown` adds nothing to the count.
  const missing = waiting.missing
    .filter((name) => !/^\d+ unknown$/.test(name))
    .map((name) => name.replace(/ \(\S+\)$/, ''))
    .join(', ')
  if (waiting.need <= 1) return missing === '' ? label : `${label} (${missing})`
  return `${label} ${waiting.have}/${waiting.need}${missing === '' ? '' : ` (missing ${missing})`}`
}

function hasReached(goal: LabGoal, status: StatusResource | undefined): boolean {
  const plan = status?.plan
  if (status === undefined || plan === undefined || plan === null || status.assignment === null) return false
  switch (goal) {
    case 'chartered':
      return true
    case 'active':
      return plan.phase === 'active'
    case 'ready':
      return plan.phase === 'active' && isReady(status.conditions)
  }
}

export interface AwaitOptions<Observation> {
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
  /** Called after each round of observations. */
  readonly onPoll?: (seen: readonly Observation[], elapsedMs: number) => void
}
