// Which time the nodes of a cluster agree on. It serves certificates and people: no safety rule reads it.
import { majorityOf } from './majority.ts'

/**
 * How much a clock is worth. `synchronised`: by NTP. `kept`: it ran while the machine was off, or was set by a person or
 * from such a clock. `estimated`: the machine lost the time, and only knows that it is this late at least.
 */
export const clockQualities = ['synchronised', 'kept', 'estimated'] as const
export type ClockQuality = (typeof clockQualities)[number]

/** What a node reports about its clock. */
export interface ClockReport {
  /** Milliseconds since 1970. */
  readonly timeMs: number
  readonly quality: ClockQuality
  /** Whether NTP or a majority of the voters has confirmed this clock since it last jumped. */
  readonly isConfirmed: boolean
}

/** The clocks that a node has read, its own included, all for the same moment. */
export interface ClockSurvey {
  readonly voters: readonly ClockReport[]
  /** Nodes that are not voters. */
  readonly workers: readonly ClockReport[]
  /** How many voters the plan has. */
  readonly voterCount: number
  /** When this software was built. */
  readonly builtAtMs: number
}

/** The time that follows from a survey. */
export interface TimeChoice {
  readonly timeMs: number
  readonly source: 'ntp' | 'voters' | 'workers' | 'estimate'
  /** Whether it comes from NTP, or a majority of all voters shows it: more answers are not worth waiting for. */
  readonly isCertain: boolean
}

/** Clocks this close count as equal. Far above the error of a reading, and far below what certificates notice. */
export const clockToleranceMs = 5_000

/** A clock this far after the build is taken for broken. Following it would use up the life of the CAs. */
export const plausibleYears = 20
const plausibleMs = plausibleYears * 365 * 24 * 3_600_000

export function isSameTime(oneMs: number, otherMs: number): boolean {
  return Math.abs(oneMs - otherMs) <= clockToleranceMs
}

/**
 * Chooses the time from the best clocks there are: voters with NTP, several workers with NTP, voters that kept the time,
 * workers that kept it, and last the latest estimate. So one worker counts only if no voter knows the time, and then
 * only forwards. Undefined if no clock is plausible.
 */
export function chooseTime(survey: ClockSurvey): TimeChoice | undefined {
  const { builtAtMs, voterCount } = survey
  const isPlausible = ({ timeMs }: ClockReport): boolean =>
    timeMs >= builtAtMs && timeMs <= builtAtMs + plausibleMs
  const voters = survey.voters.filter(isPlausible)
  const workers = survey.workers.filter(isPlausible)
  const synchronisedMs =
    median(ofQuality(voters, 'synchronised')) ?? sharedTime(ofQuality(workers, 'synchronised'))
  if (synchronisedMs !== undefined) return { timeMs: synchronisedMs, source: 'ntp', isCertain: true }
  const kept = ofQuality(voters, 'kept')
  const keptMs = median(kept)
  if (keptMs !== undefined) {
    const isCertain = countAt(kept, keptMs) >= majorityOf(voterCount)
    return { timeMs: keptMs, source: 'voters', isCertain }
  }
  const estimates = voters.length > 0 ? voters : ofQuality(workers, 'estimated')
  const estimateMs = Math.max(...estimates.map(({ timeMs }) => timeMs))
  // A worker's claim to be confirmed cannot be checked, and must not break a tie.
  const knowing = workers.flatMap((one) =>
    one.quality === 'estimated' ? [] : { ...one, isConfirmed: false },
  )
  const workersMs = median(knowing)
  if (workersMs !== undefined && workersMs >= estimateMs - clockToleranceMs)
    return { timeMs: Math.max(workersMs, estimateMs), source: 'workers', isCertain: false }
  return estimates.length === 0 ? undefined : { timeMs: estimateMs, source: 'estimate', isCertain: false }
}

/**
 * Whether a node may act on a choice. It waits for missing answers unless the choice is certain, and a clock that kept
 * the time never follows a minority of the voters.
 * @param isFinal all nodes that were asked have answered, or the wait for them is over
 */
export function isBinding(
  choice: TimeChoice,
  own: ClockQuality,
  { voters, voterCount }: ClockSurvey,
  isFinal: boolean,
): boolean {
  return choice.isCertain || (isFinal && (own === 'estimated' || voters.length >= majorityOf(voterCount)))
}

function ofQuality(clocks: readonly ClockReport[], quality: ClockQuality): readonly ClockReport[] {
  return clocks.filter((clock) => clock.quality === quality)
}

function countAt(clocks: readonly ClockReport[], timeMs: number): number {
  return clocks.filter((clock) => isSameTime(clock.timeMs, timeMs)).length
}

/**
 * Of two in the middle, the confirmed one wins, so that a returning node does not move a running cluster. Otherwise the
 * earlier one: a clock that is far behind is already left out as implausible.
 */
function median(clocks: readonly ClockReport[]): number | undefined {
  const sorted = clocks.toSorted(
    (a, b) => a.timeMs - b.timeMs || Number(a.isConfirmed) - Number(b.isConfirmed),
  )
  const earlier = sorted[Math.ceil(sorted.length / 2) - 1]
  const later = sorted[Math.floor(sorted.length / 2)]
  return (later?.isConfirmed === true && earlier?.isConfirmed === false ? later : earlier)?.timeMs
}

/** The time that most of these clocks show, and at least two. */
function sharedTime(clocks: readonly ClockReport[]): number | undefined {
  const timeMs = median(clocks)
  const needed = Math.max(2, majorityOf(clocks.length))
  return timeMs !== undefined && countAt(clocks, timeMs) >= needed ? timeMs : undefined
}
