import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { BackupFiles, StoredBackup } from '../../../components/backups.ts'
import type { Logger } from '../../../components/index.ts'
import type { ShownTrial } from '../../../core/backups/shown.ts'
import { faultText, shownTrialCodec } from '../../../core/backups/shown.ts'
import { ownState, text } from '../../../core/model/codec.ts'
import type { Distribution } from '../../../core/ports.ts'
import { readIfThere, writeDurably } from '../../../system/files.ts'
import { causeOf } from './sealer.ts'

export interface TrialsInit {
  readonly files: Pick<BackupFiles, 'store' | 'unpack'>
  readonly distribution: Pick<Distribution, 'rehearse'>
  readonly logger: Logger
}

/** A trial needs the snapshot, and the database that is restored from it. */
const snapshotCopies = 3

const storedCodec = ownState({ clusterId: text(64), trial: shownTrialCodec })

/** Restores a backup on trial, from the sealed file, and remembers the outcome across restarts. */
export class Trials {
  readonly #init: TrialsInit
  #last: { readonly clusterId: string; readonly trial: ShownTrial } | undefined

  constructor(init: TrialsInit) {
    this.#init = init
  }

  lastOf(clusterId: string): ShownTrial | undefined {
    return this.#last?.clusterId === clusterId ? this.#last.trial : undefined
  }

  async load(): Promise<void> {
    this.#last = await readIfThere(this.#path)
      .then((stored) => storedCodec.read(JSON.parse(stored ?? ''), ''))
      .catch(() => undefined)
  }

  /** Does nothing if the distribution cannot restore on trial. */
  async run(backup: StoredBackup, fileKey: Uint8Array): Promise<void> {
    const { distribution, logger } = this.#init
    if (distribution.rehearse === undefined) return
    const fault = await this.#restore(backup, fileKey).then(
      () => '',
      (error: unknown) => faultText(causeOf(error)),
    )
    const name = `the trial restore of backup ${backup.id.slice(0, 12)}`
    if (fault === '') logger.info({ reason: 'TrialPassed' }, `${name} passed`)
    else logger.error({ reason: 'TrialFailed' }, `${name} failed: ${fault}`)
    const { clusterId, epoch, elapsedSeconds } = backup.manifest
    this.#last = { clusterId, trial: { epoch, elapsedSeconds, fault } }
    await writeDurably(this.#path, JSON.stringify(this.#last), 0o600)
  }

  async #restore(backup: StoredBackup, fileKey: Uint8Array): Promise<void> {
    const { files, distribution } = this.#init
    if ((await files.store.spareBytes()) < snapshotCopies * backup.manifest.snapshotBytes)
      throw new Error('the disk has no room for it')
    const path = files.store.scratchPath()
    try {
      await distribution.rehearse?.(path, await files.unpack(backup, fileKey, path))
    } finally {
      await rm(path, { force: true })
    }
  }

  get #path(): string {
    return join(this.#init.files.store.directory, 'trial.json')
  }
}
