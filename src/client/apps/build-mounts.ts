import { type Rendered, titleOf } from '../../apps/objects.ts'
import { pathsInMemory } from '../../apps/pod-needs.ts'
import { inMemoryText } from '../../core/model/host-paths.ts'
import { cannotBuild } from './build-context.ts'

/** Refuses what a site with these mounts would refuse, before an ISO is made. Throws ERR_APP_BUILD. */
export function requireKeptPaths(objects: readonly Rendered[], mounts: readonly string[]): void {
  for (const object of objects) {
    const [path] = pathsInMemory(object, mounts)
    if (path !== undefined) throw cannotBuild(`the host path ${path} of ${titleOf(object)} ${inMemoryText}`)
  }
}
