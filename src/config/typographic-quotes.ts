import type { Report } from './diagnostics.ts'
import type { Located } from './positions.ts'

/** Keys whose parsers strip such quotes themselves, since tokens and keys never contain any. */
const tolerant: ReadonlySet<string> = new Set([
  'token',
  'network_token',
  'voucher',
  'ssh_authorized_keys',
  'authorized_keys',
])

/**
 * Warns about strings in typographic quotes, usually pasted from a web page or word processor. YAML treats them as part
 * of the string, so they would end up in a password.
 */
export function warnOfTypographicQuotes(value: Located, report: Report, path: readonly string[] = []): void {
  if (value.kind === 'map') {
    for (const [key, entry] of value.entries)
      if (!tolerant.has(key)) warnOfTypographicQuotes(entry.value, report, [...path, key])
  } else if (value.kind === 'list') {
    for (const [index, item] of value.items.entries())
      warnOfTypographicQuotes(item, report, [...path, String(index)])
  } else if (/^[“”„‟«»‘’‚‛‹›][^\n]*[“”„‟«»‘’‚‛‹›]$/.test(value.text)) {
    const quotes = `${value.text[0]}${value.text.at(-1)}`
    const message = `the typographic quotes ${quotes} become part of the value`
    report.warning(value.at, path.join('.'), message, 'Use straight quotes (`"`), or none.')
  }
}
