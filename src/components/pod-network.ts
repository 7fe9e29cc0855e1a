import { restartRunning } from '../adapters/k3s/restart-running.ts'
import type { Logger } from '../adapters/log.ts'
import type { ServiceManager } from '../core/ports.ts'
import { errorText } from '../errors/index.ts'

/**
 * Restarts a running k3s after the overlay device was recreated. Flannel's device and routes vanished with the old
 * device, and flannel creates them only when k3s starts. Until then, pods cannot reach other nodes.
 */
export async function rebuildPodNetwork(
  services: Pick<ServiceManager, 'state'>,
  logger: Pick<Logger, 'warn' | 'error'>,
): Promise<void> {
  const why = 'the pod network was lost when the overlay device was recreated'
  try {
    if (await restartRunning(services)) logger.warn({ reason: 'K3sRestarted' }, `restarting k3s: ${why}`)
  } catch (error) {
    const command = '`systemctl restart k3s`, or `k3s-agent` on a worker'
    logger.error({ reason: 'K3sOutdated' }, `restart k3s (${command}): ${why}; ${errorText(error)}`)
  }
}
