import { premiseOf } from '../run/premise.ts'
import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import type { Grants } from './histories.ts'
import { restoreIn } from './histories.ts'
import type { Violations } from './violations.ts'

/**
 * S2, judged by k3s alone and not by plans: no second etcd cluster answers everybody while the disks of the first one
 * still hold a majority of it. If voters that forgot their votes certified two plans, each may have its own cluster.
 * So has each restore.
 */
export function clusterChecker(
  world: () => World,
  violations: Violations,
  isForked: () => boolean = () => false,
  grants?: Grants,
): Watcher {
  const open = new Set<string>()

  const isStillThere = (key: string): boolean => {
    const { k3s } = world()
    const voters = k3s.etcds.get(key)?.members.filter((member) => !member.learner) ?? []
    const held = voters.filter(({ id, machine }) => k3s.placeOf(machine).etcd?.memberId === id)
    return 2 * held.length > voters.length
  }

  return {
    settled: ({ index }) => {
      const { k3s, timeline } = world()
      const cluster = k3s.placeOf(index).etcd?.key
      // `openCluster` comes last because it costs most.
      if (cluster === undefined || open.has(cluster) || k3s.openCluster(index) !== cluster) return
      const grant = grants?.of(cluster)
      const isSecond =
        [...open].some((key) => grants?.of(key)?.origin === grant?.origin && isStillThere(key)) &&
        !world().amnesiacs.has(restoreIn(grant)?.first ?? '')
      open.add(cluster)
      if (isSecond && premiseOf(world()) && !isForked())
        violations.add('S2', timeline.now, index, 'a second cluster of k3s answers everybody')
    },
  }
}
