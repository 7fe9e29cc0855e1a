import type { Message } from '../../src/core/model/message.ts'
import type { ClusterPlan } from '../../src/core/model/plan.ts'
import { dateOn } from '../world/dates.ts'
import type { Machine } from '../world/machine.ts'
import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import type { Coverage } from './coverage.ts'
import { forGuests } from './outsiders.ts'
import type { Violations } from './violations.ts'

/** What a node could know of the voucher at the end of its last turn. */
interface Knowledge {
  /** Its date in seconds, less its monotonic clock. */
  readonly dateOffset: number
  readonly bootedAt: number
  plan: ClusterPlan | undefined
  /** Since when it knows that the voucher has expired. */
  expiredAt: number
}

/**
 * S19: a voucher that is used up or expired admits no node, and its holder gets neither the plan nor records. A node knows
 * the date from its clock, and from the newest pass in its plan, which the operator cannot have signed in the future.
 */
export function voucherChecker(world: () => World, violations: Violations, coverage: Coverage): Watcher {
  const known = new Map<number, Knowledge>()
  /** Plans that were proposed: any later proposer may have to complete them, whatever the date. */
  const proposed = new Set<string>()
  const broken = ({ index }: Machine, text: string): void =>
    violations.add('S19', world().timeline.now, index, text)

  const isChecked = ({ index }: Machine): boolean => !world().liars.includes(index)

  const hasVoucherOnly = (id: string): boolean => {
    const { tickets, voucher } = world().accessOperator
    return tickets.get(id)?.every(({ signer }) => signer === voucher.key) === true
  }

  const checkProposal = (machine: Machine, { header, body }: ClusterPlan): void => {
    if (proposed.has(header.bodyHash)) return
    proposed.add(header.bodyHash)
    const isExpired = Number.isFinite(known.get(machine.index)?.expiredAt)
    const isUsed = body.passes?.some(({ signer }) => signer === world().accessOperator.voucher.key) === true
    if (isExpired && isUsed && isChecked(machine))
      broken(machine, 'admits a node by a voucher that has expired')
  }

  const checkReceiver = (from: Machine, id: string, message: Message): void => {
    const { plan, expiredAt = 0 } = known.get(from.index) ?? {}
    if (plan === undefined || !isChecked(from)) return
    if (!isOutside(plan, id) || !isOutside(planOf(from) ?? plan, id) || !hasVoucherOnly(id)) return
    const isUsedUp = plan.body.access?.vouchers.some(({ voucher, used }) => used >= voucher.machines) === true
    // A node that connected in time is shown out with the next change.
    const holder = world().machines.find((machine) => machine.id === id)
    const isLate = (known.get(holder?.index ?? -1)?.bootedAt ?? 0) > expiredAt
    if (!isUsedUp && !isLate) return
    const state = isUsedUp ? 'used up' : 'expired'
    if (message.kind === 'refuse') coverage.count(`${state} voucher refused`)
    if (!forGuests.has(message.kind))
      broken(from, `sends ${message.kind} to a node whose voucher is ${state}`)
  }

  return {
    booted: (machine) => {
      const { plan, timeline } = world()
      if (plan.admission !== 'voucher') return
      const dateOffset = dateOn(plan, machine.index, timeline.now) - machine.localNow() / 1_000
      known.set(machine.index, {
        dateOffset,
        bootedAt: timeline.now,
        plan: undefined,
        expiredAt: Number.POSITIVE_INFINITY,
      })
    },
    settled: (machine) => {
      const knowledge = known.get(machine.index)
      if (knowledge === undefined) return
      const { accessOperator, timeline } = world()
      knowledge.plan = planOf(machine)
      const signedAt = Math.floor((knowledge.plan?.body.access?.newestPass ?? 0) / 1_000)
      const date = Math.max(knowledge.dateOffset + machine.turnedAt / 1_000, signedAt)
      if (date > accessOperator.voucher.until)
        knowledge.expiredAt = Math.min(knowledge.expiredAt, timeline.now)
    },
    effect: (machine, effect) => {
      if (known.size === 0 || effect.kind !== 'send') return
      if (effect.message.kind === 'propose') checkProposal(machine, effect.message.plan)
      checkReceiver(machine, effect.to, effect.message)
    },
  }
}

function planOf({ core }: Machine): ClusterPlan | undefined {
  return core?.glance().chain.newest?.plan
}

/** Whether a node needs a pass under this plan. A retired one still learns the plan. */
function isOutside({ body }: ClusterPlan, id: string): boolean {
  const isListed = [body.assignments, body.retired].some((all) => all.some(({ nodeId }) => nodeId === id))
  return !isListed && (body.access?.admission ?? 'open') !== 'open'
}
