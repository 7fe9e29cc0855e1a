import { KubeApi } from '../adapters/k3s/kube-api.ts'
import { layoutUnder } from '../adapters/k3s/layout.ts'
import { Manifests } from '../adapters/k3s/manifests.ts'

export type { Manifest, Manifests } from '../adapters/k3s/manifests.ts'

/** @param root prefix of all paths; empty on a machine */
export function createManifests(root: string): Manifests {
  const layout = layoutUnder(root)
  return new Manifests(layout, new KubeApi(layout, '127.0.0.1'))
}
