import type { Plan } from '../plan/plan.ts'

/** The date at which every run begins, in seconds since 1970. */
const beginning = 1_800_000_000

/** The true date at this moment of a run, in seconds since 1970. */
export function dateAt(nowMs: number): number {
  return beginning + nowMs / 1_000
}

/** The date as a machine reads it at its start. */
export function dateOn({ dateErrors }: Plan, machine: number, nowMs: number): number {
  return dateAt(nowMs) + (dateErrors?.[machine] ?? 0)
}

/** The serial of what the operator signs at this moment: milliseconds since 1970, as the command line takes them. */
export function serialAt(nowMs: number): number {
  return Math.floor(1_000 * dateAt(nowMs))
}
