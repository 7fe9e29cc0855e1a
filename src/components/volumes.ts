import { KubeApi } from '../adapters/k3s/kube-api.ts'
import { layoutUnder } from '../adapters/k3s/layout.ts'
import { Volumes } from '../adapters/k3s/volumes.ts'

export type { DiskFindings, LocalVolume, Volumes } from '../adapters/k3s/volumes.ts'

/** @param root prefix of all paths; empty on a machine */
export function createVolumes(root: string): Volumes {
  const layout = layoutUnder(root)
  return new Volumes(layout, new KubeApi(layout, '127.0.0.1'))
}
