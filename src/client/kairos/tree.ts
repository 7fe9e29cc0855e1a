import { isDeepStrictEqual } from 'node:util'
import { type ScalarTag, stringify } from 'yaml'
import { createReport, type Position } from '../../config/diagnostics.ts'
import { locate, type Located, locatedAt, type LocatedMap, toPlain } from '../../config/positions.ts'
import { rewrite } from '../../config/rewrite.ts'

// A conversion edits values that remember their place, so that every message points into the owner's own file.

export function valueAt(root: Located | undefined, key: string): Located | undefined {
  return root && locatedAt(root, key.split('.'))
}

/** Undefined if it is empty, or no scalar. */
export function textAt(root: Located | undefined, key: string): string | undefined {
  const value = valueAt(root, key)
  return value?.kind === 'scalar' && value.text !== '' ? value.text : undefined
}

/** Undefined if it is neither true nor false, in any of the spellings of YAML 1.1. */
export function flagAt(root: Located | undefined, key: string): boolean | undefined {
  const text = textAt(root, key) ?? ''
  return /^(true|yes|on)$/i.test(text) || (/^(false|no|off)$/i.test(text) ? false : undefined)
}

export function itemsAt(root: Located | undefined, key: string): readonly Located[] {
  const value = valueAt(root, key)
  return value?.kind === 'list' ? value.items : []
}

/** Every value below a map, with its dotted key. Parents come first. */
export function valuesIn(root: LocatedMap): readonly { key: string; at: Position; value: Located }[] {
  const found: { key: string; at: Position; value: Located }[] = []
  rewrite(root, ({ at, value }, key) => {
    found.push({ key, at, value })
    return value
  })
  return found
}

export function isSame(one: Located, other: Located | undefined): boolean {
  return other !== undefined && isDeepStrictEqual(toPlain(one), toPlain(other))
}

export function without(root: LocatedMap, keys: readonly string[]): LocatedMap {
  return rewrite(root, ({ value }, key) => (keys.includes(key) ? undefined : value))
}

/** Removes the maps and lists with these keys that are empty, also after their children are removed. */
export function withoutEmpty(root: LocatedMap, keys: RegExp): LocatedMap {
  const empty = valuesIn(root).filter(
    ({ key, value }) =>
      keys.test(key) &&
      (value.kind === 'map' ? value.entries.size === 0 : value.kind === 'list' && value.items.length === 0),
  )
  return empty.length === 0
    ? root
    : withoutEmpty(
        without(
          root,
          empty.map(({ key }) => key),
        ),
        keys,
      )
}

/** Values that muster adds, as YAML or as an object. They are from no file. */
export function treeOf(content: string | object): LocatedMap {
  return locate(
    { path: '', text: typeof content === 'string' ? content : stringify(content) },
    createReport(new Map()),
  )!
}

/** Keeps `1.10` from becoming `1.1`. */
class Verbatim {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

const verbatim: ScalarTag = {
  tag: 'verbatim',
  default: true,
  identify: (value) => value instanceof Verbatim,
  resolve: (text) => text,
  stringify: ({ value }) => (value as Verbatim).text,
}

export function yamlOf(root: LocatedMap): string {
  const plain = (value: Located): unknown => {
    if (value.kind === 'list') return value.items.map(plain)
    if (value.kind === 'map')
      return new Map([...value.entries].map(([key, entry]) => [key, plain(entry.value)]))
    return typeof value.value === 'string' || value.value === null ? value.value : new Verbatim(value.text)
  }
  return stringify(plain(root), {
    customTags: [verbatim],
    compat: 'yaml-1.1',
    lineWidth: 0,
    blockQuote: 'literal',
  })
}
