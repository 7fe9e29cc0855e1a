import { readdirSync } from 'node:fs'
import type { AppItem } from '../../api/app-resources.ts'
import { settingsDigest } from '../../apps/settings-digest.ts'
import { essenceOf } from '../../config/index.ts'
import { orElse } from '../../core/model/or-else.ts'
import { MusterError } from '../../errors/index.ts'
import { openMedia } from '../../os/image/media.ts'
import { imageFiles } from '../../os/model/layout.ts'
import { configRelease } from '../../os/site-config/config-release.ts'
import { sha256 } from '../../system/sha256.ts'
import { readSiteValues } from './apps.ts'
import { textInGit } from './git.ts'
import { settingsDigests } from './media-secrets.ts'
import { revealed } from './shared-config.ts'
import { layout, type SiteFolder } from './site-folder.ts'
import { ownConfig } from './tokens.ts'

// An apply replaces all that the site has. That loses somebody's change unless this copy has once had what the site has
// now: as its own edit, from Git, or from the site.

/** Edits between two applies. */
const digestsMax = 100

/** `printed` is for a file outside the folder, and `spec` for the cluster settings that this copy has signed. */
export type Subject = 'config' | 'printed' | 'spec' | `app/${string}`

/** What a node's file and a rollout's request say of this text. */
export function configDigests(text: string): readonly string[] {
  return [sha256(Buffer.from(orElse(() => essenceOf(text), text))), configRelease(text, '').release.id]
}

/** @param isApplied the site has this now, so earlier texts stop counting */
export function noteSeen(
  site: SiteFolder,
  subject: Subject,
  digests: readonly string[],
  isApplied = false,
): Promise<void> {
  return site.locked(async () => {
    const { seen } = site.local()
    const earlier = isApplied ? [] : (seen?.[subject] ?? [])
    const all = [...new Set([...earlier, ...digests])]
    // The first are those of the last apply.
    const kept = all.length > digestsMax ? all.toSpliced(4, all.length - digestsMax) : all
    await site.changeLocal({ seen: { ...seen, [subject]: kept } })
  })
}

export async function noteApplied(site: SiteFolder, text: string): Promise<void> {
  await noteSeen(site, 'config', configDigests(text), true)
  await noteSeen(site, 'printed', [], true)
}

/** Notes the folder's present files. */
export async function noteTexts(site: SiteFolder): Promise<void> {
  const { seen = {}, vault } = site.local()
  const copy = site.text(layout.configCopy)
  if (copy !== undefined) {
    const ofIso = (iso: string): string => orElse(() => String(openMedia(iso).read(imageFiles.config)), copy)
    const earlier = 'config' in seen ? [] : [copy, ...site.isos().map(ofIso)]
    await noteSeen(site, 'config', [...earlier, ownConfig(site)?.text ?? copy].flatMap(configDigests))
  }
  for (const name of appsOf(site))
    await noteSeen(site, `app/${name}`, settingsDigests(await readSiteValues(site, name), vault))
}

/** Notes what the commits that are new to this copy had. A merge has their changes, but need not have their texts. */
export async function noteCommits(site: SiteFolder, commits: readonly string[]): Promise<void> {
  const { directory } = site
  const { vault, tracked = {} } = site.local()
  if (vault === undefined || commits[0] === undefined) return
  for (const commit of commits) {
    const text = orElse(() => revealed(textInGit(directory, layout.sharedConfig, commit)!, vault), undefined)
    if (text !== undefined) await noteSeen(site, 'config', configDigests(text))
    const read = (path: string): string | undefined =>
      path in tracked ? textInGit(directory, path, commit) : undefined
    for (const name of appsOf(site))
      await noteSeen(site, `app/${name}`, settingsDigests(await readSiteValues(site, name, read), vault))
  }
  await site.changeLocal({ commit: commits[0] })
}

function appsOf(site: SiteFolder): readonly string[] {
  return orElse(() => readdirSync(site.path('apps')), [])
}

/** Whether the site has a configuration that this copy does not know. @param wanted id of the one that it rolls out */
export function isConfigUnseen(
  site: SiteFolder,
  subjects: readonly Subject[],
  { text, wanted }: { readonly text: string; readonly wanted: string | undefined },
  next: string,
): boolean {
  const { seen = {} } = site.local()
  if (!('config' in seen)) return false
  const [essence = '', id] = configDigests(text)
  const known = [...configDigests(next), ...subjects.flatMap((subject) => seen[subject] ?? [])]
  // A rollout that this node has not got yet is known only by its id.
  return !known.includes(wanted === undefined || wanted === id ? essence : wanted)
}

/** Throws ERR_SITE_CHANGED if the site has values or secrets for an application that this copy has never had. */
export function requireAppSeen(site: SiteFolder, { name, settings }: AppItem, applied: string): void {
  const known = site.local().seen?.[`app/${name}`] ?? []
  const empty = settingsDigest({ values: {}, secrets: '' })
  if (settings === undefined || [...known, applied, empty].includes(settings)) return
  throw new MusterError('ERR_SITE_CHANGED', {
    subject: `values or secrets of ${name}`,
    remedy: '`muster app diff` shows what this release would change.',
  })
}
