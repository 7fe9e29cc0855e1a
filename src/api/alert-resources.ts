import type { Resource } from './resources.ts'

/** Something that needs a person, or did. */
export interface AlertItem {
  /** The same for every occurrence of this problem at this site. */
  readonly id: string
  /** Rises when it fires and when it is resolved. A repeated message has the same number. */
  readonly sequence: number
  readonly status: 'firing' | 'resolved'
  /** For example `NodeUnreachable`. */
  readonly name: string
  readonly reason: string
  readonly severity: 'critical' | 'warning'
  /** Empty if it concerns the whole site. */
  readonly node: string
  /** What was wrong when it fired. */
  readonly message: string
  readonly hint: string
  /** ISO 8601. */
  readonly startsAt: string
  readonly endsAt: string | null
}

/** The latest occurrence of each alert, those that fire first. */
export interface AlertList extends Resource<'AlertList'> {
  readonly items: readonly (AlertItem & { readonly delivered: boolean })[]
  /** Why the last attempts to reach the webhook or the heartbeat have failed. */
  readonly faults: readonly string[]
}

/** What came of a test alert and a heartbeat from one node. */
export interface AlertTest extends Resource<'AlertTest'> {
  /** Of the webhook, for example `ntfy`. */
  readonly format: string
  readonly node: string
  readonly items: readonly {
    readonly target: 'webhook' | 'heartbeat'
    readonly host: string
    /** Empty if the receiver has accepted it. */
    readonly fault: string
  }[]
}
