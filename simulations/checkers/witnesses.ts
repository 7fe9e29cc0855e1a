import { runsApi } from '../world/k3s-parts.ts'
import type { Watcher } from '../world/watcher.ts'
import { unlikenessOf } from '../world/wishes.ts'
import type { World } from '../world/world.ts'
import type { Violations } from './violations.ts'

/**
 * The part of S7 about witnesses, judged by k3s and etcd alone: a witness runs no API and creates no cluster, and etcd
 * has at most one witness, never as its only member.
 */
export function witnessChecker(world: () => World, violations: Violations): Watcher {
  return {
    k3s: ({ machine, what, detail, etcd }) => {
      const { plan, k3s, timeline } = world()
      const isWitness = (index: number): boolean => unlikenessOf(plan, index)?.witness === true
      const report = (text: string): void => violations.add('S7', timeline.now, machine, text)
      if (what === 'running' && detail !== 'agent' && isWitness(machine) === runsApi(k3s.placeOf(machine)))
        report(isWitness(machine) ? 'a witness runs an API' : 'a full server runs no API')
      if (etcd === undefined || !['cluster made', 'joined', 'removed'].includes(what)) return
      const witnesses = etcd.members.filter((member) => isWitness(member.machine)).length
      if (witnesses > 1) report('etcd has two witnesses')
      else if (witnesses === etcd.members.length) report('a witness is the only member of etcd')
    },
  }
}
