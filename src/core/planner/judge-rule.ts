import type { ReasonOf } from '../model/condition-catalogue.ts'

/** A broken rule: a code for programs and an explanation for people. */
export interface Violation {
  readonly reason: string
  readonly message: string
}

export function violation(reason: ReasonOf<'PlanTrusted'>, message: string): Violation {
  return { reason, message }
}
