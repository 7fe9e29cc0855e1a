import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { levelMax, levelMin, levelOf } from '../core/model/level.ts'
import type { PlanHeader } from '../core/model/plan.ts'
import { MusterError } from '../errors/index.ts'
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

/**
 * Keeps an image on trial out of a cluster below the oldest supported level: a channel, a stick or an older command does not
 * check that. Call it before anything is stored or started, so that the machine falls back unchanged. A node that has nothing
 * older to fall back to runs, and its core waits for the level. Throws ERR_SITE_LEVEL.
 */
export async function refuseTrialBelowLevel(root: string, header: PlanHeader | undefined): Promise<void> {
  if (header === undefined || levelOf(header) >= levelMin || (await safeLevel(root)) === levelMax) return
  const refusal = new MusterError('ERR_SITE_LEVEL', { level: levelOf(header), needed: levelMin })
  await writeFile(join(root, machineMarks.imageRefused), refusal.message)
  throw refusal
}

/** Whether this system was booted from an installed muster image. */
export function isInstalled(root: string): boolean {
  return existsSync(join(root, machineMarks.boot)) && !existsSync(join(root, machineMarks.live))
}
