import type { Position, Report } from './diagnostics.ts'
import type { Located, LocatedMap, LocatedScalar } from './positions.ts'
import { locatedAt, variableMaps } from './positions.ts'
import { isSecretName } from './secrets.ts'

// A value vanishes if the variable of a template is not set, or if YAML reads it as a comment, an anchor or a tag. Its
// key must not silently fall back to the default.

type Path = readonly string[]

/** A key whose default is dangerous for a person who meant to set it. */
interface Guard {
  readonly keys: RegExp
  /** What a configuration without the key does. */
  readonly omitted: string
  /** Keys that make it redundant. */
  readonly unless?: readonly string[]
}

const guards: readonly Guard[] = [
  { keys: /^wifi\.password$/, omitted: 'join an open network' },
  {
    keys: /^install\.(device|disk)$/,
    omitted: 'let the installer choose a disk',
    unless: ['install.device', 'install.disk'],
  },
  { keys: /^install\.(data_disks\.\d+\.)?disk(\.\w+)?$/, omitted: 'match any disk' },
  {
    keys: /^install\.(encrypt|encrypted_partitions)$/,
    omitted: 'leave the disk unencrypted',
    unless: ['install.encrypt', 'install.encrypted_partitions'],
  },
  { keys: /^install\.no-format$/, omitted: 'recreate every partition' },
  {
    keys: /^muster\.token(_file)?$/,
    omitted: 'take the token from another file',
    unless: ['muster.token', 'muster.token_file', 'p2p.network_token'],
  },
  {
    keys: /^muster\.(admission|voucher)$/,
    omitted: 'only join a cluster',
    unless: ['muster.admission', 'muster.voucher'],
  },
  {
    keys: /^muster\.bootstrap\.(expect|voters)$/,
    omitted: 'bootstrap as the token says, or not at all',
    unless: ['expect', 'voters', 'single', 'auto'].map((key) => `muster.bootstrap.${key}`),
  },
  { keys: /^machines\.\d+\.match(\.\w+)?$/, omitted: 'match by the other keys' },
  { keys: /^muster\.roles$/, omitted: 'allow any role', unless: ['p2p.role'] },
  { keys: /^muster\.k3s\.api_from$/, omitted: 'let any address reach the API' },
  {
    keys: /^muster\.backup\.(directory|s3)$/,
    omitted: 'keep no off-site backups',
    unless: ['muster.backup.directory', 'muster.backup.s3'],
  },
  { keys: /^muster\.discovery\.dht_bootstrap$/, omitted: 'use the public servers' },
  { keys: /^ssh_pwauth$|^(users?|stages)\.(.+\.)?lock_passwd$/, omitted: 'allow logins with a password' },
  { keys: /^user$/, omitted: 'give the password and the keys to root' },
  {
    keys: /^(write_files|stages\..+)\.\d+\.permissions$/,
    omitted: 'use a mode that may let every user read it',
  },
  {
    keys: /^stages\..+\.\d+\.(if|node|only_\w+|if_files(\.\w+)?)$/,
    omitted: 'run the step on every machine',
  },
]

/** A stage without steps, `muster:` or a user without settings, and cloud-init's `sudo: null`. */
const meantEmpty = /^muster$|^stages\.[^\d]+$|^stages\..+\.\d+\.users\.[^.]+$|\.sudo$/

/** Free text in which `#`, `&` and `!` are usual. */
const names = /^wifi\.ssid$|\.disk\.(model|serial)(\.\d+)?$/

const placeholder = /^(\$\{\w+\}|\$[A-Z_]{3,}|\{\{[^{}]*\}\}|<no value>)$/

const syntax = {
  comment: '`#` starts a YAML comment',
  anchor: '`&` starts a YAML anchor',
  tag: '`!` starts a YAML tag',
} as const

/**
 * Reports keys whose value is missing or cut. In the result, which a machine that has these files boots with, such a key
 * selects no disk and joins no open network.
 */
export function checkEmptyValues(
  merged: LocatedMap,
  files: readonly LocatedMap[],
  report: Report,
): LocatedMap {
  for (const [index, file] of files.entries()) reportOverrides(file, files.slice(index + 1), merged, report)
  let safe = merged
  for (const { path, at, value } of valuesIn(merged)) {
    const key = path.join('.')
    const guard = guardOf(key, merged)
    if (guard !== undefined && isBlank(value)) {
      const outcome = key === 'wifi.password' ? ', so Wi-Fi stays off' : ''
      const remedy = lossOf(value) === '' ? 'Set it' : 'Put the value in quotes'
      const suggestion = `${remedy}, or remove the key to ${guard.omitted}.`
      report.refuse(at, key, `has no value${outcome}${lossOf(value)}`, suggestion)
      safe = disarmed(safe, path, at)
    } else if (value.kind === 'scalar') checkScalar(value, path, at, report)
  }
  return safe
}

function guardOf(key: string, root: LocatedMap): Guard | undefined {
  const guard = guards.find(({ keys }) => keys.test(key))
  const isSet = (other: string): boolean => other !== key && !isBlank(locatedAt(root, other.split('.')))
  return guard?.unless?.some(isSet) === true ? undefined : guard
}

function checkScalar(scalar: LocatedScalar, path: Path, at: Position, report: Report): void {
  const { value, text, lostTo, wasEmptyText } = scalar
  const key = path.join('.')
  const isSecret = isSecretName(path.at(-1) ?? '')
  const isFreeText = isSecret || names.test(key)
  if (lostTo !== undefined && text === '' && !meantEmpty.test(key))
    report[isSecret ? 'refuse' : 'warning'](
      at,
      key,
      `has no value${lossOf(scalar)}`,
      'Put the value in quotes.',
    )
  else if (value === null) {
    // For Kairos, an empty text is the way to leave a key unset.
    if ((wasEmptyText === true && !/passw|network_id/.test(key)) || meantEmpty.test(key)) return
    report.warning(at, key, 'has no value, and is ignored', 'Set it, or remove the key.')
  } else if (lostTo !== undefined && isFreeText) {
    const message = `may have lost its ${lostTo === 'comment' ? 'end' : 'first word'}${lossOf(scalar)}`
    report.warning(at, key, message, 'Put the value in quotes.')
  } else if (isFreeText && placeholder.test(text) && !variableMaps.includes(path.at(-2) ?? ''))
    report.warning(at, key, 'looks like a variable that was not replaced, and is used literally')
  else if (key.includes('.disk.') && /^\*+$/.test(text)) report.warning(at, key, 'matches any disk')
}

/** Keys without a value that were to replace the value of an earlier file. */
function reportOverrides(
  file: LocatedMap,
  later: readonly LocatedMap[],
  merged: LocatedMap,
  report: Report,
): void {
  for (const { path, at, value } of valuesIn(file)) {
    // Items of lists are never merged.
    if (value.kind !== 'scalar' || value.value !== null || path.some((step) => /^\d+$/.test(step))) continue
    const kept = locatedAt(merged, path)
    if (kept === undefined || isBlank(kept) || later.some((each) => !isBlank(locatedAt(each, path)))) continue
    const key = path.join('.')
    const isDisk = /^install\.(device|disk)/.test(key)
    if (!isDisk && (kept.kind === 'map' || value.wasEmptyText === true || meantEmpty.test(key))) continue
    const message = `has no value, so the one in ${kept.at.file}:${kept.at.line} applies${lossOf(value)}`
    report[isDisk ? 'refuse' : 'warning'](at, key, message, 'Set it, or remove the key.')
  }
}

function* valuesIn(
  parent: Located,
  above: Path = [],
): Generator<{ path: Path; at: Position; value: Located }> {
  if (parent.kind === 'scalar') return
  const entries =
    parent.kind === 'map'
      ? parent.entries
      : parent.items.map((value, index) => [String(index), { at: value.at, value }] as const)
  for (const [key, { at, value }] of entries) {
    // `{token:SECRET}` is reported as an unknown key, without its secret.
    if (key.includes(':')) continue
    const path = [...above, key]
    yield { path, at, value }
    yield* valuesIn(value, path)
  }
}

/** An empty list is a value: it says "none". */
function isBlank(value: Located | undefined): boolean {
  if (value?.kind === 'map') return value.entries.size === 0
  return value === undefined || (value.kind === 'scalar' && value.text.trim() === '')
}

function lossOf(value: Located): string {
  return value.kind === 'scalar' && value.lostTo !== undefined ? `: ${syntax[value.lostTo]}` : ''
}

/** No disk has this serial number. A data disk that is in use is found by its UUID. */
const noSerial = '(a key of the selector has no value)'

function disarmed(root: LocatedMap, path: Path, at: Position): LocatedMap {
  if (path[0] === 'wifi') return replaced(root, ['wifi'], { kind: 'scalar', at, value: null, text: '' })
  const depth = path.findIndex((step) => step === 'disk' || step === 'device')
  if (path[0] !== 'install' || depth === -1) return root
  const value: Located = { kind: 'scalar', at, value: noSerial, text: noSerial }
  const selector: Located = { kind: 'map', at, entries: new Map([['serial', { at, value }]]) }
  return replaced(root, [...path.slice(0, depth), 'disk'], selector)
}

function replaced<Parent extends Located>(parent: Parent, [step = '', ...rest]: Path, leaf: Located): Parent {
  const inner = locatedAt(parent, [step])
  const value = rest.length === 0 || inner === undefined ? leaf : replaced(inner, rest, leaf)
  if (parent.kind === 'list') return { ...parent, items: parent.items.with(Number(step), value) }
  if (parent.kind === 'scalar') return parent
  const at = parent.entries.get(step)?.at ?? leaf.at
  return { ...parent, entries: new Map(parent.entries).set(step, { at, value }) }
}
