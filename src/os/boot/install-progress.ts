import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ErasableDisk, InstallerStatus } from '../../core/model/installer.ts'
import { installerTextMax } from '../../core/model/installer.ts'
import { hasCode, messageOf, MusterError } from '../../errors/index.ts'
import { systemPaths } from '../model/layout.ts'
import type { InstallProgress } from './console-view.ts'
import { readFacts } from './machine.ts'
import { jsonAt, readIfThere, under, writeWhole } from './rooted-files.ts'

// Three processes of a live system meet in two files. The installer writes its progress. The console and
// `muster machine announce` show it, and write the owner's confirmation.

/** Time between two notes about the bytes of one step. */
const noteEveryMs = 1_000

const confirmationPollMs = 250

/** While it waits, the installer looks at the disks again this often: an empty one may appear. */
const surveyEveryMs = 60_000

/** Writes the progress of an unattended installation to a file. */
export class InstallProgressFile {
  readonly #root: string
  #last: InstallProgress = { title: 'starting', number: 1, of: 1 }
  #notedAt = -noteEveryMs

  constructor(root: string) {
    this.#root = root
  }

  readonly note = (progress: InstallProgress): void => {
    const isNew = progress.number !== this.#last.number
    this.#last = progress
    if (!isNew && performance.now() - this.#notedAt < noteEveryMs) return
    this.#notedAt = performance.now()
    this.#write(progress)
  }

  failed(error: unknown): void {
    this.#write({ ...this.#last, error: messageOf(error), hint: hintFor(error) })
  }

  /** The installer has ended without installing. */
  skipped(reason: string): void {
    const hint = 'Set `install.auto: true` and make the ISO again, or log in and run `muster install`.'
    this.#write({ ...this.#last, error: reason, hint })
  }

  ended(result: string): void {
    this.#write({ ...this.#last, result })
  }

  /** Returns the id of the disk that the owner gives up; undefined after a minute. Throws the signal's reason. */
  async ask(
    reason: string,
    erasable: readonly ErasableDisk[],
    signal: AbortSignal,
  ): Promise<string | undefined> {
    this.#write({ ...this.#last, error: reason, erasable })
    for (let waitedMs = 0; waitedMs < surveyEveryMs; waitedMs += confirmationPollMs) {
      await sleep(confirmationPollMs, undefined, { signal }).catch(() => signal.throwIfAborted())
      const id = readIfThere(this.#root, systemPaths.eraseConfirmed)
      if (id === undefined) continue
      this.#write({ ...this.#last, title: 'verifying the image before anything is erased' })
      rmSync(under(this.#root, systemPaths.eraseConfirmed))
      return id
    }
    return undefined
  }

  #write({ title, number, of, bytes, error, hint, erasable, result }: InstallProgress): void {
    const text = JSON.stringify({ title, number, of, bytes, error, hint, erasable, result })
    writeWhole(this.#root, systemPaths.progress, `${text}\n`, { mode: 0o644 })
  }
}

/** For a person who sees only the screen or the laptop, and has no shell on the machine. */
function hintFor(error: unknown): string {
  if (hasCode(error, 'ERR_DISK_NONE'))
    return "Attach a disk, or select one with `install.disk` and make the ISO again. If a built-in disk is missing, set the firmware's storage mode to AHCI instead of RAID or RST. Retrying every minute."
  if (hasCode(error, 'ERR_CONFIG_INVALID', 'ERR_INSTALL_INCOMPLETE', 'ERR_INSTALL_UNSUPPORTED'))
    return 'Check the configuration with `muster config validate` on your computer, and make the ISO again.'
  if (hasCode(error, 'ERR_ALREADY_INSTALLED')) return 'Remove the install media and reboot.'
  return `${error instanceof MusterError ? `${error.hint} ` : ''}Retrying every minute.`
}

export function readInstallProgress(root: string): InstallProgress | undefined {
  return jsonAt<InstallProgress>(root, systemPaths.progress)
}

/** Lets the installer erase a disk. False unless it is asking about that one. */
export function confirmErasing(root: string, id: string): boolean {
  if (readInstallProgress(root)?.erasable?.some((disk) => disk.id === id) !== true) return false
  writeWhole(root, systemPaths.eraseConfirmed, id, { mode: 0o600 })
  return true
}

export function installerStatus(root: string): InstallerStatus {
  const progress = readInstallProgress(root)
  const status = (state: InstallerStatus['state'], message: string): InstallerStatus => ({
    hostname: readFacts(root).hostname,
    state,
    message: message.slice(0, installerTextMax),
    erasable: progress?.erasable ?? [],
  })
  if (progress === undefined) return status('starting', 'looking for a disk')
  const { error, hint = '', result, number, of, title } = progress
  if (error !== undefined) return status('stopped', `${error.replace(/\.$/, '')}. ${hint}`.trim())
  if (result !== undefined) return status('installed', result)
  return status('installing', of === 1 ? title : `step ${number} of ${of}: ${title}`)
}
