import type { DataOrigin, K3sStep } from '../../src/core/k3s/types.ts'
import { accessOf } from '../../src/core/model/access.ts'
import type { CertifiedPlan } from '../../src/core/model/plan.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import { serversOf } from '../../src/core/planner/evidence.ts'
import type { Invariant } from '../run/result.ts'
import type { Backup } from '../world/backups.ts'
import type { Etcd } from '../world/k3s-parts.ts'
import type { Machine } from '../world/machine.ts'
import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import type { Apart } from './apart.ts'
import type { Coverage } from './coverage.ts'
import type { Grants, Headers } from './histories.ts'
import { grantIn, headersOn, healsOf, historyIn, planOn, restoreIn } from './histories.ts'
import type { Violations } from './violations.ts'

/** R5, R6, the pruning of R8, and S4 across epochs: what happens to etcd's data, which is a list of writes here. */
export function dataChecker(
  world: () => World,
  violations: Violations,
  coverage: Coverage,
  { grants, apart }: { readonly grants: Grants; readonly apart: Apart },
): Watcher {
  /** By machine: what its database held last, until a restore replaces it. It may be written until k3s stops. */
  const databases = new Map<number, readonly string[]>()
  /** By machine: its chain before the plan that it takes in this turn. A step may have been decided under it. */
  const earlier = new Map<number, Headers>()
  const restored = new Set<string>()
  const broken = (invariant: Invariant, { index }: Machine, text: string): void =>
    violations.add(invariant, world().timeline.now, index, text)

  const checkRestored = (machine: Machine, etcd: Etcd): void => {
    const grant = grants.of(etcd.key)
    const { source, first } = restoreIn(grant) ?? {}
    if (first !== machine.identity?.id) return broken('R5', machine, 'restores etcd, and no request names it')
    const named =
      source?.kind === 'backup'
        ? world().disasters.backups.all.find(({ id }) => id === source.id)?.snapshot.writes
        : databases.get(machine.index)
    if (!sameData(etcd.writes, named))
      broken('R5', machine, 'the restored etcd differs from the source of the request')
    restored.add(historyIn(grant))
  }

  const checkStep = (machine: Machine, step: K3sStep): void => {
    const { k3s } = world()
    const { etcd, writes, authority } = k3s.placeOf(machine.index)
    if (etcd === undefined) return
    const headers = headersOn(machine)
    const isReplaced = [headers, earlier.get(machine.index) ?? headers].every((one) =>
      grants.isReplaced(etcd.key, one),
    )
    if (step.kind === 'start' && isReplaced) broken('S4', machine, 'starts k3s on the data of another epoch')
    if (step.kind !== 'restore' && step.kind !== 'clear') return
    databases.set(machine.index, writes)
    // Nothing is lost with a restored database that has never served.
    if (!isReplaced || writes.length <= (k3s.etcds.get(etcd.key)?.restoredWrites ?? 0)) return
    const origin: DataOrigin | null | undefined = step.kind === 'restore' ? step.before : step.sealAs
    if (origin?.secrets.caHash === authority) coverage.count('database sealed')
    else broken('R6', machine, 'puts a database aside without the secrets that a restore needs')
  }

  const checkAdoption = (machine: Machine, before: Headers, after: Headers): void => {
    const request = after.slice(before.length).flatMap((header) => restoreIn(header) ?? [])[0]
    const first = world().machines.find(({ identity }) => identity?.id === request?.first)
    if (first === undefined || request?.lost.includes(machine.id ?? '') !== true) return
    if (apart.mustStay(machine, first) && healsOf(after, before.at(-1)).length === 0)
      broken('R6', machine, `gives up data that it has served without machine ${first.index}`)
    const left = serverLeftBy(machine, first, request.lost, before)
    if (left !== undefined && healsOf(after, before.at(-1)).length === 0)
      broken(
        'R6',
        machine,
        `leaves its server ${left.index}, which has served without machine ${first.index}`,
      )
  }

  /** A server that has to stay, and that this worker neither takes for dead nor knows to be banned. */
  const serverLeftBy = (
    worker: Machine,
    first: Machine,
    lost: readonly string[],
    before: Headers,
  ): Machine | undefined => {
    const servers = serversOf(planOn(worker)?.body.assignments ?? []).map(({ nodeId }) => nodeId)
    const { chain, membership } = worker.core?.glance() ?? {}
    if (chain?.newest === undefined || servers.includes(worker.id ?? '')) return undefined
    const { banned } = accessOf(chain.newest.plan.body)
    return world().machines.find((server) => {
      const id = server.id ?? ''
      const { record, liveness } = membership?.members.find((one) => one.record.nodeId === id) ?? {}
      const isKnown =
        record?.plan.clusterId === historyIn(before.at(-1)) && record.plan.generation < before.length
      const isWith = isKnown && liveness !== 'dead' && liveness !== 'left' && !banned.includes(id)
      return isWith && servers.includes(id) && lost.includes(id) && apart.mustStay(server, first)
    })
  }

  /** A good backup of the node's history stays, the newest, and so does one of the epoch before it. */
  const checkPruned = (machine: Machine, before: readonly Backup[], after: readonly Backup[]): void => {
    const header = machine.core?.glance().chain.newest?.plan.header
    const ofCluster = before.filter(({ manifest }) => manifest.clusterId === header?.clusterId)
    const current = ofCluster.filter(({ manifest }) => manifest.origin === (header?.origin ?? ''))
    const older = ofCluster.filter(({ manifest }) => manifest.epoch < (header?.epoch ?? 0))
    const previous = older.filter(({ manifest }) =>
      older.every((one) => one.manifest.epoch <= manifest.epoch),
    )
    for (const group of [current, previous]) {
      const revision = Math.max(...group.map(({ snapshot }) => snapshot.writes.length))
      if (
        group.length > 0 &&
        !after.some((one) => group.includes(one) && one.snapshot.writes.length === revision)
      )
        broken('R8', machine, `prunes the newest backup of epoch ${group[0]!.manifest.epoch}`)
    }
  }

  return {
    stepping: checkStep,
    pruned: checkPruned,
    wrote: () => {
      apart.measure()
      for (const index of databases.keys()) {
        const { etcd, writes } = world().k3s.placeOf(index)
        if (etcd !== undefined) databases.set(index, writes)
      }
    },
    k3s: ({ machine, what, etcd }) => {
      if (what === 'restored' && etcd !== undefined) checkRestored(world().machines[machine]!, etcd)
    },
    persisting: (machine, writes) => {
      const plan = writes.findLast((write) => write.op === 'put' && write.key === 'plan')?.value as
        | CertifiedPlan
        | undefined
      if (plan === undefined || planOn(machine) === undefined) return
      const [before, after] = [headersOn(machine), headersOn(machine, writes)]
      if (!earlier.has(machine.index)) earlier.set(machine.index, before)
      checkAdoption(machine, before, after)
      const grant = grantIn(after)
      if (
        plan.plan.header.phase === 'active' &&
        restoreIn(grant) !== undefined &&
        !restored.has(historyIn(grant))
      )
        broken('R5', machine, 'an epoch is active, and its etcd was never restored')
    },
    settled: ({ index }) => earlier.delete(index),
    stopping: ({ index }) => earlier.delete(index),
  }
}
