// What happens to an application on a small site, with real Helm and pods.
import { afterAll, beforeAll } from 'vitest'
import { type Lab, openLab } from '../../../src/lab/lab.ts'
import { labHome } from '../../../src/lab/state.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { realK3s } from '../../support/site.ts'
import { useRestic } from './database.ts'
import * as faults from './fault-steps.ts'
import { createHelloSite } from './hello.ts'
import { adoptDatabase, supplyImagesAlone } from './other-apps.ts'
import { installFromMedia, installFromNetwork } from './release-steps.ts'
import { inOrder } from '../support/scenarios.ts'

export function faultsOnSmallSite(): void {
  const nodes = Number(process.env['MUSTER_TEST_NODES'] ?? 2)
  const kept = process.env['MUSTER_TEST_KEEP']?.concat('-small')
  let lab: Lab
  let dismiss = (): void => undefined

  beforeAll(async () => {
    await useRestic()
    if (kept !== undefined && labHome.load(kept) !== undefined) return void (lab = openLab(kept))
    if (kept === undefined) dismiss = reapAfterThisProcess(labHome.directoryOf('app-faults'))
    lab = await createHelloSite(kept ?? 'app-faults', nodes, realK3s, '  backup: {directory: /offsite}\n')
    faults.shareOffsite(lab)
  })

  afterAll(async () => {
    if (kept === undefined) await lab?.down()
    dismiss()
  })

  const steps: Record<string, (lab: Lab) => Promise<void>> = {
    ...(nodes > 1
      ? { 'comes with the ISO, by network boot': installFromNetwork }
      : { 'comes with the ISO': installFromMedia }),
    'may have images alone': supplyImagesAlone,
    'adopts a StatefulSet, and rolls it back': adoptDatabase,
    'survives a power cut during helm upgrade': faults.cutDuringHelm,
    'is refused by a disk that is too small': faults.shrinkDisk,
    'follows a channel': faults.followChannel,
    'comes on a stick with an OS image': faults.plugStick,
    'changes during a rollout': faults.applyDuringRollout,
    ...(nodes > 1 && {
      'changes while its volume moves': faults.applyDuringMove,
      'reaches a node that was off': faults.applyWithoutWorker,
    }),
    'keeps its volume through a removal': faults.removeAndApply,
    'gets its data back after a migration': faults.undoMigration,
    'is restored on new machines': faults.restoreOnNewMachines,
  }

  const define = inOrder()
  for (const [title, play] of Object.entries(steps)) define(title, () => play(lab))
}
