import { afterAll, beforeAll } from 'vitest'
import { vmHome } from '../../../src/lab/vm/state.ts'
import type { VmOptions } from '../../../src/lab/vm/up.ts'
import { createVmLab, VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { injectConfig } from '../../../src/os/image/inject.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { mustExec, vmUntil } from './machines.ts'

/**
 * Machines, switched off, that the tests of one `describe` use in turn. With MUSTER_TEST_KEEP_LAB=1 they outlive the run, so
 * that `-t` can repeat a step.
 */
export function steppedLab(name: string, options: () => Omit<VmOptions, 'inject'>): VmLab {
  const isKept = process.env['MUSTER_TEST_KEEP_LAB'] === '1'
  const lab = new VmLab(name)
  let dismiss = (): void => undefined
  beforeAll(async () => {
    if (isKept && vmHome.load(name) !== undefined) return
    if (!isKept) dismiss = reapAfterThisProcess(vmHome.directoryOf(name))
    await createVmLab({
      ...options(),
      name,
      start: false,
      inject: async (iso, config) => injectConfig(iso, config),
    })
  })
  afterAll(async () => {
    if (!isKept) await lab.down()
    dismiss()
  })
  return lab
}

/** Runs a script that must succeed, as soon as the machine answers. Returns what it printed on both streams. */
export async function shell(lab: VmLab, machine: string, script: string): Promise<string> {
  await vmUntil(lab, `${machine} answers`, 240, () => mustExec(lab, machine, ['true']).catch(() => undefined))
  return mustExec(lab, machine, ['sh', '-ec', `exec 2>&1\n${script}`])
}

export const isGood = /muster health: this (?:boot is|image is known to be) good/
