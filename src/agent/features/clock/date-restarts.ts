import { unitAlive } from '../../../core/k3s/decision.ts'
import type { K3sObservation } from '../../../core/k3s/types.ts'
import type { DateFindings } from '../../../core/model/time-ports.ts'
import { replaceable } from '../../../core/model/time-ports.ts'
import { backoffMs } from '../../../system/backoff.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { ClockState } from './conditions.ts'

/** If a restart has not helped, the next one waits this long, and twice as long each time. */
const retries = { firstMs: 120_000, maxMs: 3_600_000 }
/** A clock this close to the agreed time judges certificates well enough: they begin an hour early. */
const usableOffsetMs = 1_800_000

export interface DateRestartsInit extends Uses<'now'> {
  readonly clock: { readonly state: ClockState }
  readonly wallMs: () => number
}

/**
 * Decides when k3s restarts because certificates or tokens do not fit the agreed time. The core is told that the
 * certificates end, and restarts k3s as it does for a renewal: one node at a time where k3s still works.
 */
export class DateRestarts {
  readonly #init: DateRestartsInit
  #findings: DateFindings = { certificates: [], hasJumped: false }
  #restartsFrom = 0
  #failedRepairs = 0

  constructor(init: DateRestartsInit) {
    this.#init = init
  }

  get findings(): DateFindings {
    return this.#findings
  }

  /** The certificates that a repair replaces. */
  get invalid(): DateFindings['certificates'] {
    return replaceable(this.#findings.certificates, this.#init.wallMs())
  }

  /** Whether nothing says that the clock is wrong. Otherwise it is the clock that needs repair, not k3s. */
  get isClockUsable(): boolean {
    const { state } = this.#init.clock
    if (state.kind === 'differs') return Math.abs(state.offsetMs) < usableOffsetMs
    return state.kind === 'agreed' || state.kind === 'unheard'
  }

  found({ certificates, hasJumped }: DateFindings, observation: K3sObservation): void {
    this.#findings = { certificates, hasJumped: hasJumped && unitAlive(observation) }
    if (observation.ready && this.invalid.length === 0) this.#failedRepairs = 0
  }

  /** @param isRepair k3s was restarted with invalid certificates */
  started(isRepair: boolean): void {
    if (isRepair) this.#restartsFrom = this.#init.now() + backoffMs(retries, this.#failedRepairs++)
    // What was found before the start must not cause another one.
    const certificates = this.#findings.certificates.filter(({ kind }) => kind === 'authority')
    this.#findings = { certificates, hasJumped: false }
  }

  /** The observation that the core gets. */
  judge(observation: K3sObservation): K3sObservation {
    if (!this.isClockUsable || observation.certificatesEnd === 'now') return observation
    // The serving certificate needs no restart, but only a running API server can replace it.
    const needsRestart = this.invalid.some(({ kind }) => kind === 'leaf')
    const isDue = this.#findings.hasJumped || (needsRestart && this.#init.now() >= this.#restartsFrom)
    if (!isDue) return observation
    return { ...observation, certificatesEnd: needsRestart && !observation.ready ? 'now' : 'soon' }
  }
}
