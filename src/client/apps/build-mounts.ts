import { type Rendered, titleOf } from '../../apps/objects.ts'
import { pathsInMemory } from '../../apps/pod-needs.ts'
import { type ConfigSource, readConfig } from '../../config/index.ts'
import { inMemoryText } from '../../core/model/host-paths.ts'
import { diskBehind, mountsOf } from '../../os/boot/checks/site-mounts.ts'
import { siteOf } from '../../os/boot/checks/site.ts'
import { cannotBuild } from './build-context.ts'

/** Refuses what the site would refuse, before an ISO is made. Throws ERR_APP_BUILD. */
export function requireKeptPaths(objects: readonly Rendered[], siteConfig: ConfigSource): void {
  const { config } = readConfig([siteConfig], 'machine')
  // Without an installation, the file may be for a system with an ordinary disk.
  if (config?.machine.install === undefined) return
  const all = mountsOf(siteOf(config))
  const mounts = all.flatMap(({ target, isMemory }) => (isMemory || diskBehind(target, all) ? target : []))
  for (const object of objects) {
    const [path] = pathsInMemory(object, mounts)
    if (path !== undefined) throw cannotBuild(`the host path ${path} of ${titleOf(object)} ${inMemoryText}`)
  }
}
