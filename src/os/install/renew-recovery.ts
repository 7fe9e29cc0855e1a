import { recoveryEntryName } from '../model/entry-name.ts'
import { imageFiles } from '../model/layout.ts'
import type { BootFacts } from '../model/slots.ts'
import { judgeRecovery } from '../model/recovery-check.ts'
import { MusterError } from '../../errors/index.ts'
import { admitEntry } from './admit-entry.ts'
import type { InstalledComponents } from './inspect.ts'
import { inspectMachine } from './inspect.ts'
import type { OpenImage } from './open-image.ts'
import type { Step } from './steps.ts'
import { StepRunner } from './steps.ts'
import type { UpgradeInit, UpgradeResult } from './upgrade-image.ts'
import { VerifiedImage } from './verified-image.ts'
import { ImageWriter, putInPlace } from './write-image.ts'

const refusals = {
  unproven: 'ERR_IMAGE_UNPROVEN',
  'slot-too-small': 'ERR_SLOT_TOO_SMALL',
  'esp-full': 'ERR_ESP_FULL',
} as const

/**
 * Replaces the recovery, which upgrades leave alone, with the running image if that is known to be good. The recovery's
 * entry is removed first and comes back last: after an interruption there is no recovery until this runs again. So the
 * image is read once before that, and a damaged one changes nothing.
 */
export async function renewRecovery(
  components: InstalledComponents & { readonly image: OpenImage },
  init: Pick<UpgradeInit, 'onProgress' | 'chunkBytes' | 'reorder' | 'downloads' | 'say'> & {
    readonly boot: BootFacts | undefined
  },
): Promise<UpgradeResult> {
  const machine = await inspectMachine(components, init.boot)
  const { manifest } = components.image
  const verdict = judgeRecovery({
    manifest,
    state: machine.state,
    slotBytes: machine.places.recovery.bytes,
    espFreeBytes: await components.entries.freeBytes(),
    twins: machine.twins,
  })
  const about = { version: manifest.version, imageId: manifest.imageId, reason: verdict.reason }
  if (verdict.kind === 'refused') throw new MusterError(refusals[verdict.cause], { detail: verdict.reason })
  if (verdict.kind === 'present') return { ...about, changed: false, slot: null }
  const { discard } = verdict
  const target = { place: 'recovery', file: imageFiles.recovery, entry: recoveryEntryName, discard } as const
  await using source = new VerifiedImage(components.image, init)
  const admitted = await admitEntry(components.security, source.image, target.file)
  const runner = new StepRunner(init.onProgress)
  const writer = new ImageWriter({ ...components, image: admitted.image }, machine, target, init.chunkBytes)
  const steps: readonly Step[] = [
    source.step([imageFiles.root, target.file], runner.moved),
    ...admitted.steps,
    ...writer.steps(runner.moved),
    {
      name: 'commit',
      title: 'activating the boot entry',
      run: () => putInPlace(components.entries, writer.file, target.entry),
    },
  ]
  await runner.run(init.reorder?.(steps) ?? steps)
  return { ...about, changed: true, slot: 'recovery' }
}
