import { isObject, parseJson } from '../../core/model/json.ts'

// images.json: what a machine remembers of the images that it ran. It outlives every slot.

/** An image that is never tried again. */
export interface RejectedImage {
  readonly imageId: string
  readonly version: string
  readonly reason: string
}

/** An image that was installed and has not passed the health check yet. */
export interface Trial {
  readonly imageId: string
  readonly version: string
  /** Image that ran when it was installed; empty at the first installation. */
  readonly from: string
  /** Why its last boot failed, if it could say; empty: nothing is known. */
  readonly failure: string
}

/** An image that is written and verified in a slot, but not activated yet. */
export interface PreparedImage {
  readonly imageId: string
  readonly version: string
  /** File on the boot partition that becomes its boot entry. The loader ignores it under this name. */
  readonly file: string
  /** Digest of that file. */
  readonly sha256: string
}

/** How healthy the machine was before an upgrade. The new image has to be as healthy, not perfect. */
export type HealthBaseline = Readonly<Record<string, boolean | number | string>>

export interface ImageRecords {
  readonly format: 1
  /** Highest epoch of all images that were healthy here. Never decreases. */
  readonly highestEpoch: number
  /** Images that were healthy here: only these are trusted without a counter. Newest last. */
  readonly blessed: readonly string[]
  readonly rejected: readonly RejectedImage[]
  readonly trial: Trial | null
  readonly baseline: HealthBaseline | null
  /** It counts as long as its file and its slot are there (`preparedImage`). Null or left out: there is none. */
  readonly prepared?: PreparedImage | null
}

/** Records of a machine that ran nothing yet. */
export const noRecords: ImageRecords = {
  format: 1,
  highestEpoch: 0,
  blessed: [],
  rejected: [],
  trial: null,
  baseline: null,
}

/**
 * Records that replace lost ones. Nothing is trusted any more, but the highest epoch known otherwise is kept: `epochs`
 * are those of the running image and of the installation, and only whole numbers above 0 count.
 */
export function recordsAfterLoss(epochs: readonly number[]): ImageRecords {
  const known = epochs.filter((epoch) => Number.isSafeInteger(epoch) && epoch > 0)
  return { ...noRecords, highestEpoch: Math.max(0, ...known) }
}

/** Most images that are remembered of each kind: an image a week for a year. */
const rememberedMax = 52
/** Longest reason, in characters. */
const reasonMax = 512

/** Text of the file. */
export function encodeRecords(records: ImageRecords): string {
  return `${JSON.stringify(records, undefined, 2)}\n`
}

/** Reads the file. Undefined if it is corrupt: then every image must pass the health check again. */
export function parseRecords(text: string): ImageRecords | undefined {
  const value = parseJson(text)
  if (!isObject(value) || value['format'] !== 1) return undefined
  const { highestEpoch, blessed, rejected, trial, baseline, prepared } = value
  if (typeof highestEpoch !== 'number' || !Number.isSafeInteger(highestEpoch) || highestEpoch < 0)
    return undefined
  if (!Array.isArray(blessed) || !blessed.every((each) => typeof each === 'string')) return undefined
  if (
    !Array.isArray(rejected) ||
    !rejected.every((each) => isTexts(each, ['imageId', 'version', 'reason']))
  ) {
    return undefined
  }
  if (trial !== null && !isTexts(trial, ['imageId', 'version', 'from', 'failure'])) return undefined
  if (baseline !== null && !isObject(baseline)) return undefined
  if ((prepared ?? null) !== null && !isTexts(prepared, ['imageId', 'version', 'file', 'sha256']))
    return undefined
  return value as unknown as ImageRecords
}

/** Begins a trial. */
export function withTrial(
  records: ImageRecords,
  trial: Omit<Trial, 'failure'>,
  baseline: HealthBaseline | null,
): ImageRecords {
  return { ...records, trial: { ...trial, failure: '' }, baseline }
}

/** Why a trial's boot was not healthy. It counts only when all tries are used up. */
export function withFailure(records: ImageRecords, failure: string): ImageRecords {
  return records.trial === null
    ? records
    : { ...records, trial: { ...records.trial, failure: failure.slice(0, reasonMax) } }
}

/**
 * Blesses an image. If it raises the epoch, all others lose their blessing: no rollback returns to them. The loader
 * still may if nothing else starts; then they must pass the health check again.
 */
export function withBlessing(records: ImageRecords, imageId: string, epoch: number): ImageRecords {
  const ended = records.trial?.imageId === imageId
  const others = epoch > records.highestEpoch ? [] : records.blessed.filter((each) => each !== imageId)
  return {
    ...records,
    highestEpoch: Math.max(records.highestEpoch, epoch),
    blessed: [...others, imageId].slice(-rememberedMax),
    trial: ended ? null : records.trial,
    baseline: ended ? null : records.baseline,
  }
}

/** Takes the blessing from an image. It may be installed again. */
export function withoutBlessing(records: ImageRecords, imageId: string): ImageRecords {
  return { ...records, blessed: records.blessed.filter((each) => each !== imageId) }
}

/** An image is never tried again. */
export function withRejection(records: ImageRecords, rejected: RejectedImage): ImageRecords {
  const ended = records.trial?.imageId === rejected.imageId
  return {
    ...records,
    blessed: records.blessed.filter((each) => each !== rejected.imageId),
    rejected: [
      ...records.rejected.filter(({ imageId }) => imageId !== rejected.imageId),
      { ...rejected, reason: rejected.reason.slice(0, reasonMax) },
    ].slice(-rememberedMax),
    trial: ended ? null : records.trial,
    baseline: ended ? null : records.baseline,
  }
}

function isTexts(value: unknown, keys: readonly string[]): boolean {
  return isObject(value) && keys.every((key) => typeof value[key] === 'string')
}
