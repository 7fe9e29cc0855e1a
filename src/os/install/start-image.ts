import { freshEntryName } from '../model/entry-name.ts'
import { bestOf } from '../model/health.ts'
import type { HealthBaseline, ImageRecords, PreparedImage } from '../model/records.ts'
import { encodeRecords, withTrial } from '../model/records.ts'
import type { BootFacts } from '../model/slots.ts'
import { chooseSlot, preparedImage, startsNext } from '../model/slots.ts'
import { MusterError } from '../../errors/index.ts'
import type { InstalledComponents } from './inspect.ts'
import { inspectMachine, readRecords } from './inspect.ts'
import { isWhole } from './prepare-image.ts'
import type { Step } from './steps.ts'
import { putInPlace } from './write-image.ts'

/** What the start of a prepared image needs to know. */
export interface StartInit {
  readonly boot: BootFacts | undefined
  /** Checks the health of the machine; null if it is not known. */
  readonly look: () => Promise<HealthBaseline | null>
}

/**
 * Makes a prepared image start at the next boot, on trial. Before the last change, a rename, the machine starts what it did
 * before. Throws ERR_RELEASE_NOT_READY if the image is no longer staged, ERR_SLOT_BUSY if the running one has not
 * passed the health check.
 * @param before an earlier health baseline, if there is one
 */
export async function startImage(
  components: InstalledComponents,
  imageId: string,
  init: StartInit,
  before: HealthBaseline | null,
): Promise<void> {
  const { state } = await inspectMachine(components, init.boot)
  if (startsNext(state, imageId)) return
  const prepared = preparedImage(state)
  if (prepared?.imageId !== imageId) throw notReady('the image is no longer in its slot')
  const choice = chooseSlot(state, imageId)
  if (!choice.ok) throw new MusterError('ERR_SLOT_BUSY', { detail: choice.reason })
  if (!(await isWhole(components, prepared))) throw notReady('the boot entry of the image is corrupt')
  for (const step of stepsToStart(components, init, before)) await step.run()
}

/** Steps that activate the prepared image. `before`: an earlier health baseline, if there is one. */
export function stepsToStart(
  components: InstalledComponents,
  { boot, look }: StartInit,
  before: HealthBaseline | null,
): readonly Step[] {
  /** Records which image is on trial, and how healthy the machine was before. */
  const record = async (): Promise<void> => {
    const now = await look()
    const { records } = await readRecords(components)
    const { imageId, version } = preparedOf(records)
    // With `force`, a rejected image is on trial again.
    const rejected = records.rejected.filter((each) => each.imageId !== imageId)
    const trial = { imageId, version, from: boot?.imageId ?? '' }
    const baseline = before === null || now === null ? (now ?? before) : bestOf(before, now)
    await components.records.save(encodeRecords(withTrial({ ...records, rejected }, trial, baseline)))
  }
  const commit = async (): Promise<void> => {
    const { file, version } = preparedOf((await readRecords(components)).records)
    await putInPlace(components.entries, file, freshEntryName(version))
  }
  return [
    { name: 'record', title: 'recording the health baseline', run: record },
    { name: 'commit', title: 'activating the boot entry', run: commit },
  ]
}

function preparedOf({ prepared }: ImageRecords): PreparedImage {
  if (!prepared) throw notReady('no image is marked as ready')
  return prepared
}

function notReady(detail: string): MusterError {
  return new MusterError('ERR_RELEASE_NOT_READY', { detail })
}
