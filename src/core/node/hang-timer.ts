import { unitAlive } from '../k3s/decision.ts'
import type { Hang } from '../k3s/hang.ts'
import type { K3sObservation, K3sUnseen } from '../k3s/types.ts'
import type { Instant } from '../model/ids.ts'
import { sameData } from '../model/same-data.ts'

/** A shorter silence is not reported: a busy machine misses a probe now and then. */
const graceMs = 30_000
/** k3s may be silent for a third of `dead_after`, within these bounds: a restart gets its chance before a replacement. */
const patienceMs = { min: 60_000, max: 600_000 }
/** Each restart doubles the patience, up to this. */
const backoffMsMax = 3_600_000
/** A server announces its restart up to this long before, so that two never take their etcd members down together. */
const announceMs = 60_000
/** A restarted k3s has at least this long to become ready before its server is replaced. */
const startMs = 300_000
/** A k3s that responds may stay unready this long. Each restart doubles it without a limit, so that any start can finish. */
const unreadyMs = 1_800_000
/** Restarts are forgotten once k3s has been healthy for this long. */
const healthyMs = 600_000

/** What the timer needs to know of the cluster. */
export interface HangContext {
  readonly deadAfterMs: number
  /** Nothing outside this machine keeps k3s from becoming ready, as a lost quorum does. */
  readonly couldBeReady: boolean
}

/**
 * Measures how long k3s has hung, and says what is due. It advances only with a poll, so an agent that was suspended
 * never acts on what it saw before.
 */
export class HangTimer {
  #hang: Hang | undefined
  #restarts = 0
  /** When the hang began that led to the first of these restarts. */
  #firstAt: Instant | undefined
  /** k3s has not been healthy since it was restarted for a hang. */
  #isRecovering = false
  /** What all polls have shown since then. */
  #streak: { readonly of: 'silent' | 'unready' | 'waiting' | 'healthy'; readonly since: Instant } | undefined

  /** The same object until it changes. Undefined: k3s does not hang. */
  get hang(): Hang | undefined {
    return this.#hang
  }

  /** Returns whether `hang` has changed. */
  polled(seen: K3sObservation | K3sUnseen, context: HangContext, now: Instant): boolean {
    const hang = this.#judge(seen, context, now)
    if (sameData(hang, this.#hang)) return false
    this.#hang = hang
    return true
  }

  restarted(): void {
    if (this.#streak?.of === 'silent') {
      this.#firstAt ??= this.#streak.since
      this.#isRecovering = true
    }
    this.#restarts += 1
    this.#streak = undefined
  }

  #judge(seen: K3sObservation | K3sUnseen, context: HangContext, now: Instant): Hang | undefined {
    const part = 'unseen' in seen ? (seen.isStuck === true ? 'unseen' : undefined) : seen.hung
    const of = part === undefined ? this.#stateOf(seen, context) : 'silent'
    if (this.#streak?.of !== of) this.#streak = { of, since: now }
    const { since } = this.#streak
    const forMs = now - since
    const { deadAfterMs } = context
    const restarts = this.#restarts
    const restartAfter = (ms: number): Hang['restart'] =>
      forMs >= ms ? 'due' : forMs >= ms - announceMs ? 'soon' : 'later'

    if (part !== undefined) {
      const patience = Math.min(Math.max(deadAfterMs / 3, patienceMs.min), patienceMs.max)
      const isLasting = forMs >= patience && now >= (this.#firstAt ?? since) + deadAfterMs
      // A process that waits for a disk cannot be killed, and its successor would wait too.
      if (part === 'disk' || part === 'unseen')
        return part === 'disk' || isLasting ? { part, restarts, restart: 'never', isLasting } : undefined
      if (forMs < graceMs) return undefined
      const restart = restartAfter(Math.min(patience * 2 ** restarts, backoffMsMax))
      return { part, restarts, restart, isLasting: isLasting && restarts > 0 }
    }
    if (of === 'healthy') {
      this.#isRecovering = false
      if (forMs >= healthyMs) [this.#restarts, this.#firstAt] = [0, undefined]
    }
    if (of !== 'unready') return undefined
    const restart = restartAfter(unreadyMs * 2 ** restarts)
    const isLasting = this.#isRecovering && forMs >= Math.max(startMs, deadAfterMs)
    return restart === 'later' && !isLasting ? undefined : { part: 'unready', restarts, restart, isLasting }
  }

  #stateOf(
    seen: K3sObservation | K3sUnseen,
    { couldBeReady }: HangContext,
  ): 'unready' | 'waiting' | 'healthy' {
    if ('unseen' in seen) return 'waiting'
    if (seen.ready) return 'healthy'
    const isExplained = !unitAlive(seen) || seen.crashLooping || (seen.trouble ?? seen.fullDisk) !== undefined
    return couldBeReady && (this.#isRecovering || !isExplained) ? 'unready' : 'waiting'
  }
}
