import { afterAll, beforeAll } from 'vitest'
import { type Lab, openLab } from '../../../src/lab/lab.ts'
import { labHome } from '../../../src/lab/state.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { realK3s } from '../../support/site.ts'
import { createShopSite } from './site.ts'
import { playStep } from './steps.ts'
import { inOrder } from '../support/scenarios.ts'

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
  const define = inOrder()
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
  for (const [title, step] of Object.entries(steps))
    define(`the shop works after: ${title}`, async () => {
      const { page, dns, orders } = await playStep(lab, step)
      process.stdout.write(`         down: page ${page} s, DNS ${dns} s, writes ${orders} s\n`)
    })
}
