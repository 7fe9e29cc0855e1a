import { parse } from 'yaml'
import { configPath } from '../core/k3s/files.ts'
import type { K3sFile, K3sFilesJudgement, K3sRole } from '../core/k3s/types.ts'
import { isOwnedFlag, isServerFlag } from './k3s-flags.ts'

// k3s reads /etc/rancher/k3s/config.yaml and then each file in config.yaml.d, in the order of their names. A later file
// replaces the keys of earlier ones, and the command line those of all files. muster writes one of these files, and passes
// the tokens and the directory of the data on the command line. So most of what an earlier k3s has left does no harm.

/** Short names of flags, which are keys too. */
const shortNames: ReadonlyMap<string, string> = new Map(
  Object.entries({ d: 'data-dir', i: 'node-ip', s: 'server', t: 'token' }),
)

/** Flags that muster sets itself, and an agent knows as well. */
const sharedOwnedFlags: ReadonlySet<string> = new Set(
  `bind-address config data-dir flannel-iface lb-server-port node-external-ip node-ip node-name server token token-file
  with-node-id`.split(/\s+/),
)

/** Where muster has its file, besides others. */
const directory = configPath.slice(0, configPath.lastIndexOf('/'))

const servers: readonly K3sRole[] = ['server-init', 'server']

/** One key of a file, as k3s takes it. */
interface Setting {
  readonly path: string
  readonly name: string
  /** The last value; empty: none. */
  readonly value: string
  /** The file comes after that of muster. */
  readonly isLater: boolean
}

/**
 * Judges the files that k3s reads besides the command line, in its order: what keeps it from starting in a role.
 * @param hasData there is a database of etcd, so that k3s looks for no other one
 */
export function judgeK3sFiles(files: readonly K3sFile[], hasData: boolean): K3sFilesJudgement {
  const settings = files.flatMap(settingsIn)
  const foreign = settings.filter(({ path }) => path !== configPath)
  const conflicts = [...servers, 'agent' as const].flatMap((role) => {
    const faults = foreign.flatMap((setting) => {
      const harm = role === 'agent' ? harmToAgent(setting) : harmToServer(setting, role, hasData)
      return harm === undefined ? [] : [`\`${setting.name}\` in ${setting.path}: ${harm}`]
    })
    return faults.length === 0 ? [] : [[role, faults.join('; ')] as const]
  })
  const runsKubelet = settings.findLast(({ name }) => name === 'disable-agent')?.value !== 'true'
  return { conflicts: Object.fromEntries(conflicts), runsKubelet }
}

/** Whether k3s looks for flags in this file. */
export function isK3sFile(path: string): boolean {
  return `${path}.d` === directory || (path.startsWith(`${directory}/`) && /\.ya?ml$/i.test(path))
}

function harmToAgent({ name, isLater }: Setting): string | undefined {
  if (isServerFlag(name) || (isOwnedFlag(name) && !sharedOwnedFlags.has(name)))
    return 'only servers know this key, and the k3s of a worker ends at it'
  return name === 'server' && isLater ? 'it replaces the server that muster names' : undefined
}

function harmToServer(
  { name, value, isLater }: Setting,
  role: K3sRole,
  hasData: boolean,
): string | undefined {
  if (['', 'false'].includes(value)) return undefined
  if (name === 'cluster-reset' || name === 'cluster-reset-restore-path') return 'k3s would reset etcd and end'
  if (name === 'disable-etcd') return 'k3s would not take part in etcd'
  if (['https-listen-port', 'supervisor-port'].includes(name) && !['0', '6443'].includes(value))
    return 'the other machines look for k3s at port 6443'
  if (name === 'bind-address' && !['0.0.0.0', '::'].includes(value))
    return 'k3s would not listen at the addresses of muster'
  if (hasData) return undefined
  if (name === 'datastore-endpoint') return 'k3s would keep its data there, and not in its own etcd'
  if (name === 'server' && role === 'server-init')
    return 'k3s would wait for that server instead of beginning a cluster'
  return name === 'server' && isLater ? 'it replaces the server that muster names' : undefined
}

/** None in a file that is no YAML map: k3s says itself what is wrong with it. */
function settingsIn({ path, text }: K3sFile): readonly Setting[] {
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
    const last: unknown = Array.isArray(value) ? value.at(-1) : value
    return { path, name: shortNames.get(name) ?? name, value: String(last ?? ''), isLater }
  })
}
