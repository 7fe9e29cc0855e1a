import { backoffMs } from '../../system/backoff.ts'
import type { NetworkLimits } from './settings.ts'

/**
 * Wait before the next try, in ms: the minimum, doubled `attempts` times, up to the maximum. The wait is spread over
 * its upper half, so that machines that lost each other together do not all dial at once. `unit` is random in [0, 1).
 */
export function redialMs(
  attempts: number,
  limits: Pick<NetworkLimits, 'backoffMinMs' | 'backoffMaxMs'>,
  unit: number,
): number {
  return backoffMs({ firstMs: limits.backoffMinMs, maxMs: limits.backoffMaxMs }, attempts) * (0.5 + unit / 2)
}

interface Target {
  attempts: number
  timer: NodeJS.Timeout | undefined
  dueAtMs: number
  trying: boolean
}

export interface ReconnectorInit {
  readonly limits: NetworkLimits
  /**
   * One attempt; resolves with false if it had to be postponed. Resolving does not mean success: `cancel` signals that.
   */
  readonly attempt: (key: string) => Promise<boolean>
  /** False once the target is no longer needed. It is then dropped. */
  readonly wanted: (key: string) => boolean
}

/**
 * Tries each wanted target with backoff for as long as it is wanted. libp2p's own reconnection gives up
 * after half a minute, which any partition outlasts.
 */
export class Reconnector {
  readonly #init: ReconnectorInit
  readonly #targets = new Map<string, Target>()
  #stopped = false

  constructor(init: ReconnectorInit) {
    this.#init = init
  }

  /** Dials `key` after `delayMs`, unless an earlier attempt is already scheduled. */
  schedule(key: string, delayMs = 0): void {
    if (this.#stopped) return
    const known = this.#targets.get(key)
    if (known === undefined)
      this.#setTimer(key, delayMs, { attempts: 0, timer: undefined, dueAtMs: 0, trying: false })
    else if (!known.trying && performance.now() + delayMs < known.dueAtMs) this.#setTimer(key, delayMs, known)
  }

  /** Like `schedule`, but resets the backoff, because something has changed (rediscovered, link back up). */
  resetAndSchedule(key: string, delayMs = 0): void {
    const known = this.#targets.get(key)
    if (known !== undefined) known.attempts = 0
    this.schedule(key, delayMs)
  }

  /** Stops dialling a target, usually because it is connected. */
  cancel(key: string): void {
    clearTimeout(this.#targets.get(key)?.timer)
    this.#targets.delete(key)
  }

  /** The machine's links changed: every target is tried soon, spread over `spreadMs`. */
  retryAll(spreadMs: number): void {
    for (const key of this.#targets.keys()) this.resetAndSchedule(key, Math.random() * spreadMs)
  }

  /** The targets that are being dialled. */
  keys(): readonly string[] {
    return [...this.#targets.keys()]
  }

  /** Time to the next try, or undefined if none is planned. */
  retryInMs(key: string): number | undefined {
    const target = this.#targets.get(key)
    return target === undefined ? undefined : Math.max(0, target.dueAtMs - performance.now())
  }

  stop(): void {
    this.#stopped = true
    for (const key of [...this.#targets.keys()]) this.cancel(key)
  }

  #setTimer(key: string, delayMs: number, target: Target): void {
    clearTimeout(target.timer)
    target.dueAtMs = performance.now() + delayMs
    target.timer = setTimeout(() => void this.#attempt(key, target), delayMs)
    this.#targets.set(key, target)
  }

  async #attempt(key: string, target: Target): Promise<void> {
    if (!this.#init.wanted(key)) {
      this.#targets.delete(key)
      return
    }
    target.trying = true
    const tried = await this.#init.attempt(key)
    target.trying = false
    if (this.#stopped || this.#targets.get(key) !== target) return
    this.#setTimer(key, redialMs(target.attempts, this.#init.limits, Math.random()), target)
    if (tried) target.attempts++
  }
}
