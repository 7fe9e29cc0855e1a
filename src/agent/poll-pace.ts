import { unitAlive } from '../core/k3s/decision.ts'
import type { K3sObservation } from '../core/k3s/types.ts'
import type { PlanHeader } from '../core/model/plan.ts'

/** While servers join, each waits for what the others see of etcd. */
const joiningMs = 1_000
/** On a machine whose next step the others wait for. */
const awaitedMs = 200

/** A slow machine rests at least this many times as long as a poll takes it. */
const restFactor = 4
const restMsMax = 60_000
/** The quickest of so many polls shows the machine's speed. The others may have waited for k3s, which costs nothing. */
const durationsMax = 16

/** Chooses the pauses between polls of k3s. */
export class PollPace {
  #durationsMs: readonly number[] = []

  /** Takes the duration of a poll, and returns the shortest pause that this machine can afford. */
  restMs(tookMs: number): number {
    this.#durationsMs = [...this.#durationsMs, tookMs].slice(-durationsMax)
    return Math.min(restFactor * Math.min(...this.#durationsMs), restMsMax)
  }
}

/** The longest pause that keeps no other node waiting. */
export function urgentMs(header: PlanHeader | undefined, observation: K3sObservation): number {
  const isGranted = header?.phase === 'granted'
  if (!isGranted && header?.openChange?.kind !== 'add') return Number.POSITIVE_INFINITY
  const isServer = unitAlive(observation) && !observation.runsAgent
  // An initial server whose etcd serves and whose API starts is left in peace.
  const isAwaited = isGranted ? observation.ready || observation.members === undefined : !observation.ready
  return isServer && isAwaited ? awaitedMs : joiningMs
}
