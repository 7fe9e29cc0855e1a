import { neverByUser } from '../core/k3s/files.ts'
import { closest } from './suggest.ts'

// The flags of k3s v1.35 to v1.37, hidden ones included (k3s, pkg/cli/cmds/server.go and agent.go). A flag stays here as
// long as one of the three newest minor versions has it. `node scripts/check-k3s.ts PATH` compares a k3s with this table.

const minorVersions = { oldest: 35, newest: 37 } as const
/** Earlier releases of the oldest minor version do not import the file that makes containerd sync its layers. */
const firstPatch = 3

/** A warning for a version of k3s that these tables do not cover. */
export function unsupportedK3s(version: string): string | undefined {
  const [, major, minor, patch = Number.NaN] = (/^v?(\d+)\.(\d+)(?:\.(\d+))?/.exec(version) ?? []).map(Number)
  const { oldest, newest } = minorVersions
  if (major === 1 && minor === oldest && patch < firstPatch)
    return `k3s ${version} is older than v1.${oldest}.${firstPatch}: a power cut can leave its container images with empty files`
  if (major === undefined || minor === undefined || (major === 1 && minor >= oldest && minor <= newest))
    return undefined
  const age = major > 1 || minor > newest ? 'newer' : 'older'
  return `k3s ${version} is ${age} than the supported versions, v1.${oldest} to v1.${newest}: it is untested, and \`muster config validate\` may misjudge its flags`
}

/**
 * Flags that muster derives from the plan, or whose defaults it relies on, such as the ports of k3s.
 */
export const ownedFlags: ReadonlySet<string> = new Set([
  ...neverByUser,
  'advertise-address',
  'advertise-port',
  'config',
  'flannel-iface',
  'node-ip',
  'node-name',
  'write-kubeconfig',
  'write-kubeconfig-mode',
])

/** Server-only flags, on which `k3s agent` exits. All flags that begin with `etcd-` are server-only too. */
const serverFlags: ReadonlySet<string> = new Set(
  `cluster-cidr cluster-dns cluster-domain service-cidr service-node-port-range servicelb-namespace egress-selector-mode
  disable disable-scheduler disable-cloud-controller disable-kube-proxy disable-network-policy disable-helm-controller
  disable-agent disable-apiserver disable-controller-manager embedded-registry system-default-registry
  default-local-storage-path helm-job-image flannel-backend flannel-external-ip flannel-ipv6-masq kine-tls
  kube-apiserver-arg kube-scheduler-arg kube-controller-arg kube-controller-manager-arg kube-cloud-controller-arg
  kube-cloud-controller-manager-arg helm-controller-arg secrets-encryption secrets-encryption-provider
  supervisor-metrics tls-san tls-san-security write-kubeconfig-group write-kubeconfig-name`.split(/\s+/),
)

/** Flags that servers and workers know. */
const sharedFlags: ReadonlySet<string> = new Set(
  `airgap-extra-registry alsologtostderr apiserver-lb-policy container-runtime-endpoint debug default-runtime disable-apiserver-lb
  disable-default-registry-endpoint docker enable-pprof flannel-cni-conf flannel-conf image-credential-provider-bin-dir
  image-credential-provider-config image-service-endpoint kube-proxy-arg kubelet-arg log node-external-dns
  node-internal-dns node-label node-taint nonroot-devices pause-image prefer-bundled-bin private-registry
  protect-kernel-defaults resolv-conf rootless selinux snapshotter v vmodule vpn-auth vpn-auth-file`.split(
    /\s+/,
  ),
)

/** Whether only servers know a flag, so that `k3s agent` refuses it. */
export function isServerFlag(name: string): boolean {
  return serverFlags.has(name) || name.startsWith('etcd-')
}

/** Whether muster sets this flag itself or cannot work with it. In a spec it would be ignored or harmful. */
export function isOwnedFlag(name: string): boolean {
  return ownedFlags.has(name) || name.startsWith('datastore-')
}

/** Flags whose values are secrets. */
const secretFlags: ReadonlySet<string> = new Set([
  'datastore-endpoint',
  'etcd-s3-access-key',
  'etcd-s3-secret-key',
  'etcd-s3-session-token',
  'vpn-auth',
])

/** Why a flag does not belong in the cluster settings, and where to put it instead. */
export interface FlagAdvice {
  readonly message: string
  readonly suggestion: string
}

/** Advice for a flag whose value is a secret; undefined for all others. The spec is no place for it. */
export function secretFlagAdvice(name: string): FlagAdvice | undefined {
  if (!secretFlags.has(name)) return undefined
  return {
    message: `the value of \`--${name}\` is a secret, and every node can read the cluster settings`,
    suggestion: `Put \`${name}: …\` in /etc/rancher/k3s/config.yaml.d/60-site.yaml on each node that needs it, readable only by root.`,
  }
}

/** Whether the table has this flag. */
export function isKnownFlag(name: string): boolean {
  return sharedFlags.has(name) || isServerFlag(name) || isOwnedFlag(name)
}

/** Shorter names are close to too many flags for a useful suggestion. */
const shortest = 4

/**
 * The flag that a typo most likely means. Undefined for a known flag, and for one that resembles none: a newer k3s may
 * have it. A server ignores an unknown flag; a worker fails to start.
 */
export function meantFlag(name: string): string | undefined {
  if (isKnownFlag(name)) return undefined
  return name.length < shortest ? undefined : closest(name, [...sharedFlags, ...serverFlags])
}

/** Flags, or flags of components (`etcd-arg=wal-dir=…`), that name a directory or file for data. */
const dataFlags: ReadonlyMap<string, { readonly holds: string; readonly isLog?: true }> = new Map([
  ['default-local-storage-path', { holds: 'the volumes' }],
  ['etcd-snapshot-dir', { holds: 'the etcd snapshots' }],
  ['etcd-arg data-dir', { holds: "etcd's data" }],
  ['etcd-arg wal-dir', { holds: "etcd's write-ahead log" }],
  ['kubelet-arg root-dir', { holds: "the kubelet's data" }],
  ['kube-apiserver-arg audit-log-path', { holds: 'the audit log', isLog: true }],
  ['log', { holds: 'the log', isLog: true }],
])

/** A place where k3s is told to store data. */
export interface DataPath {
  readonly path: string
  /** What is stored there, as a noun phrase. */
  readonly holds: string
  readonly isLog?: true
}

/** The data path that one value of a k3s flag sets, if any. */
export function dataPathOf(name: string, value: string): DataPath | undefined {
  const [, inner, path] = /^(?:-*([a-z-]+)=)?(\/.*|[\w.~$][^=]*)$/.exec(value) ?? []
  const flag = dataFlags.get(inner === undefined ? name : `${name} ${inner}`)
  return flag === undefined || path === undefined ? undefined : { path, ...flag }
}
