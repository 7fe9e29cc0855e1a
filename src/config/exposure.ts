import { createReport } from './diagnostics.ts'
import type { Report } from './diagnostics.ts'
import { locate } from './positions.ts'
import type { ConfigSource, Located, LocatedMap } from './positions.ts'
import { isSecretName, operatorKeyPattern } from './secrets.ts'

// Warnings about secrets in a configuration that are readable by more users than they should be.

/** Warns of files with secrets that others can read, and of operator keys, which belong on no machine. */
export function warnOfExposure(
  sources: readonly ConfigSource[],
  files: readonly LocatedMap[],
  report: Report,
): void {
  for (const { path, text, exposure } of sources) {
    const top = { file: path, line: 1, column: 1 }
    const keys = files.filter(({ at }) => at.file === path).flatMap((file) => secretKeysOf(file))
    if (exposure !== undefined && keys.length > 0)
      report.warning(
        top,
        '',
        `${exposure.readers} can read this file, which contains ${listed(keys)}`,
        exposure.remedy,
      )
    for (const [index, line] of text.split('\n').entries()) {
      const column = line.search(operatorKeyPattern) + 1
      if (column > 0)
        report.warning(
          { file: path, line: index + 1, column },
          '',
          operatorKeyHere,
          'Remove it from the file.',
        )
    }
  }
}

export const operatorKeyHere =
  'an operator key: it would be copied to every machine, and anyone who compromises one could take control of the cluster'

/** Dotted keys of a cloud-config that hold secrets. Empty if the text is not a cloud-config. */
export function secretKeysIn(text: string): readonly string[] {
  const root = locate({ path: '', text }, createReport(new Map()))
  return root === undefined ? [] : secretKeysOf(root)
}

function secretKeysOf(value: Located, path: readonly string[] = []): readonly string[] {
  if (value.kind === 'list')
    return value.items.flatMap((item, index) => secretKeysOf(item, [...path, String(index)]))
  if (value.kind === 'map')
    return [...value.entries].flatMap(([key, entry]) => secretKeysOf(entry.value, [...path, key]))
  const { text } = value
  // `*` and `!` mark a locked account; they are not passwords.
  return isSecretName(path.at(-1) ?? '') && !/^[*!]?$/.test(text) ? [path.join('.')] : []
}

const listedMax = 3

function listed(keys: readonly string[]): string {
  const shown = keys.slice(0, listedMax).map((key) => `\`${key}\``)
  return keys.length > listedMax ? `${shown.join(', ')} and more` : shown.join(' and ')
}
