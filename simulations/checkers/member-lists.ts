import type { EtcdMember } from '../../src/core/model/member.ts'
import type { CertifiedPlan } from '../../src/core/model/plan.ts'
import type { Machine } from '../world/machine.ts'
import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import type { Violations } from './violations.ts'

/** One list of etcd's members, and since when it is true. */
interface Version {
  readonly since: number
  readonly list: string
}

/**
 * S6: a list of etcd's members closes a change, so it must be read under the plan that it speaks of: whatever a node shows
 * or signs was true at some moment since the node has that plan.
 */
export function memberListChecker(world: () => World, violations: Violations): Watcher {
  /** When each node had each plan. */
  const adoptedAt = new Map<string, number>()
  const versions = new Map<string, Version[]>()

  const check = (machine: Machine, generation: number, members: readonly EtcdMember[]): void => {
    if (members.length === 0) return
    const since = adoptedAt.get(`${machine.index} ${machine.identity?.id} ${generation}`)
    if (since === undefined) return
    const list = textOf(members)
    const wasTrue = [...versions.values()].some((all) =>
      all.some((one, at) => one.list === list && (all[at + 1]?.since ?? Number.POSITIVE_INFINITY) >= since),
    )
    if (wasTrue) return
    const text = `shows a list of etcd's members that is older than generation ${generation}`
    violations.add('S6', world().timeline.now, machine.index, text)
  }

  return {
    persisting: ({ index, identity }, writes) => {
      for (const write of writes) {
        if (write.op !== 'put' || write.key !== 'plan') continue
        const { generation } = (write.value as CertifiedPlan).plan.header
        adoptedAt.set(`${index} ${identity?.id} ${generation}`, world().timeline.now)
      }
    },
    k3s: ({ etcd }) => {
      if (etcd === undefined) return
      const all = versions.get(etcd.key) ?? []
      versions.set(etcd.key, all)
      const list = textOf(etcd.members)
      if (all.at(-1)?.list !== list) all.push({ since: world().timeline.now, list })
    },
    effect: (machine, effect) => {
      if (effect.kind !== 'send') return
      const { message } = effect
      const id = machine.identity?.id
      if (message.kind === 'statement' && message.signed.signer === id) {
        const { statement } = message.signed
        if (statement.kind === 'members') check(machine, statement.generation, statement.members)
      }
      const records =
        message.kind === 'hello' ? [message.record] : message.kind === 'gossip' ? message.records : []
      for (const { record } of records)
        if (record.nodeId === id) check(machine, record.plan.generation, record.etcd)
    },
  }
}

function textOf(members: readonly Omit<EtcdMember, 'name'>[]): string {
  return members
    .map(({ id, address, learner }) => `${id} ${address} ${learner}`)
    .toSorted()
    .join()
}
