import { levelMax, levelOf } from '../../src/core/model/level.ts'
import { assignmentOf } from '../../src/core/model/plan.ts'
import { released } from '../releases/versions.ts'
import type { Watcher } from '../world/watcher.ts'
import { releaseOf } from '../world/wishes.ts'
import type { World } from '../world/world.ts'
import type { Coverage } from './coverage.ts'
import type { Violations } from './violations.ts'

/**
 * S18: nobody writes what a machine of the cluster cannot read. Where machines of older releases live beside those of
 * today, an honest message is garbage only to one that is in no plan, once the cluster has gone beyond its level.
 */
export function releasesChecker(world: () => World, violations: Violations, coverage: Coverage): Watcher {
  return {
    persisted: ({ index, core }, writes) => {
      const first = releaseOf(world().plan, index)
      if (first === 'current' || !writes.some(({ op }) => op === 'append')) return
      if (levelOf(core?.glance().chain.newest?.plan.header) === levelMax)
        coverage.count(`newest level reached from ${first}`)
    },
    dropped: (_serial, from, to, why) => {
      if (why !== 'garbage') return
      const { machines, timeline, plan } = world()
      const receiver = machines[to]
      const hasTwisted = world().liars.includes(from) || plan.faults.some(({ kind }) => kind === 'corrupt')
      if (receiver === undefined || receiver.release === 'current' || hasTwisted) return
      // muster 0.2.0 may raise the level in the plan that retires the last older node.
      if (machines[from]?.release === '0.2.0' && world().operator.leaving.has(to)) return
      const newest = machines[from]?.core?.glance().chain.newest?.plan
      const isMember = newest !== undefined && assignmentOf(newest.body, receiver.id ?? '') !== undefined
      if (isMember || levelOf(newest?.header) <= released[receiver.release].level)
        violations.add('S18', timeline.now, to, `cannot read what machine ${from} sends`)
    },
  }
}
