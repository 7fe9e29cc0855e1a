import { readFile } from 'node:fs/promises'
import { basename, dirname, join, sep } from 'node:path'
import { readOperatorKey } from '../../components/keys.ts'
import { configHome } from '../../system/config-home.ts'
import { exists, namesIn, readIfThere, writeDurably } from '../../system/files.ts'
import type { Environment } from '../../system/proxy.ts'
import { giveToSudoUser } from '../../system/sudo-user.ts'
import { repositoryOf } from './git.ts'
import type { SiteFolder } from './site-folder.ts'
import { digestOf } from './vault.ts'

/**
 * Git deletes and overwrites ignored files without a word, and resets the others. So the user's own directory has a copy of
 * each operator key that Git can reach, and of the last vault that each folder has written.
 */
export class KeptKeys {
  readonly directory: string
  readonly #environment: Environment

  constructor(environment: Environment) {
    this.directory = join(configHome(environment), 'keys')
    this.#environment = environment
  }

  /** A copy is never replaced here, since a commit may have put anything in the key's place. */
  async keepOperatorKey(site: SiteFolder): Promise<void> {
    const path = site.path('operatorKey')
    if (!path.startsWith((repositoryOf(site.directory) ?? site.directory) + sep)) return
    const key = await readOperatorKey(path).catch(() => undefined)
    if (key === undefined) return
    const name = basename(site.directory) + suffixOf(key.publicKey)
    if (!(await exists(join(this.directory, name)))) await this.#write(name, await readFile(path))
  }

  /** Gives the copies of a key the new passphrase of its file. */
  async renew(path: string, publicKey: string): Promise<void> {
    for (const name of await namesIn(this.directory))
      if (name.endsWith(suffixOf(publicKey))) await this.#write(name, await readFile(path))
  }

  keepVault(site: SiteFolder, id: string, sealed: string): Promise<void> {
    return this.#write(vaultNameOf(site, id), sealed)
  }

  vault(site: SiteFolder, id: string): Promise<string | undefined> {
    return readIfThere(join(this.directory, vaultNameOf(site, id))).catch(() => undefined)
  }

  async #write(name: string, content: string | Uint8Array): Promise<void> {
    const [path, home] = [join(this.directory, name), dirname(this.directory)]
    await writeDurably(path, content, 0o600)
    giveToSudoUser([dirname(home), home, this.directory, path], this.#environment)
  }
}

function suffixOf(publicKey: string): string {
  return `-${publicKey.slice(0, 12)}.key`
}

/** Two copies of a site on one computer have a file each. */
function vaultNameOf({ directory }: SiteFolder, id: string): string {
  return `${basename(directory)}-${digestOf(id + directory).slice(0, 12)}.age`
}
