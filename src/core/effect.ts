import type { NodeId } from './model/ids.ts'
import type { Message } from './model/message.ts'
import type { SystemIntent } from './model/rollout.ts'
import type { OverlayIntent } from './overlay/intent.ts'
import type { AccessList, PeerAddress, RefusalCode, Write } from './ports.ts'
import type { K3sStep } from './k3s/types.ts'

/** The answer to a local request. */
export interface LocalAnswer {
  readonly accepted: boolean
  /** CamelCase word for programs. */
  readonly reason: string
  readonly message: string
}

/**
 * Everything that the core asks for. A batch has at most one `persist`, and it comes first: its writes must be durable
 * before any other effect of the batch begins. `optional`: no promise rests on these writes. They are tried once, and the
 * rest of the batch goes on without them if the disk is full.
 */
export type Effect =
  | { readonly kind: 'persist'; readonly writes: readonly Write[]; readonly optional?: boolean }
  | { readonly kind: 'send'; readonly to: NodeId; readonly message: Message }
  | { readonly kind: 'keep-peers'; readonly peers: readonly PeerAddress[] }
  | { readonly kind: 'cut-off'; readonly peer: NodeId; readonly code: RefusalCode; readonly detail: string }
  | { readonly kind: 'door'; readonly door: AccessList }
  /** The secrets of the network in hex, the current one first. */
  | { readonly kind: 'secrets'; readonly secrets: readonly string[] }
  | { readonly kind: 'pace'; readonly pace: 'forming' | 'settled' }
  | { readonly kind: 'overlay'; readonly intent: OverlayIntent }
  | { readonly kind: 'k3s'; readonly step: K3sStep }
  /** What a rollout asks of the system below muster. Sent when it changes. */
  | { readonly kind: 'system'; readonly intent: SystemIntent }
  /** Ends a quarantine: write the new birth record, then report `identity-kept`; or move key and state aside. */
  | { readonly kind: 'identity'; readonly verdict: 'keep' | 're-key'; readonly reason: string }
  | { readonly kind: 'answer'; readonly requestId: number; readonly answer: LocalAnswer }
  /** One state transition, for the log. */
  | {
      readonly kind: 'event'
      readonly level: 'debug' | 'info' | 'warn' | 'error'
      /** CamelCase, for example `PlanCertified`. */
      readonly reason: string
      readonly message: string
    }
