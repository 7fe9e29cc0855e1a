import type { SiteValues } from '../../apps/request.ts'
import { settingsDigest } from '../../apps/settings-digest.ts'
import type { Vault } from './settings.ts'
import type { SiteFolder } from './site-folder.ts'
import { digestOf, withItem } from './vault.ts'

// An ISO needs a key to its applications' secrets, and may get lost. So media get a copy of the secrets for a key that
// opens nothing in Git. The vault keeps each copy, by which every operator recognises what the site has.

interface Secrets {
  readonly secrets: string
  readonly secretsKey: string
}

const itemOf = (secrets: string): string => `value/media${digestOf(secrets).slice(0, 24)}`

/** Either key opens the copy, since a site has one of them: that of its ISO, or that of `muster app apply`. */
export function secretsForMedia(site: SiteFolder, { secrets, secretsKey }: Secrets): Promise<Secrets> {
  return site.locked(async () => {
    const { mediaKeyOf, openSecrets, sealSecrets } = await import('../../apps/secrets.ts')
    const mediaKey = mediaKeyOf(secretsKey)
    if (secrets === '') return { secrets, secretsKey: mediaKey }
    const vault = site.local().vault!
    const copy =
      vault.items[itemOf(secrets)]?.value ??
      (await sealSecrets(await openSecrets(secrets, [secretsKey]), secretsKey, mediaKey))
    await site.changeLocal({ vault: withItem(vault, itemOf(secrets), copy) })
    return { secrets: copy, secretsKey: mediaKey }
  })
}

/** What a site that has these values and secrets reports, whichever way they came. */
export function settingsDigests(given: SiteValues, vault: Vault | undefined): readonly string[] {
  const copy = vault?.items[itemOf(given.secrets)]?.value
  return [given.secrets, ...(copy === undefined ? [] : [copy])].map((secrets) =>
    settingsDigest({ ...given, secrets }),
  )
}
