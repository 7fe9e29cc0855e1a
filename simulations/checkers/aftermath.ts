import type { K3sRecord } from '../../src/core/k3s/record.ts'
import type { ClusterPlan } from '../../src/core/model/plan.ts'
import { assignmentOf } from '../../src/core/model/plan.ts'
import type { Invariant } from '../run/result.ts'
import type { Machine } from '../world/machine.ts'
import { unlikenessOf } from '../world/wishes.ts'
import type { World } from '../world/world.ts'
import type { Apart } from './apart.ts'
import { bannedIn } from './evidence.ts'
import type { Grants, Headers } from './histories.ts'
import { contains, grantIn, headersOn, healsOf, historyIn, planOn, restoreIn } from './histories.ts'
import { agree, isOut, lacks } from './liveness.ts'

/** Where a site stands after its disasters, by its disks and its etcd. */
export type Standing =
  | { readonly kind: 'whole' }
  /** docs/internals/protocol.md asks for a command, on this machine. */
  | {
      readonly kind: 'needs'
      readonly how: 'recover' | 'restore' | 'heal'
      readonly on: Machine
      readonly why: string
    }
  /** It must get on without an operator. */
  | { readonly kind: 'owes'; readonly invariant: Invariant; readonly node: number; readonly text: string }
  | { readonly kind: 'excused'; readonly why: string }

/** The living machines of one history, and the longest chain among them. */
interface Side {
  readonly machines: readonly Machine[]
  readonly headers: Headers
  readonly plan: ClusterPlan
  readonly newest: Machine
}

/** L9, L10, R9, and the bans of R7: judges a site whose faults have ended. */
export class Aftermath {
  readonly #world: World
  readonly #grants: Grants
  readonly #apart: Apart

  constructor(world: World, { grants, apart }: { readonly grants: Grants; readonly apart: Apart }) {
    this.#world = world
    this.#grants = grants
    this.#apart = apart
  }

  standing(core: readonly number[]): Standing {
    const world = this.#world
    const living = core.filter((index) => !isOut(world, index)).map((index) => world.machines[index]!)
    if (living.length === 0) return { kind: 'excused', why: 'no machine survived' }
    const knows = (one: Machine, id: string): boolean =>
      one.id !== id &&
      (one.core?.view().door.banned.includes(id) === true ||
        (world.disasters.bans.get(one.id ?? '')?.has(id) === true && !one.disk.wasPutBack))
    const isForgotten = (id = ''): boolean =>
      world.accessOperator.ordered.has(id) && !living.some((one) => knows(one, id))
    if (core.some((index) => isForgotten(world.machines[index]?.id)))
      return { kind: 'excused', why: 'every node that knew of a ban is gone' }
    const sides = sidesOf(living)
    const [side] = sides
    if (side === undefined) return { kind: 'excused', why: 'no survivor has a plan' }
    if (sides.length > 1) return this.#ofSides(sides)
    const need = this.#needOf(side)
    if (need !== undefined) return need
    const isRestoring = side.plan.header.phase !== 'active'
    for (const machine of living) {
      const missing = lacks(world, machine) ?? this.#lacksData(machine, side)
      const invariant = side.plan.header.epoch === 0 ? missing?.invariant : isRestoring ? 'L9' : 'L10'
      if (missing && invariant) return { kind: 'owes', invariant, node: machine.index, text: missing.text }
    }
    if (!agree(world, core))
      return { kind: 'owes', invariant: 'L4', node: -1, text: 'the newest plans differ' }
    return this.#lostBan(side) ?? { kind: 'whole' }
  }

  /** A ban that a living node has enforced is in the plan in the end, unless a heal has dropped that node's cluster. */
  #lostBan({ machines, plan }: Side): Standing | undefined {
    for (const machine of machines) {
      const bans = this.#world.disasters.bans.get(machine.id ?? '') ?? []
      const lost = [...bans].find(
        ([id, under]) => !bannedIn(plan).includes(id) && under === plan.header.clusterId,
      )
      if (lost !== undefined && !machine.disk.wasPutBack)
        return {
          kind: 'owes',
          invariant: 'R7',
          node: machine.index,
          text: 'a ban that it knew is in no plan',
        }
    }
    return undefined
  }

  #lacksData({ index }: Machine, { headers }: Side): { invariant: 'L2'; text: string } | undefined {
    const { etcd, unit } = this.#world.k3s.placeOf(index)
    const isOld = unit === 'running' && this.#grants.isReplaced(etcd?.key, headers)
    return isOld ? { invariant: 'L2', text: 'runs on the data of another epoch' } : undefined
  }

  #ofSides(sides: readonly Side[]): Standing {
    for (const side of sides) {
      const node = side.machines[0]!.index
      const others = sides.filter((other) => other !== side)
      if (others.some(({ headers }) => healsOf(headers, side.plan.header).length > 0))
        return { kind: 'owes', invariant: 'R9', node, text: 'stays in a history that a heal has dropped' }
      if (others.some((other) => contains(other.headers, side.plan.header) && !this.#mayStay(side, other)))
        return { kind: 'owes', invariant: 'L10', node, text: 'does not follow the new epoch' }
    }
    // The seed chooses the side to keep, among those that need nothing else.
    const able = sides.filter((side) => this.#needOf(side) === undefined)
    const kept = able[this.#world.plan.seed % able.length]
    return kept === undefined
      ? this.#needOf(sides[0]!)!
      : { kind: 'needs', how: 'heal', on: kept.newest, why: 'two sides run on' }
  }

  #mayStay(side: Side, other: Side): boolean {
    const request = other.headers.slice(side.headers.length).flatMap((header) => restoreIn(header) ?? [])[0]
    const first = this.#world.machines.find(({ identity }) => identity?.id === request?.first)
    return side.machines.some(
      (one) =>
        first !== undefined &&
        request?.lost.includes(one.id ?? '') === true &&
        this.#apart.mayStay(one, first),
    )
  }

  /** What a side cannot repair by itself. */
  #needOf(side: Side): Standing | undefined {
    const { k3s, amnesiacs } = this.#world
    const { machines, headers, plan, newest: on } = side
    const { voters, phase } = plan.header
    const needs = (how: 'recover' | 'restore', why: string): Standing =>
      phase !== 'active' && plan.header.epoch === 0
        ? { kind: 'excused', why: `${why}, before the cluster was active` }
        : machines.every(({ index }) => unlikenessOf(this.#world.plan, index)?.witness === true)
          ? { kind: 'excused', why: 'only a witness survived' }
          : { kind: 'needs', how, on, why }
    // As if all machines were lost: a backup file and new machines bring the site back.
    if (!machines.some(({ id }) => assignmentOf(plan.body, id ?? '') !== undefined))
      return { kind: 'excused', why: 'no node of the plan survived' }
    const present = voters.filter((id) => machines.some((one) => one.id === id))
    const request = phase === 'active' ? undefined : restoreIn(grantIn(headers))
    const first = machines.find(({ id }) => id === request?.first)
    // `recover` only follows a restore that is in progress.
    if (2 * present.length <= voters.length)
      return needs(first ? 'restore' : 'recover', 'the voters have no majority')
    const isDoubted = (id: string): boolean =>
      amnesiacs.has(id) &&
      machines.some((one) => one.id === id && one.core?.view().consensus.rolledBack === true)
    if (voters.length > 1 && 2 * present.filter((id) => !isDoubted(id)).length <= voters.length)
      return { kind: 'excused', why: 'the majority needs a voter with an older disk' }
    if (request !== undefined) {
      if (first === undefined) return needs('recover', 'the first server is gone')
      return this.#hasSource(first, side) ? undefined : needs('restore', 'the source cannot be restored')
    }
    if (phase !== 'active') return undefined
    const etcd = [...k3s.etcds.values()].findLast(
      ({ key, authority }) => authority === plan.body.caHash && !this.#grants.isReplaced(key, headers),
    )
    const members = etcd?.members.filter(({ learner }) => !learner) ?? []
    const held = members.filter(
      ({ id, machine }) =>
        machines.some((one) => one.index === machine && !hasRestoredTwice(one)) &&
        k3s.placeOf(machine).etcd?.memberId === id,
    )
    return 2 * held.length > members.length ? undefined : needs('recover', 'etcd has no majority')
  }

  #hasSource(first: Machine, { headers }: Side): boolean {
    const { k3s, disasters } = this.#world
    const grant = grantIn(headers)
    const { etcd, built } = k3s.placeOf(first.index)
    if (built?.grant === grant?.generation || (etcd && !this.#grants.isReplaced(etcd.key, headers)))
      return true
    const source = restoreIn(grant)?.source
    if (source?.kind !== 'backup') return etcd !== undefined && !disasters.broken.has(etcd.memberId)
    return (
      !disasters.broken.has(source.id) && disasters.backups.list(first).some(({ id }) => id === source.id)
    )
  }
}

/** Whether a first server went back to an older disk and restored again. The etcd that became active is gone. */
function hasRestoredTwice({ disk }: Machine): boolean {
  const record = disk.document?.values.k3s as K3sRecord | undefined
  return disk.wasPutBack && record?.initialised === true && !record.ready
}

/** The highest epoch first. */
function sidesOf(living: readonly Machine[]): readonly Side[] {
  const planned = living.filter((one) => planOn(one) !== undefined)
  return [...Map.groupBy(planned, (one) => historyIn(planOn(one)?.header)).values()]
    .map((machines): Side => {
      const newest = machines.toSorted(
        (a, b) => planOn(b)!.header.generation - planOn(a)!.header.generation,
      )[0]!
      return { machines, newest, headers: headersOn(newest), plan: planOn(newest)! }
    })
    .toSorted((a, b) => b.plan.header.epoch - a.plan.header.epoch)
}
