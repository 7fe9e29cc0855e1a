import { statfsSync } from 'node:fs'
import { availableParallelism, freemem, loadavg, totalmem, uptime } from 'node:os'
import { join } from 'node:path'
import type { MachineUsage } from '../../../api/site-resources.ts'

/** Load, memory and disk of this machine; null if they cannot be read. */
export function readUsage(root: string): MachineUsage | null {
  // Before k3s has run, its directory does not exist.
  for (const path of ['/var/lib/rancher/k3s', '/var/lib/rancher', '/var/lib']) {
    try {
      const { bsize, blocks, bavail } = statfsSync(join(root, path))
      return {
        cpus: availableParallelism(),
        load: Math.round((loadavg()[0] ?? 0) * 100) / 100,
        memoryBytes: totalmem(),
        memoryAvailableBytes: freemem(),
        diskBytes: bsize * blocks,
        diskAvailableBytes: bsize * bavail,
        uptimeSeconds: Math.round(uptime()),
      }
    } catch {
      continue
    }
  }
  return null
}
