import type { SiteResource } from '../../../api/site-resources.ts'
import type { Time } from '../../../system/time.ts'
import { type Findings, findingsIn, isUrgent } from './findings.ts'
import { isFiring, isWithdrawn } from './log.ts'
import { PlannedReboots } from './planned-reboots.ts'
import type { Alert, Problem } from './wire.ts'

/** Good time cancels bad time at this rate, so a node that keeps crashing is reported although no outage is long. */
export const forgiveness: number = 1 / 4

/** An alert that returns within this time flaps. Each time, its end needs four times as long a calm. */
const flapping = { withinMs: 86_400_000, factor: 4, timesMax: 4 }

/** With the time to notice a dead node and to send, an urgent alert arrives within a minute. */
const urgentMs = 15_000

/** A process that was stalled has seen nothing meanwhile. */
const stepMsMax = 30_000

/** Decides when a problem becomes an alert, and when that ends. It measures on the monotonic clock. */
export class Detector {
  readonly #afterMs: number
  readonly #time: Time
  readonly #badMs = new Map<string, number>()
  readonly #reboots = new PlannedReboots()
  #calmMs = new Map<string, number>()
  #last: { readonly at: number; readonly findings?: Findings | undefined }

  constructor(afterMs: number, time: Time) {
    this.#afterMs = afterMs
    this.#time = time
    this.#last = { at: time.now() }
  }

  /** Returns the alerts that change. @param site undefined while another node watches it */
  observe(alerts: readonly Alert[], site?: SiteResource, minority: Alert['minority'] = ''): readonly Alert[] {
    const excused = this.#reboots.observe(site?.rollout ?? null, this.#time.now())
    const findings = site && findingsIn(site, excused)
    const stepMs = Math.min(stepMsMax, this.#time.now() - this.#last.at)
    this.#count(findings, stepMs)
    const calm = alerts.filter(
      (alert) =>
        isFiring(alert) &&
        findings?.isOver(alert, this.#time.wallMs() - alert.startMs - this.#delayOf(alert)),
    )
    this.#calmMs = new Map(calm.map(({ id }) => [id, (this.#calmMs.get(id) ?? -stepMs) + stepMs]))
    this.#last = { at: this.#time.now(), findings }
    return findings === undefined ? [] : [...this.#fired(alerts, findings, minority), ...this.#ended(calm)]
  }

  #delayOf(problem: Problem): number {
    return isUrgent(problem) ? Math.min(urgentMs, this.#afterMs) : this.#afterMs
  }

  #count(findings: Findings | undefined, stepMs: number): void {
    for (const id of new Set([...this.#badMs.keys(), ...(findings?.problems.keys() ?? [])])) {
      const isBad = findings?.problems.has(id) && this.#last.findings?.problems.has(id)
      const badMs = (this.#badMs.get(id) ?? 0) + (isBad ? stepMs : -forgiveness * stepMs)
      const problem = findings?.problems.get(id)
      if (badMs > 0) this.#badMs.set(id, Math.min(badMs, problem ? this.#delayOf(problem) : badMs))
      else this.#badMs.delete(id)
    }
  }

  #fired(alerts: readonly Alert[], { problems }: Findings, minority: string): readonly Alert[] {
    return [...problems.values()].flatMap((problem) => {
      const delayMs = this.#delayOf(problem)
      const startMs = Math.max(0, Math.round(this.#time.wallMs() - delayMs))
      const before = alerts.find(({ id }) => id === problem.id)
      if (this.#badMs.get(problem.id) !== delayMs || before?.endMs === null) return []
      const flaps =
        before && !isWithdrawn(before) && startMs - before.endMs < flapping.withinMs ? before.flaps + 1 : 0
      const { sequence = 0, delivered = 0 } = before ?? {}
      return { ...problem, sequence: sequence + 1, delivered, startMs, endMs: null, flaps, minority }
    })
  }

  #ended(calm: readonly Alert[]): readonly Alert[] {
    return calm.flatMap((alert) => {
      const calmMs = this.#calmMs.get(alert.id)!
      if (calmMs < (this.#afterMs / 5) * flapping.factor ** Math.min(alert.flaps, flapping.timesMax))
        return []
      const endMs = Math.max(0, Math.round(this.#time.wallMs() - calmMs))
      // The clock may have been set back.
      return { ...alert, sequence: alert.sequence + 1, startMs: Math.min(alert.startMs, endMs), endMs }
    })
  }
}
