import { join, type Located, type LocatedMap } from '../../config/positions.ts'
import type { Notes } from './notes.ts'
import { isSame, textAt, treeOf } from './tree.ts'

/**
 * Merges files that may repeat each other, as those of a server and a worker do. Unlike at boot, an item that two
 * files have counts once, and so does a user. A value that a later file replaces gets a note.
 */
export function merged(files: readonly LocatedMap[], notes: Notes): LocatedMap {
  const merge = (before: Located, after: Located, key: string): Located => {
    if (before.kind === 'map' && after.kind === 'map') {
      const entries = new Map(before.entries)
      for (const [name, entry] of after.entries) {
        const earlier = entries.get(name)?.value
        entries.set(name, earlier ? { ...entry, value: merge(earlier, entry.value, join(key, name)) } : entry)
      }
      return { ...after, entries }
    }
    if (before.kind === 'list' && after.kind === 'list') {
      const items = [...before.items]
      for (const item of after.items) {
        const user = key === 'users' && textAt(item, 'name')
        const index = before.items.findIndex((each) =>
          user ? textAt(each, 'name') === user : isSame(each, item),
        )
        if (index === -1) items.push(item)
        else if (user) items[index] = merge(items[index]!, item, `users.${user}`)
      }
      return { ...after, items }
    }
    if (after.kind === 'scalar' && after.text === '') return before
    if (!isSame(before, after) && before.at.file !== '')
      notes.add('dropped', before.at, key, `${after.at.file}:${after.at.line} sets another value`)
    return after
  }
  return files.reduce((all, file) => merge(all, file, '') as LocatedMap, treeOf({}))
}
