import type { ClockReport, TimeChoice } from '../../../core/model/time-choice.ts'
import { clockToleranceMs, isSameTime } from '../../../core/model/time-choice.ts'
import type { WallClock } from '../../../core/model/time-ports.ts'

const dayMs = 24 * 3_600_000
/** A machine that seems to have been off for longer asks the others before it starts k3s. */
const usualAbsenceMs = 30 * dayMs

/** The last time that this node agreed on, and how good its clock was then. */
export type RememberedTime = Pick<ClockReport, 'timeMs' | 'quality'>

/** A wall clock that is only read. */
export type ReadableClock = Omit<WallClock, 'set'>

/** This machine's clock, and what the node knows about its quality. */
export class OwnClock {
  readonly #wall: ReadableClock
  readonly #now: () => number
  #remembered: RememberedTime | undefined
  /** The wall clock minus the monotonic clock, as last seen. */
  #originMs: number
  /** Defined while the time is lost: it is at least this plus the monotonic clock. */
  #estimateOriginMs: number | undefined
  #isConfirmed = false

  #isStepping = false

  /**
   * The remembered time is a lower bound only if NTP confirmed it, or if the machine has nothing better. Otherwise a clock
   * that is earlier may have been corrected while the machine was off.
   * @param now the monotonic clock
   */
  constructor(wall: ReadableClock, now: () => number, remembered: RememberedTime | undefined) {
    this.#wall = wall
    this.#now = now
    this.#remembered = remembered
    const timeMs = wall.nowMs()
    this.#originMs = timeMs - now()
    const aheadMs = timeMs - (remembered?.timeMs ?? 0)
    const isBehindNtp = remembered?.quality === 'synchronised' && aheadMs < -clockToleranceMs
    const isOwnEstimate = remembered?.quality === 'estimated' && aheadMs >= 0 && aheadMs < dayMs
    if (timeMs < wall.builtAtMs || !wall.isBatteryBacked() || isBehindNtp || isOwnEstimate) this.#loseTime()
  }

  /** What this node reports. A machine that lost the time reports its estimate, also before its clock shows that. */
  report(): ClockReport {
    const timeMs = this.#wall.nowMs()
    if (this.#wall.isSynchronised()) return { timeMs, quality: 'synchronised', isConfirmed: true }
    if (this.#estimateOriginMs === undefined)
      return { timeMs, quality: 'kept', isConfirmed: this.#isConfirmed }
    return { timeMs: this.#estimateOriginMs + this.#now(), quality: 'estimated', isConfirmed: false }
  }

  /** Whether nothing suggests that the clock is wrong. */
  get seemsRight(): boolean {
    const { timeMs, quality } = this.report()
    const aheadMs = timeMs - (this.#remembered?.timeMs ?? timeMs)
    const isUsual = aheadMs >= -clockToleranceMs && aheadMs < usualAbsenceMs
    return quality === 'synchronised' || (quality === 'kept' && isUsual)
  }

  /** Returns whether something else has stepped the clock since the last call. */
  noticeStep(): boolean {
    if (this.#isStepping) return false
    const timeMs = this.#wall.nowMs()
    const beforeMs = this.#originMs
    this.#originMs = timeMs - this.#now()
    const hasStepped = !isSameTime(beforeMs, this.#originMs)
    if (hasStepped) this.#isConfirmed = false
    if (hasStepped || this.#wall.isSynchronised()) this.#estimateOriginMs = undefined
    if (hasStepped && timeMs < this.#wall.builtAtMs) this.#loseTime()
    return hasStepped
  }

  /** Until `endStep`, a step is this node's own. */
  beginStep(): void {
    this.#isStepping = true
  }

  endStep(isSet: boolean): void {
    this.#isStepping = false
    if (isSet) this.#originMs = this.#wall.nowMs() - this.#now()
  }

  /** Call this when the clock shows the chosen time. Returns what to remember. */
  agree({ source, isCertain }: TimeChoice): RememberedTime {
    this.#isConfirmed ||= isCertain
    // Agreeing with an estimate does not make a clock better, or worse.
    const isEstimate = source === 'estimate'
    this.#estimateOriginMs = isEstimate && this.#estimateOriginMs !== undefined ? this.#originMs : undefined
    const { quality } = this.report()
    this.#remembered = { timeMs: this.#wall.nowMs(), quality }
    return this.#remembered
  }

  #loseTime(): void {
    const { builtAtMs } = this.#wall
    this.#estimateOriginMs =
      Math.max(this.#wall.nowMs(), builtAtMs, this.#remembered?.timeMs ?? 0) - this.#now()
  }
}
