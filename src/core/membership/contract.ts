import type { Crypto } from '../model/crypto.ts'
import type { Hash, Instant, NodeId } from '../model/ids.ts'
import type { LivenessClaim, MemberRecord, MemberView } from '../model/member.ts'
import type { MembershipMessage } from '../model/message.ts'
import type { Random } from '../model/random.ts'
import type { SpecTimers } from '../model/spec.ts'

/** What `Membership` is created with. */
export interface MembershipInit {
  readonly self: NodeId
  readonly networkId: Hash
  readonly crypto: Crypto
  readonly random: Random
  readonly timers: SpecTimers
  /** Own record, unsigned. Its incarnation comes from `incarnationAtBoot`. */
  readonly own: MemberRecord
  readonly now: Instant
}

/** What `Membership` asks the node to do, or tells it, in order. */
export type MembershipOutput =
  | { readonly kind: 'send'; readonly to: NodeId; readonly message: MembershipMessage }
  /** A record or a liveness changed. */
  | { readonly kind: 'changed'; readonly id: NodeId; readonly current: MemberView }
  /** A peer did something that no honest one does: the node disconnects it and reports it. */
  | {
      readonly kind: 'misconduct'
      readonly peer: NodeId
      readonly code: 'Garbage' | 'Flood' | 'Replay'
      readonly detail: string
    }
  /**
   * Signed proof of two starts with one key, ours or another's. `incarnation` is that of the record just heard.
   * `answers` counts how often the other start of our key signed a newer record after we had outbid it: once may be an
   * old record that arrives late, twice means that the other start is alive.
   */
  | {
      readonly kind: 'clone'
      readonly answers: number
      readonly id: NodeId
      readonly incarnation: number
      readonly detail: string
    }

/** What the detector needs from its owner. */
export interface DetectorHost {
  send(to: NodeId, message: MembershipMessage): void
  /** Claims to piggyback. A claim against the receiver comes first, so that it can answer. */
  claimsFor(target: NodeId): readonly LivenessClaim[]
  /** Living members that this node probes, sorted, without itself. */
  candidates(): readonly NodeId[]
  /** Whether a member still counts as living. */
  isLiving(id: NodeId): boolean
  /** Whether it is still among the candidates. */
  isWatched(id: NodeId): boolean
  /** Connected peers that may be asked for help, sorted. */
  connected(): readonly NodeId[]
  timers(): SpecTimers
  /** The probe of a member failed. */
  failed(id: NodeId): void
}
