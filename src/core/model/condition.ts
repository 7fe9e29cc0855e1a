import type { Instant } from './ids.ts'

/** A named aspect of the node, whether it holds, and why, as in Kubernetes. */
export interface Condition {
  /** CamelCase, for example `PeersFound`, `Chartered`, `OverlayReady`, `K3sReady`, `SpecAgreed`. */
  readonly type: string
  readonly status: 'true' | 'false' | 'unknown'
  /** CamelCase word for programs, for example `TooManyIdentities`. */
  readonly reason: string
  /** One sentence for people. */
  readonly message: string
  /** What to do about it; empty: nothing. */
  readonly hint: string
  /** When `status` last changed. */
  readonly since: Instant
}

/** What a node waits for: how many it needs, how many it has, which are missing, and when it retries. */
export interface Waiting {
  /** For example `machines`, `votes`, `voters`, `initialiser`, `etcd members`, `k3s`. */
  readonly for: string
  readonly have: number
  readonly need: number
  /** Node ids or names. */
  readonly missing: readonly string[]
  /** How many more are missing whose names are unknown. */
  readonly unknown?: number
  readonly since: Instant
  /** When the node retries; undefined if that depends on others. */
  readonly retryAt: Instant | undefined
  /** One sentence for people. */
  readonly message: string
}
