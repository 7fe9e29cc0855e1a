import type { NodeId } from '../../core/model/ids.ts'
import type { ClockReport, ClockSurvey } from '../../core/model/time-choice.ts'
import type { ClockExchange } from '../../core/model/time-ports.ts'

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

/** Asks the voters for their clocks. A voter without NTP also asks workers, the same ones as the other voters. */
export async function surveyClocks(
  { self, voters, nodes }: ClockPeers,
  {
    exchange,
    own,
    now,
  }: { exchange: Pick<ClockExchange, 'read'>; own: () => ClockReport; now: () => number },
): Promise<ClockRound> {
  const isVoter = voters.includes(self)
  const asksWorkers = isVoter && own().quality !== 'synchronised'
  const workers = asksWorkers ? nodes.filter((id) => !voters.includes(id)).slice(0, askedWorkersMax) : []
  const asked = [...voters, ...workers].filter((id) => id !== self)
  const answers = await Promise.all(
    asked.map(async (id) => ({ id, answer: await exchange.read(id), at: now() })),
  )
  const endedAt = now()
  const clocks = [...answers, { id: self, answer: own(), at: endedAt }].flatMap(({ id, answer, at }) =>
    typeof answer === 'object' ? { id, report: { ...answer, timeMs: answer.timeMs + endedAt - at } } : [],
  )
  return {
    voters: clocks.flatMap(({ id, report }) => (voters.includes(id) ? report : [])),
    workers: clocks.flatMap(({ id, report }) => (voters.includes(id) ? [] : report)),
    voterCount: voters.length,
    isComplete: answers.every(({ answer }) => answer !== undefined),
  }
}
