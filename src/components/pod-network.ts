import { restartRunning } from '../adapters/k3s/restart-running.ts'
import type { Logger } from '../adapters/log.ts'
import type { ServiceManager } from '../core/ports.ts'
import { errorText } from '../errors/index.ts'

/**
 * Restarts a k3s that runs while the overlay's device is made anew. Flannel's device and routes went with the former
 * one, and flannel makes them only when k3s starts: until then, pods reach no other machine.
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
