import type { CoverageName } from '../checkers/coverage.ts'
import type { Invariant } from '../run/result.ts'
import type { Random } from '../../src/core/model/random.ts'

/** The result of a trial: it could not be made, it went well, or a promise was broken. */
export type TrialOutcome =
  | { readonly kind: 'not made' }
  | { readonly kind: 'well'; readonly seen: CoverageName }
  | { readonly kind: 'broken'; readonly invariant: Invariant; readonly text: string }

/** How a trial lets virtual time pass. */
export interface TrialTime {
  readonly now: () => number
  /** Runs the site until this moment; false: a promise was broken, and the trial is over. */
  readonly advance: (until: number) => boolean
  readonly random: Random
}

/** How often the site is looked at. */
const pollMs = 500

export const notMade: TrialOutcome = { kind: 'not made' }

/** Runs until `isSo` returns true; false: it did not in time, or a promise was broken. */
export function waitUntil(time: TrialTime, withinMs: number, isSo: () => boolean): boolean {
  const end = time.now() + withinMs
  while (!isSo()) {
    if (time.now() >= end || !time.advance(Math.min(end, time.now() + pollMs))) return false
  }
  return true
}
