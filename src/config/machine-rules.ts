import { sha256 } from '../system/sha256.ts'
import { canonicalJson } from '../core/model/json.ts'
import { matchesAny, type Patterns } from '../core/model/patterns.ts'
import type { Hardware } from '../system/hardware.ts'
import { createReport, type Position } from './diagnostics.ts'
import type { ConfigSource, Located, LocatedMap } from './positions.ts'
import { join, locate, locatedAt, toPlain } from './positions.ts'
import { type MachineMatch, machineRulesMax, matchSchema } from './schema/machines.ts'

// `machines:` gives some machines further settings. A matching rule counts as one more file, right after its own.

export interface MachineRule {
  /** Its `name`, or else its number, such as `#2`. */
  readonly name: string
  /** Its key, such as `machines.1`. */
  readonly path: string
  readonly at: Position
  /** Undefined if it is malformed. It then matches nothing. */
  readonly match: MachineMatch | undefined
  readonly settings: LocatedMap
}

/** How a machine stands to the rules. */
export interface RuleOutcome {
  /** The names of all rules. */
  readonly all: readonly string[]
  readonly matched: readonly string[]
  /** The `settingsDigest` of each of those. */
  readonly digests: readonly string[]
  /** Whether one of those has matched its serial number. */
  readonly isBySerial: boolean
  /** Whether one of them sets `hostname`. */
  readonly givesName: boolean
  /** One sentence for each key to which they give different values. The later rule applies. */
  readonly conflicts: readonly string[]
  /** The machine's own files that say the same as one of them, and so do not count. */
  readonly imported: readonly string[]
}

export function rulesOf(file: LocatedMap): readonly MachineRule[] {
  const list = locatedAt(file, ['machines'])
  return (list?.kind === 'list' ? list.items.slice(0, machineRulesMax) : []).flatMap((item, index) => {
    if (item.kind !== 'map') return []
    const [name, written] = [locatedAt(item, ['name']), locatedAt(item, ['match'])]
    const match = matchSchema.safeParse(written && toPlain(written, true), { jitless: true }).data
    const values = Object.values(match ?? {})
    return {
      name: name?.kind === 'scalar' && name.text !== '' ? name.text : `#${index + 1}`,
      path: `machines.${index}`,
      at: item.at,
      // A key that has lost its value must not match every machine.
      match: values.length > 0 && !values.includes(undefined) ? match : undefined,
      settings: settingsIn(item),
    }
  })
}

/** Without what only identifies a rule or a file. */
function settingsIn(map: LocatedMap): LocatedMap {
  return { ...map, entries: new Map([...map.entries].filter(([key]) => key !== 'match' && key !== 'name')) }
}

export function isMatch(match: MachineMatch | undefined, hardware: Hardware): boolean {
  if (match === undefined) return false
  const { min_memory: least = '0', max_memory: most = 'Infinity', arch = hardware.arch } = match
  // What a machine does not know of itself matches no pattern.
  const has = (patterns: Patterns | undefined, ...values: readonly string[]): boolean =>
    matchesAny(patterns, values.filter(Boolean))
  return (
    has(match.serial, hardware.serial) &&
    has(match.model, hardware.model) &&
    has(match.name, hardware.name) &&
    has(match.mac && [match.mac].flat().map((mac) => mac.replaceAll('-', ':')), ...hardware.macs) &&
    has(match.device, ...hardware.devices) &&
    arch === hardware.arch &&
    hardware.memoryGB >= Number.parseFloat(least) &&
    hardware.memoryGB <= Number.parseFloat(most)
  )
}

/** The files with these rules after them. A file that one of the rules repeats is left out, or its lists would count twice. */
export function withRules(
  files: readonly LocatedMap[],
  rules: readonly MachineRule[],
): readonly LocatedMap[] {
  return files.flatMap((file) =>
    isImported(file, rules)
      ? []
      : [file, ...rules.filter(({ at }) => at.file === file.at.file).map(({ settings }) => settings)],
  )
}

function isImported(file: LocatedMap, rules: readonly MachineRule[]): boolean {
  return (
    !file.entries.has('machines') &&
    rules.some(({ settings }) => textOf(settings) === textOf(settingsIn(file)))
  )
}

export function settingsDigest(settings: LocatedMap): string {
  return sha256(textOf(settings))
}

/** Equal to that of a rule that repeats the file. */
export function ownDigestOf(source: ConfigSource): string {
  const file = locate(source, createReport(new Map()))
  return file === undefined ? '' : settingsDigest(settingsIn(file))
}

/** Whether the second has all keys of the first with the same values. If it has more too, it is an exception to it. */
export function narrows(one: MachineMatch = {}, other: MachineMatch = {}): boolean {
  const textIn = (match: MachineMatch, key: string): string =>
    String(match[key as keyof MachineMatch]).toLowerCase()
  return Object.keys(one).every((key) => textIn(one, key) === textIn(other, key))
}

export function isException(earlier: MachineRule, later: MachineRule): boolean {
  return narrows(earlier.match, later.match) && !narrows(later.match, earlier.match)
}

function textOf(value: Located): string {
  return canonicalJson(toPlain(value, true))
}

export function outcomeOf(
  files: readonly LocatedMap[],
  all: readonly MachineRule[],
  matched: readonly MachineRule[],
): RuleOutcome {
  const pairs = matched.flatMap((later, index) =>
    matched.slice(0, index).map((earlier) => ({ earlier, later })),
  )
  return {
    all: all.map(({ name }) => name),
    matched: matched.map(({ name }) => name),
    digests: matched.map(({ settings }) => settingsDigest(settings)),
    isBySerial: matched.some(({ match }) => match?.serial !== undefined),
    givesName: matched.some(({ settings }) => settings.entries.has('hostname')),
    conflicts: pairs
      .filter(({ earlier, later }) => !isException(earlier, later))
      .flatMap(({ earlier, later }) =>
        contradictedKeys(earlier.settings, later.settings).map(
          (key) => `the rules ${earlier.name} and ${later.name} give ${key} different values`,
        ),
      ),
    imported: files.filter((file) => isImported(file, matched)).map(({ at }) => at.file),
  }
}

/** The dotted keys at which one would replace a value of the other. */
export function contradictedKeys(one: Located, other: Located | undefined, key = ''): readonly string[] {
  if (other === undefined) return []
  if (one.kind === 'map' && other.kind === 'map')
    return [...one.entries].flatMap(([name, { value }]) =>
      contradictedKeys(value, other.entries.get(name)?.value, join(key, name)),
    )
  const areJoined = one.kind === 'list' && other.kind === 'list' && !key.startsWith('muster.')
  return areJoined || textOf(one) === textOf(other) ? [] : [key]
}
