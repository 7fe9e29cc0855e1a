import type { HealthBaseline } from './records.ts'

// site-config.json: the configuration from a rollout, until it passes the health check on this node.
//
//   staged ── reboot ──▶ on trial ── healthy ──▶ current
//                            └── unhealthy, or never up ──▶ refused: back to the previous one
//
// The node's configuration file changes only after the new one has passed the health check. So whatever happens to a
// trial, even a boot of an older image, the previous configuration is intact.

/** A configuration that is staged, or is on trial. */
export interface ConfigCandidate {
  /** Digest of its text. */
  readonly id: string
  /** For display: when its rollout began. */
  readonly version: string
  readonly text: string
  /** Null: no start uses it. */
  readonly trial: ConfigTrial | null
}

export interface ConfigTrial {
  /** The image that it is tried with; empty where no muster image runs. */
  readonly imageId: string
  /** How healthy the machine was before. */
  readonly baseline: HealthBaseline | null
  /** Starts with it that ended without a verdict, and the current one. Counted before it is used. */
  readonly starts: number
  /** Whether the last of them came as far as its health check. */
  readonly isUp: boolean
  /** Why the last boot was unhealthy; empty if no failure was recorded. */
  readonly fault: string
}

export interface ConfigRecords {
  readonly format: 1
  readonly candidate: ConfigCandidate | null
  /** Id of the last configuration that passed its trial; empty if none was rolled out yet. */
  readonly present: string
  /** The last configuration that this node rolled back. */
  readonly refused: { readonly id: string; readonly version: string; readonly reason: string } | null
}

/** Records of a node that has not seen a rollout. */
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

/** Stages a configuration. One that was refused gets another chance, because it is being rolled out again. */
export function withCandidate(
  records: ConfigRecords,
  candidate: Omit<ConfigCandidate, 'trial'>,
): ConfigRecords {
  const refused = records.refused?.id === candidate.id ? null : records.refused
  return { ...records, candidate: { ...candidate, trial: null }, refused }
}

/** The next start uses the configuration that is staged. */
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
  // Power was lost after the trial succeeded, but before the records were updated.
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

/** The current start has come as far as its health check. */
export function withConfigUp(records: ConfigRecords): ConfigRecords {
  return withTrial(records, { isUp: true })
}

/** The health check was inconclusive, so this boot does not count. */
export function withConfigUnjudged(records: ConfigRecords): ConfigRecords {
  return withTrial(records, { starts: 0, isUp: true })
}

/** The next start returns to the previous configuration. */
export function withConfigFault(records: ConfigRecords, fault: string): ConfigRecords {
  return withTrial(records, { fault: fault.slice(0, reasonMax) })
}

/** Cancels the trial. The configuration stays staged. */
export function withoutConfigTrial(records: ConfigRecords): ConfigRecords {
  const { candidate } = records
  return candidate === null ? records : { ...records, candidate: { ...candidate, trial: null } }
}

function withTrial(records: ConfigRecords, change: Partial<ConfigTrial>): ConfigRecords {
  const { candidate } = records
  if (candidate === null || candidate.trial === null) return records
  return { ...records, candidate: { ...candidate, trial: { ...candidate.trial, ...change } } }
}

/** Keeps the current configuration. The candidate is not retried until it is rolled out again. */
export function withConfigRefused(records: ConfigRecords, reason: string): ConfigRecords {
  const { candidate } = records
  if (candidate === null) return records
  const { id, version } = candidate
  return { ...records, candidate: null, refused: { id, version, reason: reason.slice(0, reasonMax) } }
}

/** Call this when the file of the machine's own configuration has the new text. Another one may be staged by then. */
export function withConfigProven(records: ConfigRecords, id: string): ConfigRecords {
  const { candidate } = records
  return { ...records, candidate: candidate?.id === id ? null : candidate, present: id }
}
