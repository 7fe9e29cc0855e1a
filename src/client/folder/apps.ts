import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { SiteValues } from '../../apps/request.ts'
import type { AppSecrets } from '../../apps/secrets.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { namesIn } from '../../system/files.ts'
import type { AppSettings } from '../types.ts'
import { textInGit } from './git.ts'
import { oldKeysOf, replaceKeyFile } from './keys.ts'
import { layout, type SiteFolder } from './site-folder.ts'

// `apps/NAME/` holds what a site adds to an application: `PART.yaml`, `secrets.age` and `release.pub`. All may be committed.

type Print = (line: string) => void

const valuesFile = /^[^.]+\.ya?ml$/

const secretsOf = (name: string): string => `${layout.apps}/${name}/secrets.age`

/** @param read gives the files of another time */
export async function readSiteValues(
  site: SiteFolder,
  name: string,
  read = (path: string): string | undefined => site.text(path),
): Promise<SiteValues> {
  const names = await namesIn(join(site.path('apps'), name)).catch(() => [])
  const values = names
    .filter((file) => valuesFile.test(file))
    .map((file) => [file.replace(/\..*/, ''), read(`${layout.apps}/${name}/${file}`)])
    .filter(([, text]) => text !== undefined)
  return { values: Object.fromEntries(values) as SiteValues['values'], secrets: read(secretsOf(name)) ?? '' }
}

/** Notes, hidden files, and what editors and Git leave behind. */
const ofNoConcern = /^\.|^README|\.(md|orig|bak|tmp)$|~$/

/** Throws ERR_USAGE for a file that would have no effect. */
async function refuseUnread(site: SiteFolder, name: string): Promise<void> {
  const directory = join(site.path('apps'), name)
  const files = await namesIn(directory).catch((): readonly string[] => [])
  const isRead = (file: string): boolean =>
    ['secrets.age', 'release.pub'].includes(file) ||
    (valuesFile.test(file) && !files.includes(file.replace(/\.yml$|$/, '.yaml')))
  const unread = files.find((file) => !isRead(file) && !ofNoConcern.test(file))
  if (unread === undefined) return
  const detail =
    'muster would ignore it. The values of a part go into one file, PART.yaml, so rename or remove it'
  throw usage(`${join(directory, unread)}: ${detail}`)
}

export async function readAppSettings(site: SiteFolder, name: string, print: Print): Promise<AppSettings> {
  await refuseUnread(site, name)
  await changeAppSecrets(site, name, (secrets) => secrets, print)
  const keys = [`${layout.apps}/${name}/release.pub`, layout.releaseKey].flatMap(
    (path) => site.text(path) || [],
  )
  return {
    ...(await readSiteValues(site, name)),
    secretsKey: identityIn(site, layout.appsKey),
    releaseKeys: keys,
  }
}

/** Returns the secrets after the change. Those that a replaced key has encrypted get the present one. */
export function changeAppSecrets(
  site: SiteFolder,
  name: string,
  change: (secrets: AppSecrets) => AppSecrets,
  print: Print,
): Promise<AppSecrets> {
  return site.locked(async () => {
    const { openSecrets, sealSecrets } = await import('../../apps/secrets.ts')
    await provideAppsKey(site, print)
    const [sealed, key] = [site.text(secretsOf(name)) ?? '', identityIn(site, layout.appsKey)]
    const current = await openSecrets(sealed, [key]).catch(() => undefined)
    const after = change(current ?? (await opened(site, name, sealed)))
    if (after !== current) await site.writeFile(secretsOf(name), await sealSecrets(after, key), 0o644)
    if (current === undefined) print(`${secretsOf(name)} had a replaced key, and has the present one now.`)
    return after
  })
}

/** It is made before the first secret, so that the servers have it when one comes on a stick. */
export async function provideAppsKey(site: SiteFolder, print: Print): Promise<void> {
  if (site.existing('appsKey') !== undefined) return
  const name = (await namesIn(site.path('apps'))).find((each) => site.text(secretsOf(each)) !== undefined)
  if (name !== undefined) {
    const detail = `it is missing, and only it opens ${secretsOf(name)}`
    throw new MusterError('ERR_SITE_FOLDER', { path: site.path('appsKey'), detail })
  }
  await replaceAppsKey(site)
  print(`Created ${layout.appsKey}, which opens the secrets of this site's applications.`)
}

/** Also encrypts all secrets again. */
export function replaceAppsKey(site: SiteFolder): Promise<void> {
  return site.locked(async () => {
    const { newSecretsKey, sealSecrets } = await import('../../apps/secrets.ts')
    const names = (await namesIn(site.path('apps'))).filter(
      (name) => site.text(secretsOf(name)) !== undefined,
    )
    const all = await Promise.all(names.map((name) => opened(site, name, site.text(secretsOf(name))!)))
    const key = await newSecretsKey()
    await replaceKeyFile(site, site.path('appsKey'), Buffer.from(`${key}\n`))
    for (const [at, name] of names.entries())
      await site.writeFile(secretsOf(name), await sealSecrets(all[at]!, key), 0o644)
  })
}

/** With the present key or a replaced one. Throws ERR_SITE_FOLDER. */
async function opened(site: SiteFolder, name: string, sealed: string): Promise<AppSecrets> {
  const { openSecrets } = await import('../../apps/secrets.ts')
  const keys = [layout.appsKey, ...oldKeysOf(site, 'appsKey')].map((path) => identityIn(site, path))
  return openSecrets(sealed, keys).catch(() => {
    const detail = `it is damaged, or ${layout.appsKey} is not its key`
    throw new MusterError('ERR_SITE_FOLDER', { path: join(site.directory, secretsOf(name)), detail })
  })
}

/** Resolves Git's conflicts in the applications' secrets, unless both sides have changed the same Secret. */
export async function mergeAppSecrets(site: SiteFolder, print: Print): Promise<void> {
  for (const name of await namesIn(site.path('apps')).catch(() => [])) {
    if (!/^<{7} /m.test(site.text(secretsOf(name)) ?? '')) continue
    const stages = [':1', ':2', ':3'].map((stage) => textInGit(site.directory, secretsOf(name), stage))
    if (stages[1] === undefined || stages[2] === undefined) continue
    const sides = await Promise.all(stages.map((each) => opened(site, name, each ?? ''))).catch(
      () => undefined,
    )
    if (sides === undefined) continue
    const [base, ours, theirs] = sides as [AppSecrets, AppSecrets, AppSecrets]
    const changed = (side: AppSecrets): readonly string[] =>
      Object.keys({ ...base, ...side }).filter((secret) => !isDeepStrictEqual(base[secret], side[secret]))
    const clashes = changed(theirs).filter(
      (each) => changed(ours).includes(each) && !isDeepStrictEqual(ours[each], theirs[each]),
    )
    if (clashes.length > 0) {
      print(
        `Both sides have changed the Secret ${clashes.join(', ')} of ${name}. Take one side, and repeat the other's changes.`,
      )
      continue
    }
    const kept = Object.entries(ours).filter(([secret]) => !changed(theirs).includes(secret))
    const all = Object.fromEntries([
      ...kept,
      ...Object.entries(theirs).filter(([secret]) => changed(theirs).includes(secret)),
    ])
    const { sealSecrets } = await import('../../apps/secrets.ts')
    await site.writeFile(secretsOf(name), await sealSecrets(all, identityIn(site, layout.appsKey)), 0o644)
    print(`Merged both sides of ${secretsOf(name)}.`)
  }
}

function identityIn(site: SiteFolder, path: string): string {
  return /^AGE-SECRET-KEY-\w+/m.exec(site.text(path) ?? '')?.[0] ?? ''
}
