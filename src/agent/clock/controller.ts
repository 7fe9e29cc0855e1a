import type { Logger } from '../../components/index.ts'
import type { TimeChoice } from '../../core/model/time-choice.ts'
import { chooseTime, isBinding, isSameTime } from '../../core/model/time-choice.ts'
import type { ClockExchange, WallClock } from '../../core/model/time-ports.ts'
import { errorText } from '../../errors/index.ts'
import type { ClockState } from './conditions.ts'
import { offsetText, sourceTexts } from './conditions.ts'
import type { TimeMemory } from './memory.ts'
import { OwnClock } from './own-clock.ts'
import type { ClockPeers } from './survey.ts'
import { surveyClocks } from './survey.ts'

/** How long a node waits for the clocks of others, from the moment it has a plan. */
const waitMsMax = 60_000
const tickMs = 1_000
/** Between two rounds while the node waits for answers, while its clock differs, and otherwise. */
const roundMs = { waiting: 0, differs: 5_000, idle: 30_000 }
/** A clock that something else has stepped is left alone for this long: a person may be setting one server after another. */
const holdMs = 120_000
/** A machine without a battery loses this much at a power cut. Certificates begin an hour early, which must cover it. */
const rememberMs = 600_000

/** What `ClockController` needs. */
export interface ClockControllerInit {
  readonly wall: WallClock
  readonly exchange: ClockExchange
  readonly memory: TimeMemory
  /** Whether the configuration lets this node set its clock. */
  readonly maySet: boolean
  /** Undefined while there is no plan. */
  readonly peers: () => ClockPeers | undefined
  /** Milliseconds of a monotonic clock. */
  readonly now: () => number
  readonly logger: Pick<Logger, 'warn' | 'debug'>
}

/** Compares this machine's clock with those of the other nodes, and steps it if it is wrong. */
export class ClockController {
  readonly #init: ClockControllerInit
  readonly #own: OwnClock
  #state: ClockState = { kind: 'no-plan' }
  #timer: NodeJS.Timeout | undefined
  #ticking: Promise<void> | undefined
  #isStopped = false
  #waitsUntil: number | undefined
  #holdsUntil = 0
  #roundAt = 0
  #remembersAt = 0
  #heldSince: number | undefined

  constructor(init: ClockControllerInit) {
    this.#init = init
    this.#own = new OwnClock(init.wall, init.now, init.memory.found)
    init.exchange.serve(() => {
      this.#noticeStep()
      return this.#own.report()
    })
  }

  /** The result of the last comparison. */
  get state(): ClockState {
    this.#noticeStep()
    return this.#state
  }

  /** Since when a start of k3s has waited in `beforeK3s`; undefined if none does. */
  get holdsK3sSince(): number | undefined {
    return this.#heldSince
  }

  start(): void {
    this.#timer = setInterval(() => void this.#tick(), tickMs)
  }

  stop(): void {
    this.#isStopped = true
    clearInterval(this.#timer)
  }

  /**
   * Resolves when k3s may start, which is a minute after the first plan at the latest. A clock that seems right does not
   * wait, except for one round at the node's very first start. Returns false if the agent is stopping.
   */
  async beforeK3s(): Promise<boolean> {
    const { maySet, memory, now } = this.#init
    if (!maySet) return true
    this.#waitsUntil ??= now() + waitMsMax
    const isFirst = memory.found === undefined && this.#state.kind === 'no-plan'
    if (isFirst || !this.#own.seemsRight) await this.#tick()
    while (!this.#isStopped && now() < this.#waitsUntil && this.#isInDoubt()) {
      this.#heldSince ??= now()
      await new Promise((resolve) => setTimeout(resolve, tickMs / 10))
    }
    this.#heldSince = undefined
    return !this.#isStopped
  }

  #isInDoubt(): boolean {
    const state = this.#state
    if (state.kind === 'agreed') return false
    if (state.kind === 'differs') return state.why === 'held' || state.why === 'unconfirmed'
    return !this.#own.seemsRight
  }

  #noticeStep(): void {
    if (!this.#own.noticeStep()) return
    this.#holdsUntil = this.#own.report().quality === 'kept' ? this.#init.now() + holdMs : 0
    this.#roundAt = 0
    this.#remembersAt = 0
    if (this.#state.kind !== 'no-plan') this.#state = { kind: 'stepped' }
  }

  #tick(): Promise<void> {
    this.#ticking ??= this.#compareIfDue()
      .catch((error: unknown) => this.#init.logger.warn({ reason: 'Clock' }, errorText(error)))
      .finally(() => (this.#ticking = undefined))
    return this.#ticking
  }

  async #compareIfDue(): Promise<void> {
    const { now, exchange, wall } = this.#init
    this.#noticeStep()
    const peers = now() < this.#roundAt ? undefined : this.#init.peers()
    if (peers === undefined) return
    this.#waitsUntil ??= now() + waitMsMax
    const round = await surveyClocks(peers, { exchange, own: () => this.#own.report(), now })
    this.#noticeStep()
    if (this.#isStopped) return
    const survey = { ...round, builtAtMs: wall.builtAtMs }
    const choice = chooseTime(survey)
    const isWaiting = now() < this.#waitsUntil
    const isFinal = round.isComplete || !isWaiting
    const binds = choice !== undefined && isBinding(choice, this.#own.report().quality, survey, isFinal)
    const heard = { have: round.voters.length, of: round.voterCount }
    const offsetMs = wall.nowMs() - (choice?.timeMs ?? 0)
    if (choice === undefined) this.#state = { kind: heard.have === 0 ? 'unheard' : 'implausible', ...heard }
    else if (binds) this.#state = await this.#follow(choice, offsetMs)
    else if (isSameTime(offsetMs, 0)) this.#state = { kind: 'unheard', ...heard }
    else this.#state = { kind: 'differs', source: choice.source, offsetMs, why: 'unconfirmed' }
    const { kind } = this.#state
    const pace = kind !== 'agreed' && isWaiting ? 'waiting' : kind === 'differs' ? 'differs' : 'idle'
    this.#roundAt = now() + roundMs[pace]
  }

  /** @param offsetMs how far this clock is ahead of the choice */
  async #follow(choice: TimeChoice, offsetMs: number): Promise<ClockState> {
    const { wall, maySet, now, logger } = this.#init
    const { source } = choice
    if (!isSameTime(offsetMs, 0)) {
      const differs = { kind: 'differs', source, offsetMs } as const
      if (wall.isSynchronised()) return { ...differs, why: 'synchronised' }
      if (!maySet) return { ...differs, why: 'disabled' }
      if (now() < this.#holdsUntil && source !== 'ntp') return { ...differs, why: 'held' }
      try {
        await this.#own.step(-offsetMs)
      } catch (error) {
        return { ...differs, why: 'failed', detail: errorText(error) }
      }
      logger.warn(
        { reason: 'ClockSet' },
        `set the clock: it was ${offsetText(offsetMs)} ${sourceTexts[source]}`,
      )
      this.#remembersAt = 0
    }
    const remembered = this.#own.agree(choice)
    if (now() >= this.#remembersAt) {
      this.#remembersAt = now() + rememberMs
      // Not awaited: a slow disk must not delay k3s. A full one has its own condition.
      this.#init.memory
        .save(remembered)
        .catch((error: unknown) => logger.debug({ reason: 'Clock' }, errorText(error)))
    }
    return { kind: 'agreed', source }
  }
}
