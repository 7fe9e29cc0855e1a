import type { NodeId } from '../../src/core/model/ids.ts'
import type { ClusterPlan } from '../../src/core/model/plan.ts'
import type { Rollout } from '../../src/core/model/rollout.ts'
import { serversOf } from '../../src/core/planner/evidence.ts'
import { scheduleOf } from '../../src/core/planner/schedule.ts'
import type { CoverageName } from '../checkers/coverage.ts'
import type { Machine } from '../world/machine.ts'
import { type Part, partsOf } from '../world/systems.ts'
import type { TrialOutcome, TrialTime } from './outcome.ts'
import { notMade, waitUntil } from './outcome.ts'
import type { TrialSite } from './site.ts'

/** Nothing happens any more if nothing has happened for so long: an image has 60 s to prove itself. */
const quietMs = 80_000
/** Five machines one after the other, each with an image that hangs or fails. */
const endsWithinMs = 1_200_000

/**
 * L8: what the operator rolls out comes to an end: all machines have it, a failure has halted it, or it waits for something
 * that it names. Whether that is true is looked up in the world.
 */
export function rollOutEnds(site: TrialSite, time: TrialTime): TrialOutcome {
  const { releaser, systems, machines } = site.world
  if (releaser.accepted.length === 0) return notMade
  let since = time.now()
  let last = ''
  const isQuiet = waitUntil(time, endsWithinMs, () => {
    const disks = machines.map(({ index }) => systems.diskOf(index))
    const state = JSON.stringify([site.plan?.header.generation, disks])
    if (state !== last || site.machines.some(isFarAhead)) since = time.now()
    last = state
    return time.now() >= since + quietMs
  })
  const { plan } = site
  const rollout = plan?.body.rollout ?? undefined
  const broken = (text: string): TrialOutcome => ({ kind: 'broken', invariant: 'L8', text })
  if (!isQuiet) return broken(`a roll-out goes on for ${endsWithinMs / 1_000} s`)
  const forgotten = releaser.accepted.find(
    ({ by, order }) => order.serial > (rollout?.serial ?? 0) && site.keeps(by) && !site.isVoid(order),
  )
  if (forgotten !== undefined)
    return broken(`order ${forgotten.order.serial} about a roll-out was accepted, and not carried out`)
  if (plan === undefined || rollout === undefined) return notMade
  const end = endOf(site, plan, rollout)
  return 'violation' in end ? broken(end.violation) : { kind: 'well', seen: end.seen }
}

/** A member that lied has driven this voter's ballots far ahead: the others catch up by one leap with each try. */
function isFarAhead({ core }: Machine): boolean {
  const { nextAttemptAt, refusals = [] } = core?.view().consensus ?? {}
  return nextAttemptAt !== undefined && refusals.some(({ reason }) => reason === 'BallotLeaps')
}

type End = { readonly seen: CoverageName } | { readonly violation: string }

/** How the roll-out has ended, by the outlook of a healed machine, and by what is there. */
function endOf(site: TrialSite, plan: ClusterPlan, rollout: Rollout): End {
  const { world } = site
  const { header, body } = plan
  const { assignments, spec } = body
  const core = site.machines.find((one) => one.core?.generation === header.generation)?.core
  if (core === undefined) return { violation: 'nobody holds the newest plan' }
  const { now, membership: view } = core.view()
  const { deadAfterMs } = spec.timers
  const situation = {
    header,
    assignments,
    rollout,
    view,
    now,
    deadAfterMs,
    clock: 0,
    isChanging: site.hasOpenChange,
  }
  const { next, wait } = scheduleOf(situation)
  const { image, config, restart } = rollout
  const isRestarted = (node: NodeId): boolean =>
    restart?.imageId === (image?.id ?? '') && restart.nodes.includes(node)
  const partsFor = (node: NodeId): readonly Part[] =>
    partsOf({ image, config, ...(isRestarted(node) && { restart: restart!.at }) })
  const nameOf = (node: NodeId): string => assignments.find(({ nodeId }) => nodeId === node)?.name ?? node
  const placeOf = (node: NodeId): number | undefined => {
    const machine = site.holder(node)
    return machine !== undefined && site.members.includes(machine) ? machine.index : undefined
  }
  const isAway = (node: NodeId): boolean => placeOf(node) === undefined
  const isUnwell = (node: NodeId): boolean => !world.k3s.observe(placeOf(node) ?? -1).ready
  const lacks = (node: NodeId): boolean =>
    partsFor(node).some(({ kind, id }) => world.systems.diskOf(placeOf(node) ?? -1).proven[kind] !== id)
  const cannotHave = (node: NodeId): boolean =>
    isAway(node) ||
    world.systems.isHeld(site.holder(node)!) ||
    partsFor(node).some(
      (part) => !world.systems.canHave(placeOf(node) ?? -1, part, body.access?.banned ?? []),
    )
  /** It waits for these, and for good reason. */
  const waits = (nodes: readonly NodeId[], isTrue: (node: NodeId) => boolean): End => {
    const innocent = nodes.filter((node) => !isTrue(node)).map(nameOf)
    if (nodes.length > 0 && innocent.length === 0) return { seen: 'roll-out waits for a machine' }
    return { violation: `a roll-out waits for ever (${wait?.code}) for ${innocent.join(', ') || 'nobody'}` }
  }
  if (next.length > 0) return { violation: `nobody gives ${next.map(nameOf).join(', ')} a turn to restart` }
  switch (wait?.code) {
    case undefined: {
      const left = assignments.map(({ nodeId }) => nodeId).filter((node) => !isAway(node) && lacks(node))
      const wrong = left.filter((node) => !rollout.without.includes(node))
      if (wrong.length === 0) return { seen: 'roll-out came to everybody' }
      return { violation: `a roll-out says that it is done, and ${wrong.map(nameOf).join(', ')} lacks it` }
    }
    case 'paused': {
      const holders = rollout.turns.map(({ nodeId }) => nodeId)
      return holders.every(isAway) ? { seen: 'roll-out stopped by order' } : waits(holders, isAway)
    }
    case 'halted': {
      const blamed = wait.failures.find(({ nodeId }) => !world.systems.hasFallenBack(nodeId))
      if (blamed === undefined) return { seen: 'roll-out halted' }
      return { violation: `a roll-out halts for ${nameOf(blamed.nodeId)}, which did not go back` }
    }
    case 'leases':
    case 'lost':
      return waits(wait.nodes, isAway)
    case 'getting':
    case 'unable':
      return waits(wait.nodes, cannotHave)
    case 'servers':
      return waits(wait.nodes, isUnwell)
    case 'voters':
      return waits(wait.nodes, isAway)
    case 'change-open':
      return site.hasStuckChange ? waits([], isAway) : { seen: 'roll-out waits for a machine' }
    case 'check': {
      const servers = serversOf(assignments).map(({ nodeId }) => nodeId)
      return waits(wait.by === undefined ? servers : [], (node) => isAway(node) || isUnwell(node))
    }
    case 'poll':
    case 'withdrawn':
    case 'window':
    case 'not-active':
      return waits([], isAway)
  }
}
