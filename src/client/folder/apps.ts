import { join } from 'node:path'
import { type AppSecrets, newSecretsKey, openSecrets, sealSecrets } from '../../apps/secrets.ts'
import { MusterError } from '../../errors/index.ts'
import { exists, namesIn, writeDurably } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import type { AppSettings } from '../types.ts'
import type { SiteFolder } from './site-folder.ts'

// `apps/NAME/` holds what a site adds to an application: `PART.yaml`, `secrets.age` and `release.pub`. All may be committed.

const secretsFile = 'secrets.age'

export async function readAppSettings(site: SiteFolder, name: string): Promise<AppSettings> {
  const directory = join(site.path('apps'), name)
  const files = (await namesIn(directory)).filter((file) => /^[^.]+\.ya?ml$/.test(file))
  const keys = await Promise.all([join(directory, 'release.pub'), site.path('releaseKey')].map(textIn))
  const [secrets, secretsKey] = [await textIn(join(directory, secretsFile)), await secretsKeyOf(site)]
  await openSecrets(secrets, [secretsKey])
  return {
    values: Object.fromEntries(
      files.map((file) => [file.replace(/\..*/, ''), readSavedText(join(directory, file))]),
    ),
    secrets,
    secretsKey,
    releaseKeys: keys.filter(Boolean),
  }
}

/** Returns the secrets after the change. */
export async function changeAppSecrets(
  site: SiteFolder,
  name: string,
  change: (secrets: AppSecrets) => AppSecrets,
): Promise<AppSecrets> {
  const [path, key] = [join(site.path('apps'), name, secretsFile), await secretsKeyOf(site)]
  const before = await openSecrets(await textIn(path), [key])
  const after = change(before)
  if (after !== before) await writeDurably(path, await sealSecrets(after, key), 0o644)
  return after
}

/** It is made before the first secret, so that the servers have it when one comes on a stick. */
async function secretsKeyOf(site: SiteFolder): Promise<string> {
  const path = site.path('appsKey')
  if (!(await exists(path))) {
    for (const name of await namesIn(site.path('apps')))
      if (await exists(join(site.path('apps'), name, secretsFile)))
        throw new MusterError('ERR_SITE_FOLDER', {
          path,
          detail: `it is missing, and only it opens apps/${name}/${secretsFile}`,
        })
    await writeDurably(path, `${await newSecretsKey()}\n`, 0o600)
  }
  return /^AGE-SECRET-KEY-\w+/m.exec(readSavedText(path))?.[0] ?? ''
}

async function textIn(path: string): Promise<string> {
  return (await exists(path)) ? readSavedText(path) : ''
}
