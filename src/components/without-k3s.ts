import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { machineMarks } from '../system/machine-marks.ts'
import type { OffReason } from '../core/k3s/types.ts'
import type { Distribution } from '../core/ports.ts'

/**
 * Switches k3s off if the configuration says so, or if the partition with its data is not mounted. Otherwise, a server
 * would find no data, report it as lost, and have its intact etcd member removed.
 */
export function k3sWhereAllowed(
  k3s: Distribution,
  { enabled, root }: { readonly enabled: boolean; readonly root: string },
): Distribution {
  if (!enabled) return withoutK3s(k3s, 'K3sOff')
  return existsSync(join(root, machineMarks.persistFailed)) ? withoutK3s(k3s, 'DataUnreachable') : k3s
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
