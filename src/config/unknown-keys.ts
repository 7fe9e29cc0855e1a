import { overlayDeviceName } from '../core/k3s/files.ts'
import type { Report } from './diagnostics.ts'
import type { JsonSchema } from './json-schema.ts'
import { configSchema, schemaAt } from './json-schema.ts'
import { unsupportedKairosKey } from './kairos-unsupported.ts'
import type { LocatedMap } from './positions.ts'
import { positionOf } from './positions.ts'
import { blankAfterColon, closest } from './suggest.ts'

// Suggestions for unknown keys. Only keys in the same map, or one level above or below it, are suggested: a key with
// the same name elsewhere means something else.

/** The unknown keys of one map. */
export interface UnknownKeys {
  readonly keys: readonly string[]
  /** Path of the map. */
  readonly parent: readonly PropertyKey[]
  /** All keys that the map has. */
  readonly existing: readonly string[]
}

/** Keys that were removed, and why. */
const removedKeys: Readonly<Record<string, string>> = {
  'muster.overlay.device': `is no longer supported: the interface is always named \`${overlayDeviceName}\`, because k3s and the firewall rely on that name`,
}

/** Keys that other systems have in this place; `*` is any place in a list. */
const remedies: Readonly<Record<string, string>> = {
  // Its name until Kairos 1.0.
  kairos: 'Did you mean `p2p`?',
}

/** Reports the unknown keys of a map. */
export function reportUnknownKeys(
  { keys, parent, existing }: UnknownKeys,
  root: LocatedMap,
  report: Report,
  schema: JsonSchema,
): void {
  const here = schemaAt(parent, schema)
  const siblings = Object.keys(here?.properties ?? {})
  const free = siblings.filter((each) => !existing.includes(each))
  const reportKey = (key: string, message: string, suggestion?: string): void =>
    report.error(
      positionOf(root, [...parent, key], 'key'),
      [...parent, nameOf(key)].join('.'),
      message,
      suggestion,
    )

  const unnamed = keys.filter((key) => {
    const path = [...parent, key].map((part) => (typeof part === 'number' ? '*' : part)).join('.')
    const removal = ownValue(removedKeys, path)
    const ofKairos = schema === configSchema() ? unsupportedKairosKey(path) : undefined
    const near = closest(key, free)
    const remedy =
      ownValue(remedies, path) ?? nestedSpelling(key, parent, schema) ?? (near && `Did you mean \`${near}\`?`)
    if (nameOf(key) !== key) reportKey(key, `unknown key \`${nameOf(key)}:…\``, blankAfterColon(key))
    else if (removal !== undefined) reportKey(key, removal, 'Remove the key.')
    else if (ofKairos !== undefined)
      reportKey(key, 'is a key of Kairos that muster does not support', ofKairos.remedy)
    else if (remedy !== undefined) reportKey(key, `unknown key \`${key}\``, remedy)
    else return true
    return false
  })
  const home = here && homeOf(unnamed, here, parent.length === 0)
  const [first, ...others] = home?.isList === true ? home.keys : []
  if (home !== undefined && first !== undefined && others.length > 0) {
    const names = home.keys.map((key) => `\`${key}\``)
    const list = `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
    reportKey(
      first,
      `${list} belong under \`${home.name}:\``,
      `Add \`${home.name}:\` above them, and \`- \` before the first.`,
    )
  }
  for (const key of unnamed) {
    if (home?.isList === true && others.length > 0 && home.keys.includes(key)) continue
    const isHome = home?.keys.includes(key) === true
    const suggestion = isHome
      ? `Did you mean \`${[...parent, home.name, home.spelled(key)].join('.')}\`?`
      : (inOwnBlock(key, parent, schema) ??
        oneLevelUp(key, parent, schema) ??
        (siblings.length <= 12 && siblings.length > 0
          ? `Valid keys here: ${siblings.toSorted().join(', ')}.`
          : undefined))
    reportKey(key, `unknown key \`${key}\``, suggestion)
  }
}

/** `{token:SECRET}` is a key without a value: YAML needs a space after the colon. */
function nameOf(key: string): string {
  return key.split(':')[0] ?? ''
}

/** The child map that misplaced keys most likely belong under. */
interface Home {
  readonly name: string
  /** It takes a list of such maps. */
  readonly isList: boolean
  readonly keys: readonly string[]
  /** The right spelling of a key. */
  readonly spelled: (key: string) => string
}

/** Blocks whose keys people write at the top of a file. The others have keys with the same names. */
const blocksOfTop: readonly string[] = ['muster', 'install', 'p2p']

/** Where most of these keys are known, one level below. */
function homeOf(keys: readonly string[], here: JsonSchema, isTop: boolean): Home | undefined {
  const homes = Object.entries(here.properties ?? {})
    .filter(([name]) => !isTop || blocksOfTop.includes(name))
    .map(([name, { properties, items }]): Home => {
      const known = Object.keys(properties ?? items?.properties ?? {})
      const spelled = (key: string): string => known.find((each) => plain(each) === plain(key)) ?? key
      return {
        name,
        isList: items !== undefined,
        keys: keys.filter((key) => known.includes(spelled(key))),
        spelled,
      }
    })
  const most = Math.max(0, ...homes.map((home) => home.keys.length))
  const best = homes.filter((home) => home.keys.length === most)
  // A common key such as `name` fits under many maps.
  return most === 0 || (best.length > 1 && !isTop) ? undefined : best[0]
}

function plain(word: string): string {
  return word.toLowerCase().replaceAll(/[-_]/g, '')
}

/** Blocks of Kairos, and muster's own for the same thing. */
const ownBlocks: Readonly<Record<string, readonly string[]>> = {
  k3s: ['muster', 'k3s'],
  'k3s-agent': ['muster', 'k3s'],
}

/** A suggestion for a setting that muster's own block has. */
function inOwnBlock(key: string, parent: readonly PropertyKey[], schema: JsonSchema): string | undefined {
  const own = parent.length === 1 ? ownBlocks[String(parent[0])] : undefined
  const known =
    own && Object.keys(schemaAt(own, schema)?.properties ?? {}).find((each) => plain(each) === plain(key))
  return known && `Did you mean \`${[...own, known].join('.')}\`?`
}

/** A suggestion for a key that is indented too far. */
function oneLevelUp(key: string, parent: readonly PropertyKey[], schema: JsonSchema): string | undefined {
  const above = parent.at(-1)
  // `name` has another meaning on each level.
  if (typeof above !== 'string' || key === 'name') return undefined
  const known = schemaAt(parent.slice(0, -1), schema)?.properties?.[key]
  // A key without a type is only accepted for compatibility.
  return known?.type !== undefined ? `It belongs one level up, next to \`${above}:\`.` : undefined
}

/** A suggestion for `system.size: 1`, which is a single key with a dot in YAML. */
function nestedSpelling(key: string, parent: readonly PropertyKey[], schema: JsonSchema): string | undefined {
  const parts = key.split('.')
  if (parts.length === 1 || schemaAt([...parent, ...parts], schema) === undefined) return undefined
  const last = parts.pop()
  return `Nest the keys: ${parts.map((part) => `\`${part}:\``).join(', ')}, with \`${last}:\` indented below it.`
}

/** A key of the user's may be `toString`. */
function ownValue(table: Readonly<Record<string, string>>, key: string): string | undefined {
  return Object.hasOwn(table, key) ? table[key] : undefined
}
