import type { MembershipView, MemberView } from './member.ts'
import { sameData } from './same-data.ts'

/**
 * What one part reads of the view, as an object that stays the same until something in it changes. Most changes of
 * records are only for people, and nothing depends on them. The type `V` leaves out everything that is not compared, so
 * the compiler finds code that reads more.
 */
export class Selector<V> {
  readonly #same: (a: MemberView, b: MemberView) => boolean
  /** The last view that was given. It equals `#shown` in everything that `V` shows. */
  #seen: MembershipView | undefined
  #shown: V | undefined

  /** @param same whether two states of one member are equal in all that `V` shows */
  constructor(same: (a: MemberView, b: MemberView) => boolean) {
    this.#same = same
  }

  of(view: MembershipView & V): V {
    if (view === this.#seen) return this.#shown as V
    if (this.#seen === undefined || !this.#isSame(this.#seen, view)) this.#shown = view
    this.#seen = view
    return this.#shown as V
  }

  #isSame(before: MembershipView, after: MembershipView): boolean {
    if (before.members.length !== after.members.length || before.self !== after.self) return false
    for (let index = 0; index < after.members.length; index++) {
      const [a, b] = [before.members[index] as MemberView, after.members[index] as MemberView]
      if (a !== b && (a.record.nodeId !== b.record.nodeId || !this.#same(a, b))) return false
    }
    return true
  }
}

/** Whether two members have equal values under all these keys of their records. */
export function sameUnder(
  a: MemberView['record'],
  b: MemberView['record'],
  keys: readonly (keyof MemberView['record'])[],
): boolean {
  for (const key of keys) if (a[key] !== b[key] && !sameData(a[key], b[key])) return false
  return true
}
