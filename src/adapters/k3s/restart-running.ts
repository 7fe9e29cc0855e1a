import type { ServiceManager } from '../../core/ports.ts'
import { units } from './layout.ts'

/**
 * Ends a k3s that runs, but not its pods. Its supervisor starts it again some seconds later, with the same files.
 * Returns whether there was one.
 */
export async function restartRunning(services: Pick<ServiceManager, 'state'>): Promise<boolean> {
  for (const name of Object.values(units)) {
    const { pid } = await services.state(name)
    if (pid === undefined) continue
    process.kill(pid, 'SIGTERM')
    return true
  }
  return false
}
