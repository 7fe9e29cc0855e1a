import { parse } from 'yaml'
import { configPath } from '../core/k3s/files.ts'
import type { K3sFile, K3sFilesJudgement, K3sRole } from '../core/k3s/types.ts'
import { isOwnedFlag, isServerFlag } from './k3s-flags.ts'

// k3s reads /etc/rancher/k3s/config.yaml, then each file in config.yaml.d in alphabetical order. Later files override
// earlier ones, and the command line overrides all files. muster writes one of these files and passes the tokens and
// the data directory on the command line, so most leftovers of an earlier k3s are harmless.

/** Short names of flags, which are keys too. */
const shortNames: ReadonlyMap<string, string> = new Map(
  Object.entries({ d: 'data-dir', i: 'node-ip', s: 'server', t: 'token' }),
)

/** Flags that muster sets itself and that `k3s agent` also accepts. */
const sharedOwnedFlags: ReadonlySet<string> = new Set(
  `bind-address config data-dir flannel-iface lb-server-port node-external-ip node-ip node-name server token token-file
  with-node-id`.split(/\s+/),
)

/** The drop-in directory that holds muster's file. */
const directory = configPath.slice(0, configPath.lastIndexOf('/'))

const servers: readonly K3sRole[] = ['server-init', 'server']

/** One key of a file, as k3s takes it. */
interface Setting {
  readonly path: string
  readonly name: string
  /** The last value; empty: none. */
  readonly value: string
  readonly values: readonly string[]
  /** Its values are added to those of earlier files. */
  readonly isAdded: boolean
  /** The file comes after that of muster. */
  readonly isLater: boolean
}

/**
 * Checks the config files of k3s, given in the order it reads them, for keys that would break it in each role.
 * @param hasData etcd already has data, so k3s ignores settings for another datastore
 */
export function judgeK3sFiles(files: readonly K3sFile[], hasData: boolean): K3sFilesJudgement {
  const settings = files.flatMap(settingsIn)
  const foreign = settings.filter(({ path }) => path !== configPath)
  const conflicts = [...servers, 'agent' as const].flatMap((role) => {
    const faults = foreign.flatMap((setting) => {
      const conflict = role === 'agent' ? agentConflict(setting) : serverConflict(setting, role, hasData)
      return conflict === undefined ? [] : [`\`${setting.name}\` in ${setting.path}: ${conflict}`]
    })
    return faults.length === 0 ? [] : [[role, faults.join('; ')] as const]
  })
  const runsKubelet = settings.findLast(({ name }) => name === 'disable-agent')?.value !== 'true'
  return { conflicts: Object.fromEntries(conflicts), runsKubelet }
}

/** What to do about one of `conflicts`. A flag that muster does not set itself must not be lost. */
export function helpForConflict(conflict: string): string {
  const names = [...conflict.matchAll(/`([^`]+)` in /g)].map(([, name = '']) => name)
  const moved = names.filter((name) => isServerFlag(name) && !isOwnedFlag(name))
  if (moved.length === 0) return 'Remove the key: muster sets what k3s needs.'
  const rest = moved.length < names.length ? ' muster sets the other keys itself, so delete them.' : ''
  return `Move ${moved.map((name) => `\`--${name}\``).join(', ')} to \`muster.k3s.server_args\`, which only servers get.${rest}`
}

/** The value that these files, in the order that k3s reads them, give a flag; empty if they do not. */
export function k3sValueIn(files: readonly K3sFile[], flag: string): string {
  return files.flatMap(settingsIn).findLast(({ name }) => name === flag)?.value ?? ''
}

/** Gives all values that these files, in the order that k3s reads them, give a flag. */
export function k3sValuesIn(files: readonly K3sFile[]): (flag: string) => readonly string[] {
  const flags = new Map<string, readonly string[]>()
  for (const { name, values, isAdded } of files.flatMap(settingsIn))
    flags.set(name, isAdded ? [...(flags.get(name) ?? []), ...values] : values)
  return (flag) => flags.get(flag) ?? []
}

/** Whether k3s looks for flags in this file. */
export function isK3sFile(path: string): boolean {
  return `${path}.d` === directory || (path.startsWith(`${directory}/`) && /\.ya?ml$/i.test(path))
}

function agentConflict({ name, isLater }: Setting): string | undefined {
  if (isServerFlag(name) || (isOwnedFlag(name) && !sharedOwnedFlags.has(name)))
    return 'this key is only valid on servers, and k3s on a worker would exit'
  return name === 'server' && isLater ? 'it overrides the server address that muster sets' : undefined
}

function serverConflict(
  { name, value, isLater }: Setting,
  role: K3sRole,
  hasData: boolean,
): string | undefined {
  if (['', 'false'].includes(value)) return undefined
  if (name === 'cluster-reset' || name === 'cluster-reset-restore-path')
    return 'k3s would reset etcd and exit'
  if (name === 'disable-etcd') return 'k3s would not join etcd'
  if (['https-listen-port', 'supervisor-port'].includes(name) && !['0', '6443'].includes(value))
    return 'the other nodes expect k3s on port 6443'
  if (name === 'bind-address' && !['0.0.0.0', '::'].includes(value))
    return 'k3s would not listen on the addresses that muster uses'
  if (hasData) return undefined
  if (name === 'datastore-endpoint') return 'k3s would use that datastore instead of embedded etcd'
  if (name === 'server' && role === 'server-init')
    return 'k3s would wait for that server instead of bootstrapping a cluster'
  return name === 'server' && isLater ? 'it overrides the server address that muster sets' : undefined
}

/** By path. Every poll of k3s has the same few files. */
const parsed = new Map<string, { readonly text: string; readonly settings: readonly Setting[] }>()

function settingsIn(file: K3sFile): readonly Setting[] {
  const { path, text } = file
  if (parsed.get(path)?.text !== text) parsed.set(path, { text, settings: parseSettings(file) })
  return parsed.get(path)!.settings
}

/** Returns nothing for a file that is not a YAML map: k3s reports that error itself. */
function parseSettings({ path, text }: K3sFile): readonly Setting[] {
  let content: unknown
  try {
    content = parse(text, { uniqueKeys: false, logLevel: 'silent' })
  } catch {
    return []
  }
  if (typeof content !== 'object' || content === null || Array.isArray(content)) return []
  const isLater = path.startsWith(`${directory}/`) && path > configPath
  return Object.entries(content).map(([key, value]: [string, unknown]) => {
    const name = key.replace(/\+$/, '')
    const values = [value].flat().map((one) => String(one ?? ''))
    return {
      path,
      name: shortNames.get(name) ?? name,
      value: values.at(-1) ?? '',
      values,
      isAdded: key !== name,
      isLater,
    }
  })
}
