// Whether a server may let k3s apply a manifest (docs/internals/decisions/0041).

/** How this node's configuration compares with the one in the plan. */
export type ConfigState =
  /** The cluster has no objects yet. */
  | 'bootstrap'
  | 'current'
  | 'outdated'
  /** The plan names no configuration, or may not be the newest. */
  | 'unknown'

export type Verdict = 'Apply' | 'ConfigOutdated' | 'DiffersFromCluster' | 'Unverified'

/** What a node remembers of one manifest, as checksums. */
export interface Versions {
  /** Those that it has had on its disk, the latest last. */
  readonly seen: readonly string[]
  /** The cluster's, when it was last read. */
  readonly applied?: string | undefined
  /** One that first appeared on this node while the cluster had `applied`, and is therefore newer. */
  readonly edit?: string | undefined
  /** The one that it had when the cluster had none. k3s must be able to retry it, for example until a CRD exists. */
  readonly introduced?: string | undefined
}

/** A rollback goes back by one or two versions. */
const seenMax = 16

/** What a server finds for one manifest. */
export interface Observation {
  readonly config: ConfigState
  readonly checksum: string
  /** The cluster's checksum, or `partial`. Empty: it has never applied the file. Undefined: the API did not respond. */
  readonly applied: string | undefined
  /** The file has changed on a serving node. At a boot, an earlier version would mean a rollback. */
  readonly isEdited: boolean
}

export function observeVersions(
  before: Versions | undefined,
  { config, checksum, applied, isEdited }: Observation,
): Versions {
  const { seen, ...known }: Versions = before ?? { seen: [] }
  const isNew = !seen.includes(checksum)
  const isOvertaken = applied !== undefined && applied !== known.applied
  const isFirst = config === 'bootstrap' || applied === ''
  return {
    seen: isNew ? [...seen, checksum].slice(-seenMax) : seen,
    applied: applied ?? known.applied,
    edit: isOvertaken ? undefined : isNew || isEdited ? checksum : known.edit,
    introduced: config === 'outdated' ? undefined : isFirst ? checksum : known.introduced,
  }
}

export function verdictOf(
  { config, checksum, applied }: Observation,
  { edit, introduced }: Versions,
): Verdict {
  if (config === 'bootstrap') return 'Apply'
  if (config === 'outdated') return 'ConfigOutdated'
  if (applied === undefined) return 'Unverified'
  const inCluster = applied === 'partial' ? introduced : applied
  const isSafe = config === 'current' || applied === '' || checksum === inCluster || checksum === edit
  return isSafe ? 'Apply' : 'DiffersFromCluster'
}
