import { imageFiles } from '../model/layout.ts'
import type { HealthBaseline } from '../model/records.ts'
import type { ImagePlace } from '../model/slots.ts'
import type { InstalledComponents } from './inspect.ts'
import type { OpenImage } from './open-image.ts'
import type { PrepareInit } from './prepare-image.ts'
import { stepsToPrepare } from './prepare-image.ts'
import { stepsToStart } from './start-image.ts'
import type { OnProgress, Step } from './steps.ts'
import { StepRunner } from './steps.ts'
import { type DownloadPlace, VerifiedImage } from './verified-image.ts'

export interface UpgradeInit extends PrepareInit, DownloadPlace {
  /** Checks the health of the machine; null if it is not known. */
  readonly look: () => Promise<HealthBaseline | null>
  readonly onProgress: OnProgress
  /** For tests that run the steps in a wrong order. */
  readonly reorder?: (steps: readonly Step[]) => readonly Step[]
}

/** What an upgrade did. */
export interface UpgradeResult {
  /** False if the image was already installed. */
  readonly changed: boolean
  readonly version: string
  readonly imageId: string
  readonly slot: ImagePlace | null
  readonly reason: string
}

/**
 * Installs an image beside the running one, and makes it start next. An interrupted upgrade can simply be run again. Only
 * the last step, a rename, makes the loader start the new image.
 */
export async function upgradeImage(
  components: InstalledComponents & { readonly image: OpenImage },
  init: UpgradeInit,
): Promise<UpgradeResult> {
  const runner = new StepRunner(init.onProgress)
  await using source = new VerifiedImage(components.image, init)
  const { verdict, steps: first } = await stepsToPrepare(
    { ...components, image: source.image },
    init,
    runner.moved,
  )
  const { version, imageId } = components.image.manifest
  const about = { version, imageId, reason: verdict.reason }
  if (verdict.kind === 'present') return { ...about, changed: false, slot: null }
  // Writing the slot takes minutes, so health is measured before and after.
  const before = await init.look()
  // The image in the spare slot is the one that a rollback returns to.
  const isReplacing = verdict.kind === 'install' && verdict.discard.length > 0
  const verify = isReplacing ? [source.step([imageFiles.root, imageFiles.installed], runner.moved)] : []
  const steps = [...verify, ...first, ...stepsToStart(components, init, before)]
  await runner.run(init.reorder?.(steps) ?? steps)
  return { ...about, changed: true, slot: verdict.slot }
}
