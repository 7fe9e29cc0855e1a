import type { Report } from './diagnostics.ts'
import { type LocatedMap, locatedAt } from './positions.ts'
import { rootKeys } from './schema/root.ts'
import { closest } from './suggest.ts'

/** Bundles of Kairos and its community that have a block of settings. */
const knownBundles: ReadonlySet<string> = new Set(
  `argocd calico cert-manager certManager cilium entangle flux kubevirt kyverno localai longhorn metallb multus nginx openebs osbuilder rook
  suc system-upgrade-controller`.split(/\s+/),
)

/** The settings of the bundle `kairos`. Early releases of Kairos had the keys of `p2p` in a block of that name. */
const ofKairosBundle: ReadonlySet<string> = new Set(['crds', 'entangle', 'entangleProxy', 'osbuilder'])

/** The keys that list bundles. */
export const bundleLists: readonly string[] = ['bundles', 'install.bundles']

export const bundleWarning = {
  message: 'has no effect: muster does not run Kairos bundles',
  suggestion: '`muster init --from FILE` turns the bundles that it knows into applications.',
} as const

/** The top-level keys that configure bundles. */
export function bundleSettingKeys(root: LocatedMap): readonly string[] {
  const hasBundles = bundleLists.some((key) => locatedAt(root, key.split('.')) !== undefined)
  return [...root.entries]
    .filter(([key, { value }]) => {
      if (knownBundles.has(key)) return true
      if (!hasBundles || value.kind !== 'map') return false
      if (key === 'kairos') return value.entries.keys().every((name) => ofKairosBundle.has(name))
      return !rootKeys.includes(key) && closest(key, rootKeys) === undefined
    })
    .map(([key]) => key)
}

/** Removes the settings of Kairos bundles from a configuration, with a warning for each. */
export function withoutBundleSettings(root: LocatedMap, report: Report): LocatedMap {
  const entries = new Map(root.entries)
  for (const key of bundleSettingKeys(root)) {
    report.warning(entries.get(key)!.at, key, bundleWarning.message, bundleWarning.suggestion)
    entries.delete(key)
  }
  return { ...root, entries }
}
