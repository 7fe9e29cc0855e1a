import { Memo } from '../model/memo.ts'
import { invariant } from '../model/invariant.ts'
import { canonicalJson } from '../model/json.ts'
import type { NodeAssignment } from '../model/plan.ts'
import type { K3sSpec } from '../model/spec.ts'
import type { AccessRule, FileIntent, K3sRole, K3sSecrets } from './types.ts'
import { keyText, quoted } from './yaml.ts'

/** The only drop-in that muster writes; those of the user stay beside it. */
export const configPath = '/etc/rancher/k3s/config.yaml.d/50-muster.yaml'
/** The token with which a node joins. The driver passes this path on the command line (`--token-file`). */
export const tokenPath = '/etc/rancher/k3s/muster-token'
/** On servers: the password that agents must have (`--agent-token-file`). */
export const agentTokenPath = '/etc/rancher/k3s/muster-agent-token'
/** Every path that muster may write: files that are not in a new set are removed. */
export const ownedPaths: readonly string[] = [configPath, tokenPath, agentTokenPath]

/** Port of the k3s API and supervisor. */
export const apiPort = 6443
/** The overlay's device on every machine: flannel uses it, and the firewall admits traffic for etcd only on it. */
export const overlayDeviceName = 'muster0'

/** The taint that keeps pods off a witness. */
export const witnessTaint = { key: 'muster/witness', value: 'true', effect: 'NoExecute' } as const

/** Everything that the files of one node depend on. */
export interface K3sFilesInput {
  readonly role: K3sRole
  readonly assignment: Pick<NodeAssignment, 'name' | 'address4' | 'address6'>
  readonly spec: K3sSpec
  /** See `choicesOfCharter`. */
  readonly flannelBackend: string
  readonly secrets: K3sSecrets
  /** `<clusterId>-<epoch>-<grant>`: keeps etcd members of different grants apart. */
  readonly clusterToken: string
  /** Whether servers encrypt Secrets in etcd unless the spec says otherwise. */
  readonly encryptsSecrets: boolean
  /** Overlay address of the server to join; empty: none (the first server, or one with data and no other server). */
  readonly serverAddress: string
  /** A witness registers with a taint, and as a server runs only etcd. */
  readonly isWitness?: boolean
}

/** Flags with several values: arguments of the user are added to ours. Other flags that we set cannot be changed. */
const listFlags: ReadonlySet<string> = new Set(['etcd-arg', 'tls-san', 'disable', 'node-taint'])

type Value = string | boolean | readonly string[]
type Flags = Readonly<Record<string, Value>>

/** The last files of each assignment: every decision about k3s needs them, and they seldom change. */
const made = new WeakMap<K3sFilesInput['assignment'], Memo<readonly FileIntent[]>>()

/**
 * The files of a role. The agent of k3s exits if it finds a key of the server (k3s#3705). So agents get only their own
 * keys, and the drop-in is one file that is always written as a whole.
 */
export function k3sFiles(input: K3sFilesInput): readonly FileIntent[] {
  const { role, assignment, spec, flannelBackend, secrets, clusterToken, serverAddress, encryptsSecrets } =
    input
  let last = made.get(assignment)
  if (last === undefined) made.set(assignment, (last = new Memo()))
  const from = [role, spec, flannelBackend, secrets, clusterToken, serverAddress, encryptsSecrets]
  return last.of(0, [...from, input.isWitness], () => makeFiles(input))
}

function makeFiles(input: K3sFilesInput): readonly FileIntent[] {
  const { role, secrets } = input
  const own = role === 'agent' ? commonFlags(input) : serverFlags(input)
  const extra = role === 'agent' ? input.spec.agentArgs : input.spec.serverArgs
  const config: FileIntent = { path: configPath, mode: 0o600, content: yaml(merge(own, extra)) }
  const token = (user: string, password: string): string => `K10${secrets.caHash}::${user}:${password}\n`
  if (role === 'agent') {
    invariant(secrets.agentPassword !== '', 'an agent needs the agent password')
    invariant(input.serverAddress !== '', 'an agent needs a server')
    return [config, { path: tokenPath, mode: 0o600, content: token('node', secrets.agentPassword) }]
  }
  invariant(secrets.serverPassword !== '', 'a server needs the server password')
  invariant(role === 'server' || input.serverAddress === '', 'the first server has no server to join')
  return [
    config,
    { path: tokenPath, mode: 0o600, content: token('server', secrets.serverPassword) },
    { path: agentTokenPath, mode: 0o600, content: `${secrets.agentPassword}\n` },
  ]
}

function isDualStack({ clusterCidr }: K3sSpec): boolean {
  return clusterCidr.includes(',')
}

function commonFlags({ assignment, spec, serverAddress, isWitness }: K3sFilesInput): Record<string, Value> {
  const flags: Record<string, Value> = {
    'node-name': assignment.name,
    'node-ip': isDualStack(spec) ? `${assignment.address4},${assignment.address6}` : assignment.address4,
    'flannel-iface': overlayDeviceName,
  }
  if (serverAddress !== '') flags['server'] = serverUrl(serverAddress)
  const { key, value, effect } = witnessTaint
  if (isWitness === true) flags['node-taint'] = [`${key}=${value}:${effect}`]
  return flags
}

function serverFlags(input: K3sFilesInput): Record<string, Value> {
  const { assignment, spec } = input
  const flags: Record<string, Value> = {
    ...commonFlags(input),
    'advertise-address': assignment.address4,
    'cluster-cidr': spec.clusterCidr,
    'service-cidr': spec.serviceCidr,
    'cluster-dns': spec.clusterDns,
    'cluster-domain': spec.clusterDomain,
    'flannel-backend': input.flannelBackend,
    'write-kubeconfig-mode': '0600',
    'tls-san': [assignment.name, assignment.address4, assignment.address6, ...spec.tlsSan],
    'etcd-arg': [`initial-cluster-token=${input.clusterToken}`],
    disable: spec.disable,
  }
  // Flannel does this for IPv4 by default: outside of the cluster, nobody can answer the address of a pod.
  if (isDualStack(spec)) flags['flannel-ipv6-masq'] = true
  if (input.role === 'server-init') flags['cluster-init'] = true
  // The cloud controller stays: k3s demands the same setting for it on all servers.
  if (input.isWitness === true)
    for (const part of ['apiserver', 'controller-manager', 'scheduler']) flags[`disable-${part}`] = true
  const encryption = 'secrets-encryption'
  if (input.encryptsSecrets && !Object.hasOwn(spec.serverArgs, encryption)) flags[encryption] = true
  return flags
}

/** A map, since a plan may hold any name, such as `constructor`. */
function merge(own: Flags, extra: Readonly<Record<string, readonly string[]>>): ReadonlyMap<string, Value> {
  const flags = new Map(Object.entries(own))
  for (const [name, values] of Object.entries(extra)) {
    const flag = flagOf(name)
    const isOurs = neverByUser.has(flag) || (Object.hasOwn(own, flag) && !listFlags.has(flag))
    const present = flags.get(name)
    if (listFlags.has(name) && Array.isArray(present)) flags.set(name, [...present, ...values])
    else if (present === undefined && !isOurs) flags.set(name, values)
  }
  return flags
}

/** The flag that k3s takes a key for: `tls-san+` adds to it, and `server=x` would set it. */
function flagOf(name: string): string {
  return (name.split('=')[0] ?? '').replace(/\+$/, '')
}

/** Flags that users may never set, even if our own file does not: they would override the plan. */
export const neverByUser: ReadonlySet<string> = new Set([
  'agent-token',
  'agent-token-file',
  'apiserver-bind-address',
  'apiserver-port',
  'bind-address',
  'cluster-init',
  'cluster-reset',
  'cluster-reset-restore-path',
  'data-dir',
  'datastore-endpoint',
  'disable-etcd',
  'https-listen-port',
  'lb-server-port',
  // This belongs to one machine: the spec would give the same address to all.
  'node-external-ip',
  'server',
  'supervisor-port',
  'token',
  'token-file',
  'with-node-id',
  // Short for config, data-dir, node-ip, server and token.
  'c',
  'd',
  'i',
  's',
  't',
])

/** Writes the flags. Leaves out what has no value: k3s exits at a key without one, and at a switch that is no boolean. */
function yaml(flags: ReadonlyMap<string, Value>): string {
  const lines = ['# Written by muster from the certified plan; changes are overwritten.']
  for (const [name, value] of [...flags].toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    const key = keyText(name)
    if (typeof value === 'boolean') lines.push(`${key}: ${value}`)
    else if (typeof value === 'string') {
      if (value !== '') lines.push(`${key}: ${quoted(value)}`)
    } else {
      const items = new Set(value.filter((item) => item !== ''))
      if (items.size > 0) lines.push(`${key}:`, ...[...items].map((item) => `  - ${quoted(item)}`))
    }
  }
  return `${lines.join('\n')}\n`
}

/** The URL of a server's API and supervisor. */
export function serverUrl(address: string): string {
  return `https://${address.includes(':') ? `[${address}]` : address}:${apiPort}`
}

const fingerprints = new WeakMap<readonly FileIntent[], string>()

/**
 * A short fingerprint of a set of files, to see whether the disk differs from what is wanted. FNV-1a, 2 × 32 bits, over
 * path, mode and content in the order of paths. It finds differences, but does not protect against an attacker.
 */
export function fingerprintOf(files: readonly FileIntent[]): string {
  if (files.length === 0) return ''
  let fingerprint = fingerprints.get(files)
  if (fingerprint === undefined) fingerprints.set(files, (fingerprint = makeFingerprint(files)))
  return fingerprint
}

function makeFingerprint(files: readonly FileIntent[]): string {
  const whole = files
    .toSorted((a, b) => (a.path < b.path ? -1 : 1))
    .map((file) => `${file.path}\0${file.mode}\0${file.content}\0`)
    .join('')
  return fnv(whole, 0x811c9dc5) + fnv(whole, 0x01000193)
}

/** Raise this when the rules for the same access change: nodes then replace their rules, without a restart. */
const rulesVersion = 4

/** A short key for an access rule, to see whether the wanted one is in force. */
export function accessKeyOf({ allow, barred }: AccessRule): string {
  const keyOf = (addresses: readonly string[]): string => fnv(addresses.join(), 0x811c9dc5)
  const open = allow === 'all' ? 'all' : `team-${keyOf(allow)}`
  return `${open}${barred.length === 0 ? '' : `-barred-${keyOf(barred)}`}-${rulesVersion}`
}

/** A short key for a plain value: equal values have equal keys, whatever the order of their fields. */
export function shortName(value: object): string {
  const text = canonicalJson(value)
  return fnv(text, 0x811c9dc5) + fnv(text, 0x01000193)
}

function fnv(value: string, basis: number): string {
  let state = basis
  for (let index = 0; index < value.length; index++) {
    state = Math.imul(state ^ value.charCodeAt(index), 0x01000193)
  }
  return (state >>> 0).toString(16).padStart(8, '0')
}
