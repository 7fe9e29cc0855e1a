import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import type { Violations } from './violations.ts'

/** A k3s that has just recovered may still be killed for what the last poll saw. */
const pollMs = 10_000
/** No start that is shorter is interrupted. */
const startMsMin = 1_800_000

/** S27: only a k3s that hangs is killed, and never one that an etcd of three or more needs for its quorum. */
export function hangChecker(world: () => World, violations: Violations): Watcher {
  const hangsUntil = new Map<number, number>()
  return {
    fault: (fault) => {
      if (fault.kind === 'k3s-hang') hangsUntil.set(fault.node, fault.at + fault.forMs)
    },
    stepping: ({ index }, step) => {
      const { k3s, timeline, plan } = world()
      if (step.kind !== 'kill' || timeline.now < (hangsUntil.get(index) ?? 0) + pollMs) return
      const add = (text: string): void => violations.add('S27', timeline.now, index, text)
      const { hung, ready, members } = k3s.observe(index)
      const { startedAt, etcd } = k3s.placeOf(index)
      const hasJumped = plan.faults.some((fault) => fault.kind === 'clock-jump' && fault.node === index)
      if (hung === undefined && !hasJumped && (ready || timeline.now < startedAt + 0.9 * startMsMin))
        add('k3s is killed, although it does not hang')
      const voters = k3s.etcds.get(etcd?.key ?? '')?.members.filter(({ learner }) => !learner) ?? []
      const left = voters.filter(({ machine }) => machine !== index && k3s.serves(machine))
      if (members !== undefined && voters.length >= 3 && 2 * left.length <= voters.length)
        add('k3s is killed, although etcd has no quorum without it')
    },
  }
}
