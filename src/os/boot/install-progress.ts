import { systemPaths } from '../model/layout.ts'
import type { InstallProgress } from './console-view.ts'
import { writeWhole } from './rooted-files.ts'

/** Time between two notes about the bytes of one step. */
const noteEveryMs = 1_000

/** Writes the progress of an installation to a file, for the console. */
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

  failed(error: string): void {
    this.#write({ ...this.#last, error })
  }

  ended(result: string): void {
    this.#write({ ...this.#last, result })
  }

  #write({ title, number, of, bytes, error, result }: InstallProgress): void {
    const text = JSON.stringify({ title, number, of, bytes, error, result })
    writeWhole(this.#root, systemPaths.progress, `${text}\n`, { mode: 0o644 })
  }
}
