import { isObject } from '../core/model/json.ts'
import { createReport } from './diagnostics.ts'
import type { ConfigSource } from './positions.ts'
import { locate, locatedAt, toPlain } from './positions.ts'
import { tokenKeys } from './read.ts'
import { withoutSecrets } from './secrets.ts'

// The site file is the part of a configuration that all nodes share, and that a rollout replaces. All other files hold
// per-node settings.

/** Finds the site file: the first one that sets a token. Per-node files have none. */
export function siteFileOf<Source extends ConfigSource>(sources: readonly Source[]): Source | undefined {
  return sources.find((source) => {
    const root = locate(source, createReport(new Map()))
    return (
      root !== undefined &&
      tokenKeys.some((key) => {
        const at = locatedAt(root, key.split('.'))
        return at?.kind === 'scalar' && at.text !== ''
      })
    )
  })
}

/**
 * The canonical text that is compared and distributed: install media pad the file, and editors differ in how they end
 * it.
 */
export function siteText(text: string): string {
  return `${text.trimEnd()}\n`
}

/** The same sources with the site file's text replaced. If there is no such file, `added` is inserted. */
export function withSiteFile<Source extends ConfigSource>(
  sources: readonly Source[],
  added: Source,
): readonly Source[] {
  const isThere = sources.some(({ path }) => path === added.path)
  return isThere
    ? sources.map((source) => (source.path === added.path ? { ...source, ...added } : source))
    : [...sources, added].toSorted((a, b) => (a.path < b.path ? -1 : 1))
}

// What a new version of the site file would change on nodes that are already in a cluster.

/** One value that differs between two versions. Secrets are `(hidden)` in both. */
export interface SiteChange {
  /** Dotted key as in the file. An item of a list has its name, its path or its number. */
  readonly key: string
  /** Undefined: the key is not there. */
  readonly from: unknown
  readonly to: unknown
}

interface Value {
  readonly written: unknown
  readonly shown: unknown
}

/** muster writes these itself, and no node of a cluster heeds them. */
const bootstrapRightKeys: readonly string[] = ['muster.bootstrap.delay', 'muster.bootstrap.until']

/** Every value in which two configurations differ, in the order of their keys. */
export function siteChanges(before: string, after: string): readonly SiteChange[] {
  const [from, to] = [valuesOf(before), valuesOf(after)]
  return [...new Set([...from.keys(), ...to.keys()])]
    .filter((key) => !bootstrapRightKeys.includes(key))
    .filter((key) => !isSame(from.get(key)?.written, to.get(key)?.written))
    .toSorted()
    .map((key) => ({ key, from: from.get(key)?.shown, to: to.get(key)?.shown }))
}

function valuesOf(text: string): ReadonlyMap<string, Value> {
  const root = locate({ path: '', text }, createReport(new Map()))
  const tree = root === undefined ? {} : toPlain(root)
  const found = new Map<string, Value>()
  const visit = (written: unknown, shown: unknown, key: string): void => {
    const names = namesIn(written)
    // An empty map sets nothing.
    if (names === undefined) return void (written === undefined || found.set(key, { written, shown }))
    const [inner, innerShown] = [Object.values(written as object), Object.values(shown as object)]
    for (const [index, name] of names.entries())
      visit(inner[index], innerShown[index], key === '' ? name : `${key}.${name}`)
  }
  visit(tree, withoutSecrets(tree), '')
  return found
}

/** The keys of a map, or the item names of a list of maps; undefined for a leaf value. */
function namesIn(value: unknown): readonly string[] | undefined {
  if (isObject(value)) return Object.keys(value)
  if (!Array.isArray(value) || value.length === 0 || !value.every(isObject)) return undefined
  const names = value.map(({ name, path }) => String(name ?? path ?? ''))
  const areNames = !names.includes('') && new Set(names).size === names.length
  return areNames ? names : value.map((_, index) => String(index))
}

function isSame(one: unknown, other: unknown): boolean {
  return JSON.stringify(one) === JSON.stringify(other)
}

/** Outside a rule under `machines:`, these would give every node the same name, zone or role. */
const perNodeKeys: readonly string[] = [
  'hostname',
  'fqdn',
  'muster.zone',
  'muster.roles',
  'muster.k3s.enabled',
  'muster.k3s.external_ip',
  'muster.listen.announce',
  // Sites of Kairos may have one file for masters, and one for workers.
  'p2p.role',
  'k3s.enabled',
  'k3s.enable',
  'k3s-agent.enabled',
  'k3s-agent.enable',
]

/** The per-node keys that a new version of the site file would set, change or remove. */
export function machineKeysChanged(before: string, after: string): readonly string[] {
  const [from, to] = [machineValuesOf(before), machineValuesOf(after)]
  return [...new Set([...from.keys(), ...to.keys()])].filter((key) => !isSame(from.get(key), to.get(key)))
}

function machineValuesOf(text: string): ReadonlyMap<string, unknown> {
  const values = [...valuesOf(text)].map(([key, { written }]) => [key, written] as const)
  return new Map(values.filter(([key, value]) => isPerNode(key, value)))
}

function isPerNode(key: string, value: unknown): boolean {
  if (/^write_files\..*\.network\.content$/.test(key)) return isStaticAddress(String(value))
  // With a template, each machine gets its own.
  return perNodeKeys.includes(key) && value !== '' && value !== true && !String(value).includes('{{')
}

/** Whether a networkd file assigns a static address by interface name alone, which would match on every machine. */
export function isStaticAddress(file: string): boolean {
  const matchesByName = /^\s*(?:Name=(?:.*\s)?(?:e[mnt*]|\*)|Type=ether)/m.test(file)
  const matchesOneMachine = /^\s*(?:PermanentMACAddress|MACAddress|Host)=/m.test(file)
  return matchesByName && !matchesOneMachine && /^\s*Address=/m.test(file)
}
