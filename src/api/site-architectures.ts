import type { NodeId } from '../core/model/ids.ts'
import { isRunning, type Release } from '../core/model/rollout.ts'
import { architectureNamed } from '../system/architectures.ts'
import { imageIdPrefix } from '../system/image-set-id.ts'
import type { RolloutItem, RolloutResource } from './resources.ts'

/** Whether a rollout needs an image set. The responding node always counts, because it stages the image for the others. */
export function isMixed(items: readonly RolloutItem[], without: readonly NodeId[]): boolean {
  const involved = items.filter(
    ({ self, nodeId, progress }) => self || (!without.includes(nodeId) && progress !== 'foreign'),
  )
  return new Set(involved.flatMap(({ arch }) => architectureNamed(arch) ?? [])).size > 1
}

/** As `isMixed`, or an offline node's architecture is unknown. */
export function mayBeMixed({ items }: RolloutResource, without: readonly NodeId[]): boolean {
  const hasUnknown = items.some(({ nodeId, arch }) => arch === '' && !without.includes(nodeId))
  return isMixed(items, without) || hasUnknown
}

/** Whether a node runs a release, or its own image of an image set. */
export function runsRelease(
  { system, arch }: RolloutItem,
  kind: 'image' | 'config',
  release: Release,
): boolean {
  return isRunning(system ?? undefined, kind, {
    ...release,
    id: imageIdPrefix(release.id, architectureNamed(arch)),
  })
}
