import type { Report } from './diagnostics.ts'
import type { LocatedMap } from './positions.ts'
import { rootKeys } from './schema/root.ts'
import { closest } from './suggest.ts'

/** Bundles of Kairos and its community that have a block of settings. */
const knownBundles: ReadonlySet<string> = new Set(
  `argocd calico cert-manager certManager cilium entangle flux kubevirt longhorn metallb multus nginx openebs osbuilder rook
  suc system-upgrade-controller`.split(/\s+/),
)

/** Removes the settings of Kairos bundles from a configuration, with a warning for each. */
export function withoutBundleSettings(root: LocatedMap, report: Report): LocatedMap {
  const entries = new Map(root.entries)
  for (const [key, { at, value }] of root.entries) {
    const isOther = !rootKeys.includes(key) && value.kind === 'map' && closest(key, rootKeys) === undefined
    if (!knownBundles.has(key) && !(isOther && key !== 'kairos' && root.entries.has('bundles'))) continue
    entries.delete(key)
    const message = 'has no effect: it configures a Kairos bundle, and muster does not support bundles'
    report.warning(at, key, message, 'Put the manifest in `/var/lib/rancher/k3s/server/manifests`.')
  }
  return { ...root, entries }
}
