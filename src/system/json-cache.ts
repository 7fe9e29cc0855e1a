import { readFile } from 'node:fs/promises'
import { writeDurably } from './files.ts'

/** A value that should survive a restart, but that its owner can do without: a failing disk is not an error. */
export class JsonCache<Value> {
  readonly #path: string
  #saved = ''

  constructor(path: string) {
    this.#path = path
  }

  async load(): Promise<Value | undefined> {
    try {
      this.#saved = await readFile(this.#path, 'utf8')
      return JSON.parse(this.#saved) as Value
    } catch {
      return undefined
    }
  }

  /** Writes only if the file has another value. */
  async save(value: Value): Promise<void> {
    const text = JSON.stringify(value)
    if (text === this.#saved) return
    this.#saved = await writeDurably(this.#path, text, 0o600).then(
      () => text,
      () => '',
    )
  }
}
