import { Selector } from '../model/selector.ts'
import type { Instant, NodeId } from '../model/ids.ts'
import type { MemberRecord, MembershipView, MemberView, ViewOf } from '../model/member.ts'
import { sameData } from '../model/same-data.ts'

/** Record fields that no other part reacts to. The initialiser's progress is noted when its record arrives. */
type ForPeople = 'note' | 'sequence'
type SettledView = ViewOf<Exclude<keyof MemberRecord, ForPeople>>

/** Whether two states of a member are the same to all other parts. */
function sameToAll(a: MemberView, b: MemberView): boolean {
  if (a.liveness !== b.liveness || a.since !== b.since) return false
  let key: keyof MemberRecord
  for (key in a.record) {
    if (key === 'note' || key === 'sequence') continue
    if (a.record[key] !== b.record[key] && !sameData(a.record[key], b.record[key])) return false
  }
  return true
}

/**
 * Tracks whether a node is idle: every part has seen the current view, and none is due. Most inputs only concern
 * membership (an answered probe, a known record), and the other parts need not settle after them.
 */
export class IdleTracker {
  readonly #settled: Selector<SettledView>
  #view: MembershipView | undefined
  #until: Instant = Number.NEGATIVE_INFINITY

  constructor(self: NodeId) {
    // This node's own record is written by its parts, and the part that wrote it may have more to do.
    this.#settled = new Selector((a, b) => a.record.nodeId !== self && sameToAll(a, b))
  }

  /** All parts have settled with `view`, and the next one is due at `until`. */
  begin(view: MembershipView, until: Instant): void {
    this.#view = view
    this.#until = until
  }

  /** Something waits to be settled by `until` at the latest. */
  endBy(until: Instant): void {
    this.#until = Math.min(this.#until, until)
  }

  /**
   * Whether the node is still idle.
   * @param isGathering something waits for the next settling, so any new view ends the idle period
   */
  holds(view: MembershipView, now: Instant, isGathering: boolean): boolean {
    if (now >= this.#until) return false
    if (view === this.#view) return true
    if (isGathering || this.#view === undefined) return false
    if (this.#settled.of(this.#view) !== this.#settled.of(view)) return false
    this.#view = view
    return true
  }
}
