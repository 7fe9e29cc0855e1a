import { levelMax, levelOf } from '../../src/core/model/level.ts'
import { assignmentOf } from '../../src/core/model/plan.ts'
import { previousCore } from '../releases/versions.ts'
import type { Watcher } from '../world/watcher.ts'
import { releaseOf } from '../world/wishes.ts'
import type { World } from '../world/world.ts'
import type { Coverage } from './coverage.ts'
import type { Violations } from './violations.ts'

/**
 * S18: nobody writes what a machine of the cluster cannot read. Where machines of the previous release live beside those of
 * today, an honest message is garbage only to one that is in no plan, once the cluster has gone beyond its level.
 */
export function releasesChecker(world: () => World, violations: Violations, coverage: Coverage): Watcher {
  return {
    persisted: ({ index, core }, writes) => {
      if (releaseOf(world().plan, index) === 'current' || !writes.some(({ op }) => op === 'append')) return
      if (levelOf(core?.glance().chain.newest?.plan.header) === levelMax)
        coverage.count('newest level reached from the previous release')
    },
    dropped: (_serial, from, to, why) => {
      if (why !== 'garbage') return
      const { machines, timeline, plan } = world()
      const receiver = machines[to]
      const hasTwisted = world().liars.includes(from) || plan.faults.some(({ kind }) => kind === 'corrupt')
      if (receiver === undefined || receiver.release === 'current' || hasTwisted) return
      const newest = machines[from]?.core?.glance().chain.newest?.plan
      const isMember = newest !== undefined && assignmentOf(newest.body, receiver.id ?? '') !== undefined
      if (isMember || levelOf(newest?.header) <= previousCore.level)
        violations.add('S18', timeline.now, to, `cannot read what machine ${from} sends`)
    },
  }
}
