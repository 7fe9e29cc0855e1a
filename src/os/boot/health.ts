import { setTimeout as sleep } from 'node:timers/promises'
import { siteConfigOfMachine } from '../site-config/site-config.ts'
import type { HealthVerdict } from '../model/health.ts'
import { baselineOf, bestOf, forConfig, judgeHealth } from '../model/health.ts'
import type { HealthBaseline } from '../model/records.ts'
import { blessRunning, recordUnhealthy, recordUnjudged, runningRecords } from '../install/running.ts'
import { observeHealth } from './observe-health.ts'
import type { HealthOutcome } from './health-wait.ts'
import { waitForHealth } from './health-wait.ts'

/** What a health check needs. */
export interface HealthRequest {
  readonly root: string
  readonly socketPath: string
  readonly say: (line: string) => void
}

/** What is on trial in this boot, an image or a configuration or both, and how healthy the machine was before. */
async function trialsOf(root: string): Promise<{
  readonly baseline: HealthBaseline | null
  readonly image: boolean
  readonly config: boolean
}> {
  const { baseline, onTrial } = await runningRecords(root)
  const config = await siteConfigOfMachine(root).tried()
  if (config === undefined) return { baseline, image: onTrial, config: false }
  const before = config.trial?.baseline ?? baseline
  const best = before && baseline ? bestOf(baseline, before) : before
  return { baseline: best && forConfig(best), image: onTrial, config: true }
}

/** Checks the health once, and compares it with that before the upgrade. */
export async function checkHealth({ root, socketPath }: HealthRequest): Promise<HealthVerdict> {
  const { baseline } = await trialsOf(root)
  return judgeHealth(await observeHealth(root, socketPath), baseline)
}

/** Waits for a good boot (see `waitForHealth`). With `onlyOnTrial`: undefined if nothing is on trial. */
export async function awaitHealth(
  { root, socketPath, say }: HealthRequest,
  {
    timeoutMs,
    onlyOnTrial,
    signal,
  }: { readonly timeoutMs: number; readonly onlyOnTrial: boolean; readonly signal: AbortSignal },
): Promise<HealthOutcome | undefined> {
  const { baseline, image, config } = await trialsOf(root)
  if (onlyOnTrial && !image && !config) return undefined
  if (config) await siteConfigOfMachine(root).cameUp()
  return waitForHealth({
    baseline,
    look: () => observeHealth(root, socketPath),
    now: () => performance.now(),
    sleep: (milliseconds) => sleep(milliseconds, undefined, { signal }).catch(() => undefined),
    say,
    timeoutMs,
    signal,
  })
}

/**
 * Records how the wait ended: image and configuration are good, or this boot does not count as a try, or why it was bad.
 * Returns whether the image is now known to be good. An image that was rolled back meanwhile is not. If both are on trial
 * and the boot is bad, the next one tries the image with the previous configuration.
 */
export async function concludeTrial(root: string, outcome: HealthOutcome): Promise<boolean> {
  await siteConfigOfMachine(root).conclude(outcome)
  if (outcome.end === 'good') return blessRunning(root)
  if (outcome.end === 'open') await recordUnjudged(root)
  else await recordUnhealthy(root, outcome.awaited)
  return false
}

/** What the machine can do now, to be recorded before an upgrade. */
export async function healthBaseline(root: string, socketPath: string): Promise<HealthBaseline> {
  return baselineOf(await observeHealth(root, socketPath))
}
