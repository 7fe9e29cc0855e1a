import type { AppItem, AppStep, AppVersion } from '../api/app-resources.ts'
import type { Hash } from '../core/model/ids.ts'
import type { Delegation, SiteValues } from './request.ts'

/** A release with a site's values. */
export interface Deployment extends AppVersion, SiteValues {}

/** A part that a change has begun to upgrade, and the Helm revision that ran before; 0 if there was none. */
export interface TouchedPart {
  readonly name: string
  readonly revision: number
  /** It takes over what served before muster, to which a failure goes back. Absent before 0.5.0. */
  readonly isTakenOver?: boolean
}

/** All that the servers know about one application. Each step is written before it is taken, so any server can continue. */
export interface AppRecord {
  readonly name: string
  readonly namespace: string
  /** Its own, and every other in which one of its releases may have had volumes. */
  readonly namespaces: readonly string[]
  readonly serial: number
  /** The operator key behind the settings and the delegation. */
  readonly signer: string
  readonly delegation: Delegation | null
  /** A delegated release must be newer than this version, so that none is applied twice. */
  readonly after: string
  /** Every key that may open the secrets of a deployment. */
  readonly secretsKeys: readonly string[]

  readonly wanted: Deployment | null
  readonly running: Deployment | null
  readonly previous: Deployment | null
  /** The Helm releases that may exist, and the release that last changed any. */
  readonly installed: readonly string[]
  readonly lastApplied: Hash | ''
  /** The release of workloads that were spared: adopted ones, or the owners of claims. */
  readonly leftover: Hash | ''

  readonly step: AppStep
  readonly message: string
  readonly notes: readonly string[]
  /** How to get the data from before the last change, and from before those that it undoes. */
  readonly restoreHints: readonly string[]
  /** The cluster and epoch in which the change was requested. */
  readonly history: string
  readonly backsUp: boolean
  readonly isFromChannel: boolean
  readonly isRollback: boolean
  /** Whether the change has got past its backup. */
  readonly hasBegun: boolean
  /** Not empty after a failure that was not rolled back. */
  readonly touched: readonly TouchedPart[]
  /** What the change to the running version has taken over, for its rollback. Absent before 0.5.0. */
  readonly takenOver?: readonly TouchedPart[]
  /** The workloads with which the last change has passed its check. Absent before 0.6.0. */
  readonly workloads?: readonly string[]
  /** A release with `rollback: false` has failed. Until a change succeeds, none is rolled back automatically. */
  readonly isIrreversible: boolean
  /** How often the current step has begun. */
  readonly tries: number
}

/** Begins the note about volumes that a change has not backed up. */
export const unsavedOpening = 'No backup was made of'

export function isFinal(step: AppStep): boolean {
  return step === 'running' || step === 'failed' || step === 'removed'
}

/** Whether workloads may be between two versions. No other request is accepted then. */
export function isChanging(step: AppStep): boolean {
  return ['upgrading', 'verifying', 'pruning', 'rolling-back'].includes(step)
}

/** Whether the failed request may be submitted again: it has disturbed no running version, and no restore has undone it. */
export function mayRepeat(record: AppRecord, history: string): boolean {
  return (
    record.step === 'failed' && record.history === history && (!record.hasBegun || record.running === null)
  )
}

export function rollbackTarget({ running, previous, touched }: AppRecord): Deployment | null {
  return touched.length > 0 ? running : previous
}

/** The releases that every node keeps. Where two use one image tag, the first decides. */
export function heldBy({
  step,
  wanted,
  running,
  previous,
  lastApplied,
  leftover,
  installed,
  touched,
}: AppRecord): readonly Hash[] {
  const isInUse = touched.length > 0 || (running === null && installed.length > 0)
  const ids = [
    step === 'rolling-back' ? running?.release : isChanging(step) && wanted?.release,
    isInUse && lastApplied,
    running?.release,
    !isFinal(step) && step !== 'checking' && wanted?.release,
    previous?.release,
    leftover,
  ]
  return [...new Set(ids.flatMap((id) => id || []))]
}

/** The releases whose pods may be scheduled. */
export function releasesInUse({
  step,
  wanted,
  running,
}: Pick<AppItem, 'step' | 'wanted' | 'running'>): readonly Hash[] {
  return [running, isChanging(step) ? wanted : null].flatMap((each) => each?.release ?? [])
}

export function versionOf(deployment: AppVersion | null): AppVersion | null {
  return deployment && { release: deployment.release, version: deployment.version }
}
