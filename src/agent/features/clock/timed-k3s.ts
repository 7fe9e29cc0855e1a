import type { Logger } from '../../../components/index.ts'
import type { K3sObservation, K3sStep, K3sStepResult } from '../../../core/k3s/types.ts'
import type { Waiting } from '../../../core/model/condition.ts'
import type { DateRepair } from '../../../core/model/time-ports.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import { waitFor } from '../../../core/status/condition-log.ts'
import { errorText } from '../../../errors/index.ts'
import type { K3sSteps } from '../../local-k3s.ts'
import type { Uses } from '../../runtime/feature.ts'
import { certificatesValid, clockAgreed } from './conditions.ts'
import type { ClockController } from './controller.ts'
import { DateRestarts } from './date-restarts.ts'

/** How often the certificates are read, and an invalid serving certificate is retried. */
const inspectMs = 10_000

export interface TimedK3sInit extends Uses<'now'> {
  readonly repair: DateRepair
  readonly clock: Pick<ClockController, 'state' | 'beforeK3s' | 'holdsK3sSince'>
  readonly wallMs: () => number
  /** Of the newest plan. */
  readonly planHash: () => string
  readonly logger: Pick<Logger, 'warn'>
}

/** Makes k3s follow the agreed time: a start waits for it, and certificates and tokens that do not fit it are replaced. */
export class TimedK3s {
  readonly #init: TimedK3sInit
  readonly #restarts: DateRestarts
  #inspectsAt = 0
  #starts = 0
  #lastError = ''

  constructor(init: TimedK3sInit) {
    this.#init = init
    this.#restarts = new DateRestarts(init)
  }

  /** `ClockAgreed` and `CertificatesValid`. */
  get conditions(): readonly ConditionDraft[] {
    const { clock, wallMs } = this.#init
    const { findings, isClockUsable } = this.#restarts
    return [clockAgreed(clock.state), certificatesValid(findings, wallMs(), isClockUsable)]
  }

  get certificates(): DateRestarts['findings']['certificates'] {
    return this.#restarts.findings.certificates
  }

  get waiting(): readonly Waiting[] {
    const since = this.#init.clock.holdsK3sSince
    const message = 'Waiting for the nodes to agree on the time before starting k3s, for a minute at most.'
    return since === undefined ? [] : [{ ...waitFor('clock', message), since }]
  }

  around(k3s: K3sSteps): K3sSteps {
    return { run: (step) => this.#run(step, k3s), observe: () => this.#observe(k3s) }
  }

  async #run(step: K3sStep, distribution: K3sSteps): Promise<K3sStepResult> {
    const { clock, planHash } = this.#init
    if (step.kind !== 'start') return distribution.run(step)
    const decidedUnder = planHash()
    if (!(await clock.beforeK3s()))
      return { kind: 'failed', step: step.kind, detail: 'the agent is stopping' }
    // The wait can outlast the grant or the epoch. The core decides again.
    if (planHash() !== decidedUnder)
      return {
        kind: 'failed',
        step: step.kind,
        detail: 'the plan changed while k3s waited for the agreed time',
      }
    const isRepair = step.restart && this.#restarts.invalid.length > 0
    const result = await distribution.run(step)
    this.#restarts.started(isRepair)
    this.#starts += 1
    this.#inspectsAt = 0
    return result
  }

  async #observe(distribution: K3sSteps): Promise<K3sObservation> {
    const observation = await distribution.observe()
    if (this.#init.now() >= this.#inspectsAt) await this.#inspect(observation)
    return this.#restarts.judge(observation)
  }

  async #inspect(observation: K3sObservation): Promise<void> {
    const { apiAnswers, configured } = observation
    const { repair, now, logger } = this.#init
    this.#inspectsAt = now() + inspectMs
    try {
      const starts = this.#starts
      const findings = await repair.inspect()
      if (starts !== this.#starts) return
      this.#restarts.found(findings, observation)
      const { invalid, isClockUsable } = this.#restarts
      // Without our files, this k3s is not muster's.
      const mayRenew = apiAnswers && configured !== '' && isClockUsable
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
}
