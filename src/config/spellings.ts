import type { Report } from './diagnostics.ts'
import { type LocatedMap, toPlain } from './positions.ts'
import { rewrite } from './rewrite.ts'

const switches: ReadonlyMap<string, readonly [written: string, meant: string]> = new Map([
  ['k3s', ['enable', 'enabled']],
  ['k3s-agent', ['enable', 'enabled']],
  ['kubevip', ['enable', 'enabled']],
  ['p2p.auto', ['enable', 'enabled']],
  ['p2p.auto.ha', ['enable', 'enabled']],
])

/** Corrects Kairos' deprecated spellings, and the few misspellings that are common and have only one meaning, with a warning for each. */
export function withUsualSpellings(file: LocatedMap, report: Report): LocatedMap {
  return rewrite(file, ({ at, value }, key) => {
    if (/^(write_files|stages\..+\.\d+\.files)\.\d+\.name$/.test(key)) {
      report.warning(at, key, 'is ignored: a file has only a `path`')
      return undefined
    }
    const names = switches.get(key)
    if (names === undefined || value.kind !== 'map') return value
    const [written, meant] = names
    const [entry, other] = [value.entries.get(written), value.entries.get(meant)]
    // The schema has the deprecated spellings, so one without a value is reported under its own name.
    if (entry === undefined || (toPlain(entry.value) === undefined && !key.startsWith('k3s'))) return value
    if (other !== undefined && toPlain(other.value) !== toPlain(entry.value))
      report.error(entry.at, `${key}.${written}`, `contradicts \`${key}.${meant}\``, 'Remove this key.')
    else report.warning(entry.at, `${key}.${written}`, `is read as \`${key}.${meant}\``)
    const entries = new Map(value.entries).set(meant, other ?? entry)
    entries.delete(written)
    return { ...value, entries }
  })
}
