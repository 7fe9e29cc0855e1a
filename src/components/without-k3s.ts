import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { dataDiskFaults } from '../system/data-disk-state.ts'
import { machineMarks } from '../system/machine-marks.ts'
import type { OffReason } from '../core/k3s/types.ts'
import type { Distribution } from '../core/ports.ts'
import { checkFstabDisks, requiredMounts } from '../os/boot/fstab-disks.ts'

/**
 * Switches k3s off if the configuration says so, or if the partition with its data is not mounted. Otherwise, a server
 * would find no data, report it as lost, and have its intact etcd member removed.
 */
export function k3sWhereAllowed(
  k3s: Distribution,
  { enabled, root }: { readonly enabled: boolean; readonly root: string },
): Distribution {
  if (!enabled) return withoutK3s(k3s, 'K3sOff')
  if (existsSync(join(root, machineMarks.persistFailed))) return withoutK3s(k3s, 'DataUnreachable')
  const hasFstabDisks = existsSync(join(root, machineMarks.boot)) && requiredMounts(root).length > 0
  return hasFstabDisks || existsSync(join(root, machineMarks.dataDisks)) ? withDataDisks(k3s, root) : k3s
}

/** k3s is off while a data disk is not mounted, and is otherwise unchanged. */
function withDataDisks(k3s: Distribution, root: string): Distribution {
  const observe: Distribution['observe'] = async () => {
    const [observation, faults] = await Promise.all([k3s.observe(), dataDiskFaults(root)])
    const [fault] = [...faults, ...checkFstabDisks(root)]
    if (fault === undefined) return observation
    const offText = { ...fault, message: `k3s is waiting because ${fault.message}` }
    return { ...observation, off: 'DataDiskUnavailable', offText }
  }
  return {
    observe,
    run: (step) => k3s.run(step),
    kubeconfig: (serverUrl) => k3s.kubeconfig(serverUrl),
    version: () => k3s.version(),
    ...(k3s.preload && { preload: k3s.preload.bind(k3s) }),
    ...(k3s.handOver && { handOver: k3s.handOver.bind(k3s) }),
    ...(k3s.snapshot && { snapshot: k3s.snapshot.bind(k3s) }),
    ...(k3s.rehearse && { rehearse: k3s.rehearse.bind(k3s) }),
  }
}

/** k3s can still be observed and stopped, but the core does not start it. */
function withoutK3s(k3s: Distribution, off: OffReason): Distribution {
  return {
    run: (step) => k3s.run(step),
    observe: async () => ({ ...(await k3s.observe()), off }),
    kubeconfig: (serverUrl) => k3s.kubeconfig(serverUrl),
    version: () => Promise.resolve(undefined),
    ...(k3s.rehearse && { rehearse: k3s.rehearse.bind(k3s) }),
  }
}
