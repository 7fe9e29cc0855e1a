import { messageOf } from '../../../errors/index.ts'
import { backoffMs } from '../../../system/backoff.ts'
import { askedPauseMs } from '../../../system/refusal.ts'
import { type Controller, Wakeup } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import { clipped } from '../../../api/report-limits.ts'
import type { Peer, Peers } from './peers.ts'
import { requestMs } from './receivers.ts'
import type { Attempt } from './wire.ts'

const retries = { firstMs: 1_000, maxMs: 300_000 }

interface SenderInit extends Uses<'self' | 'time' | 'logger' | 'signal'> {
  readonly target: 'webhook' | 'heartbeat'
  readonly peers: Peers
  /** After a success. */
  readonly pauseMs: number
  readonly isWanted: () => boolean
  readonly send: () => Promise<void>
}

/**
 * Calls one URL when it is this node's turn. That is the node whose last failure is longest ago, so the nodes try one after
 * another, and the one with an uplink keeps the job.
 */
export class Sender implements Controller {
  readonly name: string
  readonly wakeup: Wakeup = new Wakeup()
  attempt: Attempt | null = null
  readonly #init: SenderInit

  constructor(init: SenderInit) {
    this.#init = init
    this.name = `alert-${init.target}`
  }

  /** The latest attempt of any node, with `at` and `nextAt` on this node's clock. */
  get latest(): Attempt | undefined {
    const { peers, target } = this.#init
    return peers.all
      .flatMap(({ state: { [target]: one }, offsetMs }) =>
        one === null ? [] : { ...one, at: one.at + offsetMs, nextAt: one.nextAt + offsetMs },
      )
      .toSorted((a, b) => b.at - a.at)[0]
  }

  async reconcile(): Promise<void> {
    const { time, isWanted, send, pauseMs, logger, signal, target } = this.#init
    const { nextAt = 0, failures = 0, fault = '' } = this.latest ?? {}
    const at = time.now()
    if (at < nextAt || !this.#hasTurn() || !isWanted()) return
    const begun = { at, failedAt: this.attempt?.failedAt ?? null, failures, fault }
    this.attempt = { ...begun, nextAt: at + 2 * requestMs }
    try {
      await send()
      this.attempt = { ...begun, nextAt: at + pauseMs, failures: 0, fault: '' }
    } catch (error) {
      if (signal.aborted) return
      const waitMs = Math.ceil(Math.max(askedPauseMs(error), backoffMs(retries, failures)))
      const text = clipped(`The ${target} has failed: ${messageOf(error)}.`)
      this.attempt = {
        at,
        nextAt: time.now() + waitMs,
        failedAt: time.now(),
        failures: failures + 1,
        fault: text,
      }
      if (failures === 0) logger.warn({ reason: 'AlertNotDelivered' }, text)
    }
  }

  #hasTurn(): boolean {
    const { peers, target, self } = this.#init
    const failedAt = ({ state, offsetMs }: Peer): number =>
      (state[target]?.failedAt ?? Number.NEGATIVE_INFINITY) + offsetMs
    const { active } = peers
    const earliest = Math.min(...active.map(failedAt))
    // Nodes that failed at the same moment must agree, although each sees the other's time a little late.
    return active.find((peer) => failedAt(peer) <= earliest + retries.firstMs / 2)?.nodeId === self
  }
}
