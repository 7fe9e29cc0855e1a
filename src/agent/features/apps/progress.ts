import type { Versioned } from '../../../apps/ports.ts'
import type { AppRecord } from '../../../apps/record.ts'
import { sameData } from '../../../core/model/same-data.ts'
import type { Uses } from '../../runtime/feature.ts'
import { scrubberOf } from './check.ts'
import type { Coordinator } from './coordinator.ts'
import { clipped } from './wire.ts'

interface ProgressInit extends Uses<'logger'> {
  readonly coordinator: Pick<Coordinator, 'write' | 'announce'>
}

/** A record that this server works on. Saving throws if anyone else has changed it. */
export class Progress {
  readonly #init: ProgressInit
  #stored: Versioned<AppRecord>

  constructor(init: ProgressInit, stored: Versioned<AppRecord>) {
    this.#init = init
    this.#stored = stored
  }

  get record(): AppRecord {
    return this.#stored.value
  }

  async save(change: Partial<AppRecord>): Promise<void> {
    const value = { ...this.record, ...change }
    if (!sameData(value, this.record))
      this.#stored = { value, version: await this.#init.coordinator.write(value, this.#stored.version) }
  }

  /** For every text that comes from Helm or Kubernetes. */
  async scrub(text: string): Promise<string> {
    return clipped((await scrubberOf(this.record))(text))
  }

  async fail(cause: string, change: Partial<AppRecord> = {}): Promise<void> {
    const { name, wanted } = this.record
    const message = await this.scrub(
      `${wanted === null ? `Removing ${name}` : `${name} ${wanted.version}`} failed: ${cause}.`,
    )
    await this.save({ ...change, step: 'failed', message })
    this.#init.logger.warn({ reason: 'AppFailed' }, message)
    await this.#init.coordinator.announce()
  }

  async succeed(change: Partial<AppRecord>): Promise<void> {
    const { name, wanted } = this.record
    await this.save({ ...change, step: wanted === null ? 'removed' : 'running', message: '' })
    this.#init.logger.info(
      { reason: 'AppApplied' },
      wanted === null ? `removed ${name}` : `${name} ${wanted.version} is running`,
    )
    await this.#init.coordinator.announce()
  }
}
