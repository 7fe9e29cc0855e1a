import { existsSync, lstatSync, readFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { orElse } from '../../core/model/or-else.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { writeDurably } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { giveToSudoUser, sudoUser } from '../../system/sudo-user.ts'

/** The files of a site folder. */
export const layout = {
  /** Marks the folder, and holds its `SiteSettings`. */
  settings: 'muster-site.json',
  /** The cloud-config of every machine, with the current token. */
  config: 'site.yaml',
  operatorKey: 'secrets/operator.key',
  imageKey: 'secrets/image.key',
  secureBoot: 'secrets/secure-boot',
  releaseKey: 'secrets/release.key',
  /** The age identity for the secrets in `apps`. */
  appsKey: 'secrets/apps.key',
  /** Values and encrypted secrets, in one directory for each application. */
  apps: 'apps',
  /** Saved output of `muster rollout status`, for sticks. */
  rollout: 'rollout.json',
  /** The configuration as muster last wrote or applied it. */
  configCopy: 'secrets/site.last.yaml',
  /** What `config apply --file` has replaced. */
  configReplaced: 'secrets/site.replaced.yaml',
  /** A `PendingChange`. */
  pending: 'secrets/pending.json',
  nodes: 'nodes.json',
  /** ISOs and images. */
  output: 'out',
} as const

export interface SiteSettings {
  readonly name: string
  /** The k3s of the site's images: a version, a path, or `none`. */
  readonly k3s?: string
  /** The base image that they are made from. */
  readonly base?: string
  /** The public key that must have signed a base image. */
  readonly baseKey?: string
  /** Keys that are not at their usual place, relative to the folder. A new key gets a new file, so none is overwritten. */
  readonly operatorKey?: string
  readonly imageKey?: string
  readonly secureBoot?: string
}

/** Where a node was last seen. Only a hint: DHCP may have given the address to another machine. */
export interface KnownNode {
  readonly name: string
  readonly nodeId?: string
  readonly role?: string
  /** IP addresses outside the overlay. */
  readonly addresses: readonly string[]
}

/** The folder on the operator's computer that holds one site. */
export class SiteFolder {
  readonly directory: string

  constructor(directory: string) {
    this.directory = resolve(directory)
  }

  /** The site folder that is or contains a directory. That of another user, say in /tmp, does not count. */
  static around(directory: string): SiteFolder | undefined {
    const trusted = [0, process.getuid?.(), sudoUser(process.env)]
    for (let place = resolve(directory); ; place = dirname(place)) {
      const folder = new SiteFolder(place)
      const owner = orElse(() => lstatSync(folder.path('settings')).uid, undefined)
      if (owner !== undefined && trusted.includes(owner)) return folder
      if (place === dirname(place)) return undefined
    }
  }

  path(file: keyof typeof layout): string {
    const isKey = file === 'operatorKey' || file === 'imageKey' || file === 'secureBoot'
    return resolve(this.directory, (isKey && this.settings()[file]) || layout[file])
  }

  /** The path, if the file exists. */
  existing(file: keyof typeof layout): string | undefined {
    return existsSync(this.path(file)) ? this.path(file) : undefined
  }

  /** The Secure Boot keys, if the site has any. Those that the settings name count even while they are missing. */
  secureBootKeys(): string | undefined {
    return this.settings().secureBoot ? this.path('secureBoot') : this.existing('secureBoot')
  }

  /** The ISOs that have been made, one for each architecture. */
  isos(): readonly string[] {
    const paths = ['muster.iso', 'arm64/muster.iso'].map((name) => resolve(this.path('output'), name))
    return paths.filter((path) => existsSync(path))
  }

  /** Throws ERR_SITE_FOLDER. */
  settings(): SiteSettings {
    try {
      const settings = JSON.parse(readSavedText(this.path('settings'))) as SiteSettings | null
      const wrong = Object.entries({ name: undefined, ...settings }).find(
        ([, value]) => typeof value !== 'string',
      )
      if (wrong !== undefined) throw new Error(`"${wrong[0]}" must be a string`)
      return settings!
    } catch (error) {
      throw new MusterError('ERR_SITE_FOLDER', { path: this.path('settings'), detail: messageOf(error) })
    }
  }

  async changeSettings(change: Partial<SiteSettings>): Promise<void> {
    await this.write('settings', jsonText({ ...this.settings(), ...change }))
  }

  /** None if the file is missing or damaged. */
  nodes(): readonly KnownNode[] {
    const read = (): KnownNode[] => JSON.parse(readFileSync(this.path('nodes'), 'utf8')) as KnownNode[]
    return orElse(() => read().filter(({ addresses }) => addresses.every((each) => each.length > 0)), [])
  }

  /** Replaces the known nodes. A folder that is read-only keeps those that it has. */
  async rememberNodes(nodes: readonly KnownNode[]): Promise<void> {
    const text = jsonText(nodes)
    if (text !== jsonText(this.nodes())) await this.write('nodes', text).catch(() => undefined)
  }

  /** Replaces a file, whole or not at all. Throws ERR_SITE_FOLDER. */
  async write(file: Exclude<keyof typeof layout, `${string}Key`>, text: string): Promise<void> {
    const path = this.path(file)
    try {
      await writeDurably(path, text, 0o600)
      giveToSudoUser([path], process.env)
    } catch (error) {
      throw new MusterError('ERR_SITE_FOLDER', { path, detail: messageOf(error) }, { cause: error })
    }
  }
}

export function jsonText(value: unknown): string {
  return `${JSON.stringify(value, undefined, 2)}\n`
}
