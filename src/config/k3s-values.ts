import { kubeletFlagFault, labelsFault, splitAssignment, taintFault } from './kubelet-values.ts'
import type { ValueFault } from './kubelet-values.ts'
import type { Rule } from './read.ts'

// Flag values that make k3s exit (k3s, pkg/cli/cmds and pkg/cli/server).

const switches: ReadonlySet<string> = new Set(
  `alsologtostderr debug disable-agent disable-apiserver disable-apiserver-lb disable-cloud-controller
  disable-controller-manager disable-default-registry-endpoint disable-helm-controller disable-kube-proxy
  disable-network-policy disable-scheduler docker embedded-registry enable-pprof etcd-disable-snapshots etcd-expose-metrics
  etcd-s3 etcd-s3-insecure etcd-s3-skip-ssl-verify etcd-snapshot-compress flannel-external-ip flannel-ipv6-masq kine-tls
  nonroot-devices prefer-bundled-bin protect-kernel-defaults rootless secrets-encryption selinux supervisor-metrics
  tls-san-security`.split(/\s+/),
)

type Form = readonly [pattern: RegExp, expected: string]

const boolean: Form = [/^([01tTfF]|true|True|TRUE|false|False|FALSE)$/, '`true` or `false`']
const count: Form = [/^[+-]?\d+$/, 'an integer']
const duration: Form = [/^(\d+(\.\d+)?(ns|us|ms|s|m|h))+$/, 'a duration such as `10m`']

const forms: ReadonlyMap<string, Form> = new Map<string, Form>([
  ['v', count],
  ['etcd-snapshot-retention', count],
  ['etcd-s3-retention', count],
  ['etcd-s3-timeout', duration],
  ['etcd-snapshot-reconcile-interval', duration],
  ['egress-selector-mode', [/^(agent|cluster|disabled|pod)$/, '`agent`, `cluster`, `pod` or `disabled`']],
  ['service-node-port-range', [/^\d+([-+]\d+)?$/, 'a range such as `30000-32767`']],
])

/** Checks one value of a k3s flag. Undefined: nothing is known to be wrong. */
export function flagValueFault(name: string, value: string): ValueFault | undefined {
  // muster leaves empty values out.
  if (value === '') return undefined
  if (name === 'node-label') return labelsFault(value)
  if (name === 'node-taint') return taintFault(value)
  if (/^(kubelet|etcd|kube-[a-z-]+)-arg$/.test(name)) return componentFlagFault(name, value)
  const [pattern, expected] = (switches.has(name) ? boolean : forms.get(name)) ?? []
  if (pattern?.test(value) !== false) return undefined
  return {
    message: `\`${value}\` is not a valid value for \`${name}\`: k3s would exit`,
    suggestion: `Use ${expected}.`,
  }
}

/** k3s passes `name=value` on as `--name=value`. `name+=` and `name-=` extend its own value. */
function componentFlagFault(flag: string, argument: string): ValueFault | undefined {
  const [written, value] = splitAssignment(argument.replace(/^--/, ''))
  const name = written.replace(/[+-]$/, '')
  // The value of the kubelet's `config` may follow as an argument of its own.
  if (flag === 'kubelet-arg' && name.startsWith('/')) return undefined
  if (/^[a-zA-Z][\w.-]*$/.test(name))
    return flag === 'kubelet-arg' ? kubeletFlagFault(name, value) : undefined
  return {
    message: `\`${flag}\` expects \`name=value\`, but \`${name.split(/\s/)[0]}\` is not a flag name followed by \`=\``,
    suggestion: 'Use one flag per value, with no spaces around the `=`.',
  }
}

/** Reports flags that would make k3s or the kubelet exit. */
export const flagValuesRule: Rule = (_, flags = []) =>
  flags.flatMap(({ path, line, name, value }): ReturnType<Rule> => {
    if (value === '')
      return [
        {
          path,
          line,
          message: `\`${name}\` has no value, so the default of k3s applies`,
          severity: 'warning',
        },
      ]
    const fault = flagValueFault(name, value)
    return fault === undefined ? [] : [{ path, line, ...fault }]
  })
