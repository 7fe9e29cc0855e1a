import { afterAll, beforeAll, it } from 'vitest'
import { createLab, type Lab } from '../../../src/lab/lab.ts'
import { labHome } from '../../../src/lab/state.ts'
import type { LabOptions } from '../../../src/lab/up.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { labProgram, realK3s } from '../../support/site.ts'
import { isSkipped, skipNote } from './obstacle.ts'

/** Defines a test that plays one scenario. */
export type Scenario = (
  title: string,
  check: (lab: Lab) => Promise<void>,
  needs?: { readonly real: string },
) => void

/** Defines tests that build on each other, and prints the time of each. After one that fails, the others are skipped. */
export function inOrder(): (title: string, checkStep: () => Promise<unknown>) => void {
  let unfinished = ''
  return (title, checkStep) =>
    it.skipIf(isSkipped)(`${title}${skipNote}`, async (context) => {
      context.skip(unfinished !== '', `"${unfinished}" failed before`)
      unfinished = title
      const startedAt = performance.now()
      await checkStep()
      const seconds = ((performance.now() - startedAt) / 1_000).toFixed(0)
      process.stdout.write(`${seconds.padStart(5)} s  ${title}\n`)
      unfinished = ''
    })
}

/**
 * One lab that plays several scenarios in a row, since a new cluster takes longer than most of them.
 * `needs`: why a scenario cannot run with the contract double; it then belongs only to the suite of `npm run test:lab -- --k3s PATH`.
 */
export function oneLab(options: LabOptions & { readonly name: string }): Scenario {
  let lab: Lab
  let dismiss = (): void => undefined
  const step = inOrder()
  beforeAll(async () => {
    if (isSkipped) return
    dismiss = reapAfterThisProcess(labHome.directoryOf(options.name))
    lab = await createLab({ ...labProgram, ...options })
  })
  afterAll(async () => {
    if (lab !== undefined) await lab.down()
    dismiss()
  })
  return (title, check, needs) => {
    if (needs === undefined || realK3s !== undefined) step(title, () => check(lab))
  }
}
