import type { WallClock } from '../../../core/model/time-ports.ts'
import { errorText } from '../../../errors/index.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { ClockStep, TimeAgreementInit } from './agreement.ts'
import { TimeAgreement } from './agreement.ts'
import type { ClockState } from './conditions.ts'
import { offsetText, sourceTexts } from './conditions.ts'
import { askedBy, roundOf } from './survey.ts'

/** What `ClockController` needs. */
interface ClockControllerInit extends TimeAgreementInit, Uses<'clocks' | 'time' | 'signal' | 'logger'> {
  readonly wall: WallClock
}

/** Reads the clocks of the other nodes and sets this machine's, as `TimeAgreement` decides. */
export class ClockController implements Controller {
  readonly name = 'clock'
  readonly everyMs = 1_000
  readonly pausesFirst = true
  readonly failure = { reason: 'Clock' }
  readonly #init: ClockControllerInit
  readonly #agreement: TimeAgreement
  #comparing: Promise<void> | undefined
  #heldSince: number | undefined

  constructor(init: ClockControllerInit) {
    this.#init = init
    this.#agreement = new TimeAgreement(init)
    init.clocks.serve(() => this.#agreement.report())
  }

  /** The result of the last comparison. */
  get state(): ClockState {
    return this.#agreement.state
  }

  /** Since when a start of k3s has waited in `beforeK3s`; undefined if none does. */
  get holdsK3sSince(): number | undefined {
    return this.#heldSince
  }

  /**
   * Resolves when k3s may start, which is a minute after the first plan at the latest. A clock that seems right does not
   * wait, except for one round at the node's very first start. Returns false if the agent is stopping.
   */
  async beforeK3s(): Promise<boolean> {
    if (this.#agreement.announceK3s()) await this.reconcile().catch(() => undefined)
    while (!this.#init.signal.aborted && this.#agreement.holdsK3s) {
      this.#heldSince ??= this.#init.now()
      await this.#init.time.sleep(this.everyMs / 10)
    }
    this.#heldSince = undefined
    return !this.#init.signal.aborted
  }

  reconcile(): Promise<void> {
    return (this.#comparing ??= this.#compareIfDue().finally(() => (this.#comparing = undefined)))
  }

  async #compareIfDue(): Promise<void> {
    const { now, clocks } = this.#init
    const agreement = this.#agreement
    const peers = agreement.beginRound()
    if (peers === undefined) return
    const asked = askedBy(peers, agreement.report())
    const answers = await Promise.all(
      asked.map(async (id) => ({ id, answer: await clocks.read(id), at: now() })),
    )
    if (this.#init.signal.aborted) return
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
