import type { AlertItem } from './alert-resources.ts'
import type { Resource } from './resources.ts'

// The rules of resources.ts apply. Texts come from the sites: show them as text.

/** Something that needs a person, named as an alert would be. */
export type FleetProblem = Pick<AlertItem, 'name' | 'severity' | 'node' | 'message' | 'hint'>

export interface FleetNode {
  readonly name: string
  readonly role: string
  readonly isOnline: boolean
  readonly isReady: boolean
  /** Versions of muster, k3s and its image; empty if unknown. */
  readonly version: string
  readonly k3sVersion: string
  readonly imageVersion: string
}

/** What a site runs of the OS, or of one application. */
export interface FleetRelease {
  /** Empty for the OS. */
  readonly application: string
  /** Nodes may differ. Both are empty if nothing runs yet. Of an image's id, a node shows only the first digits. */
  readonly versions: readonly string[]
  readonly ids: readonly string[]
  /** The registry tag that the site follows; may be empty. */
  readonly channel: string
  /** How long the site was seen to be healthy with exactly these ids, since its last setback. */
  readonly healthyMs: number
}

/** What a site leaves at its off-site target. Times are in milliseconds since 1970, by the site's clock. */
export interface SiteStatus {
  readonly timeMs: number
  /** The next status is due after this time. */
  readonly intervalMs: number
  readonly cluster: string
  /** The server that wrote it. */
  readonly writer: string
  readonly nodes: readonly FleetNode[]
  readonly releases: readonly FleetRelease[]
  /** Critical ones first. */
  readonly problems: readonly FleetProblem[]
  /** Whether a rollout is rebooting a node, or an application is being changed. */
  readonly isUpdating: boolean
  /** Why the healthy time last started again; may be empty. */
  readonly setback: string
  /** When the newest backup was taken. */
  readonly backupMs: number | null
}

/** One site of a fleet. */
export interface FleetItem {
  /** Both are from the fleet file. */
  readonly name: string
  readonly channels: readonly string[]
  /**
   * `silent`: its status is overdue or missing. `invalid`: it is forged, damaged, replayed or dated in the future.
   * `unreadable`: the off-site target has failed.
   */
  readonly state: 'healthy' | 'updating' | 'degraded' | 'silent' | 'invalid' | 'unreadable'
  /** Why it is not healthy, and what to do. */
  readonly message: string
  readonly hint: string
  /** Null unless the site has signed it. It is outdated if the state is `silent` or `invalid`. */
  readonly status: SiteStatus | null
}

export interface FleetStatus extends Resource<'FleetStatus'> {
  /** By the reader's clock. */
  readonly timeMs: number
  /** The worst first. */
  readonly items: readonly FleetItem[]
}

export interface FleetPromotion extends Resource<'FleetPromotion'> {
  /** For example `image 1.4.0` or `shop 2.1.0`. */
  readonly release: string
  /** The second channel, with the digest. */
  readonly reference: string
  /** `unchanged`: that channel had the release already. `allowed`: it was a dry run. */
  readonly outcome: 'promoted' | 'unchanged' | 'allowed'
  /** The sites that have proven it. */
  readonly sites: readonly string[]
}
