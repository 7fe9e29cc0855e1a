import type { Instant, NodeId } from '../../../core/model/ids.ts'
import type { Entry } from './entry.ts'

// Puts the events of all nodes on one clock: the monotonic clock of the node that merges them. Wall clocks may be years
// apart, so they count only where nothing better is known.
//
//   a start that is still running   its age is exact: the node says what its monotonic clock shows now
//   an earlier start                by its wall clock, corrected by how wrong that is now, unless plans that it shares
//                                   with placed starts, or the node's next start, show that this cannot be right

/** The events of one node. */
export interface EventSource {
  readonly nodeId: NodeId
  readonly name: string
  /** Oldest first. */
  readonly entries: readonly Entry[]
  /** For each of its starts that has responded: the instant, on the merging clock, at which its monotonic clock was 0. */
  readonly origins: ReadonlyMap<string, Instant>
  /** What its wall clock showed at instant 0 of the merging clock, judged by its last response. */
  readonly zeroMs: number
}

/** An entry on the merging clock. */
export interface Placed {
  readonly source: EventSource
  readonly entry: Entry
  readonly at: Instant
  readonly isEstimated: boolean
}

/** A wall clock that is this close to a shared plan was right. A node may get a plan a little late. */
const toleranceMs = 60_000

/** A plan that arrives this soon after a start or a reconnect may be old. */
const catchUpMs = 15_000

const returnCodes: ReadonlySet<string> = new Set([
  'AgentStarted',
  'AgentRecovered',
  'Reconnected',
  'NodeReachable',
])

/** No agent restarts faster. */
const restartMs = 1_000

/** Places every entry, none later than `now`. The first source is trusted most. */
export function placeEntries(sources: readonly EventSource[], now: Instant): readonly Placed[] {
  const placed: Placed[] = []
  /** When each plan was first seen. */
  const plans = new Map<string, Instant>()
  const place = (
    source: EventSource,
    entries: readonly Entry[],
    origin: Instant,
    isEstimated: boolean,
  ): void => {
    for (const entry of entries)
      placed.push({ source, entry, at: Math.min(now, origin + entry.at), isEstimated })
    for (const { key, at } of anchorsOf(entries)) if (!plans.has(key)) plans.set(key, origin + at)
  }
  const runs = sources.map((source) => ({ source, runs: [...Map.groupBy(source.entries, ({ run }) => run)] }))
  for (const { source, runs: own } of runs) {
    for (const [run, entries] of own) {
      const origin = source.origins.get(run)
      if (origin !== undefined) place(source, entries, origin, false)
    }
  }
  for (const { source, runs: own } of runs) {
    let nextStart = now
    for (const [run, entries] of own.toReversed()) {
      let origin = source.origins.get(run)
      if (origin === undefined) {
        const last = entries.at(-1)!
        const byClock = last.timeMs - last.at - source.zeroMs
        const byPlans = anchorsOf(entries).flatMap(({ key, at }) =>
          plans.has(key) ? plans.get(key)! - at : [],
        )
        const isRight =
          byPlans.length === 0 || byPlans.some((other) => Math.abs(other - byClock) < toleranceMs)
        const latest = nextStart - Math.max(...entries.map(({ at }) => at))
        const best = isRight ? byClock : byPlans.toSorted((a, b) => a - b)[byPlans.length >> 1]!
        origin = best <= latest ? best : latest - restartMs
        place(source, entries, origin, origin !== byClock)
      }
      nextStart = origin + Math.min(...entries.map(({ at }) => at))
    }
  }
  return placed
}

/** The plans that a start got at the same moment as the other nodes. */
function anchorsOf(entries: readonly Entry[]): readonly Entry[] {
  const returns = entries.filter(({ code, generation }) => generation >= 0 && returnCodes.has(code))
  return entries.filter(
    ({ base, generation, at }) =>
      base === generation - 1 && base >= -1 && !returns.some((one) => Math.abs(at - one.at) < catchUpMs),
  )
}
