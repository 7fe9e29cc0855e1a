import { existsSync, lstatSync, readFileSync, realpathSync } from 'node:fs'
import { dirname, isAbsolute, relative, resolve, sep } from 'node:path'
import { orElse } from '../../core/model/or-else.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { writeDurably } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { giveToSudoUser, sudoUser } from '../../system/sudo-user.ts'
import { withLock } from './lock.ts'
import { checkSettings, type LocalState, type SiteSettings } from './settings.ts'

/** The files of a site folder. */
export const layout = {
  /** Marks the folder, and holds its `SiteSettings`. */
  settings: 'muster-site.json',
  /** The cloud-config of every machine, with the current token. */
  config: 'site.yaml',
  /** The same for Git, with a name in place of each secret. */
  sharedConfig: 'site.shared.yaml',
  /** The secrets for Git: a `Vault`, encrypted for the operators. */
  vault: 'secrets.age',
  ignored: '.gitignore',
  secrets: 'secrets',
  operatorKey: 'secrets/operator.key',
  imageKey: 'secrets/image.key',
  secureBoot: 'secrets/secure-boot',
  releaseKey: 'secrets/release.key',
  /** The age identity for the secrets in `apps`. */
  appsKey: 'secrets/apps.key',
  /** Keys that others have replaced. */
  oldKeys: 'secrets/old',
  /** Values and encrypted secrets, in one directory for each application. */
  apps: 'apps',
  /** Saved output of `muster rollout status`, for sticks. */
  rollout: 'rollout.json',
  /** The configuration as muster last wrote or applied it. */
  configCopy: 'secrets/site.last.yaml',
  /** What `config apply --file` or a change from Git has replaced. */
  configReplaced: 'secrets/site.replaced.yaml',
  /** A `PendingChange`. */
  pending: 'secrets/pending.json',
  /** The `LocalState`. */
  local: 'secrets/local.json',
  nodes: 'nodes.json',
  /** ISOs and images. */
  output: 'out',
} as const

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
    for (let place = resolve(directory); ; place = dirname(place)) {
      const folder = new SiteFolder(place)
      if (isOwnFile(folder.path('settings'))) return folder
      if (place === dirname(place)) return undefined
    }
  }

  /** Whether it has a vault. A folder of 0.4.0 has none, and only `muster site convert` opens it. */
  get isConverted(): boolean {
    return (
      (this.existing('vault') ?? this.existing('sharedConfig')) !== undefined ||
      this.local().vault !== undefined
    )
  }

  path(file: keyof typeof layout): string {
    const isKey = file === 'operatorKey' || file === 'imageKey' || file === 'secureBoot'
    const own = file === 'operatorKey' ? this.local().operatorKey : undefined
    return resolve(this.directory, own || (isKey && this.settings()[file]) || layout[file])
  }

  /** The path, if the file exists. */
  existing(file: keyof typeof layout): string | undefined {
    return existsSync(this.path(file)) ? this.path(file) : undefined
  }

  /** A path as the folder stores it: relative if it is inside, so that the folder can move. */
  stored(path: string): string {
    const inside = relative(this.directory, resolve(path))
    const isOutside = inside.split(sep)[0] === '..' || isAbsolute(inside)
    return isOutside ? resolve(path) : inside.replaceAll(sep, '/') || '.'
  }

  /** As `stored`, for a setting that goes into Git: a path that was typed as a relative one stays relative. */
  shared(path: string, isRelative = !isAbsolute(path)): string {
    return isRelative
      ? relative(this.directory, resolve(path)).replaceAll(sep, '/') || '.'
      : this.stored(path)
  }

  /** The text of a file in the folder, with Unix line ends; undefined if it is missing. */
  text(name: string): string | undefined {
    const path = resolve(this.directory, name)
    return existsSync(path) ? readSavedText(path) : undefined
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
    return this.#read('settings', checkSettings)
  }

  /** A value of undefined removes the setting. */
  changeSettings(change: Partial<SiteSettings>): Promise<void> {
    return this.locked(async () => {
      const text = jsonText({ ...this.settings(), ...change })
      if (text !== jsonText(this.settings())) await this.write('settings', text)
    })
  }

  /** Throws ERR_SITE_FOLDER. */
  local(): LocalState {
    return this.existing('local') ? this.#read('local', (state) => ({ ...(state as LocalState) })) : {}
  }

  changeLocal(change: Partial<LocalState>): Promise<void> {
    return this.locked(async () => {
      const text = jsonText({ ...this.local(), ...change })
      if (text !== jsonText(this.local())) await this.write('local', text)
    })
  }

  /** Each person has a key of their own, so its path stays out of Git. */
  useOperatorKey(path: string): Promise<void> {
    return this.changeLocal({ operatorKey: this.stored(path) })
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

  /** Keeps other commands from changing the folder meanwhile. It may be nested. Throws ERR_SITE_FOLDER. */
  locked<T>(work: () => Promise<T>): Promise<T> {
    return withLock(this.path('secrets'), work)
  }

  /** Replaces a file, whole or not at all. Throws ERR_SITE_FOLDER. */
  write(file: Exclude<keyof typeof layout, `${string}Key`>, text: string): Promise<void> {
    return this.writeFile(layout[file], text)
  }

  /** The same for any path. A link stays, and its target is replaced. */
  writeFile(name: string, content: string | Uint8Array, mode = 0o600): Promise<void> {
    const path = resolve(this.directory, name)
    return this.locked(async () => {
      try {
        const real = orElse(() => realpathSync(path), path)
        await writeDurably(real, content, mode)
        giveToSudoUser([dirname(real), real], process.env)
      } catch (error) {
        throw new MusterError('ERR_SITE_FOLDER', { path, detail: messageOf(error) }, { cause: error })
      }
    })
  }

  #read<T>(file: 'settings' | 'local', check: (value: unknown) => T): T {
    const path = this.path(file)
    try {
      const text = readSavedText(path)
      refuseConflict(path, text)
      return check(JSON.parse(text))
    } catch (error) {
      if (error instanceof MusterError && error.code === 'ERR_SITE_CONFLICT') throw error
      // The parser quotes the text, which may be a secret.
      const detail = error instanceof SyntaxError ? 'it is not valid JSON' : messageOf(error)
      throw new MusterError('ERR_SITE_FOLDER', { path, detail })
    }
  }
}

/** Whether a file exists, and belongs to this user or to root. */
export function isOwnFile(path: string): boolean {
  const owner = orElse(() => lstatSync(path).uid, undefined)
  return owner !== undefined && [0, process.getuid?.(), sudoUser(process.env)].includes(owner)
}

/** Throws ERR_SITE_CONFLICT if a merge has left its markers in a text. */
export function refuseConflict(path: string, text = ''): void {
  if (/^<{7} [^]*^>{7} /m.test(text)) throw new MusterError('ERR_SITE_CONFLICT', { path })
}

export function jsonText(value: unknown): string {
  return `${JSON.stringify(value, undefined, 2)}\n`
}
