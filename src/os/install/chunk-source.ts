import type { InstallerComponents } from '../ports.ts'
import type { Hash } from '../../core/model/ids.ts'
import type { ChunkStore } from '../releases/chunk-store.ts'
import type { OpenedMachine } from './machine-facts.ts'
import { openInstalled } from './machine-facts.ts'
import { chunksOf } from './release-writer.ts'

/** How long the disk stays open after the last chunk. */
const idleMs = 10_000

interface Opened {
  readonly machine: OpenedMachine
  readonly chunks: ChunkStore
}

/** The chunks of a machine that runs, for other machines. */
export class ChunkSource {
  readonly #installer: InstallerComponents
  readonly #root: string
  #opened: Promise<Opened> | undefined
  #readers = 0
  #idle: NodeJS.Timeout | undefined

  constructor(installer: InstallerComponents, root: string) {
    this.#installer = installer
    this.#root = root
  }

  /** Undefined: it is not here. */
  async read(chunk: Hash): Promise<Uint8Array | undefined> {
    clearTimeout(this.#idle)
    this.#readers += 1
    this.#opened ??= this.#open()
    try {
      return await (await this.#opened).chunks.read(chunk)
    } catch (error) {
      // The disk may be another one the next time.
      this.#close()
      throw error
    } finally {
      this.#readers -= 1
      clearTimeout(this.#idle)
      if (this.#readers === 0) this.#idle = setTimeout(() => this.#close(), idleMs).unref()
    }
  }

  async #open(): Promise<Opened> {
    const machine = await openInstalled(this.#installer, this.#root, 'read')
    return { machine, chunks: await chunksOf(machine, this.#root) }
  }

  #close(): void {
    this.#opened?.then(({ machine }) => machine.close()).catch(() => undefined)
    this.#opened = undefined
  }
}
