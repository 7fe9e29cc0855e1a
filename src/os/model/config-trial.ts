import type { HealthBaseline } from './records.ts'

// site-config.json: the configuration that an order brings to this machine, until it has proved itself.
//
//   ready ── restart ──▶ on trial ── healthy ──▶ the machine's own
//                            └── not healthy, or never up ──▶ refused: the one of before counts again
//
// The file of the machine's own configuration changes only when the new one has proved itself. So whatever happens to a
// trial, also a start of an older image, the former configuration is there and complete.

/** A configuration that lies ready, or is on trial. */
export interface ConfigCandidate {
  /** Digest of its text. */
  readonly id: string
  /** For people: when it was ordered. */
  readonly version: string
  readonly text: string
  /** Null: no start uses it. */
  readonly trial: ConfigTrial | null
}

export interface ConfigTrial {
  /** The image that it is tried with; empty where no image of muster runs. */
  readonly imageId: string
  /** How healthy the machine was before. */
  readonly baseline: HealthBaseline | null
  /** Starts with it that ended without a verdict, and the present one. Counted before it is used. */
  readonly starts: number
  /** Whether the last of them came as far as its health check. */
  readonly isUp: boolean
  /** Why the last one was not healthy; empty: nobody has said so. */
  readonly fault: string
}

export interface ConfigRecords {
  readonly format: 1
  readonly candidate: ConfigCandidate | null
  /** Id of the last one that proved itself; empty: none has come by an order. */
  readonly present: string
  /** The last one that this machine went back from. */
  readonly refused: { readonly id: string; readonly version: string; readonly reason: string } | null
}

/** Records of a machine that no order has reached. */
export const noConfigRecords: ConfigRecords = { format: 1, candidate: null, present: '', refused: null }

/**
 * How many starts without a verdict a configuration has. Only those count that were up: if the power fails on the whole
 * site, some machine is always on trial. One that never came up has no second start.
 */
const startsMax = 3

/** Longest reason, in characters. */
const reasonMax = 512

/** Text of the file. */
export function encodeConfigRecords(records: ConfigRecords): string {
  return `${JSON.stringify(records)}\n`
}

/** Reads the file. What is damaged counts as nothing: then the machine's own configuration is in effect. */
export function parseConfigRecords(text: string | undefined): ConfigRecords {
  try {
    const value = JSON.parse(text ?? '') as Partial<ConfigRecords>
    const { candidate = null, present = '', refused = null } = value
    const isSound =
      value.format === 1 &&
      typeof present === 'string' &&
      (candidate === null || isCandidate(candidate)) &&
      (refused === null || [refused.id, refused.version, refused.reason].every(isText))
    return isSound ? { format: 1, candidate, present, refused } : noConfigRecords
  } catch {
    return noConfigRecords
  }
}

function isCandidate({ id, version, text, trial }: ConfigCandidate): boolean {
  if (![id, version, text].every(isText)) return false
  if (trial === null) return true
  const { imageId, starts, isUp, fault, baseline } = trial
  return (
    isText(imageId) &&
    isText(fault) &&
    Number.isSafeInteger(starts) &&
    typeof isUp === 'boolean' &&
    typeof baseline === 'object'
  )
}

function isText(value: unknown): boolean {
  return typeof value === 'string'
}

/** Another configuration lies ready. One that was refused gets another chance, since somebody ordered it again. */
export function withCandidate(
  records: ConfigRecords,
  candidate: Omit<ConfigCandidate, 'trial'>,
): ConfigRecords {
  const refused = records.refused?.id === candidate.id ? null : records.refused
  return { ...records, candidate: { ...candidate, trial: null }, refused }
}

/** The next start uses the configuration that lies ready. */
export function withConfigTrial(
  records: ConfigRecords,
  { imageId, baseline }: Pick<ConfigTrial, 'imageId' | 'baseline'>,
): ConfigRecords {
  const trial = { imageId, baseline, starts: 0, isUp: false, fault: '' }
  return records.candidate === null ? records : { ...records, candidate: { ...records.candidate, trial } }
}

/** What a start does about a configuration on trial. */
export interface ConfigStart {
  /** To be on the disk before the configuration is used. */
  readonly records: ConfigRecords
  /** Undefined: the machine's own configuration counts. */
  readonly tried: ConfigCandidate | undefined
  /** For the log; empty: nothing happened. */
  readonly note: string
}

/**
 * Judges a trial at the beginning of a start, before anything of the new configuration is read.
 * @param imageId the running image
 * @param own text of the machine's own configuration
 */
export function beginConfigStart(
  records: ConfigRecords,
  imageId: string,
  own: string | undefined,
): ConfigStart {
  const { candidate } = records
  if (candidate === null || candidate.trial === null) return { records, tried: undefined, note: '' }
  const { trial, version } = candidate
  // The power failed after it had proved itself, and before the records said so.
  if (own === candidate.text)
    return { records: withConfigProven(records, candidate.id), tried: undefined, note: '' }
  if (trial.imageId !== imageId) {
    const note = `the configuration of ${version} is not applied yet: it was rolled out with a different image`
    return { records: withoutConfigTrial(records), tried: undefined, note }
  }
  const fault = faultOf(trial)
  if (fault !== '') {
    const after = withConfigRefused(records, fault)
    return { records: after, tried: undefined, note: `reverted to the previous configuration: ${fault}` }
  }
  const tried = { ...candidate, trial: { ...trial, starts: trial.starts + 1, isUp: false } }
  const note = `the configuration of ${version} is on trial`
  return { records: { ...records, candidate: tried }, tried, note }
}

function faultOf({ fault, starts, isUp }: ConfigTrial): string {
  if (fault !== '') return fault
  if (starts > 0 && !isUp) return 'a boot with the new configuration ended before the health check'
  return starts >= startsMax
    ? `${startsMax} boots with the new configuration ended before the health check finished`
    : ''
}

/** The present start has come as far as its health check. */
export function withConfigUp(records: ConfigRecords): ConfigRecords {
  return withTrial(records, { isUp: true })
}

/** Nothing can be said of this start: it does not count. */
export function withConfigUnjudged(records: ConfigRecords): ConfigRecords {
  return withTrial(records, { starts: 0, isUp: true })
}

/** The next start returns to the former configuration. */
export function withConfigFault(records: ConfigRecords, fault: string): ConfigRecords {
  return withTrial(records, { fault: fault.slice(0, reasonMax) })
}

/** No start tries the configuration: it only lies ready. */
export function withoutConfigTrial(records: ConfigRecords): ConfigRecords {
  const { candidate } = records
  return candidate === null ? records : { ...records, candidate: { ...candidate, trial: null } }
}

function withTrial(records: ConfigRecords, change: Partial<ConfigTrial>): ConfigRecords {
  const { candidate } = records
  if (candidate === null || candidate.trial === null) return records
  return { ...records, candidate: { ...candidate, trial: { ...candidate.trial, ...change } } }
}

/** The machine's own configuration stays, and this one is not tried again until somebody orders it again. */
export function withConfigRefused(records: ConfigRecords, reason: string): ConfigRecords {
  const { candidate } = records
  if (candidate === null) return records
  const { id, version } = candidate
  return { ...records, candidate: null, refused: { id, version, reason: reason.slice(0, reasonMax) } }
}

/** Call this when the file of the machine's own configuration has the new text. Another one may lie ready by then. */
export function withConfigProven(records: ConfigRecords, id: string): ConfigRecords {
  const { candidate } = records
  return { ...records, candidate: candidate?.id === id ? null : candidate, present: id }
}
