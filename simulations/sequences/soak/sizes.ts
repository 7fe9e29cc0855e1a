import { existsSync, readdirSync, statSync } from 'node:fs'
import { join, relative } from 'node:path'
import { Process } from '../sandbox/time.ts'
import type { Site } from '../site/site.ts'

/** The size of everything that a site keeps, by name. Of several nodes, the largest counts. */
export function sizesOf(site: Site): ReadonlyMap<string, number> {
  const sizes = new Map(sizesBelow('share', 'off-site'))
  for (const { name } of site.machines)
    for (const [what, size] of sizesBelow(name, '')) sizes.set(what, Math.max(size, sizes.get(what) ?? 0))
  const { records } = site.running.find(({ etcd }) => etcd)!.appCluster!
  return sizes
    .set("bytes of the application's record", JSON.stringify(records).length)
    .set("bytes of the volumes' objects", JSON.stringify(site.shop!.objects).length)
    .set('pending timers', Process.current.timeline.pending)
    .set('open files', existsSync('/dev/fd') ? readdirSync('/dev/fd').length : 0)
}

/** Names that differ only in a hash or a number count together. */
function sizesBelow(top: string, title: string): ReadonlyMap<string, number> {
  const sizes = new Map<string, number>()
  const add = (what: string, size: number): void => void sizes.set(what, size + (sizes.get(what) ?? 0))
  const visit = (directory: string): void => {
    for (const entry of readdirSync(directory, { withFileTypes: true })) {
      const path = join(directory, entry.name)
      const pattern = `${title}/${relative(top, path).replaceAll(/[\da-f]{8,}|\d{2,}|\b\d\b/g, '*')}`
      add(`entries ${pattern}`, 1)
      if (entry.isDirectory()) visit(path)
      else if (entry.isFile()) add(`bytes ${pattern}`, statSync(path).size)
    }
  }
  visit(top)
  return sizes
}
