import type { Located, LocatedEntry, LocatedMap } from './positions.ts'
import { join, variableMaps } from './positions.ts'
import type { Position } from './diagnostics.ts'

/**
 * Merges a later file into an earlier one, as the cloud-config directories do: maps key by key. Lists are joined, as
 * Kairos does; below `muster:`, the later file replaces them, like all other values. A key without a value replaces
 * nothing. `block` is the top-level key that both maps belong to.
 */
export function mergeLocated(base: LocatedMap, over: LocatedMap, block?: string): LocatedMap {
  const entries = new Map<string, LocatedEntry>(base.entries)
  for (const [key, entry] of over.entries) {
    const existing = entries.get(key)
    const within = block ?? key
    if (existing === undefined) entries.set(key, entry)
    else if (existing.value.kind === 'map' && entry.value.kind === 'map') {
      entries.set(key, { at: entry.at, value: mergeLocated(existing.value, entry.value, within) })
    } else if (existing.value.kind === 'list' && entry.value.kind === 'list' && within !== 'muster') {
      const items = [...existing.value.items, ...entry.value.items]
      entries.set(key, { at: entry.at, value: { ...entry.value, items } })
    } else if (!isEmpty(entry.value)) entries.set(key, entry)
  }
  return { kind: 'map', at: over.at, entries }
}

/** Blocks of Kairos in which an empty text means that the key is not set. */
const kairosBlocks: readonly string[] = ['p2p', 'kubevip', 'install', 'upgrade', 'reset', 'users', 'stages']

/**
 * Turns empty texts in Kairos' blocks and at the top (`config_url: ""`) into keys without a value. Among variables, an
 * empty text is a value.
 */
export function withoutEmptyTexts(file: LocatedMap, isTop = true): LocatedMap {
  const entries = new Map<string, LocatedEntry>()
  for (const [key, { at, value }] of file.entries) {
    const isEmptyText = value.kind === 'scalar' && value.value === ''
    const isRead = isTop ? kairosBlocks.includes(key) : !variableMaps.includes(key)
    const cleaned = isRead ? withoutEmptyTextsIn(value) : value
    entries.set(key, { at, value: isEmptyText ? { ...value, value: null, wasEmptyText: true } : cleaned })
  }
  return { ...file, entries }
}

function withoutEmptyTextsIn(value: Located): Located {
  if (value.kind === 'map') return withoutEmptyTexts(value, false)
  return value.kind === 'list' ? { ...value, items: value.items.map(withoutEmptyTextsIn) } : value
}

function isEmpty(value: Located): boolean {
  return value.kind === 'scalar' && value.value === null
}

/**
 * Where each value of a merged configuration comes from: the dotted key of a scalar or a list, and its position. If a
 * list comes from several files, each item has its own position.
 */
export function originsOf(root: LocatedMap): ReadonlyMap<string, Position> {
  const origins = new Map<string, Position>()
  const visit = (map: LocatedMap, path: string): void => {
    for (const [key, { at, value }] of map.entries) {
      const dotted = join(path, key)
      if (value.kind === 'map') visit(value, dotted)
      else if (value.kind === 'list' && new Set(value.items.map((item) => item.at.file)).size > 1) {
        for (const [index, item] of value.items.entries()) origins.set(join(dotted, String(index)), item.at)
      } else origins.set(dotted, at)
    }
  }
  visit(root, '')
  return origins
}
