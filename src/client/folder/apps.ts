import { join } from 'node:path'
import type { SiteValues } from '../../apps/request.ts'
import type { AppSecrets } from '../../apps/secrets.ts'
import { MusterError } from '../../errors/index.ts'
import { namesIn } from '../../system/files.ts'
import type { AppSettings } from '../types.ts'
import { oldKeysOf, replaceKeyFile } from './keys.ts'
import { layout, type SiteFolder } from './site-folder.ts'

// `apps/NAME/` holds what a site adds to an application: `PART.yaml`, `secrets.age` and `release.pub`. All may be committed.

type Print = (line: string) => void

const secretsOf = (name: string): string => `${layout.apps}/${name}/secrets.age`

/** @param read gives the files of another time */
export async function readSiteValues(
  site: SiteFolder,
  name: string,
  read = (path: string): string | undefined => site.text(path),
): Promise<SiteValues> {
  const names = await namesIn(join(site.path('apps'), name)).catch(() => [])
  const values = names
    .filter((file) => /^[^.]+\.ya?ml$/.test(file))
    .map((file) => [file.replace(/\..*/, ''), read(`${layout.apps}/${name}/${file}`)])
    .filter(([, text]) => text !== undefined)
  return { values: Object.fromEntries(values) as SiteValues['values'], secrets: read(secretsOf(name)) ?? '' }
}

export async function readAppSettings(site: SiteFolder, name: string, print: Print): Promise<AppSettings> {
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
    const oldKeys = oldKeysOf(site, 'appsKey').map((path) => identityIn(site, path))
    const after = change(current ?? (await openSecrets(sealed, oldKeys)))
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
    const { newSecretsKey } = await import('../../apps/secrets.ts')
    await replaceKeyFile(site, site.path('appsKey'), Buffer.from(`${await newSecretsKey()}\n`))
    for (const name of await namesIn(site.path('apps')))
      await changeAppSecrets(
        site,
        name,
        (secrets) => secrets,
        () => undefined,
      )
  })
}

function identityIn(site: SiteFolder, path: string): string {
  return /^AGE-SECRET-KEY-\w+/m.exec(site.text(path) ?? '')?.[0] ?? ''
}
