import type { ShownBackups } from './backups/shown.ts'
import type { NetworkEvent } from './ports.ts'
import type { OverlayState } from './overlay/intent.ts'
import type { K3sObservation, K3sStepResult, K3sUnseen } from './k3s/types.ts'
import type { ShownChannel, SignedRelease } from './model/channel.ts'
import type { NodeId } from './model/ids.ts'
import type { SystemReport } from './model/rollout.ts'
import type { ShownMachine } from './model/shown-machine.ts'
import type { SignedStatement } from './model/statement.ts'

/** A request that came in over the agent's own API. */
export type LocalRequest =
  /** A request signed with the operator key. */
  | {
      readonly kind: 'order'
      readonly signed: SignedStatement
      /** The secret that an access request names, in hex. */
      readonly secret?: string
      /** `admit` requests of the same command. They are taken if the request is. */
      readonly tickets?: readonly SignedStatement[]
      /** The operator accepts a loss of quorum. */
      readonly isForced?: boolean
    }
  /** Root confirms that this machine is the node of its key. Accepted only without an operator key. */
  | { readonly kind: 'keep-identity' }
  /** Root asks an `auto` bootstrap to continue without these nodes. Accepted only without an operator key. */
  | { readonly kind: 'go-on-without'; readonly without: readonly NodeId[] }
  /** Leave the cluster permanently, or cancel that. */
  | { readonly kind: 'leave'; readonly cancel: boolean }

/** What this node has found in the site's channel; empty if it does not poll. */
export interface ChannelReport {
  readonly shown?: ShownChannel
  /** A newer image that every node can run, and `Rollout.since` when that was checked. */
  readonly offer?: SignedRelease & { readonly since: number }
}

/** Everything that the core takes in. */
export type Input =
  | NetworkEvent
  /** `nextDeadline` has passed. */
  | { readonly kind: 'deadline' }
  | { readonly kind: 'overlay-observed'; readonly state: OverlayState }
  | {
      readonly kind: 'k3s-observed'
      readonly observation: K3sObservation | K3sUnseen
      /** `ClusterNode.generation` when the observation began. */
      readonly generation: number
    }
  | { readonly kind: 'k3s-result'; readonly result: K3sStepResult }
  | { readonly kind: 'request'; readonly requestId: number; readonly request: LocalRequest }
  /** The new birth record is on disk: the identity belongs to this machine. */
  | { readonly kind: 'identity-kept' }
  /** This version of muster has passed its health check here, so the machine will not roll back to the previous one. */
  | { readonly kind: 'proven' }
  /** How far the system is with the last `system` effect. */
  | { readonly kind: 'system-reported'; readonly report: SystemReport }
  | { readonly kind: 'channel'; readonly report: ChannelReport }
  /** What this node's record is to show of its backups. */
  | { readonly kind: 'backups'; readonly shown: ShownBackups }
  /** What this node's record is to show of its machine. */
  | { readonly kind: 'machine'; readonly shown: ShownMachine }
  /** Live peers to which this node has had no link for too long. Its record shows them to the others. */
  | { readonly kind: 'unreached'; readonly peers: readonly NodeId[] }
  /** The machine's clock was set: seconds since 1970. */
  | { readonly kind: 'clock'; readonly seconds: number }
  /** The agent is shutting down in an orderly way. */
  | { readonly kind: 'stopping' }
