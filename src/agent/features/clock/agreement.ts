import type { ClockReport, TimeChoice } from '../../../core/model/time-choice.ts'
import { chooseTime, isBinding, isSameTime } from '../../../core/model/time-choice.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { ClockState } from './conditions.ts'
import type { ReadableClock, RememberedTime } from './own-clock.ts'
import { OwnClock } from './own-clock.ts'
import type { ClockPeers, ClockRound } from './survey.ts'

/** How long a node waits for the clocks of others, from the moment it has a plan. */
const waitMsMax = 60_000
/** Between two rounds while the node waits for answers, while its clock differs, and otherwise. */
const roundMs = { waiting: 0, differs: 5_000, idle: 30_000 }
/** A clock that something else has stepped is left alone for this long: a person may be setting one server after another. */
const holdMs = 120_000
/** A machine without a battery loses this much at a power cut. Certificates begin an hour early, which must cover it. */
const rememberMs = 600_000

export interface TimeAgreementInit extends Uses<'now'> {
  readonly wall: ReadableClock
  /** What the last run left. */
  readonly remembered: RememberedTime | undefined
  /** Must not block. */
  readonly remember: (time: RememberedTime) => void
  /** Whether the configuration lets this node set its clock. */
  readonly maySet: boolean
  /** Undefined while there is no plan. */
  readonly peers: () => ClockPeers | undefined
}

/** The clock must be set back by `offsetMs`. */
export interface ClockStep {
  readonly choice: TimeChoice
  readonly offsetMs: number
}

/**
 * Decides when this node compares its clock, whether it steps it, and how long k3s waits for that. It does no I/O, so
 * the simulator runs it too.
 */
export class TimeAgreement {
  readonly #init: TimeAgreementInit
  readonly #own: OwnClock
  #state: ClockState = { kind: 'no-plan' }
  #waitsUntil: number | undefined
  #holdsUntil = 0
  #roundAt = 0
  #remembersAt = 0

  constructor(init: TimeAgreementInit) {
    this.#init = init
    this.#own = new OwnClock(init.wall, init.now, init.remembered)
  }

  /** The result of the last comparison. */
  get state(): ClockState {
    this.#noticeStep()
    return this.#state
  }

  report(): ClockReport {
    this.#noticeStep()
    return this.#own.report()
  }

  /** Call this before k3s starts. Returns whether a round comes first: at the node's very first start, or in doubt. */
  announceK3s(): boolean {
    const { maySet, remembered, now } = this.#init
    if (!maySet) return false
    this.#waitsUntil ??= now() + waitMsMax
    return (remembered === undefined && this.#state.kind === 'no-plan') || !this.#own.seemsRight
  }

  /** Whether k3s must still wait, which it does for a minute after the first plan at most. */
  get holdsK3s(): boolean {
    const state = this.#state
    if (!this.#init.maySet || !this.#isWaiting || state.kind === 'agreed') return false
    if (state.kind === 'differs') return state.why === 'held' || state.why === 'unconfirmed'
    return !this.#own.seemsRight
  }

  /** The nodes of the plan, if a round is due. */
  beginRound(): ClockPeers | undefined {
    const { now, peers } = this.#init
    this.#noticeStep()
    const due = now() < this.#roundAt ? undefined : peers()
    if (due !== undefined) this.#waitsUntil ??= now() + waitMsMax
    return due
  }

  /** If this returns a step, make it and call `stepped`. */
  endRound(round: ClockRound): ClockStep | undefined {
    const { wall } = this.#init
    const { quality } = this.report()
    const survey = { ...round, builtAtMs: wall.builtAtMs }
    const choice = chooseTime(survey)
    const heard = { have: round.voters.length, of: round.voterCount }
    if (choice === undefined)
      return this.#end({ kind: heard.have === 0 ? 'unheard' : 'implausible', ...heard })
    const binds = isBinding(choice, quality, survey, round.isComplete || !this.#isWaiting)
    const offsetMs = wall.nowMs() - choice.timeMs
    if (isSameTime(offsetMs, 0)) return binds ? this.#agree(choice) : this.#end({ kind: 'unheard', ...heard })
    const why = binds ? this.#obstacle(choice) : 'unconfirmed'
    if (why !== undefined) return this.#end({ kind: 'differs', source: choice.source, offsetMs, why })
    this.#own.beginStep()
    return { choice, offsetMs }
  }

  /** @param failure why the clock could not be set */
  stepped({ choice, offsetMs }: ClockStep, failure?: string): void {
    this.#own.endStep(failure === undefined)
    if (failure !== undefined)
      return this.#end({ kind: 'differs', source: choice.source, offsetMs, why: 'failed', detail: failure })
    this.#remembersAt = 0
    this.#agree(choice)
  }

  get #isWaiting(): boolean {
    return this.#init.now() < (this.#waitsUntil ?? 0)
  }

  #obstacle({ source }: TimeChoice): 'synchronised' | 'disabled' | 'held' | undefined {
    const { wall, maySet, now } = this.#init
    if (wall.isSynchronised()) return 'synchronised'
    if (!maySet) return 'disabled'
    return now() < this.#holdsUntil && source !== 'ntp' ? 'held' : undefined
  }

  #agree(choice: TimeChoice): undefined {
    const { now, remember } = this.#init
    const remembered = this.#own.agree(choice)
    if (now() >= this.#remembersAt) {
      this.#remembersAt = now() + rememberMs
      remember(remembered)
    }
    return this.#end({ kind: 'agreed', source: choice.source })
  }

  #end(state: ClockState): undefined {
    const { kind } = (this.#state = state)
    const pace = kind !== 'agreed' && this.#isWaiting ? 'waiting' : kind === 'differs' ? 'differs' : 'idle'
    this.#roundAt = this.#init.now() + roundMs[pace]
  }

  #noticeStep(): void {
    if (!this.#own.noticeStep()) return
    this.#holdsUntil = this.#own.report().quality === 'kept' ? this.#init.now() + holdMs : 0
    this.#roundAt = 0
    this.#remembersAt = 0
    if (this.#state.kind !== 'no-plan') this.#state = { kind: 'stepped' }
  }
}
