import type { Located, LocatedEntry, LocatedMap } from './positions.ts'
import { join } from './positions.ts'

/** Gets a value with its dotted key, and returns what takes its place. Undefined removes it. */
export type Rewriter = (entry: LocatedEntry, key: string) => Located | undefined

/** Rewrites every value below a map, parents first. */
export function rewrite(map: LocatedMap, change: Rewriter, above = ''): LocatedMap {
  const visit = (entry: LocatedEntry, key: string): Located | undefined => {
    const value = change(entry, key)
    if (value?.kind === 'map') return rewrite(value, change, key)
    if (value?.kind !== 'list') return value
    const items = value.items.flatMap(
      (item, index) => visit({ at: item.at, value: item }, `${key}.${index}`) ?? [],
    )
    return { ...value, items }
  }
  const entries = new Map<string, LocatedEntry>()
  for (const [name, entry] of map.entries) {
    const value = visit(entry, join(above, name))
    if (value !== undefined) entries.set(name, { at: entry.at, value })
  }
  return { ...map, entries }
}
