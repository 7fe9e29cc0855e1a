import type { ReasonOf } from '../model/condition-catalogue.ts'
import type { Verdict } from '../consensus/acceptor.ts'
import { autoMinimum, charterTerms, mayVoteUnder, sameSetting } from '../consensus/terms.ts'
import type { Hash, NodeId } from '../model/ids.ts'
import { charterListMax, joinOnlyMs } from '../model/limits.ts'
import { withId } from '../model/ids.ts'
import type { Waiting } from '../model/condition.ts'
import type { MembershipView, MemberView } from '../model/member.ts'
import type { CharterTerms } from '../model/plan.ts'
import type { BootstrapSetting } from '../model/spec.ts'
import { describeBootstrap } from '../model/spec.ts'

/** Everything that the rules of generation 0 depend on. */
export interface BootstrapSituation {
  readonly self: NodeId
  readonly setting: BootstrapSetting
  readonly specHash: Hash
  readonly controlPlane: number
  /** Whether this node has an installed, durable store. */
  readonly durable: boolean
  /** Every identity ever heard of, sorted. */
  readonly seen: readonly NodeId[]
  readonly view: MembershipView
  /** Whether this machine is admitted, or admission is open. */
  readonly isLetIn: boolean
  /** A certified plan of this network was heard of: join beats init. */
  readonly planHeard: boolean
  /** Milliseconds until voting is enabled: the configured delay, or the settle time of `auto`. */
  readonly holdMs: number
  /** `auto`: listed nodes that the operator excluded from bootstrap. */
  readonly without: readonly NodeId[]
}

/** The terms that this node may offer now, why it may not, or what it waits for. */
export type BootstrapOffer =
  | { readonly kind: 'offer'; readonly terms: CharterTerms }
  | { readonly kind: 'refused'; readonly reason: string; readonly message: string }
  | { readonly kind: 'waiting'; readonly waiting: Omit<Waiting, 'since' | 'retryAt'> }

/** The identities that count for bootstrap: all except those that are known to be live systems. */
function countedIdentities(situation: BootstrapSituation): readonly NodeId[] {
  const fleeting = situation.view.members.filter((member) => !member.record.facts.durable)
  if (fleeting.length === 0) return situation.seen
  const ids = new Set(fleeting.map((member) => member.record.nodeId))
  return situation.seen.filter((id) => !ids.has(id))
}

/** Members that would bootstrap together with this node: installed, alive, with the same settings. */
export function founders(situation: BootstrapSituation): readonly NodeId[] {
  const ids = situation.view.members
    .filter((member) => isFounder(member, situation))
    .map((member) => member.record.nodeId)
  return situation.durable ? withId(ids, situation.self) : ids
}

function isFounder(member: MemberView, { setting, specHash }: BootstrapSituation): boolean {
  const { record, liveness } = member
  return (
    record.facts.durable &&
    !record.left &&
    (liveness === 'alive' || liveness === 'suspect') &&
    record.plan.generation < 0 &&
    record.specHash === specHash &&
    sameSetting(record.bootstrap, setting)
  )
}

/** Whom to ask for a promise under these terms. */
export function bootstrapElectors(situation: BootstrapSituation, terms: CharterTerms): readonly NodeId[] {
  return terms.list.length > 0 ? terms.list.filter((id) => mayVoteUnder(terms, id)) : founders(situation)
}

/** Decides whether this node may propose a charter now, and under which terms. */
export function offerBootstrap(situation: BootstrapSituation): BootstrapOffer {
  const { setting, self, durable, planHeard, holdMs } = situation
  const wait = (
    what: string,
    have: number,
    need: number,
    missing: readonly string[],
    message: string,
  ): BootstrapOffer => ({ kind: 'waiting', waiting: { for: what, have, need, missing, message } })

  if (!durable)
    return {
      kind: 'refused',
      reason: 'NotInstalled',
      message: 'a machine booted from install media does not vote',
    }
  if (planHeard) {
    const until = setting.mode === 'auto' ? 'its agent restarts' : 'ten minutes have passed'
    const message = `a peer reported an existing cluster with this token: this node does not bootstrap a new one, and waits until it finds that cluster again or ${until}`
    return wait('plan', 0, 1, [], message)
  }
  if (!situation.isLetIn) return { kind: 'refused', reason: 'NotLetIn', message: notLetIn }
  if (holdMs >= joinOnlyMs) return wait('plan', 0, 1, [], joinsOnly)
  const crowded = tooMany(situation)
  if (crowded !== undefined) return { kind: 'refused', ...crowded }
  const ready = founders(situation)
  const terms = charterTerms(setting, countedIdentities(situation), situation.without)
  if (!mayVoteUnder(terms, self)) {
    return { kind: 'refused', reason: 'NotAVoter', message: 'this node is not in the list of voters' }
  }
  if (terms.list.length > 0) {
    const electors = bootstrapElectors(situation, terms)
    const missing = electors.filter((id) => !ready.includes(id))
    if (setting.mode === 'auto') {
      const need = Math.max(autoMinimum(situation.controlPlane), electors.length)
      if (ready.length < need) {
        return wait('machines', ready.length, need, missing, autoMessage(ready.length, need, missing.length))
      }
    } else if (electors.length - missing.length < terms.quorum) {
      const have = electors.length - missing.length
      return wait(
        'voters',
        have,
        terms.quorum,
        missing,
        `${have} of the ${terms.quorum} required voters found`,
      )
    }
  } else if (ready.length < terms.quorum) {
    const message = `${ready.length} of ${terms.quorum} nodes found (${describeBootstrap(setting)})`
    return wait('machines', ready.length, terms.quorum, [], message)
  }
  if (holdMs > 0) {
    const why =
      setting.mode === 'auto'
        ? 'no new node has appeared for long enough'
        : terms.quorum === 1
          ? 'it is clear that there is no cluster to join'
          : 'voting is enabled'
    return wait('time', 0, 1, [], `waiting ${Math.ceil(holdMs / 1_000)} s more until ${why}`)
  }
  return { kind: 'offer', terms }
}

const joinsOnly =
  'this machine only joins, and has not found its cluster: check its network. If the site has no cluster, run `muster start`'

const notLetIn = 'this machine is not admitted, so it cannot bootstrap a cluster'

function autoMessage(have: number, need: number, missing: number): string {
  return missing > 0
    ? `auto: bootstrap waits for ${missing} unreachable ${missing === 1 ? 'node' : 'nodes'}`
    : `auto: ${have} of at least ${need} nodes found`
}

/** Whether this node may promise or accept under these terms now. The answer holds for this moment only. */
export function admitBootstrap(
  situation: BootstrapSituation,
  terms: CharterTerms,
  proposer: NodeId,
): Verdict {
  const { setting, self, durable, planHeard, holdMs } = situation
  const no = (reason: ReasonOf<'Chartered'>, message: string, view?: readonly NodeId[]): Verdict =>
    view === undefined ? { ok: false, reason, message } : { ok: false, reason, message, view }

  if (!durable) return no('NotInstalled', 'a machine booted from install media does not vote')
  if (planHeard) return no('PlanHeard', 'a cluster with this token already exists')
  if (!situation.isLetIn) return no('NotLetIn', notLetIn)
  if (!sameSetting(setting, terms.setting)) {
    return no(
      'BootstrapDiffers',
      `this node has ${describeBootstrap(setting)}, not ${describeBootstrap(terms.setting)}`,
    )
  }
  const asker = situation.view.members.find((member) => member.record.nodeId === proposer)
  if (proposer !== self && asker !== undefined && asker.record.specHash !== situation.specHash) {
    return no('SpecDiffers', 'the proposer has different cluster settings')
  }
  const crowded = tooMany(situation)
  if (crowded !== undefined) return no(crowded.reason, crowded.message)
  if (setting.mode === 'auto') {
    const counted = countedIdentities(situation)
    if (counted.some((id) => !terms.list.includes(id))) {
      return no('ViewNotInList', 'this node knows nodes that are not in the list', counted)
    }
    if (terms.list.length < autoMinimum(situation.controlPlane)) {
      return no('TooFew', `auto needs at least ${autoMinimum(situation.controlPlane)} nodes`)
    }
    if (terms.without.some((id) => !situation.without.includes(id))) {
      return no('WithoutNotOrdered', 'this node has no request to continue without a listed node')
    }
  } else if (holdMs > 0) {
    return no('VotingNotEnabled', `voting is enabled in ${Math.ceil(holdMs / 1_000)} s`)
  }
  return { ok: true }
}

/** A node that has seen 2q identities refuses: it is safe only while 2q > M. `auto` has a limit of its own. */
function tooMany(
  situation: BootstrapSituation,
): { reason: ReasonOf<'Chartered'>; message: string } | undefined {
  const { setting } = situation
  if (setting.mode === 'auto') {
    const known = countedIdentities(situation).length
    if (known <= charterListMax) return undefined
    const message = `${known} nodes are known, and auto bootstraps a cluster with at most ${charterListMax}`
    return { reason: 'TooManyForAuto', message }
  }
  if (setting.mode !== 'expect' && setting.mode !== 'tolerate') return undefined
  const quorum = charterTerms(setting, [], []).quorum
  const counted = countedIdentities(situation).length
  if (counted < 2 * quorum) return undefined
  return {
    reason: 'TooManyIdentities',
    message: `${counted} nodes are known, and ${describeBootstrap(setting)} is safe with at most ${2 * quorum - 1}: two clusters could form`,
  }
}
