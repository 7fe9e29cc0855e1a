import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { levelMax } from '../core/model/level.ts'
import { machineMarks } from '../system/machine-marks.ts'

/**
 * The highest protocol level that this node may announce. An image on trial may fall back to one that cannot read what a
 * higher level writes.
 */
export async function safeLevel(root: string): Promise<number> {
  if (!isInstalled(root)) return levelMax
  const { fallbackLevel } = await import('../os/install/running.ts')
  return Math.min(levelMax, (await fallbackLevel(root).catch(() => 1)) ?? levelMax)
}

/** Whether this system was booted from an installed muster image. */
export function isInstalled(root: string): boolean {
  return existsSync(join(root, machineMarks.boot)) && !existsSync(join(root, machineMarks.live))
}
