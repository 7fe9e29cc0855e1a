// Whether a server may let k3s apply a manifest (docs/decisions/0041).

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
}

/** A rollback goes back by one or two versions. */
const seenMax = 16

/** @param applied empty: the cluster has never applied the file; undefined: the API did not respond */
export function observeVersions(
  before: Versions | undefined,
  checksum: string,
  applied: string | undefined,
): Versions {
  const known = before ?? { seen: [] }
  const next = known.seen.includes(checksum)
    ? known
    : { ...known, seen: [...known.seen, checksum].slice(-seenMax), edit: checksum }
  return applied === undefined || applied === next.applied ? next : { seen: next.seen, applied }
}

export function verdictOf(
  config: ConfigState,
  checksum: string,
  applied: string | undefined,
  { edit }: Versions,
): Verdict {
  if (config === 'bootstrap') return 'Apply'
  if (config === 'outdated') return 'ConfigOutdated'
  if (applied === undefined) return 'Unverified'
  const isSafe = config === 'current' || applied === '' || checksum === applied || checksum === edit
  return isSafe ? 'Apply' : 'DiffersFromCluster'
}
