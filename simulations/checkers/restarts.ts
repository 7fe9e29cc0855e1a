import type { Hash, Instant } from '../../src/core/model/ids.ts'
import type { Machine } from '../world/machine.ts'
import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import type { Coverage } from './coverage.ts'
import type { Violations } from './violations.ts'

/** The state when an agent ended. */
interface Ended {
  readonly plan: Hash
  /** Counts starts and stops of k3s. */
  readonly run: number
  readonly at: Instant
}

/**
 * S17: an agent that stops, is upgraded or crashes does not touch a k3s that is ready, and neither does its next start,
 * unless a newer plan wants something else.
 */
export function restartChecker(world: () => World, violations: Violations, coverage: Coverage): Watcher {
  const ended = new Map<number, Ended>()
  /** By machine, until when k3s hangs: it is not ready then, and another server may be tried. */
  const hangsUntil = new Map<number, number>()
  /** Machines on which certificates of k3s ended soon: it restarts for that. */
  const renewed = new Set<number>()

  const isReady = ({ core }: Machine): boolean => core?.view().own.phase === 'k3s-ready'
  const planOf = ({ core }: Machine): Hash => core?.glance().chain.hash ?? ''

  return {
    fault: (fault) => {
      if (fault.kind === 'k3s-hang') hangsUntil.set(fault.node, fault.at + fault.forMs)
      if (fault.kind === 'k3s-renewal') renewed.add(fault.node)
    },
    stopping: (machine) => {
      const { run } = world().k3s.placeOf(machine.index)
      if (isReady(machine)) ended.set(machine.index, { plan: planOf(machine), run, at: world().timeline.now })
      else ended.delete(machine.index)
    },
    booting: ({ index, hasPower }) => {
      if (!hasPower) ended.delete(index)
    },
    settled: (machine) => {
      const before = ended.get(machine.index)
      if (before === undefined) return
      const hung = (hangsUntil.get(machine.index) ?? 0) > before.at
      // k3s ends by itself when etcd has removed its member, by a plan that this machine may not have yet.
      const isRemoved = world().k3s.placeOf(machine.index).tombstone
      const isOutOfDate = world().wallClocks?.wasRestartDue(machine.index, before.at) === true
      const isExcused = hung || isRemoved || isOutOfDate || renewed.has(machine.index)
      if (planOf(machine) !== before.plan || isExcused) ended.delete(machine.index)
      else if (isReady(machine)) {
        ended.delete(machine.index)
        const { run } = world().k3s.placeOf(machine.index)
        if (run === before.run) return coverage.count('k3s ran on without its agent')
        const text = 'k3s was restarted, although its agent alone had ended and no plan wanted it'
        violations.add('S17', world().timeline.now, machine.index, text)
      }
    },
  }
}
