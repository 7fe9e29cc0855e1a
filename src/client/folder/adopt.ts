import { cp, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { usage } from '../../errors/index.ts'
import { readSecureBootKeys } from '../../os/image/secure-boot-keys.ts'
import { signingKey } from '../../os/image/signing.ts'
import { inspectToken, readOperatorKey } from '../operator.ts'
import type { NewFolder } from './create.ts'
import { layout, type SiteFolder } from './site-folder.ts'
import { parseFolderConfig } from './tokens.ts'

/** Paths of keys that exist already. */
export type GivenKeys = Partial<Record<'operatorKey' | 'imageKey' | 'secureBoot', string | undefined>>

/** Checks the keys, and copies them into a new folder. */
export async function copyKeys({ directory }: SiteFolder, keys: GivenKeys): Promise<void> {
  if (keys.imageKey !== undefined) signingKey(keys.imageKey, false)
  for (const name of ['operatorKey', 'imageKey'] as const) {
    const from = keys[name]
    if (from !== undefined)
      await writeFile(join(directory, layout[name]), await readFile(from), {
        mode: 0o600,
        flag: 'wx',
        flush: true,
      })
  }
  if (keys.secureBoot === undefined) return
  readSecureBootKeys(keys.secureBoot)
  await cp(keys.secureBoot, join(directory, layout.secureBoot), { recursive: true, dereference: true })
}

/** The folder for a site that exists. It makes no key, since the machines would not know it. Throws ERR_USAGE. */
export async function adopted(
  site: SiteFolder,
  config: string,
  keys: GivenKeys,
  warn: (message: string) => void,
): Promise<NewFolder> {
  const token = parseFolderConfig(layout.config, config)?.token
  if (token === undefined)
    throw usage('the configuration has errors, or no `muster.token`: see `muster config validate FILE`')
  const { name, operatorKey } = inspectToken(token)
  if (keys.operatorKey === undefined && operatorKey !== 'none')
    throw usage("pass the site's operator key with --operator-key FILE")
  if (keys.operatorKey !== undefined && (await readOperatorKey(keys.operatorKey)).publicKey !== operatorKey)
    warn(
      `the token names another key than ${keys.operatorKey}, which works only if \`muster operator add\` has added it`,
    )
  if (keys.imageKey === undefined)
    warn(
      `no --signing-key was given. Before you make an image, copy the key that the machines trust to ${layout.imageKey}; a checkout has it in .cache/image/signing.key`,
    )
  return { settings: { name }, config, writeKeys: () => copyKeys(site, keys) }
}
