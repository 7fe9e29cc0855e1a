import { bundleLists, bundleSettingKeys } from '../../config/bundles.ts'
import type { Report } from '../../config/diagnostics.ts'
import type { Located, LocatedMap, LocatedScalar } from '../../config/positions.ts'
import { rewrite } from '../../config/rewrite.ts'
import type { AddOn, BundleSettings } from './add-on.ts'
import { droppedBundles, knownBundles } from './known-bundles.ts'
import type { Notes } from './notes.ts'
import { textAt, valueAt, without } from './tree.ts'

const unknown =
  "muster runs no bundle's script; use an application (docs/guides/applications.md) or a Dockerfile"

/** Takes the bundles and their settings out of a configuration. It knows a bundle by its name, and never pulls one. */
export function takeBundles(
  root: LocatedMap,
  notes: Notes,
  report: Report,
): { readonly rest: LocatedMap; readonly addOns: ReadonlyMap<string, AddOn> } {
  const addOns = new Map<string, AddOn>()
  const read: string[] = []
  for (const { at, text } of bundleLists.flatMap((key) => targetsIn(valueAt(root, key), key, report))) {
    const community = /\/community-bundles:([a-z\d-]+)/i.exec(text)?.[1]?.toLowerCase()
    const name = community ?? /([\w-]+)(?:[:@][^/]*)?$/.exec(text)?.[1] ?? ''
    const known = knownBundles.get(name)
    const key = known?.key ?? name
    // An image of the owner's counts as a copy of the bundle only if it has that bundle's settings too.
    if (known === undefined || (community === undefined && !root.entries.has(key))) {
      notes.add('dropped', at, `bundle ${text}`, droppedBundles.get(community ?? '') ?? unknown)
      continue
    }
    if (addOns.has(name)) continue
    const addOn = known.addOn(settingsOf(root, key, read, report))
    addOns.set(name, addOn)
    notes.add(
      'changed',
      at,
      `bundle ${text}`,
      `is now the application addons/${name}, with the chart ${addOn.chart} ${addOn.version}`,
    )
    if (community === undefined)
      notes.add(
        'check',
        at,
        name,
        'the application does what the community bundle does, without the changes in your image',
      )
    for (const advice of addOn.advice ?? []) notes.add('check', at, name, advice)
  }
  const blocks = bundleSettingKeys(root)
  const settings = { ...root, entries: new Map([...root.entries].filter(([key]) => blocks.includes(key))) }
  rewrite(settings, ({ at, value }, key) => {
    if (value.kind === 'map' && read.some((each) => each.startsWith(`${key}.`))) return value
    if (!read.includes(key)) notes.add('dropped', at, key, 'no application uses this bundle setting')
    return undefined
  })
  return { rest: without(root, [...bundleLists, ...blocks]), addOns }
}

function targetsIn(value: Located | undefined, key: string, report: Report): readonly LocatedScalar[] {
  if (value === undefined) return []
  if (value.kind === 'scalar') return value.text === '' ? [] : [value]
  if (value.kind === 'list') return value.items.flatMap((item) => targetsIn(item, key, report))
  if (!value.entries.has('targets')) report.error(value.at, key, 'a bundle needs `targets`')
  return targetsIn(valueAt(value, 'targets'), key, report)
}

/** @param read collects the keys that are asked for */
function settingsOf(root: LocatedMap, block: string, read: string[], report: Report): BundleSettings {
  const take = (name: string, kind: 'map' | 'scalar'): Located | undefined => {
    const key = `${block}.${name}`
    const value = valueAt(root, key)
    read.push(key)
    if (value === undefined || (value.kind === 'scalar' && textAt(root, key) === undefined)) return undefined
    if (value.kind === kind) return value
    report.error(value.at, key, `expected a ${kind === 'map' ? 'map' : 'string'}`)
    return undefined
  }
  return {
    text: (name) => (take(name, 'scalar') as LocatedScalar | undefined)?.text,
    map: (name) => take(name, 'map') as LocatedMap | undefined,
  }
}
