import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { OverlayIntent } from '../../core/overlay/intent.ts'
import { replaceFileSync } from '../../system/files.ts'
import { version } from '../../version.ts'

/**
 * The overlay's last intent, saved so that packets flow again before the next agent has read its plan. A different
 * version ignores it, because its intents may differ.
 */
export class LastIntent {
  readonly #path: string | undefined
  #text = ''

  /** @param path in a directory that is empty after a boot; undefined: nothing is kept */
  constructor(path: string | undefined) {
    this.#path = path
  }

  read(): OverlayIntent | undefined {
    if (this.#path === undefined) return undefined
    try {
      const kept = JSON.parse(readFileSync(this.#path, 'utf8')) as { version: string; intent: OverlayIntent }
      return kept.version === version ? kept.intent : undefined
    } catch {
      // There is none, or the machine lost its power while it was written.
      return undefined
    }
  }

  /** Never throws: without it, the next start only takes longer. */
  keep(intent: OverlayIntent): void {
    if (this.#path === undefined) return
    const text = JSON.stringify({ version, intent })
    if (text === this.#text) return
    try {
      replaceFileSync(this.#path, (part) => writeFileSync(part, text, { mode: 0o600 }))
      this.#text = text
    } catch {
      rmSync(this.#path, { force: true })
    }
  }
}
