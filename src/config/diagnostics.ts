import { styleText } from 'node:util'
import { withoutCredentials, withoutSecretsInLine } from './secrets.ts'

/** A place in a configuration file. Lines and columns count from 1. */
export interface Position {
  readonly file: string
  readonly line: number
  readonly column: number
}

/** What a `Rule` finds wrong with a configuration. */
export interface RuleViolation {
  /** Dotted key, or its parts if one of them can contain a dot; empty: the whole configuration. */
  readonly path: string | readonly string[]
  /** Undefined: an error. */
  readonly severity?: 'warning'
  /** What is wrong, worded so that it can follow the key. */
  readonly message: string
  /** What to write instead, or what to do. */
  readonly suggestion?: string | undefined
  /** If the value is the text of a file: the line of that text, from 1. */
  readonly line?: number | undefined
}

/** An error or a warning about a configuration, with its position. */
export interface Diagnostic extends Position {
  readonly severity: 'error' | 'warning'
  /** Dotted key, for example `muster.bootstrap.expect`; empty: the file as a whole. */
  readonly path: string
  readonly message: string
  /** What to write instead, or what to do. */
  readonly suggestion?: string
  /** The line of the file, with secrets hidden. */
  readonly excerpt: string
}

/** Collects diagnostics while a configuration is read. */
export interface Report {
  error(position: Position, path: string, message: string, suggestion?: string): void
  warning(position: Position, path: string, message: string, suggestion?: string): void
  /** An error in a new configuration, and a warning on a machine that has it already. What is read must be safe to use. */
  refuse(position: Position, path: string, message: string, suggestion?: string): void
  /** Hides a text in all excerpts. */
  hide(secret: string): void
  /** All that was reported, in the order of files, lines and columns. */
  finish(): Diagnostic[]
}

interface Entry {
  readonly severity: Diagnostic['severity']
  readonly position: Position
  readonly path: string
  readonly message: string
  readonly suggestion: string | undefined
}

/** Longest line that an excerpt shows whole. */
const excerptColumnsMax = 160

/** How much of a line is searched for secrets: one can begin in the excerpt and end after it. */
const searchedColumnsMax = 4_096

/** `new`: a person can still correct the configuration. `in-use`: a machine has it already, and must boot. */
export type ConfigAge = 'new' | 'in-use'

/** A report over these files (path to text). */
export function createReport(texts: ReadonlyMap<string, string>, age: ConfigAge = 'new'): Report {
  const entries: Entry[] = []
  const [seen, secrets] = [new Set<string>(), new Set<string>()]
  const lines = new Map([...texts].map(([file, text]) => [file, text.split(/\r?\n/)]))
  const order = new Map([...texts.keys()].map((file, index) => [file, index]))

  function add(severity: Diagnostic['severity']): Report['error'] {
    return (position, path, message, suggestion) => {
      // A file with rules is checked once for each, and a rule's keys both in the rule and where they take effect.
      const id = JSON.stringify([position, severity, message, path.replace(/^machines\.\d+\./, '')])
      if (seen.has(id)) return
      seen.add(id)
      entries.push({ severity, position, path, message, suggestion })
    }
  }

  function excerptOf({ file, line, column }: Position): string {
    if (column > excerptColumnsMax) return ''
    let excerpt = (lines.get(file)?.[line - 1] ?? '').slice(0, searchedColumnsMax)
    for (const secret of secrets) excerpt = excerpt.replaceAll(secret, '…')
    return withoutSecretsInLine(excerpt).slice(0, excerptColumnsMax)
  }

  return {
    error: add('error'),
    warning: add('warning'),
    refuse: add(age === 'new' ? 'error' : 'warning'),
    hide: (secret) => {
      // A secret can be folded over several lines: hide each part.
      for (const part of secret.split(/\s+/)) if (part.length >= 4) secrets.add(part)
    },
    finish: () =>
      entries
        .toSorted(
          (a, b) =>
            (order.get(a.position.file) ?? -1) - (order.get(b.position.file) ?? -1) ||
            a.position.line - b.position.line ||
            a.position.column - b.position.column,
        )
        .map(({ severity, position, path, message, suggestion }) => ({
          severity,
          ...position,
          path,
          // A message may quote a value.
          message: withoutCredentials(message),
          ...(suggestion === undefined ? {} : { suggestion }),
          excerpt: excerptOf(position),
        })),
  }
}

/** How a diagnostic is printed. */
export interface FormatOptions {
  /** ANSI colours. */
  readonly colour: boolean
}

/**
 * One diagnostic as several lines of text, without a line break at the end:
 * `file:line:column: error: key: message`, the line with a caret under the place, and the suggestion.
 */
export function formatDiagnostic(diagnostic: Diagnostic, { colour }: FormatOptions): string {
  const paint = (format: Parameters<typeof styleText>[0], text: string): string =>
    colour ? styleText(format, text, { validateStream: false }) : text
  const { severity, file, line, column, path, message, suggestion, excerpt } = diagnostic
  const subject = path === '' ? '' : `${path}: `
  const place = paint('bold', `${file}:${line}:${column}:`)
  const lines = [
    `${place} ${paint(severity === 'error' ? 'red' : 'yellow', `${severity}:`)} ${subject}${message}`,
  ]
  if (excerpt.trim() !== '') {
    const gutter = String(line)
    // Keep tabs, so that the caret is in the right place whatever their width.
    const indent = excerpt
      .slice(0, column - 1)
      .replaceAll(/[^\t]/g, ' ')
      .padEnd(Math.min(column - 1, excerptColumnsMax))
    lines.push(`  ${gutter} | ${excerpt}`)
    lines.push(`  ${' '.repeat(gutter.length)} | ${indent}${paint('green', '^')}`)
  }
  if (suggestion !== undefined) lines.push(`  ${paint('cyan', 'help:')} ${suggestion}`)
  return lines.join('\n')
}
