import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { orElse } from '../../core/model/or-else.ts'
import { sha256 } from '../../system/sha256.ts'
import type { Vault } from './settings.ts'
import { layout, type SiteFolder } from './site-folder.ts'
import { withItem } from './vault.ts'

// The key files that all operators of a site share. None is ever lost: one that is replaced moves to `secrets/old/`.

export type SharedKey = 'imageKey' | 'releaseKey' | 'appsKey'

/** Those in `secrets/`, by their relative paths. A key that is kept elsewhere stays there. */
function keyFiles(site: SiteFolder): readonly string[] {
  const inDirectories = (['secureBoot', 'oldKeys'] as const).flatMap((each) => filesIn(site.path(each)))
  return [site.path('imageKey'), site.path('releaseKey'), site.path('appsKey'), ...inDirectories]
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile() === true)
    .map((path) => site.stored(path))
    .filter((name) => isKeyFile(site, name))
}

/** Not a temporary file, and none of this copy's own. */
function isKeyFile(site: SiteFolder, name: string): boolean {
  const own = [layout.operatorKey, site.stored(site.path('operatorKey')), layout.local, layout.pending]
  return (
    /^secrets(\/[\w-][\w.-]*)+$/.test(name) &&
    !/^secrets\/(site\.|lock$|operator)|\.muster-new$/i.test(name) &&
    !own.includes(name.toLowerCase())
  )
}

function filesIn(directory: string): readonly string[] {
  return orElse(() => readdirSync(directory), []).map((name) => join(directory, name))
}

/** Adds the key files that are new or changed. */
export function withKeyFiles(site: SiteFolder, vault: Vault, serial?: number): Vault {
  return keyFiles(site).reduce(
    (all, name) => withItem(all, name, readFileSync(join(site.directory, name), 'base64'), serial),
    vault,
  )
}

/** Writes the key files that are missing or outdated. */
export async function writeKeyFiles(site: SiteFolder, { items }: Vault): Promise<void> {
  for (const [name, { value }] of Object.entries(items))
    if (isKeyFile(site, name))
      await replaceKeyFile(site, join(site.directory, name), Buffer.from(value, 'base64'))
}

export async function replaceKeyFile(site: SiteFolder, path: string, content: Buffer): Promise<void> {
  const before = existsSync(path) ? readFileSync(path) : undefined
  if (before?.equals(content) === true) return
  if (before)
    await site.writeFile(join(layout.oldKeys, `${sha256(before).slice(0, 12)}-${basename(path)}`), before)
  await site.writeFile(path, content)
}

/** Paths of the keys that this one has replaced. */
export function oldKeysOf(site: SiteFolder, key: SharedKey): readonly string[] {
  return filesIn(site.path('oldKeys')).filter((path) => path.endsWith(`-${basename(site.path(key))}`))
}
