import type { Admission } from '../model/access.ts'
import type { Cause, ServerEnd } from '../model/cause.ts'
import type { NodeId } from '../model/ids.ts'
import type { EtcdMember } from '../model/member.ts'
import type { Change } from '../model/plan.ts'

/** Why a machine with the token cannot join. */
export type TicketFault = 'no-pass' | 'used-before' | 'voucher-full' | 'voucher-over'

/** A key that cannot change after bootstrap, with its current and its requested value. */
export interface FrozenKey {
  readonly key: string
  readonly is: string
  readonly wanted: string
}

/** What a plan does: a code with its values. `sentences.ts` has the texts. */
export type PlanAction =
  | { readonly code: 'activated' | 'lan-numbered' }
  | { readonly code: 'epoch-begun'; readonly epoch: number }
  | { readonly code: 'history-dropped'; readonly history: string }
  | { readonly code: 'level-raised'; readonly level: number }
  | { readonly code: 'spec-changed'; readonly serial: number }
  | { readonly code: 'access-changed'; readonly admission: Admission }
  | { readonly code: 'nodes-banned'; readonly nodes: readonly NodeId[] }
  | {
      readonly code: 'rollout-ordered'
      readonly versions: readonly string[]
      readonly isPaused: boolean
    }
  | { readonly code: 'channel-followed'; readonly version: string }
  | { readonly code: 'leases-over'; readonly nodes: readonly NodeId[] }
  | { readonly code: 'lease-failed'; readonly node: NodeId; readonly fault: string }
  | { readonly code: 'leases-given'; readonly nodes: readonly NodeId[] }
  | { readonly code: 'granted'; readonly initialiser: NodeId; readonly servers: number }
  | { readonly code: 'grant-revoked'; readonly from: NodeId; readonly initialiser: NodeId }
  | { readonly code: 'nodes-joined'; readonly nodes: readonly NodeId[] }
  | {
      readonly code: 'node-retired'
      readonly name: string
      readonly address4: string
      readonly cause: 'left' | 'removed-by-order' | 'banned'
    }
  | {
      readonly code: 'voters-changed'
      readonly joined: readonly NodeId[]
      readonly gone: readonly NodeId[]
      /** The voters change only so that one of them can be the initialiser. */
      readonly forInitialiser: boolean
    }
  | { readonly code: 'change-done'; readonly change: Change }
  | {
      readonly code: 'addition-given-up'
      readonly node: NodeId
      readonly cause: { readonly code: 'could-not-join' } | Extract<Cause, { end: ServerEnd }>
      /** The server that ended, if it is another one. */
      readonly name: string
    }
  | { readonly code: 'dead-goes-first'; readonly node: NodeId; readonly name: string }
  | { readonly code: 'member-left-over'; readonly name: string; readonly memberId: string }
  | { readonly code: 'dead-and-out-of-etcd'; readonly name: string }
  | { readonly code: 'role-changed'; readonly name: string; readonly cause: Cause }

/** Why the planner makes no plan, or leaves something out of it. */
export type Wait =
  | { readonly code: 'all-is-well' | 'just-booted' | 'no-list' | 'lists-differ' | 'members-differ' }
  | { readonly code: 'no-initialiser' | 'level-too-low' }
  | { readonly code: 'too-old'; readonly level: number; readonly nodes: readonly NodeId[] }
  | { readonly code: 'not-let-in'; readonly fault: TicketFault; readonly nodes: readonly NodeId[] }
  | { readonly code: 'spec-refused'; readonly serial: number; readonly frozen: readonly FrozenKey[] }
  | { readonly code: 'team-not-ready'; readonly initialiser: NodeId }
  | { readonly code: 'team-in-doubt'; readonly nodes: readonly NodeId[] }
  | { readonly code: 'voters-cannot-leave'; readonly nodes: readonly NodeId[] }
  | { readonly code: 'leaver-needs-list'; readonly name: string }
  | { readonly code: 'no-address'; readonly prefix: string; readonly nodes: readonly NodeId[] }
  | { readonly code: 'change-open'; readonly change: Change }
  /** etcd has made the open change, but the number of servers is even until the next one. */
  | { readonly code: 'even-servers'; readonly change: Change; readonly have: number }
  | { readonly code: 'no-etcd-quorum'; readonly have: number; readonly servers: number }
  | { readonly code: 'strange-members'; readonly members: readonly EtcdMember[] }
  | { readonly code: 'no-successor' | 'servers-halted' | 'leavers-stay'; readonly names: readonly string[] }
  | { readonly code: 'ban-unsafe'; readonly nodes: readonly NodeId[] }
  | { readonly code: 'config-first'; readonly names: readonly string[] }
  | { readonly code: 'few-servers'; readonly have: number; readonly need: number }
