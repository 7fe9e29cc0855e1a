import type { Admission } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash, Instant, NodeId } from '../model/ids.ts'
import { sameUnder } from '../model/selector.ts'
import type { MemberOf, MemberView, ViewOf } from '../model/member.ts'
import type { CertifiedPlan, ClusterPlan } from '../model/plan.ts'
import type { ClusterSpec } from '../model/spec.ts'
import type { SignedStatement } from '../model/statement.ts'
import type { PlanAction, Wait } from './notes.ts'

const plannedKeys = ['nodeId', 'networkId', 'incarnation', 'left', 'facts', 'plan', 'specKeys'] as const

/** What the planner reads of a member. Of the phase, it uses only whether the machine has halted or k3s is ready. */
export type PlannedMember = MemberOf<(typeof plannedKeys)[number] | 'phase'>
export type PlannedView = ViewOf<(typeof plannedKeys)[number] | 'phase'>

/** Whether two states of a member are the same to the planner. */
export function sameToPlanner(a: MemberView, b: MemberView): boolean {
  return (
    a.liveness === b.liveness &&
    a.since === b.since &&
    hasHalted(a) === hasHalted(b) &&
    isReady(a) === isReady(b) &&
    sameUnder(a.record, b.record, plannedKeys)
  )
}

/** Whether a machine says that it has halted (foreign data, no k3s). It would halt as a server too. */
export function hasHalted(member: PlannedMember | undefined): boolean {
  return member?.record.phase === 'stopped'
}

/** Whether a machine's k3s works, even if its flags or certificates are outdated. */
export function isReady(member: PlannedMember | undefined): boolean {
  return member?.record.phase === 'k3s-ready' || member?.record.phase === 'k3s-outdated'
}

/** What every planning function gets: the data of one moment, without a clock or randomness. */
export interface PlannerContext {
  readonly self: NodeId
  readonly networkId: Hash
  readonly crypto: Crypto
  readonly view: PlannedView
  readonly now: Instant
  /** Seconds since 1970, by this machine's clock. Used for voucher expiry. */
  readonly clock: number
  /** Before this, no node counts as dead and none is promoted: machines that boot together are slow together. */
  readonly graceUntil: Instant
}

/** What the first plan is made of. */
export interface CharterInput extends PlannerContext {
  readonly spec: ClusterSpec
  /** Operator's public key (hex), or `none`. */
  readonly operatorKey: string
  readonly admission: Admission
  /** Overlay IPv6 prefix (`/64`) from the network token. */
  readonly prefix6: string
  /** Random 128 bits in hex. */
  readonly clusterId: string
  /** Nodes that promised in the charter's ballot: only they may become voters. */
  readonly promisers: readonly NodeId[]
  /** How many of them must be admitted; by default all. */
  readonly quorum?: number | undefined
}

/** The charter, or why none can be made with these machines. */
export type CharterResult =
  | { readonly kind: 'plan'; readonly plan: ClusterPlan }
  | {
      readonly kind: 'refused'
      readonly reason: 'AddressOverlap' | 'AddressPoolFull' | 'NoVoters' | 'NotLetIn' | 'OlderMachines'
      readonly message: string
      readonly hint: string
    }

/** What a following plan is made of. */
export interface NextInput extends PlannerContext {
  readonly parent: CertifiedPlan
  /** Statements whose signatures the node has verified. */
  readonly statements: readonly SignedStatement[]
  /** Servers and voters that are leaving but still run, as far as this node knows. */
  readonly leavers: readonly NodeId[]
  /** False if this node found no etcd members. This means something only if it runs a server. */
  readonly etcdAnswers: boolean
  /** Digests of the network's secrets that this node has. */
  readonly secrets: readonly Hash[]
}

/** The next plan, or why there is none to make now. */
export type Planned =
  | { readonly kind: 'propose'; readonly plan: ClusterPlan; readonly done: readonly PlanAction[] }
  | { readonly kind: 'nothing'; readonly waits: readonly Wait[] }

/** Whether a member is alive, installed and not leaving, so that a plan can count on it. */
export function isPresent<M extends MemberOf<'left' | 'facts'>>(member: M | undefined): member is M {
  return (
    member !== undefined && member.liveness === 'alive' && !member.record.left && member.record.facts.durable
  )
}

/** Present, and for long enough that it will probably stay. */
export function isStable(member: PlannedMember | undefined, now: Instant, stableAfterMs: number): boolean {
  return isPresent(member) && now >= member.since + stableAfterMs
}

/** When time alone may next change what is planned: the grace period ends, or a member becomes stable. */
export function nextPlanningAt({ view, graceUntil, now }: PlannerContext, stableAfterMs: number): Instant {
  let next = graceUntil > now ? graceUntil : Number.POSITIVE_INFINITY
  for (const member of view.members) {
    const stableAt = member.since + stableAfterMs
    if (stableAt > now && stableAt < next && isPresent(member)) next = stableAt
  }
  return next
}
