import type { ChannelReport } from '../input.ts'
import { mayAdvance, withChannel } from '../model/channel.ts'
import type { Codec } from '../model/codec.ts'
import { decodeTree, integer, ownState, text } from '../model/codec.ts'
import type { Membership } from '../membership/membership.ts'
import type { Instant, NodeId } from '../model/ids.ts'
import { textBytesMax } from '../model/limits.ts'
import { majorityOf } from '../model/majority.ts'
import type { MemberRecord, MembershipView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import { Memo } from '../model/memo.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import type { Rollout, SystemIntent, SystemReport } from '../model/rollout.ts'
import { isHeld, restartOf, rolloutOf, shownRelease, writeCheck, writeShown } from '../model/rollout.ts'
import { sameData } from '../model/same-data.ts'
import { serversOf } from '../planner/evidence.ts'
import { isNewestKnown } from '../planner/newest.ts'
import { isOpen, untilWindowChanges } from '../model/window.ts'
import { checkerOf, scheduleOf, serversBefore } from '../planner/schedule.ts'
import type { History } from './history.ts'
import type { NodeContext } from './outbox.ts'
import type { Connectivity } from './connectivity.ts'
import { isGoing, stepWith } from './reboot-step.ts'
import type { Statements } from './statements.ts'

/** A lease that stays unusable for this long is returned, because it blocks other nodes and control plane changes. */
const lateMs = 60_000
/** After returning an unused lease, a node backs off exponentially up to this, so that others get theirs. */
const backoffMsMax = 3_600_000

/** The last lease that this node returned. It never reboots under that one again. */
interface ReturnedLease {
  readonly turn: number
  readonly fault: string
}

const endedCodec: Codec<ReturnedLease> = ownState({ turn: integer(), fault: text(textBytesMax) })

/** The parts of the node that a rollout concerns. */
export interface ReleasesParts {
  readonly history: History
  readonly membership: Membership
  readonly statements: Statements
  readonly connectivity: Connectivity
}

/**
 * This node's part in a rollout: it has the release prepared, reboots into it when the plan grants it a lease and the
 * cluster can spare it, and then returns the lease.
 */
export class RolloutMember {
  readonly #context: NodeContext
  readonly #parts: ReleasesParts
  #ended: ReturnedLease | undefined
  #report: SystemReport | undefined
  #intent: SystemIntent | undefined
  /** Number of the last intent that let the system restart. */
  #allowedIn = 0
  /** Since when this node has held a lease that it cannot use. */
  #heldUp: { readonly lease: number; readonly since: Instant } | undefined
  /** Consecutive unused leases, and until when it backs off. */
  #unused = { times: 0, backoffUntil: Number.NEGATIVE_INFINITY }
  #nextAt: Instant = Number.POSITIVE_INFINITY
  readonly #sources = new Memo<readonly NodeId[]>()

  constructor(context: NodeContext, parts: ReleasesParts) {
    this.#parts = parts
    const { turn: lease } = context.init.stored.values
    this.#context = context
    this.#ended = lease === undefined ? undefined : decodeTree(endedCodec, lease)
  }

  /** How far the system of this machine is; undefined: it has not said so since the start. */
  get report(): SystemReport | undefined {
    return this.#report
  }

  /** When time alone may change what this machine does. */
  nextDeadline(): Instant {
    return this.#nextAt
  }

  reported(report: SystemReport): void {
    this.#report = report
  }

  /** Publishes what this node has found in the channel, and offers a newer image to the voters. */
  polled({ shown, offer }: ChannelReport): void {
    const { history, membership, statements } = this.#parts
    const { init, moment, quarantine } = this.#context
    membership.update({ specKeys: withChannel(membership.own().record.specKeys, shown) }, moment.now)
    if (offer === undefined || quarantine.isActive) return
    if (mayAdvance(rolloutOf(history.plan?.body ?? {}), offer, init.crypto))
      statements.publish({ kind: 'release', ...offer })
  }

  /** Sends the system its intent, returns a finished lease, and publishes this node's progress. */
  settle(): void {
    const { history, membership, connectivity } = this.#parts
    const { plan } = history
    this.#nextAt = Number.POSITIVE_INFINITY
    if (plan === undefined || this.#context.quarantine.isActive) return
    const rollout = rolloutOf(plan.body)
    if (rollout.serial === 0) return
    const view = membership.view()
    const lease = rollout.turns.find(({ nodeId }) => nodeId === view.self)?.number
    const { serial, image, config } = rollout
    const restart = restartOf(rollout)
    this.#ask({
      serial,
      image,
      config,
      ...(restart?.nodes.includes(view.self) === true && { restart: restart.at }),
      turn: lease !== undefined && this.#mayUse(lease, plan, rollout, view) ? lease : null,
      check: this.#checkOf(plan, rollout, view),
      sources: this.#sourcesOf(rollout, view, connectivity.connected),
    })
    const { now } = this.#context.moment
    const { rollout: _, check: __, ...others } = membership.own().record.specKeys
    membership.update({ specKeys: { ...others, ...this.#shown(rollout) } }, now)
  }

  /** Whether this node may reboot now. Returns a finished lease, which is persisted before it is sent. */
  #mayUse(lease: number, plan: ClusterPlan, rollout: Rollout, view: MembershipView): boolean {
    const { membership, statements } = this.#parts
    if (this.#ended?.turn !== lease) {
      const canGo = this.#canGo(plan, rollout, view)
      const { phase } = membership.own().record
      const isLate = this.#isLate(lease, canGo || !isGoing(rollout))
      const report = this.#report
      const step = stepWith({ rollout, report, allowedIn: this.#allowedIn, phase, canGo, isLate })
      if (step.kind !== 'over') return step.kind === 'go'
      this.#unused = this.#unusedAfter(isLate && report?.state === 'ready')
      this.#ended = { turn: lease, fault: step.fault }
      this.#context.outbox.persist({ op: 'put', key: 'turn', value: this.#ended })
    }
    const { fault } = this.#ended
    const isPublished = statements
      .all()
      .some(
        ({ signer, statement }) =>
          signer === view.self && statement.kind === 'turn-over' && statement.turn === lease,
      )
    if (!isPublished) statements.publish({ kind: 'turn-over', turn: lease, fault })
    return false
  }

  /**
   * Whether this node may reboot as far as it knows: the window is open, a majority of the voters is reachable, no node
   * has a newer plan, and, for a server, the other servers are healthy. The plan checked the same, but some time ago.
   */
  #canGo(plan: ClusterPlan, rollout: Rollout, view: MembershipView): boolean {
    const { header, body } = plan
    const { clock, now } = this.#context.moment
    this.#nextAt = Math.min(this.#nextAt, now + 1_000 * untilWindowChanges(rollout.pace.window, clock))
    if (!isOpen(rollout.pace.window, clock)) return false
    const members = membersById(view)
    const isHeard = (id: NodeId): boolean => id === view.self || members.get(id)?.liveness === 'alive'
    const isNewest = isNewestKnown(plan, view)
    if (!isNewest || header.voters.filter(isHeard).length < majorityOf(header.voters.length)) return false
    if (assignmentOf(body, view.self)?.role !== 'control-plane') return true
    const servers = serversOf(body.assignments).map(({ nodeId }) => nodeId)
    return serversBefore(view.self, servers, { view, without: rollout.without }).length === 0
  }

  /** Whether this lease could not be used for too long. */
  #isLate(lease: number, isUsable: boolean): boolean {
    const { now } = this.#context.moment
    if (isUsable) this.#heldUp = undefined
    else if (this.#heldUp?.lease !== lease) this.#heldUp = { lease, since: now }
    if (this.#heldUp === undefined) return false
    const lateAt = this.#heldUp.since + lateMs
    if (now < lateAt) this.#nextAt = Math.min(this.#nextAt, lateAt)
    return now >= lateAt
  }

  #unusedAfter(isLate: boolean): { readonly times: number; readonly backoffUntil: Instant } {
    if (!isLate) return { times: 0, backoffUntil: Number.NEGATIVE_INFINITY }
    const { times } = this.#unused
    const backoffMs = Math.min(backoffMsMax, lateMs * 2 ** times)
    return { times: times + 1, backoffUntil: this.#context.moment.now + backoffMs }
  }

  /** The operator's check, if this machine is to run it now. */
  #checkOf(plan: ClusterPlan, rollout: Rollout, view: MembershipView): SystemIntent['check'] {
    const { header, body } = plan
    const { check: command } = rollout.pace
    if (command === '' || checkerOf(body.assignments, view) !== view.self) return null
    const { clock, now } = this.#context.moment
    this.#nextAt = Math.min(this.#nextAt, now + 1_000 * untilWindowChanges(rollout.pace.window, clock))
    const { assignments } = body
    const { deadAfterMs } = body.spec.timers
    const situation = { header, assignments, rollout, view, now, deadAfterMs, clock, isChanging: false }
    return scheduleOf(situation).wait?.code === 'check' ? { since: rollout.since, command } : null
  }

  #ask(wanted: Omit<SystemIntent, 'number'>): void {
    const number = this.#intent?.number ?? 0
    if (sameData({ ...wanted, number }, this.#intent)) return
    this.#intent = { ...wanted, number: number + 1 }
    if (wanted.turn !== null) this.#allowedIn = number + 1
    this.#context.outbox.push({ kind: 'system', intent: this.#intent })
  }

  #shown({ serial, since }: Rollout): MemberRecord['specKeys'] {
    const report = this.#report
    if (report === undefined) return {}
    const { backoffUntil } = this.#unused
    const isBackingOff = report.state === 'ready' && this.#context.moment.now < backoffUntil
    if (isBackingOff) this.#nextAt = Math.min(this.#nextAt, backoffUntil)
    const isResting = isBackingOff || (report.state === 'ready' && isHeld(report))
    const shown = isResting ? ({ ...report, state: 'resting' } as const) : report
    return {
      ...(report.serial === serial ? { rollout: writeShown(shown) } : {}),
      ...(report.check?.since === since ? { check: writeCheck(report.check) } : {}),
    }
  }

  /**
   * Connected machines that have the release or get it too, while this one needs them. Last come those that cannot
   * install it: one that has no room for the image may be the only one with the configuration.
   */
  #sourcesOf({ serial }: Rollout, view: MembershipView, connected: readonly NodeId[]): readonly NodeId[] {
    const hasAll = this.#report?.serial === serial && this.#report.state !== 'getting'
    return this.#sources.of(this.#context.moment.now, [view, connected, serial, hasAll], () => {
      if (hasAll) return []
      const members = membersById(view)
      const stateOf = (id: NodeId): string | undefined => {
        const member = members.get(id)
        return member === undefined ? 'foreign' : shownRelease(member.record, serial)?.state
      }
      const sources = connected.filter((id) => stateOf(id) !== 'foreign')
      const able = sources.filter((id) => stateOf(id) !== 'unable')
      return [...inRow(able, view.self), ...sources.filter((id) => stateOf(id) === 'unable')]
    })
  }
}

/**
 * The order in which this node asks its sources: those with lower ids, nearest first, then the rest from the end. Each
 * node thus asks a different one, and a release flows through them as a chain, leaving its first node only once.
 */
export function inRow(sources: readonly NodeId[], self: NodeId): readonly NodeId[] {
  const sorted = sources.toSorted().toReversed()
  return [...sorted.filter((id) => id < self), ...sorted.filter((id) => id > self)]
}
