import type { Logger } from '../../../components/index.ts'
import type { ClockExchange, WallClock } from '../../../core/model/time-ports.ts'
import { errorText } from '../../../errors/index.ts'
import type { ClockStep, TimeAgreementInit } from './agreement.ts'
import { TimeAgreement } from './agreement.ts'
import type { ClockState } from './conditions.ts'
import { offsetText, sourceTexts } from './conditions.ts'
import type { TimeMemory } from './memory.ts'
import { askedBy, roundOf } from './survey.ts'

const tickMs = 1_000

/** What `ClockController` needs. */
export interface ClockControllerInit extends Pick<TimeAgreementInit, 'maySet' | 'peers' | 'now'> {
  readonly wall: WallClock
  readonly exchange: ClockExchange
  readonly memory: TimeMemory
  readonly logger: Pick<Logger, 'warn' | 'debug'>
}

/** Reads the clocks of the other nodes and sets this machine's, as `TimeAgreement` decides. */
export class ClockController {
  readonly #init: ClockControllerInit
  readonly #agreement: TimeAgreement
  #timer: NodeJS.Timeout | undefined
  #ticking: Promise<void> | undefined
  #isStopped = false
  #heldSince: number | undefined

  constructor(init: ClockControllerInit) {
    const { memory, logger, exchange } = init
    this.#init = init
    this.#agreement = new TimeAgreement({
      ...init,
      remembered: memory.found,
      // A slow disk must not delay k3s. A full one has its own condition.
      remember: (time) =>
        void memory.save(time).catch((error: unknown) => logger.debug({ reason: 'Clock' }, errorText(error))),
    })
    exchange.serve(() => this.#agreement.report())
  }

  /** The result of the last comparison. */
  get state(): ClockState {
    return this.#agreement.state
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
    if (this.#agreement.announceK3s()) await this.#tick()
    while (!this.#isStopped && this.#agreement.holdsK3s) {
      this.#heldSince ??= this.#init.now()
      await new Promise((resolve) => setTimeout(resolve, tickMs / 10))
    }
    this.#heldSince = undefined
    return !this.#isStopped
  }

  #tick(): Promise<void> {
    this.#ticking ??= this.#compareIfDue()
      .catch((error: unknown) => this.#init.logger.warn({ reason: 'Clock' }, errorText(error)))
      .finally(() => (this.#ticking = undefined))
    return this.#ticking
  }

  async #compareIfDue(): Promise<void> {
    const { now, exchange } = this.#init
    const agreement = this.#agreement
    const peers = agreement.beginRound()
    if (peers === undefined) return
    const asked = askedBy(peers, agreement.report())
    const answers = await Promise.all(
      asked.map(async (id) => ({ id, answer: await exchange.read(id), at: now() })),
    )
    if (this.#isStopped) return
    const step = agreement.endRound(roundOf(peers, answers, agreement.report(), now()))
    if (step !== undefined) agreement.stepped(step, await this.#step(step))
  }

  /** Returns why it failed. */
  async #step({ choice, offsetMs }: ClockStep): Promise<string | undefined> {
    const { wall, logger } = this.#init
    try {
      await wall.set(wall.nowMs() - offsetMs)
    } catch (error) {
      return errorText(error)
    }
    logger.warn(
      { reason: 'ClockSet' },
      `set the clock: it was ${offsetText(offsetMs)} ${sourceTexts[choice.source]}`,
    )
    return undefined
  }
}
