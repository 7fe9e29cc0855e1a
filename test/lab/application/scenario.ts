import { afterAll, beforeAll, it } from 'vitest'
import { type Lab, openLab } from '../../../src/lab/lab.ts'
import { labHome } from '../../../src/lab/state.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { realK3s } from '../../support/site.ts'
import { createShopSite } from './site.ts'
import { playStep } from './steps.ts'

/**
 * Defines a test for each step, all on one site, and prints the outages. After one that fails, the others are skipped.
 * MUSTER_TEST_KEEP=NAME uses the lab of that name, creates it if necessary, and leaves it running.
 */
export function shopScenario(
  name: string,
  steps: Readonly<Record<string, (lab: Lab) => Promise<void>>>,
  healthSeconds?: number,
): void {
  const kept = process.env['MUSTER_TEST_KEEP']
  let lab: Lab
  let dismiss = (): void => undefined
  let unfinished = ''
  beforeAll(async () => {
    if (kept === undefined) dismiss = reapAfterThisProcess(labHome.directoryOf(name))
    const exists = kept !== undefined && labHome.load(kept) !== undefined
    lab = exists ? openLab(kept) : await createShopSite(kept ?? name, realK3s, healthSeconds)
  })
  afterAll(async () => {
    if (kept !== undefined || lab === undefined) return
    await lab.down()
    dismiss()
  })
  for (const [title, step] of Object.entries(steps)) {
    it(`the shop works after: ${title}`, async (context) => {
      context.skip(unfinished !== '', `"${unfinished}" failed before`)
      unfinished = title
      const startedAt = performance.now()
      const { page, dns, orders } = await playStep(lab, step)
      const seconds = ((performance.now() - startedAt) / 1_000).toFixed(0).padStart(5)
      process.stdout.write(`${seconds} s  ${title}; down: page ${page} s, DNS ${dns} s, writes ${orders} s\n`)
      unfinished = ''
    })
  }
}
