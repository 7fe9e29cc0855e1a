import type { NodeId } from '../../../core/model/ids.ts'
import type { ClusterPlan } from '../../../core/model/plan.ts'
import type { ClockReport, ClockSurvey } from '../../../core/model/time-choice.ts'

/** A voter asks only this many workers, so that the traffic does not grow with the square of the site. */
const askedWorkersMax = 8

/** The nodes of the newest plan. */
export interface ClockPeers {
  readonly self: NodeId
  readonly voters: readonly NodeId[]
  readonly nodes: readonly NodeId[]
}

/** The clocks of one round, for the moment at which it ended. */
export interface ClockRound extends Omit<ClockSurvey, 'builtAtMs'> {
  /** Whether every node that was asked has answered. */
  readonly isComplete: boolean
}

/** What a node answered, and when, on the monotonic clock. */
export interface ClockAnswer {
  readonly id: NodeId
  readonly answer: ClockReport | 'unsupported' | undefined
  readonly at: number
}

export function peersIn(plan: ClusterPlan | undefined, self: NodeId): ClockPeers | undefined {
  return (
    plan && { self, voters: plan.header.voters, nodes: plan.body.assignments.map(({ nodeId }) => nodeId) }
  )
}

/** Every node asks the voters. A voter without NTP also asks workers, the same ones as the other voters. */
export function askedBy({ self, voters, nodes }: ClockPeers, own: ClockReport): readonly NodeId[] {
  const asksWorkers = voters.includes(self) && own.quality !== 'synchronised'
  const workers = asksWorkers ? nodes.filter((id) => !voters.includes(id)).slice(0, askedWorkersMax) : []
  return [...voters, ...workers].filter((id) => id !== self)
}

export function roundOf(
  { self, voters }: ClockPeers,
  answers: readonly ClockAnswer[],
  own: ClockReport,
  endedAt: number,
): ClockRound {
  const clocks = [...answers, { id: self, answer: own, at: endedAt }].flatMap(({ id, answer, at }) =>
    typeof answer === 'object' ? { id, report: { ...answer, timeMs: answer.timeMs + endedAt - at } } : [],
  )
  return {
    voters: clocks.flatMap(({ id, report }) => (voters.includes(id) ? report : [])),
    workers: clocks.flatMap(({ id, report }) => (voters.includes(id) ? [] : report)),
    voterCount: voters.length,
    isComplete: answers.every(({ answer }) => answer !== undefined),
  }
}
