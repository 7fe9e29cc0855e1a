import type { NodeId } from '../../src/core/model/ids.ts'
import type { CertifiedPlan, ClusterPlan } from '../../src/core/model/plan.ts'
import { changeOf } from '../../src/core/model/plan.ts'
import type { SettingsRequest } from '../../src/core/model/settings.ts'
import { isNeverAdmitted } from '../checkers/liveness.ts'
import type { Etcd } from '../world/k3s-parts.ts'
import type { Machine } from '../world/machine.ts'
import { naturalPath } from '../world/routes.ts'
import { isLive, unlikenessOf } from '../world/wishes.ts'
import type { World } from '../world/world.ts'

/** A healed site as a trial sees it; every property is read from the present state. */
export class TrialSite {
  readonly world: World
  readonly machines: readonly Machine[]

  /** @param core machines that were healed */
  constructor(world: World, core: readonly number[]) {
    this.world = world
    this.machines = core.flatMap((index) => world.machines[index] ?? [])
  }

  /** Those of them that run, can be admitted and are not banned. */
  get members(): readonly Machine[] {
    const { world } = this
    return this.machines.filter(
      ({ id, index }) =>
        id !== undefined && !world.accessOperator.banned.has(id) && !isNeverAdmitted(world, index),
    )
  }

  /** The newest certified plan that any of them holds. */
  get newest(): CertifiedPlan | undefined {
    return this.machines
      .map(({ disk }) => disk.document?.values.plan as CertifiedPlan | undefined)
      .reduce((a, b) => (generationOf(b) > generationOf(a) ? b : a), undefined)
  }

  get plan(): ClusterPlan | undefined {
    return this.newest?.plan
  }

  /** The machine that runs under this identity, even with a copied disk; undefined: none does. */
  holder(id: string | undefined): Machine | undefined {
    return this.world.machines.find((machine) => machine.isOn && machine.identity?.id === id)
  }

  /** The voters that run without this machine; none if they are no majority. */
  votersWithout(victim: Machine): readonly Machine[] {
    const voters = this.plan?.header.voters ?? []
    const left = voters.flatMap((voter) => this.holder(voter) ?? []).filter((one) => one !== victim)
    return 2 * left.length > voters.length ? left : []
  }

  /** Machines that run and are servers of the newest plan. */
  get servers(): readonly Machine[] {
    const assignments = this.plan?.body.assignments ?? []
    return assignments.flatMap((one) => (one.role === 'control-plane' ? (this.holder(one.nodeId) ?? []) : []))
  }

  /** Machines that are ready workers of the newest plan, in the place of a server. */
  get spares(): readonly Machine[] {
    const { servers, world } = this
    const assignments = this.plan?.body.assignments ?? []
    return assignments
      .flatMap((one) => (one.role === 'worker' ? (this.holder(one.nodeId) ?? []) : []))
      .filter((machine) => machine.core?.view().own.phase === 'k3s-ready')
      .filter(
        ({ index }) =>
          world.plan.places === undefined ||
          servers.some((one) => naturalPath(world.plan, index, one.index) === 'lan'),
      )
  }

  /** How many servers there should be: as many as the spec asks for and the ready machines allow, an odd number. */
  get serversWanted(): number {
    const most = Math.min(this.plan?.body.spec.controlPlane ?? 0, this.servers.length + this.spares.length)
    return most - ((most + 1) % 2)
  }

  /** Whether an even number of servers waits for a node to add. S7 says when it may be even. */
  get lacksSpare(): boolean {
    const { length } = this.servers
    return length % 2 === 0 && length < (this.plan?.body.spec.controlPlane ?? 0) && this.spares.length === 0
  }

  /**
   * Whether the servers are in as many zones as possible. True for a site with faults: if machines died and came back,
   * the planner may have had no choice.
   */
  get isSpread(): boolean {
    const { plan, machines } = this.world
    if (plan.faults.length > 0 || plan.unlike === undefined) return true
    const zonesOf = (among: readonly Machine[]): number =>
      new Set(among.map(({ index }) => unlikenessOf(plan, index)?.zone ?? '')).size
    const { servers } = this
    const installed = machines.filter(({ index }) => !isLive(plan, index))
    return zonesOf(servers) === Math.min(servers.length, zonesOf(installed))
  }

  /** etcd of the active cluster. */
  get etcd(): Etcd | undefined {
    const authority = this.plan?.body.caHash
    return [...this.world.k3s.etcds.values()].find((one) => one.authority === authority)
  }

  /** Whether etcd's members are the servers of the plan, all of them voters. */
  get isEtcdAsPlanned(): boolean {
    const { plan, etcd } = this
    const wanted = (plan?.body.assignments ?? [])
      .flatMap((one) => (one.role === 'control-plane' ? one.address4 : []))
      .toSorted()
    const listed = (etcd?.members ?? []).map((member) => member.address).toSorted()
    return wanted.join() === listed.join() && etcd?.members.some((member) => member.learner) === false
  }

  /** Whether the control plane is complete: active, as planned, without an open change, and all servers ready. */
  get hasWholeControlPlane(): boolean {
    const { plan, servers } = this
    if (plan?.header.phase !== 'active' || plan.header.openChange !== null || !this.isEtcdAsPlanned)
      return false
    const wanted = plan.body.assignments.filter((one) => one.role === 'control-plane').length
    const isReady = (machine: Machine): boolean => machine.core?.view().own.phase === 'k3s-ready'
    return servers.length === wanted && servers.every(isReady)
  }

  /** Whether a change of the control plane is open although it could go on. */
  get hasStuckChange(): boolean {
    const { plan, machines } = this
    const isAtWork = (machine: Machine): boolean =>
      machine.isOn && machine.core?.view().own.phase !== 'stopped'
    if (plan?.header.phase !== 'active' || plan.header.openChange === null) return false
    // An even number of servers keeps the change open until there is a node to add.
    if (this.isEtcdAsPlanned && this.servers.length % 2 === 0 && this.spares.length === 0) return false
    // A clone is not among those that were healed.
    const concerned = this.holder(plan.header.openChange.node)
    return machines.every(isAtWork) && (concerned === undefined || isAtWork(concerned))
  }

  /** The number of an order that a healed machine has accepted and kept, and that no plan has taken in or overtaken. */
  get forgottenOrder(): number | undefined {
    const { operator, keys } = this.world
    const { accepted } = operator
    const done = this.plan?.body.operatorSerial ?? 0
    const open = [...accepted].filter(([serial]) => serial > done)
    const isValid = (serial: number): boolean =>
      [...keys.requests.keys()].every(
        (one) => one.kind !== 'spec' || one.serial !== serial || !this.isVoid(one),
      )
    return open.find(([serial, id]) => this.keeps(id) && isValid(serial))?.[0]
  }

  /** Whether the newest plan can never apply this request. */
  isVoid(request: SettingsRequest): boolean {
    return this.plan !== undefined && this.world.keys.isVoid(request, this.plan)
  }

  /** Whether this node still has the disk with which it accepted an order, and others listen to it. */
  keeps(id: NodeId): boolean {
    if (this.world.accessOperator.banned.has(id)) return false
    const machine = this.machines.find(
      ({ index, identity }) => identity?.id === id && !this.world.damaged.has(index),
    )
    return machine !== undefined && !isNeverAdmitted(this.world, machine.index)
  }

  /** Whether a change of the control plane is open. */
  get hasOpenChange(): boolean {
    return this.plan !== undefined && changeOf(this.plan.header) !== null
  }

  /** Whether in addition all voters run, none of them on an older disk, and no node runs on two machines. */
  get isWhole(): boolean {
    const voters = this.plan?.header.voters ?? []
    const running = this.world.machines.flatMap(({ isOn, identity }) => (isOn ? (identity?.id ?? []) : []))
    return (
      new Set(running).size === running.length &&
      this.hasWholeControlPlane &&
      voters.every((voter) => this.holder(voter)?.core?.view().consensus.rolledBack === false)
    )
  }
}

function generationOf(certified: CertifiedPlan | undefined): number {
  return certified?.plan.header.generation ?? -1
}
