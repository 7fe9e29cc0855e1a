import { open, readFile, rename } from 'node:fs/promises'
import { join } from 'node:path'
import type { NodeId } from '../../../core/model/ids.ts'
import { shortId } from '../../../core/model/ids.ts'
import { errorText } from '../../../errors/index.ts'
import { isMissing, syncPath } from '../../../system/files.ts'
import type { Entry } from './entry.ts'
import { entryCodec } from './entry.ts'

/** A file that has reached either limit replaces the older one. A node keeps between one and two files of events. */
export const fileEntriesMax = 500
export const fileBytesMax: number = 256 * 1_024

export interface JournalInit {
  readonly directory: string
  readonly self: NodeId
  /** Called when writes start to fail. */
  readonly onFailure: (detail: string) => void
}

/**
 * A node's own events: one line of JSON each, appended to `events.log`. Nothing waits for a write, and nothing depends on
 * one. Events that cannot be written stay in memory, and are written with the next one. A line that a power cut has torn is
 * skipped.
 */
export class Journal {
  readonly #init: JournalInit
  readonly #path: string
  #entries: Entry[] = []
  #unwritten: Entry[] = []
  #file = { entries: 0, bytes: 0 }
  #writing = Promise.resolve()
  #isFailing = false

  private constructor(init: JournalInit) {
    this.#init = init
    this.#path = join(init.directory, 'events.log')
  }

  /** Never rejects: what cannot be read is left out. */
  static async open(init: JournalInit): Promise<Journal> {
    const journal = new Journal(init)
    for (const path of [`${journal.#path}.1`, journal.#path]) {
      const text = await readFile(path, 'utf8').catch(() => '')
      const lines = text.split('\n').filter((line) => line !== '')
      for (const line of lines) journal.#load(line)
      journal.#file = { entries: lines.length, bytes: Buffer.byteLength(text) }
    }
    return journal
  }

  /** Oldest first. */
  get entries(): readonly Entry[] {
    return this.#entries
  }

  add(content: Omit<Entry, 'sequence'>): void {
    const entry = { ...content, sequence: (this.#entries.at(-1)?.sequence ?? 0) + 1 }
    this.#entries = [...this.#entries.slice(1 - 2 * fileEntriesMax), entry]
    this.#unwritten = [...this.#unwritten.slice(1 - fileEntriesMax), entry]
    void this.flush()
  }

  /** Resolves when everything is on disk, or has failed. */
  flush(): Promise<void> {
    return (this.#writing = this.#writing.then(() => this.#writeAll()))
  }

  #load(line: string): void {
    try {
      const { node, ...content } = JSON.parse(line) as Record<string, unknown>
      const entry = entryCodec.read(content, '')
      // A machine with a new identity is another node. A failed write may have been repeated.
      const isNew = entry.sequence > (this.#entries.at(-1)?.sequence ?? 0)
      if (node === shortId(this.#init.self) && isNew) this.#entries.push(entry)
    } catch {
      // Its sequence number is missing, which shows as a gap.
    }
  }

  async #writeAll(): Promise<void> {
    try {
      while (this.#unwritten.length > 0) await this.#writeSome()
      this.#isFailing = false
    } catch (error) {
      if (!this.#isFailing) this.#init.onFailure(errorText(error))
      this.#isFailing = true
    }
  }

  async #writeSome(): Promise<void> {
    if (this.#file.entries >= fileEntriesMax || this.#file.bytes >= fileBytesMax) {
      await rename(this.#path, `${this.#path}.1`).catch((error: unknown) => {
        if (!isMissing(error)) throw error
      })
      this.#file = { entries: 0, bytes: 0 }
    }
    // The file may end in the middle of a line.
    let text = '\n'
    const batch: Entry[] = []
    for (const entry of this.#unwritten.slice(0, fileEntriesMax - this.#file.entries)) {
      text += `${JSON.stringify({ node: shortId(this.#init.self), ...entry })}\n`
      batch.push(entry)
      if (this.#file.bytes + text.length >= fileBytesMax) break
    }
    await using file = await open(this.#path, 'a', 0o600)
    const { size } = await file.stat()
    try {
      await file.appendFile(text)
      await file.datasync()
    } catch (error) {
      await file.truncate(size).catch(() => undefined)
      throw error
    }
    this.#file = { entries: this.#file.entries + batch.length, bytes: size + Buffer.byteLength(text) }
    this.#unwritten = this.#unwritten.filter((entry) => !batch.includes(entry))
    if (size === 0) await syncPath(this.#init.directory)
  }
}
