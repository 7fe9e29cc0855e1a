import type { K3sRecord } from '../../src/core/k3s/record.ts'
import type { Message } from '../../src/core/model/message.ts'
import type { Machine } from '../world/machine.ts'
import { overlayKeyOf } from '../world/overlay.ts'
import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import type { Coverage } from './coverage.ts'
import { bannedIn } from './evidence.ts'
import type { Grants } from './histories.ts'
import { epochIn, headersOn, historyIn, planOn } from './histories.ts'
import type { Violations } from './violations.ts'

/** A machine after its last turn. */
interface Settled {
  readonly history: string
  /** The overlay keys of its peers. Each start has a new one. */
  readonly routes: readonly string[]
}

/** R4 and R10: what passes between histories, and what a stolen disk is still good for. */
export function fenceChecker(
  world: () => World,
  violations: Violations,
  coverage: Coverage,
  grants: Grants,
): Watcher {
  const routes = new Map<number, readonly string[]>()
  const settled = new Map<number, Settled>()
  /** By machine: every history of every chain that it has held. */
  const visited = new Map<number, Set<string>>()
  /** Every value of a CA or a password that was on a machine's disk. */
  const known = new Map<number, Set<string>>()
  const broken = (invariant: 'R4' | 'R10', { index }: Machine, text: string): void =>
    violations.add(invariant, world().timeline.now, index, text)

  const servedBy = ({ index }: Machine): string | undefined => {
    const { unit, role, etcd } = world().k3s.placeOf(index)
    return unit === 'running' && role !== 'agent' && etcd ? historyIn(grants.of(etcd.key)) : undefined
  }

  /** A packet passes if both ends have a route. */
  const checkRoutes = (machine: Machine, own: Settled): void => {
    for (const other of world().machines) {
      const theirs = settled.get(other.index)
      if (
        !own.routes.includes(overlayKeyOf(other)) ||
        theirs?.routes.includes(overlayKeyOf(machine)) !== true
      )
        continue
      if (theirs.history !== own.history)
        broken('R4', machine, `has an overlay route to machine ${other.index}, which follows another history`)
      const [a, b] = [servedBy(machine), servedBy(other)]
      if (a !== undefined && b !== undefined && a !== b)
        broken(
          'R4',
          machine,
          `its k3s server reaches that of machine ${other.index}, which is of another epoch`,
        )
    }
  }

  /** The stolen machines that this one's chain has replaced the keys for. */
  const lockedOutBy = (machine: Machine): readonly Machine[] => {
    const rekeys = headersOn(machine).flatMap((header) =>
      epochIn(header)?.newKeys === true ? [epochIn(header)!] : [],
    )
    const { machines, disasters } = world()
    const isLockedOut = (id = ''): boolean =>
      disasters.rescuer.stolen.has(id) && rekeys.some(({ lost }) => lost.includes(id))
    return machines.filter(
      ({ identity }) => isLockedOut(identity?.id) && bannedIn(planOn(machine)!).includes(identity!.id),
    )
  }

  const checkSend = (from: Machine, to: Machine, message: Message): void => {
    if (message.kind !== 'secrets') return
    const history = historyIn(planOn(from)?.header)
    if (
      visited.get(to.index)?.has(history) !== true &&
      visited.get(to.index)?.has(settled.get(from.index)?.history ?? '') !== true
    )
      broken('R4', from, `sends k3s' passwords to machine ${to.index}, which never followed its history`)
  }

  return {
    effect: (machine, effect) => {
      if (effect.kind === 'overlay')
        routes.set(
          machine.index,
          effect.intent.peers.map(({ key }) => key),
        )
    },
    stopping: ({ index }) => {
      routes.delete(index)
      settled.delete(index)
    },
    settled: (machine) => {
      const own = { history: historyIn(planOn(machine)?.header), routes: routes.get(machine.index) ?? [] }
      const before = settled.get(machine.index)
      if (before?.history === own.history && before.routes === own.routes) return
      settled.set(machine.index, own)
      checkRoutes(machine, own)
    },
    sent: (_serial, from, to, message) => checkSend(from, to, message),
    persisting: (machine, writes) => {
      if (!writes.some(({ op }) => op === 'append')) return
      const all = visited.get(machine.index) ?? new Set()
      visited.set(machine.index, all)
      for (const header of headersOn(machine, writes)) all.add(historyIn(header))
    },
    persisted: (machine, writes) => {
      for (const write of writes) {
        const secrets = write.op === 'put' && write.key === 'k3s' ? (write.value as K3sRecord).secrets : null
        if (secrets === null) continue
        const values = Object.values(secrets).filter((value) => value !== '')
        known.set(machine.index, new Set([...(known.get(machine.index) ?? []), ...values]))
      }
    },
    k3s: ({ machine: index, what }) => {
      const machine = world().machines[index]!
      const own = settled.get(index)
      if (what === 'running' && own !== undefined) checkRoutes(machine, own)
    },
    wrote: () => {
      const { machines, k3s } = world()
      for (const machine of machines) {
        const key = planOn(machine)?.header.origin === undefined ? undefined : k3s.openCluster(machine.index)
        if (key === undefined || grants.isReplaced(key, headersOn(machine))) continue
        const { secrets = null } = (machine.disk.document?.values.k3s ?? {}) as Partial<K3sRecord>
        const accepted = [k3s.authorityOf(machine.index), ...Object.values(secrets ?? {})]
        for (const { index } of lockedOutBy(machine)) {
          if (!coverage.has('stolen server locked out')) coverage.count('stolen server locked out')
          if (accepted.some((value) => known.get(index)?.has(value)))
            broken('R10', machine, `its API accepts a CA or a password from the disk of machine ${index}`)
        }
      }
    },
  }
}
