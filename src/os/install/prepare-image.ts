import { freshEntryName } from '../model/entry-name.ts'
import { imageFiles } from '../model/layout.ts'
import type { Architecture } from '../model/manifest.ts'
import type { PreparedImage } from '../model/records.ts'
import { encodeRecords } from '../model/records.ts'
import type { BootFacts } from '../model/slots.ts'
import { preparedImage } from '../model/slots.ts'
import type { UpgradeRefusal, UpgradeVerdict } from '../model/upgrade-check.ts'
import { judgeUpgrade } from '../model/upgrade-check.ts'
import type { ErrorCode } from '../../errors/index.ts'
import { MusterError } from '../../errors/index.ts'
import type { DiskRegion } from '../ports.ts'
import { admitEntry } from './admit-entry.ts'
import { requireMountable } from './data-file-system.ts'
import type { InstalledComponents } from './inspect.ts'
import { inspectMachine, readRecords } from './inspect.ts'
import { keepManifest } from './kept-manifests.ts'
import type { OpenImage } from './open-image.ts'
import { digestOfEntry } from './stages.ts'
import type { Step } from './steps.ts'
import { ImageWriter } from './write-image.ts'

/** What preparing an image needs to know. */
export interface PrepareInit {
  readonly boot: BootFacts | undefined
  readonly architecture: Architecture
  readonly runningEpoch: number
  /** Accept an image that was rejected before. */
  readonly force: boolean
  readonly chunkBytes?: number
  /** Runs once the slot is verified, before the image counts as ready. */
  readonly useSlot?: (slot: DiskRegion) => Promise<void>
}

const refusals: Readonly<Record<UpgradeRefusal, ErrorCode>> = {
  architecture: 'ERR_IMAGE_ARCHITECTURE',
  epoch: 'ERR_IMAGE_EPOCH',
  rejected: 'ERR_IMAGE_REJECTED',
  'not-newer': 'ERR_IMAGE_NOT_NEWER',
  'no-slot': 'ERR_SLOT_BUSY',
  'slot-too-small': 'ERR_SLOT_TOO_SMALL',
  'esp-full': 'ERR_ESP_FULL',
}

/** Whether the boot entry of a prepared image reads as it was written, days ago perhaps. If not, nothing is prepared. */
export async function isWhole(
  components: InstalledComponents,
  { file, sha256 }: PreparedImage,
): Promise<boolean> {
  if ((await digestOfEntry(components.entries, file)) === sha256) return true
  const { records } = await readRecords(components)
  await components.records.save(encodeRecords({ ...records, prepared: null }))
  return false
}

/**
 * What has to be done so that an image is staged beside the running one: written, read back, and not to start yet. Every
 * step follows from what is on the disk, so that interrupted work can simply be begun again. Throws an error for an image
 * that this machine does not take.
 */
export async function stepsToPrepare(
  components: InstalledComponents & { readonly image: OpenImage },
  init: PrepareInit,
  moved: (bytes: number) => void,
): Promise<{
  readonly verdict: Exclude<UpgradeVerdict, { kind: 'refused' }>
  readonly steps: readonly Step[]
}> {
  const { manifest } = components.image
  let machine = await inspectMachine(components, init.boot)
  const before = preparedImage(machine.state)
  if (before?.imageId === manifest.imageId && !(await isWhole(components, before)))
    machine = await inspectMachine(components, init.boot)
  const verdict = judgeUpgrade({
    manifest,
    state: machine.state,
    architecture: init.architecture,
    runningEpoch: init.runningEpoch,
    slotBytes: { a: machine.places.a.bytes, b: machine.places.b.bytes },
    espFreeBytes: await components.entries.freeBytes(),
    twins: machine.twins,
    force: init.force,
  })
  if (verdict.kind === 'refused') throw new MusterError(refusals[verdict.cause], { detail: verdict.reason })
  // Also for an image that is present: an older muster has kept none. An upgrade does not depend on it.
  if (components.manifests)
    await keepManifest(
      components.manifests,
      manifest.imageId,
      components.image.signed,
      Object.values(machine.state.held),
    ).catch(() => undefined)
  if (verdict.kind !== 'install') return { verdict, steps: [] }
  const { version, imageId, files } = manifest
  const target = {
    place: verdict.slot,
    file: imageFiles.installed,
    entry: freshEntryName(version),
    discard: verdict.discard,
  }
  const mountable = await requireMountable(components.image, components.fileSystem)
  const admitted = await admitEntry(components.security, mountable, target.file)
  const writer = new ImageWriter({ ...components, image: admitted.image }, machine, target, init.chunkBytes)
  const note = async (): Promise<void> => {
    await init.useSlot?.(machine.places[verdict.slot])
    const { records } = await readRecords(components)
    const prepared = { imageId, version, file: writer.file, sha256: files[imageFiles.installed].sha256 }
    await components.records.save(encodeRecords({ ...records, prepared }))
  }
  const steps = [
    ...admitted.steps,
    ...writer.steps(moved),
    { name: 'note', title: 'marking the image as ready', run: note },
  ]
  return { verdict, steps }
}
