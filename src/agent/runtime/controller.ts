import type { Logger } from '../../components/index.ts'
import { aborted, type Time } from '../../system/time.ts'

/** A loop of the agent. Its passes never overlap. */
export interface Controller {
  readonly name: string
  /** The pause after a pass, give or take half a second. Left out: only `wakeup` starts the next one. */
  readonly everyMs?: number
  /** The pause also comes before the first pass. */
  readonly pausesFirst?: boolean
  readonly wakeup?: Wakeup
  /** A pass hangs if it makes no progress for this long. Default: ten minutes. */
  readonly hangsAfterMs?: number
  /** How an error is logged. The pass is retried after `everyMs`, or else with backoff. */
  readonly failure?: { readonly reason: string; readonly what?: string; readonly level?: keyof Logger }
  /** Does what is due. It does not throw for what has a condition of its own, such as an API that is down. */
  reconcile(pass: Pass): NextPass | Promise<NextPass>
}

/** Nothing: after the usual pause. */
export type NextPass = void | { readonly afterMs: number } | 'done'

/** For a pass that takes long. */
export interface Pass {
  /** Shows that it does not hang. */
  progress(): void
  /** Ends early at a wakeup, or when the agent stops. It counts as progress. */
  pause(ms: number): Promise<void>
}

/** Ends a controller's pause. A call during a pass is remembered. */
export class Wakeup {
  #due = new AbortController()

  wake(): void {
    this.#due.abort('woken')
  }

  /** For the runtime. It always yields, so that a controller that wakes itself starves no other. */
  async wait(time: Time, ms: number): Promise<void> {
    const { signal } = this.#due
    if (signal.aborted) await time.sleep(0)
    else await (Number.isFinite(ms) ? time.sleep(ms, signal) : aborted(signal))
    if (signal.aborted) this.#due = new AbortController()
  }
}
