import type { Position } from '../../config/diagnostics.ts'
import { withoutCredentials } from '../../config/index.ts'

const headings = { dropped: 'Dropped', changed: 'Changed', check: 'Check before you install' } as const

interface Note {
  readonly kind: keyof typeof headings
  readonly at: Position | undefined
  readonly line: string
}

/** What the owner must know about a conversion. */
export class Notes {
  readonly #notes: Note[] = []

  add(kind: Note['kind'], at: Position | undefined, subject: string, text: string): void {
    const line = [at?.file && `${at.file}:${at.line}`, subject, text].filter(Boolean).join(': ')
    this.#notes.push({ kind, at, line: `  ${withoutCredentials(line).replaceAll(/\p{Cc}/gu, ' ')}\n` })
  }

  text(): string {
    const sorted = this.#notes.toSorted(
      ({ at: a }, { at: b }) =>
        (a?.file ?? '').localeCompare(b?.file ?? '') || (a?.line ?? 0) - (b?.line ?? 0),
    )
    return Object.entries(headings)
      .map(([kind, heading]) => {
        const lines = new Set(sorted.filter((note) => note.kind === kind).map(({ line }) => line))
        return lines.size === 0 ? '' : `${heading}:\n${[...lines].join('')}\n`
      })
      .join('')
  }
}
