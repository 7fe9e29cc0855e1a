import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { orElse } from '../../core/model/or-else.ts'
import { savedText } from '../../system/saved-text.ts'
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
  const names = orElse(() => readdirSync(directory, { recursive: true, encoding: 'utf8' }), [])
  return names.map((name) => join(directory, name))
}

/** Adds the key files that are new or changed, and keeps what they replace. One that is empty or damaged does not count. */
export function withKeyFiles(site: SiteFolder, before: Vault, serial?: number): Vault {
  let vault = before
  for (const name of keyFiles(site)) {
    const content = readFileSync(join(site.directory, name))
    if (
      name.endsWith('.key') &&
      !/END [A-Z ]*PRIVATE KEY|AGE-SECRET-KEY-\w{59}/.test(savedText(content).text)
    )
      continue
    const [value, former] = [content.toString('base64'), vault.items[name]?.value]
    if (former !== undefined && former !== value)
      vault = withItem(
        vault,
        `${layout.oldKeys}/${oldNameOf(name, Buffer.from(former, 'base64'))}`,
        former,
        serial,
      )
    vault = withItem(vault, name, value, serial)
  }
  return vault
}

function oldNameOf(path: string, content: Buffer): string {
  return `${sha256(content).slice(0, 12)}-${basename(path)}`
}

/** A key that is kept outside `secrets/` has its predecessors beside it. */
function oldPlaceOf(site: SiteFolder, path: string): string {
  return site.stored(path).startsWith(`${layout.secrets}/`) ? site.path('oldKeys') : dirname(path)
}

/** Writes the key files that are missing or outdated. Secure Boot keys that the owner has deleted stay away. */
export async function writeKeyFiles(
  site: SiteFolder,
  { items }: Vault,
  known: Vault | undefined,
): Promise<void> {
  for (const [name, { value }] of Object.entries(items)) {
    const path = join(site.directory, name)
    const isDeleted =
      known?.items[name]?.value === value &&
      !existsSync(dirname(path)) &&
      !name.startsWith(`${layout.oldKeys}/`)
    if (isKeyFile(site, name) && !isDeleted) await replaceKeyFile(site, path, Buffer.from(value, 'base64'))
  }
}

export async function replaceKeyFile(site: SiteFolder, path: string, content: Buffer): Promise<void> {
  const before = existsSync(path) ? readFileSync(path) : undefined
  if (before?.equals(content) === true) return
  if (before?.length) await site.writeFile(join(oldPlaceOf(site, path), oldNameOf(path, before)), before)
  await site.writeFile(path, content)
}

/** Paths of the keys that this one has replaced. */
export function oldKeysOf(site: SiteFolder, key: SharedKey): readonly string[] {
  const place = oldPlaceOf(site, site.path(key))
  const names = orElse(() => readdirSync(place), []).filter(
    (name) => name.replace(/^[\da-f]{12}-/, '/') === `/${basename(site.path(key))}`,
  )
  return names.map((name) => join(place, name))
}
