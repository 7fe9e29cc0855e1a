import { levelOf } from '../../src/core/model/level.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { ClusterPlan } from '../../src/core/model/plan.ts'
import type { Plan } from '../plan/plan.ts'
import type { Machine } from '../world/machine.ts'
import { naturalPath } from '../world/routes.ts'
import type { Watcher } from '../world/watcher.ts'
import { unlikenessOf } from '../world/wishes.ts'
import type { World } from '../world/world.ts'
import { serversOf } from './evidence.ts'
import type { Violations } from './violations.ts'

/**
 * S26, judged by where the machines really stand, when a plan is first proposed. A server that the proposer takes for dead
 * does not count.
 */
export function placeChecker(world: () => World, violations: Violations): Watcher {
  const proposed = new Set<string>()
  const machines = new Map<NodeId, number>()
  return {
    effect: (machine, effect) => {
      const { plan: site, timeline } = world()
      if (site.places === undefined) return
      machines.set(machine.identity?.id ?? '', machine.index)
      if (effect.kind !== 'send' || effect.message.kind !== 'propose') return
      const { plan } = effect.message
      const key = `${plan.header.bodyHash} ${plan.header.voters.join()}`
      // The plans with which a test founds a site as 0.2.0 did ignore places.
      if (proposed.has(key) || levelOf(plan.header) < 3) return
      proposed.add(key)
      const text = misplaced(site, machine, plan, (id) => machines.get(id) ?? -1)
      if (text !== undefined) violations.add('S26', timeline.now, machine.index, text)
    },
  }
}

function misplaced(
  site: Plan,
  proposer: Machine,
  plan: ClusterPlan,
  indexOf: (id: NodeId) => number,
): string | undefined {
  const { chain, membership } = proposer.core?.glance() ?? {}
  const parent = chain?.newest?.plan
  if ((parent?.header.generation ?? -1) + 1 !== plan.header.generation) return undefined
  // Before `active`, a first server in another place may take the place of a voter.
  if (plan.header.phase !== 'active' && parent?.header.voters.some((id) => !plan.header.voters.includes(id)))
    return undefined
  const serversIn = (one: ClusterPlan | undefined): readonly NodeId[] =>
    one === undefined ? [] : serversOf(one).map(({ nodeId }) => nodeId)
  const isAlive = (id: NodeId): boolean =>
    membership?.members.some(({ record, liveness }) => record.nodeId === id && liveness === 'alive') === true
  const [before, after] = [serversIn(parent), serversIn(plan)]
  const fresh = [
    ...after.filter((id) => !before.includes(id)),
    ...plan.header.voters.filter((id) => parent?.header.voters.includes(id) !== true),
  ].map(indexOf)
  // The grant of a stalled team goes to a voter, wherever it stands.
  const isRegranted = plan.header.grant?.number === plan.header.generation && parent?.header.grant !== null
  const staying = after.filter((id) => before.includes(id) && isAlive(id)).map(indexOf)
  const isFixed = (index: number): boolean => unlikenessOf(site, index)?.stretch !== true
  const isStretched = new Set(staying.filter(isFixed).map((index) => site.places?.[index]?.place)).size > 1
  for (const one of isRegranted ? [] : fresh) {
    for (const other of [...staying, ...fresh]) {
      const path = naturalPath(site, one, other)
      if (path === undefined)
        return `machine ${one} becomes a server or voter, and reaches ${other} only through a relay`
      if (path !== 'lan' && isFixed(one) && isFixed(other) && !isStretched)
        return `machine ${one} becomes a server or voter, and stands in another place than ${other}`
    }
  }
  return undefined
}
