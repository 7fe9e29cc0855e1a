import { readlink, rename, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import type { RunProgram } from '../../core/ports.ts'
import { exists, namesIn, syncPath, writeDurably } from '../../system/files.ts'

/** Marks the directory of a version that is completely on the disk. */
const markName = 'muster-synced'
/** Ends the name of a version that is being deleted. */
const goneEnding = '.gone'
/** The disk may be slow, because it stores the images of many pods at the same time. */
const syncTimeoutMs = 600_000

/**
 * The versions of itself that k3s unpacked, one directory each. k3s never syncs or deletes them, and later checks only
 * that the directory exists: after a power loss it may lack its contents, and k3s never starts again.
 */
export class UnpackedVersions {
  readonly #directory: string
  readonly #exec: RunProgram
  #isTidy = false
  #isKept = false

  constructor(data: string, exec: RunProgram) {
    this.#directory = join(data, 'data')
    this.#exec = exec
  }

  /**
   * At the first call, deletes every version that may be incomplete, and all but the last two. k3s unpacks again what
   * it needs. Only call this while nothing of k3s runs, containers included.
   */
  async tidy(): Promise<void> {
    if (this.#isTidy) return
    this.#isTidy = true
    // If the current version is incomplete, all are deleted: k3s makes the links in `cni` only when it unpacks.
    const linked = (await this.#isWhole('current'))
      ? await Promise.all(['current', 'previous'].map((name) => this.#versionAt(name)))
      : []
    for (const name of await namesIn(this.#directory)) {
      const version = join(this.#directory, name)
      const isGone = name.endsWith(goneEnding)
      if (!isGone && !/^[0-9a-f]{64}(-tmp)?$/.test(name)) continue
      if (linked.includes(name) && (await this.#isWhole(name))) continue
      const gone = isGone ? version : `${version}.${Date.now()}${goneEnding}`
      // Renamed first, and durably: half a version must not look like a whole one.
      if (!isGone) await rename(version, gone)
      await syncPath(this.#directory)
      // A version that cannot be deleted takes up space, but k3s can start.
      await rm(gone, { recursive: true }).catch(() => undefined)
    }
  }

  /** Call this when k3s is ready. Makes its version durable in the background; otherwise it would be unpacked again. */
  keep(): void {
    if (this.#isKept) return
    this.#isKept = true
    void this.#markCurrent().catch(() => undefined)
  }

  async #markCurrent(): Promise<void> {
    const current = join(this.#directory, 'current')
    if (!(await exists(current)) || (await this.#isWhole('current'))) return
    const { exitCode } = await this.#exec(['sync', '-f', current], { timeoutMs: syncTimeoutMs })
    if (exitCode === 0) await writeDurably(join(current, markName), '', 0o644)
  }

  #isWhole(name: string): Promise<boolean> {
    return exists(join(this.#directory, name, markName))
  }

  async #versionAt(link: string): Promise<string> {
    return basename(await readlink(join(this.#directory, link)).catch(() => ''))
  }
}
