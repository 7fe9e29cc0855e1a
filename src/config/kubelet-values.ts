import { closest } from './suggest.ts'

// Labels, taints and flags that make the kubelet exit, and k3s with it (Kubernetes, cmd/kubelet/app/options and
// pkg/util/taints).

/** What is wrong with the value of a flag. */
export interface ValueFault {
  readonly message: string
  readonly suggestion?: string
  /** Undefined: an error. */
  readonly severity?: 'warning'
}

/** Labels of Kubernetes' own domains that a kubelet may set, besides those below `node.` and `kubelet.kubernetes.io`. */
const ownLabels: ReadonlySet<string> = new Set(
  `kubernetes.io/hostname kubernetes.io/os kubernetes.io/arch topology.kubernetes.io/zone topology.kubernetes.io/region
  failure-domain.beta.kubernetes.io/zone failure-domain.beta.kubernetes.io/region beta.kubernetes.io/instance-type
  beta.kubernetes.io/os beta.kubernetes.io/arch`.split(/\s+/),
)

const word = /^[A-Za-z0-9]([\w.-]{0,61}[A-Za-z0-9])?$/
const domain = /^(?=.{1,253}$)[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/
const wordRule =
  'Keys and values may contain up to 63 letters, digits, `-`, `_` and `.`, and must start and end with a letter or digit.'

function isKeyAndValue(key: string, value: string): boolean {
  const parts = key.split('/')
  const isKey =
    parts.length <= 2 && word.test(parts.at(-1)!) && (parts.length === 1 || domain.test(parts[0]!))
  return isKey && (value === '' || word.test(value))
}

/** Splits `key=value` at the first `=`. */
export function splitAssignment(text: string): readonly [key: string, value: string] {
  const [key = '', ...rest] = text.split('=')
  return [key, rest.join('=')]
}

/** Checks labels with commas between them. */
export function labelsFault(labels: string): ValueFault | undefined {
  for (const label of labels.split(',').filter(Boolean)) {
    const [key = '', value = ''] = splitAssignment(label).map((part) => part.trim())
    if (!isKeyAndValue(key, value))
      return {
        message: `\`${label}\` is not a valid label: the kubelet would exit`,
        suggestion: `Use \`key=value\`. ${wordRule}`,
      }
    const isReserved = /(^|\.)(kubernetes|k8s)\.io\//.test(key)
    if (isReserved && !ownLabels.has(key) && !/(^|\.)(node|kubelet)\.kubernetes\.io\//.test(key))
      return {
        message: `a kubelet may not set the label \`${key}\` on its own node, and would exit`,
        suggestion: `Use \`kubectl label node NAME ${key}=${value}\`, or a label outside kubernetes.io and k8s.io.`,
      }
  }
  return undefined
}

/** Checks one taint. */
export function taintFault(taint: string): ValueFault | undefined {
  const [, key = '', value = ''] =
    /^([^=:]+)(?:=([^=:]*))?:(?:NoSchedule|PreferNoSchedule|NoExecute)-?$/.exec(taint) ?? []
  if (isKeyAndValue(key, value) || isKeyAndValue(/^(.*)-$/.exec(taint)?.[1] ?? '', '')) return undefined
  return {
    message: `\`${taint}\` is not a valid taint: k3s would exit`,
    suggestion:
      'Use `key=value:NoSchedule`, one taint per flag. The other effects are `PreferNoSchedule` and `NoExecute`.',
  }
}

/** Flags of the kubelet on Linux, v1.34 to v1.36. */
const kubeletFlags: ReadonlySet<string> = new Set(
  `address allowed-unsafe-sysctls anonymous-auth authentication-token-webhook authentication-token-webhook-cache-ttl
  authorization-mode authorization-webhook-cache-authorized-ttl authorization-webhook-cache-unauthorized-ttl
  bootstrap-kubeconfig cert-dir cgroup-driver cgroup-root cgroups-per-qos client-ca-file cloud-provider cluster-dns
  cluster-domain config config-dir container-log-max-files container-log-max-size container-runtime-endpoint containerd
  containerd-namespace contention-profiling cpu-cfs-quota cpu-cfs-quota-period cpu-manager-policy cpu-manager-policy-options
  cpu-manager-reconcile-period enable-controller-attach-detach enable-debugging-handlers enable-server
  enforce-node-allocatable event-burst event-qps eviction-hard eviction-max-pod-grace-period eviction-minimum-reclaim
  eviction-pressure-transition-period eviction-soft eviction-soft-grace-period exit-on-lock-contention
  experimental-allocatable-ignore-eviction experimental-mounter-path fail-cgroupv1 fail-swap-on feature-gates
  file-check-frequency hairpin-mode healthz-bind-address healthz-port hostname-override housekeeping-interval
  http-check-frequency image-credential-provider-bin-dir image-credential-provider-config image-gc-high-threshold
  image-gc-low-threshold image-service-endpoint kernel-memcg-notification kube-api-burst kube-api-content-type kube-api-qps
  kube-reserved kube-reserved-cgroup kubeconfig kubelet-cgroups local-storage-capacity-isolation lock-file
  log-flush-frequency logging-format make-iptables-util-chains manifest-url manifest-url-header max-open-files max-pods
  maximum-dead-containers maximum-dead-containers-per-container memory-manager-policy minimum-container-ttl-duration
  minimum-image-ttl-duration node-ip node-labels node-status-max-images node-status-update-frequency oom-score-adj pod-cidr
  pod-manifest-path pod-max-pids pods-per-core port protect-kernel-defaults provider-id qos-reserved read-only-port
  register-node register-with-taints registry-burst registry-qps reserved-cpus reserved-memory resolv-conf root-dir
  rotate-certificates rotate-server-certificates runonce runtime-cgroups runtime-request-timeout seccomp-default
  serialize-image-pulls streaming-connection-idle-timeout sync-frequency system-cgroups system-reserved
  system-reserved-cgroup tls-cert-file tls-cipher-suites tls-min-version tls-private-key-file topology-manager-policy
  topology-manager-policy-options topology-manager-scope v vmodule volume-plugin-dir volume-stats-agg-period`.split(
    /\s+/,
  ),
)

/** Flags that guides still name: removed before v1.34, or settings that only the configuration file has. */
const absentFlags: ReadonlySet<string> = new Set(
  `allow-privileged alsologtostderr cni-bin-dir cni-conf-dir container-runtime dynamic-config-dir image-maximum-gc-age
  image-pull-progress-deadline keep-terminated-pod-volumes log-dir log-file logtostderr max-parallel-image-pulls
  network-plugin shutdown-grace-period shutdown-grace-period-critical-pods`.split(/\s+/),
)

const dropIn = 'Settings without a flag belong in a file in /var/lib/rancher/k3s/agent/etc/kubelet.conf.d.'

/** Checks one flag of the kubelet, named without dashes. */
export function kubeletFlagFault(name: string, value: string): ValueFault | undefined {
  if (name === 'node-labels') return labelsFault(value)
  if (name === 'register-with-taints') return value.split(',').filter(Boolean).map(taintFault).find(Boolean)
  if (name === 'eviction-hard' || name === 'eviction-soft') {
    const isValid = value
      .split(',')
      .every((each) =>
        /^\s*$|^\s*[a-zA-Z]+\.[a-zA-Z]+\s*<\s*[\d.]+(%|[KMGTPE]i|[mkMGTPE]|e\d+)?\s*$/.test(each),
      )
    const suggestion = `Use the form \`${name}=memory.available<500Mi,nodefs.available<10%\`.`
    return isValid
      ? undefined
      : { message: `\`${value}\` is not a list of thresholds: the kubelet would exit`, suggestion }
  }
  if (kubeletFlags.has(name.replaceAll('_', '-'))) return undefined
  const meant = absentFlags.has(name) ? undefined : closest(name, kubeletFlags)
  const message = `the kubelet has no flag \`--${name}\`, and would exit`
  if (meant !== undefined) return { message, suggestion: `Did you mean \`${meant}\`?` }
  if (absentFlags.has(name)) return { message, suggestion: dropIn }
  // Another version may have it.
  return {
    message: `unknown kubelet flag \`--${name}\`: the kubelet exits if it does not support it`,
    suggestion: dropIn,
    severity: 'warning',
  }
}
