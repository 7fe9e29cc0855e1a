import type { Position, Report } from './diagnostics.ts'
import type { LocatedMap } from './positions.ts'
import { positionOf } from './positions.ts'

/** Locates keys and reports problems with them, for the checks that follow schema validation. */
export interface Statements {
  readonly report: Report
  /** Position of a key, by the names of the keys that lead to it. */
  keyAt(path: readonly string[]): Position
  error(path: string, message: string, suggestion?: string): void
  warning(path: string, message: string, suggestion?: string): void
  /** See `Report.refuse`. */
  refuse(path: string, message: string, suggestion?: string): void
  /** `file:line` of a dotted key, for messages about two places. */
  place(path: string): string
}

/** Creates the `Statements` of one merged configuration. */
export function createStatements(root: LocatedMap, report: Report): Statements {
  const at = (path: string): Position => positionOf(root, path.split('.'))
  const keyAt = (path: readonly string[]): Position => positionOf(root, path, 'key')
  return {
    report,
    keyAt,
    error: (path, message, suggestion) => report.error(at(path), path, message, suggestion),
    warning: (path, message, suggestion) => report.warning(keyAt(path.split('.')), path, message, suggestion),
    refuse: (path, message, suggestion) => report.refuse(at(path), path, message, suggestion),
    place: (path) => {
      const { file, line } = keyAt(path.split('.'))
      return `${path} (${file}:${line})`
    },
  }
}

/** Warns that a key is valid but has no effect. */
export function notYet(statements: Statements, path: string, consequence = ''): void {
  statements.warning(path, `is accepted but ignored${consequence === '' ? '' : `: ${consequence}`}`)
}

/** A value, with the key that set it. */
export interface Stated<T> {
  readonly path: string
  readonly value: T
}

/**
 * The value of a setting that several keys can set. If they differ, reports an error that names both places, and uses
 * the first one.
 */
export function agreed<T>(
  statements: Statements,
  ...candidates: readonly (Stated<T> | undefined)[]
): Stated<T> | undefined {
  const [first, ...others] = candidates.filter((each) => each !== undefined)
  if (first === undefined) return undefined
  for (const other of others) {
    if (JSON.stringify(other.value) !== JSON.stringify(first.value)) {
      statements.error(
        other.path,
        `conflicts with ${statements.place(first.path)}`,
        `Remove this key and keep \`${first.path}\`.`,
      )
    }
  }
  return first
}

/** A value with its key, or undefined if the key is absent. */
export function stated<T>(path: string, value: T | undefined): Stated<T> | undefined {
  return value === undefined ? undefined : { path, value }
}
