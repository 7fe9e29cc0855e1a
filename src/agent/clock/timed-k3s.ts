import type { Logger } from '../../components/index.ts'
import { unitAlive } from '../../core/k3s/decision.ts'
import type { K3sObservation, K3sStep, K3sStepResult } from '../../core/k3s/types.ts'
import type { Waiting } from '../../core/model/condition.ts'
import type { DateFindings, DateRepair } from '../../core/model/time-ports.ts'
import { replaceable } from '../../core/model/time-ports.ts'
import type { Distribution } from '../../core/ports.ts'
import type { ConditionDraft } from '../../core/status/condition-log.ts'
import { waitFor } from '../../core/status/condition-log.ts'
import { errorText } from '../../errors/index.ts'
import { certificatesValid, clockAgreed } from './conditions.ts'
import type { ClockController } from './controller.ts'

/** How often the certificates are read, and an invalid serving certificate is retried. */
const inspectMs = 10_000
/** If a restart has not helped, the next one waits this long, and twice as long each time. */
const backoffMs = { first: 120_000, max: 3_600_000 }
/** A clock this close to the agreed time judges certificates well enough: they begin an hour early. */
const usableOffsetMs = 1_800_000

/** What `TimedK3s` needs. */
export interface TimedK3sInit {
  readonly distribution: Distribution
  readonly repair: DateRepair
  readonly clock: Pick<ClockController, 'state' | 'beforeK3s' | 'holdsK3sSince'>
  readonly wallMs: () => number
  /** Milliseconds of a monotonic clock. */
  readonly now: () => number
  readonly logger: Pick<Logger, 'warn'>
}

/**
 * Makes k3s follow the agreed time. A start waits for it. If certificates or tokens do not fit it, the core is told that
 * the certificates end, and restarts k3s as it does for a renewal: one node at a time where k3s still works.
 */
export class TimedK3s {
  readonly #init: TimedK3sInit
  #findings: DateFindings = { certificates: [], hasJumped: false }
  #inspectsAt = 0
  #starts = 0
  #restartsFrom = 0
  #failedRepairs = 0
  #lastError = ''

  constructor(init: TimedK3sInit) {
    this.#init = init
  }

  /** `ClockAgreed` and `CertificatesValid`. */
  get conditions(): readonly ConditionDraft[] {
    const { clock, wallMs } = this.#init
    return [clockAgreed(clock.state), certificatesValid(this.#findings, wallMs(), this.#isClockUsable())]
  }

  get waiting(): readonly Waiting[] {
    const since = this.#init.clock.holdsK3sSince
    const message = 'Waiting for the nodes to agree on the time before starting k3s, for a minute at most.'
    return since === undefined ? [] : [{ ...waitFor('clock', message), since }]
  }

  distribution(): Distribution {
    const { distribution } = this.#init
    return {
      run: (step) => this.#run(step),
      observe: () => this.#observe(),
      kubeconfig: (serverUrl) => distribution.kubeconfig(serverUrl),
      version: () => distribution.version(),
    }
  }

  async #run(step: K3sStep): Promise<K3sStepResult> {
    const { distribution, clock, now } = this.#init
    if (step.kind !== 'start') return distribution.run(step)
    if (!(await clock.beforeK3s()))
      return { kind: 'failed', step: step.kind, detail: 'the agent is stopping' }
    const isRepair = step.restart && this.#invalid().length > 0
    const result = await distribution.run(step)
    if (isRepair)
      this.#restartsFrom = now() + Math.min(backoffMs.first * 2 ** this.#failedRepairs++, backoffMs.max)
    // What was found before the start must not cause another one.
    this.#starts += 1
    this.#findings = {
      certificates: this.#findings.certificates.filter(({ kind }) => kind === 'authority'),
      hasJumped: false,
    }
    this.#inspectsAt = 0
    return result
  }

  async #observe(): Promise<K3sObservation> {
    const { distribution, now } = this.#init
    const observation = await distribution.observe()
    if (now() >= this.#inspectsAt) await this.#inspect(observation)
    if (!this.#isClockUsable() || observation.certificatesEnd === 'now') return observation
    // The serving certificate needs no restart, but only a running API server can replace it.
    const needsRestart = this.#invalid().some(({ kind }) => kind === 'leaf')
    const { hasJumped } = this.#findings
    if (!hasJumped && (!needsRestart || now() < this.#restartsFrom)) return observation
    return { ...observation, certificatesEnd: needsRestart && !observation.ready ? 'now' : 'soon' }
  }

  async #inspect(observation: K3sObservation): Promise<void> {
    const { apiAnswers, ready, configured } = observation
    const { repair, now, logger } = this.#init
    this.#inspectsAt = now() + inspectMs
    try {
      const starts = this.#starts
      const { certificates, hasJumped } = await repair.inspect()
      if (starts !== this.#starts) return
      this.#findings = { certificates, hasJumped: hasJumped && unitAlive(observation) }
      const invalid = this.#invalid()
      if (ready && invalid.length === 0) this.#failedRepairs = 0
      // Without our files, this k3s is not muster's.
      const mayRenew = apiAnswers && configured !== '' && this.#isClockUsable()
      if (mayRenew && invalid.some(({ kind }) => kind === 'serving') && (await repair.renewServingSecret()))
        logger.warn(
          { reason: 'CertificateRenewed' },
          'replaced the invalid certificate in the Secret k3s-serving',
        )
      this.#lastError = ''
    } catch (error) {
      const message = `cannot check or renew the certificates of k3s: ${errorText(error)}`
      if (message !== this.#lastError) logger.warn({ reason: 'Certificates' }, message)
      this.#lastError = message
    }
  }

  #invalid(): DateFindings['certificates'] {
    return replaceable(this.#findings.certificates, this.#init.wallMs())
  }

  /** Whether nothing says that the clock is wrong. Otherwise it is the clock that needs repair, not k3s. */
  #isClockUsable(): boolean {
    const { state } = this.#init.clock
    if (state.kind === 'differs') return Math.abs(state.offsetMs) < usableOffsetMs
    return state.kind === 'agreed' || state.kind === 'unheard'
  }
}
