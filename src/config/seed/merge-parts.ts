import { Scalar, stringify } from 'yaml'
import { z } from 'zod'
import { createReport } from '../diagnostics.ts'
import { type Located, locate, type LocatedMap, toPlain } from '../positions.ts'
import { type Part, RefusedPart } from './part.ts'

// Several cloud-configs in one user-data become one by cloud-init's rules, which are not those between muster's files.

export type ConfigPart = Omit<Part, 'bytes'> & { readonly text: string }

/** The options for each of `dict`, `list` and `str`. Values of a kind without an entry are not merged. */
type Mergers = ReadonlyMap<string, readonly string[]>

const usual = 'dict(replace)+list()+str()'

/** Throws RefusedPart. */
export function mergeParts(parts: readonly ConfigPart[]): string {
  let merged: Located | undefined
  for (const part of parts) {
    const report = createReport(new Map([['', part.text]]))
    const root = locate({ path: '', text: part.text }, report)
    const error = report.finish().find(({ severity }) => severity === 'error')
    if (error !== undefined)
      throw new RefusedPart(
        part,
        `has an error in line ${error.line}: ${error.message}`,
        error.suggestion ?? 'Correct that part.',
      )
    if (root === undefined) continue
    const own = {
      ...root,
      entries: new Map([...root.entries].filter(([key]) => !/^merge_(how|type)$/.test(key))),
    }
    merged = merge(merged ?? { ...own, entries: new Map() }, own, mergersOf(part, root))
  }
  const options = { schema: 'failsafe', lineWidth: 0 }
  return `#cloud-config\n${merged === undefined ? '' : stringify(asWritten(merged), options)}`
}

const mergerList = z.array(
  z.union([
    z
      .object({ name: z.string(), settings: z.array(z.string()) })
      .transform(({ name, settings }) => [name, ...settings]),
    z.array(z.string()),
  ]),
)

function mergersOf(part: ConfigPart, { entries }: LocatedMap): Mergers {
  const entry = entries.get('merge_how') ?? entries.get('merge_type')
  const written = entry && toPlain(entry.value)
  const listed = mergerList.safeParse(written).data?.map(([name, ...options]) => `${name}(${options.join()})`)
  const inFile = listed?.join('+') ?? (typeof written === 'object' ? JSON.stringify(written) : written)
  const text =
    [inFile, part.headers['merge-type'] || part.headers['x-merge-type']].filter(Boolean).join('+') || usual
  const mergers = text
    .toLowerCase()
    .replaceAll(/\s/g, '')
    .replaceAll('-', '_')
    .split('+')
    .filter(Boolean)
    .map((each) => {
      const [, name, options = ''] = /^(dict|list|str)\((.*)\)$/.exec(each) ?? []
      if (name !== undefined) return [name, options.split(',')] as const
      const suggestion = 'Write it as `list(append)+dict(no_replace,recurse_list)+str()`.'
      throw new RefusedPart(part, `has an unknown rule for merging, \`${each}\``, suggestion)
    })
  // The first for each kind counts.
  return new Map(mergers.toReversed())
}

function kindOf(value: Located): string {
  if (value.kind === 'scalar') return typeof value.value === 'string' ? 'str' : 'other'
  return value.kind === 'map' ? 'dict' : 'list'
}

function merge(old: Located, added: Located, mergers: Mergers): Located {
  const options = mergers.get(kindOf(old))
  if (options === undefined) return old
  const has = (option: string): boolean => options.includes(option)
  const recurses = (value: Located): boolean =>
    has(`recurse_${kindOf(value)}`) || (value.kind === 'list' && has('recurse_array'))
  if (old.kind === 'scalar') {
    if (!has('append') || added.kind !== 'scalar') return added
    const text = `${old.value}${added.value}`
    return { ...old, value: text, text }
  }
  if (old.kind === 'map') {
    const entries = new Map(old.entries)
    for (const [key, entry] of added.kind === 'map' ? added.entries : []) {
      const [before, { value }] = [entries.get(key)?.value, entry]
      if (before !== undefined && has('allow_delete') && toPlain(value) === undefined) entries.delete(key)
      else if (before === undefined || has('replace')) entries.set(key, entry)
      else if (value.kind === 'map' || recurses(value))
        entries.set(key, { ...entry, value: merge(before, value, mergers) })
    }
    return { ...old, entries }
  }
  const method = ['append', 'prepend', 'replace', 'no_replace'].find(has) ?? 'replace'
  if (added.kind !== 'list') return method === 'replace' ? added : old
  if (method === 'append') return { ...old, items: [...old.items, ...added.items] }
  if (method === 'prepend') return { ...old, items: [...added.items, ...old.items] }
  const items = old.items.map((item, at) => {
    const other = added.items[at]
    if (other === undefined || method === 'no_replace') return item
    return recurses(other) ? merge(item, other, mergers) : other
  })
  return { ...old, items }
}

/** A number keeps its spelling, since `0644` and `1.10` are more than their values. */
function asWritten(value: Located): unknown {
  if (value.kind === 'list') return value.items.map(asWritten)
  if (value.kind === 'map')
    return new Map([...value.entries].map(([key, entry]) => [key, asWritten(entry.value)]))
  const isText = typeof value.value === 'string'
  const scalar = new Scalar(isText ? value.value : value.text || 'null')
  scalar.type = !isText ? 'PLAIN' : value.text.includes('\n') ? 'BLOCK_LITERAL' : 'QUOTE_DOUBLE'
  return scalar
}
