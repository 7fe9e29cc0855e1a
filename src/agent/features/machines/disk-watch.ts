import type { DiskHealth, DiskProbe } from '../../../core/model/machine-ports.ts'
import type { DiskClass } from '../../../core/model/shown-machine.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import type { JsonCache } from '../../../system/json-cache.ts'
import type { Time } from '../../../system/time.ts'
import type { Controller, NextPass } from '../../runtime/controller.ts'

/** etcd warns above the first, and misses its heartbeats above the second. */
const [slowMs, unfitMs] = [10, 100]

/** The best of so many probes counts, because a first boot or a backup keeps any disk busy. */
const probesKept = 5
const [firstProbesMs, probeEveryMs] = [15_000, 360_000]

const wornPercent = 90

/** A disk counts as failing for this long after its last new media error. */
const errorsCountMs = 7 * 86_400_000

export function classOf(syncMs: number, isCard: boolean): DiskClass {
  if (syncMs > unfitMs) return 'unfit'
  return syncMs > slowMs || isCard ? 'slow' : 'fast'
}

export interface DiskMemory {
  /** The best time ever, in whole milliseconds. */
  readonly bestMs?: number
  /** By serial number: the count of media errors, and when it last grew. */
  readonly errors?: Readonly<Record<string, { readonly count: number; readonly grewAt: number }>>
}

export interface DiskWatchInit {
  readonly probe: DiskProbe
  readonly memory: Pick<JsonCache<DiskMemory>, 'load' | 'save'>
  readonly time: Pick<Time, 'wallMs'>
  readonly runsEtcd: () => boolean
  readonly onClass: (disk: DiskClass) => void
}

/** Measures how fast this node's disk is, and asks its disks how they are. */
export class DiskWatch {
  readonly controllers: readonly Controller[] = [
    { name: 'disk-speed', everyMs: firstProbesMs, pausesFirst: true, reconcile: () => this.measure() },
    { name: 'disk-health', everyMs: 3_600_000, reconcile: () => this.examine() },
  ]
  readonly #init: DiskWatchInit
  #times: readonly number[]
  #health: readonly DiskHealth[] = []
  #memory: DiskMemory | undefined

  constructor(init: DiskWatchInit) {
    this.#init = init
    this.#times = init.probe.firstSyncMs === undefined ? [] : [init.probe.firstSyncMs]
  }

  async measure(): Promise<NextPass> {
    const ms = await this.#init.probe.syncMs()
    if (ms === undefined) return { afterMs: probeEveryMs }
    this.#times = [...this.#times, ms].slice(-probesKept)
    await this.#remember(({ bestMs = Infinity }) => ({ bestMs: Math.min(bestMs, Math.ceil(this.#syncMs)) }))
    return { afterMs: this.#times.length < probesKept ? firstProbesMs : probeEveryMs }
  }

  async examine(): Promise<void> {
    const found = await this.#init.probe.health()
    // A disk that sleeps is as it was.
    this.#health = [
      ...found,
      ...this.#health.filter(({ device }) => !found.some((one) => one.device === device)),
    ]
    await this.#remember(({ errors }) => {
      const now = found.map(({ serial, mediaErrors: count }) => {
        const { count: before = count, grewAt = 0 } = errors?.[serial] ?? {}
        return [serial, { count, grewAt: count > before ? this.#init.time.wallMs() : grewAt }] as const
      })
      return { errors: { ...errors, ...Object.fromEntries(now) } }
    })
  }

  /** Why the volumes should be backed up now; empty if there is no reason. */
  get alarm(): string {
    const reasons = this.conditions('').flatMap(({ status, reason }) => (status === 'false' ? reason : []))
    return reasons.filter((reason) => reason !== 'Worn').join()
  }

  /** @param machine a sentence that helps to find it, with a leading space */
  conditions(machine: string): readonly ConditionDraft[] {
    return [this.#speed(machine), this.#verdict(machine)].filter((each) => each !== undefined)
  }

  get #syncMs(): number {
    return this.#times.length === 0 ? 0 : Math.min(...this.#times)
  }

  async #remember(change: (before: DiskMemory) => DiskMemory): Promise<void> {
    const { memory, probe, onClass } = this.#init
    const loaded = this.#memory ?? (await memory.load()) ?? {}
    this.#memory = { ...(this.#memory ?? loaded), ...change(this.#memory ?? loaded) }
    onClass(
      this.#health.some((disk) => this.#faultOf(disk)) ? 'failing' : classOf(this.#syncMs, probe.isCard),
    )
    await memory.save(this.#memory)
  }

  #faultOf({ isFailing, serial }: DiskHealth): string | undefined {
    if (isFailing) return 'reports that it is failing'
    const { count, grewAt = 0 } = this.#memory?.errors?.[serial] ?? {}
    return grewAt > 0 && this.#init.time.wallMs() - grewAt < errorsCountMs
      ? `has new media errors (${count} in all)`
      : undefined
  }

  #speed(machine: string): ConditionDraft | undefined {
    const ms = this.#syncMs
    if (this.#times.length < probesKept || ms <= slowMs) return undefined
    const measured = `A synced write to the disk takes ${Math.round(ms)} ms`
    const replace = 'Give it an SSD, or replace the machine after `muster node leave`.'
    // One near the limit must not raise an alarm whenever it crosses it.
    if (ms > 5 * Math.max(slowMs / 2, this.#memory?.bestMs ?? ms))
      return draft(
        'DiskFast',
        'false',
        'BecameSlow',
        `${measured}, and once took ${this.#memory?.bestMs} ms.${machine}`,
        'Look for a pod that keeps it busy, and for errors in `journalctl -k`. Otherwise replace the disk.',
      )
    if (ms > unfitMs) return draft('DiskFast', 'false', 'TooSlow', `${measured}.${machine}`, replace)
    if (this.#init.runsEtcd())
      return draft(
        'DiskFast',
        'false',
        'SlowServer',
        `${measured}, and etcd needs under ${slowMs} ms.${machine}`,
        replace,
      )
    return draft('DiskFast', 'true', 'EnoughForWorker', `${measured}, which is enough for a worker.`)
  }

  #verdict(machine: string): ConditionDraft | undefined {
    if (this.#health.length === 0) return undefined
    const nameOf = ({ device, model, serial }: DiskHealth): string =>
      `The disk ${device} (${model}, serial number ${serial})`
    const hint = 'Run `muster node leave` for this node, which moves its volumes, and replace the disk.'
    const failing = this.#health.find((disk) => this.#faultOf(disk))
    if (failing !== undefined)
      return draft(
        'DiskHealthy',
        'false',
        'Failing',
        `${nameOf(failing)} ${this.#faultOf(failing)}.${machine}`,
        hint,
      )
    const worn = this.#health.find(({ percentUsed }) => percentUsed >= wornPercent)
    if (worn === undefined) return draft('DiskHealthy', 'true', 'Healthy', 'No disk reports a fault.')
    const message = `${nameOf(worn)} has used ${worn.percentUsed} % of its rated writes.${machine}`
    return draft('DiskHealthy', 'false', 'Worn', message, 'Plan its replacement.')
  }
}
