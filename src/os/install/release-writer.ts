import { writeFile } from 'node:fs/promises'
import { constants, setPriority } from 'node:os'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { createInstaller } from '../wiring/installer.ts'
import type { InstallerComponents } from '../ports.ts'
import type { Release } from '../../core/model/rollout.ts'
import type { PrepareWork } from '../../core/ports.ts'
import { messageOf } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { keepHeapSmall } from '../../system/small-heap.ts'
import { realTime } from '../../system/time.ts'
import { configPaths, systemPaths } from '../model/layout.ts'
import { createChunkStore } from '../releases/machine-chunks.ts'
import type { ChunkStore } from '../releases/chunk-store.ts'
import { stageAirgap } from './stage-airgap.ts'
import { yieldingDisk } from './yielding-disk.ts'
import { inspectMachine } from './inspect.ts'
import type { OpenedMachine } from './machine-facts.ts'
import { architectureOfMachine, openInstalled, readRelease } from './machine-facts.ts'
import { serveWriter } from './writer-process.ts'
import { writeRelease } from './write-release.ts'

/** The process that writes images for the agent of this machine. */
export async function runReleaseWriter(root: string): Promise<void> {
  keepHeapSmall()
  // Buffers count as growth, and this heap is so small that V8 would mark all of it every few megabytes.
  setFlagsFromString('--heap-growing-percent=200')
  setPriority(constants.priority.PRIORITY_LOW)
  // Drop the OOM protection inherited from the agent: this work is the cheapest to redo.
  await writeFile('/proc/self/oom_score_adj', '500').catch(() => undefined)
  await serveWriter(process, (release, work) => writeOnMachine(root, release, work))
}

/** Writes a release beside the image that runs here. */
async function writeOnMachine(
  root: string,
  release: Release,
  work: PrepareWork,
  installer: InstallerComponents = createInstaller(),
): Promise<void> {
  const opened = await openInstalled(installer, root, 'write')
  await using machine = closing({ ...opened, disk: yieldingDisk(opened.disk, realTime) })
  const chunks = await chunksOf(machine, root)
  await chunks.keepOnly([release.pieces])
  await writeRelease(machine, release, work, {
    chunks,
    verify: await installer.readKeys([join(root, systemPaths.imageKeys)]),
    boot: machine.running.boot,
    architecture: architectureOfMachine(),
    runningEpoch: (await readRelease(root)).epoch,
    // The rollout may be the repair of this node, so it goes on without them.
    useSlot: (slot) =>
      stageAirgap({ run: installer.run, root, disk: opened.disk }, slot).catch((error: unknown) => {
        process.stderr.write(`k3s gets the new container images only at the reboot: ${messageOf(error)}\n`)
      }),
  })
}

/** The chunks on a machine, as long as its disk is open. */
export async function chunksOf(machine: OpenedMachine, root: string): Promise<ChunkStore> {
  const { disk, entries, running } = machine
  const { places, state } = await inspectMachine(machine, running.boot)
  const directory = join(root, systemPaths.config, configPaths.releases)
  return createChunkStore({ disk, entries, places, state, directory })
}
