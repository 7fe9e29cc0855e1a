import type { Instant } from '../model/ids.ts'
import type { MembershipView, SignedRecord } from '../model/member.ts'
import type { RecordTable } from './record-table.ts'

/** Up to this many members, every change is sent and acted on at once. */
const promptMax = 24

/** Beyond that, each further member makes every node wait this much longer. */
const patienceMsEach = 2

/** Whether a network of this size collects changes instead of acting on each at once. */
export function isLarge(members: number): boolean {
  return members > promptMax
}

/**
 * How long a node of a large network collects changes before it acts on them. A node also sends its own record at most
 * once in this time, so that a large network changes about 500 records a second, however large it is. And it goes
 * through all members once in this time instead of after every message.
 */
export function paceMs(members: number): number {
  return Math.max(0, members - promptMax) * patienceMsEach
}

/** The view that the rest of the node sees: up to date in a small network, up to `paceMs` old in a large one. */
export class ViewThrottle {
  readonly #table: RecordTable
  #shown: MembershipView | undefined
  #ways: object | undefined
  #drawnAt: Instant = -Infinity

  constructor(table: RecordTable) {
    this.#table = table
  }

  /** The view. The same object until it is renewed. */
  of(now: Instant): MembershipView {
    if (this.#shown === undefined || (!this.#table.isShownBy(this.#shown) && now >= this.#dueAt)) {
      this.#shown = this.#table.view()
      this.#ways = this.#table.ways
      this.#drawnAt = now
    }
    return this.#shown
  }

  /** `RecordTable.ways`, as it was when the view was last renewed. */
  ways(now: Instant): object {
    this.of(now)
    return this.#ways as object
  }

  /** When the view will show the changes that it lacks; infinity if it lacks none. */
  nextDeadline(): Instant {
    return this.#shown === undefined || this.#table.isShownBy(this.#shown) ? Infinity : this.#dueAt
  }

  get #dueAt(): Instant {
    return this.#drawnAt + paceMs(this.#table.ids.length)
  }
}

/** Decides when a node sends its own record: at once in a small network; in a large one, several changes together. */
export class RecordThrottle {
  #waiting: SignedRecord | undefined
  #sentAt: Instant = -Infinity

  /** Takes a new record of this node. */
  put(signed: SignedRecord): void {
    this.#waiting = signed
  }

  /** Takes the record to send now, if one is due. */
  take(now: Instant, members: number): SignedRecord | undefined {
    if (this.#waiting === undefined || now < this.#dueAt(members)) return undefined
    const signed = this.#waiting
    this.#waiting = undefined
    this.#sentAt = now
    return signed
  }

  nextDeadline(members: number): Instant {
    return this.#waiting === undefined ? Infinity : this.#dueAt(members)
  }

  #dueAt(members: number): Instant {
    return this.#sentAt + paceMs(members)
  }
}
