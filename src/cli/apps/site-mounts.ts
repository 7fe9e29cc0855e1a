import { type ConfigSource, everyConfig } from '../../config/index.ts'
import { diskBehind, mountsOf } from '../../os/boot/checks/site-mounts.ts'
import { siteOf } from '../../os/boot/checks/site.ts'

/** Where the machines of a site have a disk or scratch space. Undefined without an installation: any path may persist then. */
export function mountsOfSite(source: ConfigSource): readonly string[] | undefined {
  const configs = everyConfig(source)
  if (configs.every(({ machine }) => machine.install === undefined)) return undefined
  const targets = configs.flatMap((config) => {
    const all = mountsOf(siteOf(config))
    return all.flatMap(({ target, isMemory }) => (isMemory || diskBehind(target, all) ? target : []))
  })
  return [...new Set(targets)]
}
