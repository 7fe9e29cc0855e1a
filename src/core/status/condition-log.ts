import type { ConditionType, ReasonOf } from '../model/condition-catalogue.ts'
import type { Condition, Waiting } from '../model/condition.ts'
import type { Instant } from '../model/ids.ts'

/** A condition without the time at which it began. */
export type ConditionDraft = Omit<Condition, 'since'>
/** A wait without the time at which it began. */
export type WaitingDraft = Omit<Waiting, 'since'>

/** Makes a condition; it has no hint if there is nothing to do. */
export function draft<Type extends ConditionType>(
  type: Type,
  status: ConditionDraft['status'],
  reason: ReasonOf<Type>,
  message: string,
  hint = '',
): ConditionDraft {
  return { type, status, reason, message, hint }
}

/**
 * Makes a false condition whose reason was made elsewhere: by another part of the core, an adapter or a peer. The core's
 * parts check their reasons against the catalogue where they make them.
 */
export function relayed(type: ConditionType, reason: string, message: string, hint: string): ConditionDraft {
  return { type, status: 'false', reason, message, hint }
}

/** Makes a wait for one thing, unless `more` says how many, who is missing, or when the next try is. */
export function waitFor(what: string, message: string, more: Partial<WaitingDraft> = {}): WaitingDraft {
  return { for: what, have: 0, need: 1, missing: [], retryAt: undefined, message, ...more }
}

/** Remembers since when each condition has its status and each wait lasts, across all statuses that are built. */
export class ConditionLog {
  readonly #conditions = new Map<string, { readonly status: Condition['status']; readonly since: Instant }>()
  readonly #waits = new Map<string, Instant>()

  /** The conditions with the instant at which their status last changed. */
  stamp(drafts: readonly ConditionDraft[], now: Instant): readonly Condition[] {
    return drafts.map((draft) => {
      const known = this.#conditions.get(draft.type)
      const since = known?.status === draft.status ? known.since : now
      this.#conditions.set(draft.type, { status: draft.status, since })
      return { ...draft, since }
    })
  }

  /** The waits with the instant at which they began; one that ended is forgotten. */
  stampWaits(drafts: readonly WaitingDraft[], now: Instant): readonly Waiting[] {
    const current = new Set(drafts.map((draft) => draft.for))
    for (const known of this.#waits.keys()) if (!current.has(known)) this.#waits.delete(known)
    return drafts.map((draft) => {
      const since = this.#waits.get(draft.for) ?? now
      this.#waits.set(draft.for, since)
      return { ...draft, since }
    })
  }
}
