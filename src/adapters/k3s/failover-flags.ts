/**
 * The flags with which a server moves pods off a dead node early. By default, Kubernetes gives up on a node after 50 s, and
 * on its pods 300 s later. A kubelet reports every 10 s, so less than 30 s would not outlast its switch to another server.
 *
 * They go on the command line, which adds to the lists in the files of k3s. A key in muster's drop-in would replace the
 * user's list in config.yaml.
 * @param valuesOf all values of a flag in those files: what is set there is left alone
 */
export function failoverFlags(
  evictAfterMs: number,
  valuesOf: (flag: string) => readonly string[],
): readonly string[] {
  const seconds = Math.ceil(evictAfterMs / 1_000)
  const defaults = [
    ['kube-apiserver-arg', 'default-not-ready-toleration-seconds', seconds],
    ['kube-apiserver-arg', 'default-unreachable-toleration-seconds', seconds],
    ['kube-controller-manager-arg', 'node-monitor-grace-period', '30s'],
    ['kube-controller-manager-arg', 'node-monitor-period', '2s'],
  ] as const
  return defaults
    .filter(([flag, name]) => !valuesOf(flag).some((arg) => arg.includes(`${name}=`)))
    .map(([flag, name, value]) => `--${flag}=${name}=${value}`)
}
