import { compareBallots } from '../../src/core/consensus/ballot.ts'
import type { Register } from '../../src/core/consensus/register.ts'
import type { CertifiedHeader, CertifiedPlan } from '../../src/core/model/plan.ts'
import type { NodeView } from '../../src/core/node.ts'
import { serversOf } from '../../src/core/planner/evidence.ts'
import { waitSentence } from '../../src/core/planner/sentences.ts'
import { hardwareOf } from '../world/hardware.ts'
import type { Machine } from '../world/machine.ts'
import { isFounder, isLive } from '../world/wishes.ts'
import type { World } from '../world/world.ts'
import { wrongDate } from './dates.ts'

/** Why the remaining machines need not form a cluster. */
export type Excused = { readonly kind: 'excused'; readonly why: string }

/** The healed machines, which must form a cluster or keep it, or why they need not. */
export type HealedCore = { readonly kind: 'core'; readonly machines: readonly number[] } | Excused

/** Whether nothing is expected of the cluster for this machine any more: it leaves, is banned, or is not admitted. */
export function isOut(world: World, index: number): boolean {
  const { operator, accessOperator, machines } = world
  const id = machines[index]?.disk.document?.identity.id ?? ''
  return operator.leaving.has(index) || accessOperator.banned.has(id) || isNeverAdmitted(world, index)
}

/** Nobody admits a live system, so it stays a pending node once admission has closed. */
export function isNeverAdmitted(world: World, index: number): boolean {
  return isLive(world.plan, index) && (newestPlan(world)?.plan.body.access?.admission ?? 'open') !== 'open'
}

/**
 * The machines to heal at the horizon: the plan's core, and as many more as the protocol needs: all founders before the
 * charter, a majority of the newest voters and of etcd's members after it. If too many disks are lost for that, the
 * protocol needs an operator, and liveness is not checked.
 */
export function coreToHeal(world: World, forked: boolean): HealedCore {
  const excused = (why: string): HealedCore => ({ kind: 'excused', why })
  if (forked) return excused('the site is forked')
  if (world.plan.core.length === 0) return excused('no core')
  const newest = newestPlan(world)
  if (newest === undefined) return beforeCharter(world)
  const core = new Set(world.plan.core.filter((index) => !isOut(world, index)))
  const { header } = newest.plan
  const holders = new Map<string, number>()
  for (const { disk, index } of world.machines) {
    const id = disk.document?.identity.id
    // A copy of a disk comes after its original.
    if (id !== undefined && !holders.has(id) && !world.accessOperator.banned.has(id)) holders.set(id, index)
  }
  const voters = header.voters.map((voter) => {
    const place = holders.get(voter)
    const isDoubted =
      place !== undefined &&
      (world.liars.distrusted.has(place) || world.amnesiacs.has(voter) || hasLiedOfItself(world, place))
    return isDoubted ? undefined : place
  })
  // A voter whose disk is in another machine needs a majority of all voters, without itself, to vouch for it.
  if (
    !addMajority(
      core,
      voters.map((place) => atHome(world, place)),
    )
  ) {
    const there = voters.flatMap((place) => place ?? [])
    if (2 * (there.length - 1) <= voters.length)
      return excused('a majority of the voters lost their disks, or are listened to no more')
    for (const place of there) core.add(place)
  }
  if (isTied(world, newest))
    return excused('a voter that lies led a ballot, and two plans were accepted in it')
  const etcd = [...world.k3s.etcds.values()].find((one) => one.authority === newest.plan.body.caHash)
  if (header.phase === 'active') {
    const voters = (etcd?.members ?? []).filter((member) => !member.learner)
    const places = voters.map(({ id, machine }) => {
      const { document } = world.machines[machine]?.disk ?? {}
      // A machine that lost its identity takes the k3s data on its disk for foreign, and waits for a person.
      const isMember = document !== undefined && !world.accessOperator.banned.has(document.identity.id)
      const remembers =
        isMember && document.values.k3s !== undefined && !world.amnesiacs.has(document.identity.id)
      return remembers && world.k3s.placeOf(machine).etcd?.memberId === id ? machine : undefined
    })
    if (!addMajority(core, places)) return excused('a majority of etcd lost their disks, or who they are')
  } else {
    // Any machine may be in the team that gets the grant next.
    for (let index = 0; index < world.plan.nodes; index++) core.add(index)
  }
  // A server without a path to one of the others refuses newcomers, and removals: paths are repaired at both ends. While
  // the operator wants more servers, or one is on its way out, any machine may become one.
  const listed = (etcd?.members ?? []).map(({ machine }) => machine)
  const removed = header.openChange?.kind === 'remove' ? holders.get(header.openChange.node) : undefined
  const staying = listed.filter((index) => index !== removed && !isOut(world, index)).length
  const wanted = world.plan.faults.map((fault) => (fault.kind === 'order' ? fault.controlPlane : 0))
  const isGrowing = staying < Math.max(newest.plan.body.spec.controlPlane, ...wanted)
  const members = isGrowing ? world.machines.map(({ index }) => index) : listed
  for (const pair of [...world.plan.noPath, ...pairsApart(members, world.plan.nats)])
    if (isGrowing || pair.some((index) => core.has(index))) for (const one of pair) core.add(one)
  return { kind: 'core', machines: [...core].toSorted((a, b) => a - b) }
}

/** Pairs of these machines that are behind two different NATs. */
function pairsApart(machines: readonly number[], nats: readonly number[] = []): readonly number[][] {
  const natOf = (index: number): number => nats[index] ?? 0
  return machines.flatMap((a) =>
    machines.filter((b) => natOf(a) > 0 && natOf(b) > natOf(a)).map((b) => [a, b]),
  )
}

/** The machine, if its disk is still in the hardware on which its key was made. */
function atHome({ machines }: World, place: number | undefined): number | undefined {
  const { disk, index, board } = machines[place ?? -1] ?? {}
  const isThere =
    index !== undefined && disk?.document?.birth.productUuid === hardwareOf(index, board).productUuid
  return isThere ? place : undefined
}

/** Whether two plans were accepted in the highest ballot: neither may be proposed again (decisions/0011). */
function isTied({ machines }: World, { plan }: CertifiedPlan): boolean {
  const accepted = machines.flatMap(({ disk }) => {
    const register = disk.document?.values.register as Register | undefined
    return register?.generation === plan.header.generation + 1 ? (register.accepted ?? []) : []
  })
  const highest = accepted
    .map(({ ballot }) => ballot)
    .toSorted(compareBallots)
    .at(-1)
  const plans = accepted.flatMap(({ ballot, ...one }) =>
    highest !== undefined && compareBallots(ballot, highest) === 0 ? one.plan.header.bodyHash : [],
  )
  return new Set(plans).size > 1
}

function beforeCharter(world: World): HealedCore {
  const { plan, identities } = world
  const { bootstrap } = plan
  const everybody = Array.from({ length: plan.nodes }, (_, index) => index)
  if (world.liars.distrusted.size > 0 || world.amnesiacs.size > 0)
    return { kind: 'excused', why: 'a founder votes no more' }
  // Too many for any founding, and nobody can tell that they do not exist.
  if (plan.faults.some((fault) => fault.kind === 'lie' && fault.how === 'overdraw'))
    return { kind: 'excused', why: 'a liar has invented machines' }
  // It counts as holding that plan for as long as its connection lasts, and a lie ends without a restart.
  const hasReplayer = plan.faults.some((fault) => fault.kind === 'lie' && fault.how === 'replay')
  if (hasReplayer && plan.strangers?.some(({ founds }) => founds) && world.machines.some(waitsForPlan))
    return { kind: 'excused', why: "a liar has passed on the strangers' plan as its own" }
  const lost = world.machines.some(
    (machine) => machine.boots > 0 && (machine.life > 0 || machine.disk.document === undefined),
  )
  const obstacle = bootstrap.mode === 'auto' ? autoObstacle(world, lost) : undefined
  if (obstacle !== undefined) return { kind: 'excused', why: obstacle }
  if (bootstrap.mode === 'voters' && lost) return { kind: 'excused', why: 'a named voter lost its disk' }
  if (bootstrap.mode === 'expect' || bootstrap.mode === 'tolerate') {
    const quorum = bootstrap.expect - (bootstrap.mode === 'tolerate' ? bootstrap.tolerate : 0)
    const alike = everybody.filter((index) => isFounder(plan, index))
    if (alike.length < quorum) return { kind: 'excused', why: 'fewer machines than expected' }
    // A machine with an empty disk makes a new identity as soon as it starts.
    const coming = everybody.filter((index) => world.machines[index]?.disk.document === undefined).length
    if (identities.size + coming >= 2 * quorum)
      return { kind: 'excused', why: 'too many identities for this setting' }
  }
  return { kind: 'core', machines: everybody }
}

function waitsForPlan({ core }: Machine): boolean {
  const founding = core?.view().founding
  return founding?.kind === 'waiting' && founding.waiting.for === 'plan'
}

/** Why `auto` may found nothing; undefined: it must. `lost`: a machine has another identity than at its first start. */
function autoObstacle({ plan, machines }: World, lost: boolean): string | undefined {
  const { nodes, faults, controlPlane } = plan
  // The healing leaves out copies, which may speak another version for ever.
  if (machines.some(({ index, boots }) => index >= nodes && boots > 0))
    return 'auto waits for a copied machine'
  if (machines.some(waitsForPlan)) return 'auto was told of a cluster whose disks are gone'
  if (lost && !faults.some(({ kind }) => kind === 'start-without'))
    return 'auto waits for a machine whose disk is gone'
  if (faults.some((fault) => fault.kind === 'lie' && fault.how === 'smother'))
    return 'auto counts machines that only a liar has named'
  return nodes < Math.max(3, controlPlane) ? 'auto waits for more machines' : undefined
}

/** Adds machines until the core has a majority of these places; false if too many of them are undefined. */
function addMajority(core: Set<number>, places: readonly (number | undefined)[]): boolean {
  const need = Math.floor(places.length / 2) + 1
  let have = places.filter((place) => place !== undefined && core.has(place)).length
  for (const place of places) {
    if (have >= need) return true
    if (place === undefined || core.has(place)) continue
    core.add(place)
    have += 1
  }
  return have >= need
}

function newestPlan(world: World): CertifiedPlan | undefined {
  let newest: CertifiedPlan | undefined
  for (const machine of world.machines) {
    const held = machine.disk.document?.values.plan as CertifiedPlan | undefined
    if (held !== undefined && held.plan.header.generation > (newest?.plan.header.generation ?? -1))
      newest = held
  }
  return newest
}

/** Whether a machine waits for a person and says why. */
function isHalted(world: World, machine: Machine, view: NodeView): boolean {
  const reason = view.k3s?.condition.reason ?? ''
  if (hasTwin(world, machine)) {
    // The one with the older disk stops. If no voter can tell which one that is, each names the other.
    if (view.consensus.rolledBack) return reason === 'Replaced'
    return view.refusals.some(({ peer, code }) => peer === view.self && code === 'Clone')
  }
  return view.quarantine !== undefined || ['ForeignData', 'CaMismatch', 'K3sMissing'].includes(reason)
}

/** Whether a disk in another machine lacks a connection to a majority of the voters, which must vouch for it. */
function lacksVouchers(view: NodeView): boolean {
  const voters = view.chain.newest?.plan.header.voters ?? []
  const hearing = voters.filter((voter) => view.connected.includes(voter))
  return view.quarantine !== undefined && 2 * hearing.length <= voters.length
}

/**
 * Whether new flags of k3s wait for a server: for one that is gone for good or did not get the plan, and for those that
 * wait for a person if etcd could not miss another one.
 */
function lacksServer({ machines }: World, view: NodeView): boolean {
  const newest = view.chain.newest?.plan
  const servers = serversOf(newest?.body.assignments ?? [])
  const owns = servers.map(
    ({ nodeId }) => machines.find(({ isOn, identity }) => isOn && identity?.id === nodeId)?.core?.view().own,
  )
  if (owns.some((own) => own === undefined || own.plan.generation !== newest?.header.generation)) return true
  // A server that was not healed may run, and be cut off.
  if (servers.some(({ nodeId }) => nodeId !== view.self && !view.connected.includes(nodeId))) return true
  const halted = owns.filter((own) => own?.phase === 'stopped').length
  return halted > 0 && 2 * (halted + 1) >= servers.length
}

/**
 * Whether a change of the control plane waits for a member of etcd whose disk was copied: etcd takes no change while it
 * runs on two machines (decisions/0018), and the model knows it on the first one only, which may have given way.
 */
export function waitsForTwins(world: World): boolean {
  const newest = newestPlan(world)?.plan
  const etcd = [...world.k3s.etcds.values()].find((one) => one.authority === newest?.body.caHash)
  return (
    newest?.header.openChange !== null &&
    (etcd?.members ?? []).some(({ machine }) => hasTwin(world, world.machines[machine]!))
  )
}

/** Whether a machine once lied about its own votes, so that the others take its disk for an older one. */
function hasLiedOfItself({ plan, machines }: World, index: number): boolean {
  const isLiar = plan.faults.some((fault) => fault.kind === 'lie' && fault.node === index)
  return isLiar && machines[index]?.core?.view().consensus.rolledBack === true
}

/** Whether one of two machines with the same key has taken a new secret, so that the old one has ended for the other. */
export function locksOutTwin({ machines }: World): boolean {
  const shown = ({ core }: Machine): string | undefined => core?.view().own.specKeys['secret']
  const running = machines.filter(({ core }) => core !== undefined)
  return running.some((one) =>
    running.some((other) => other.identity?.id === one.identity?.id && shown(other) !== shown(one)),
  )
}

/** Whether another machine runs with the same key. */
function hasTwin({ machines }: World, { index, identity }: Machine): boolean {
  return machines.some((other) => other.index !== index && other.isOn && other.identity?.id === identity?.id)
}

interface Lack {
  readonly invariant: 'L1' | 'L2' | 'L11'
  readonly text: string
}

/** What a machine of the core still lacks; undefined: nothing. It is not enough that it says that k3s is ready. */
export function lacks(world: World, machine: Machine): Lack | undefined {
  const lack = lacksInCluster(world, machine)
  if (world.wallClocks === undefined || lack?.invariant === 'L1') return lack
  if (world.wallClocks.standsAlone(machine)) return undefined
  const text = lack?.text ?? wrongDate(world, machine.index)
  return text === undefined ? undefined : { invariant: 'L11', text }
}

function lacksInCluster(world: World, machine: Machine): Lack | undefined {
  const view = machine.core?.view()
  if (view === undefined) return { invariant: 'L1', text: 'has no power' }
  const header = view.chain.newest?.plan.header
  const [wait] = view.planning
  const said = wait === undefined ? (view.k3s?.note ?? '') : waitSentence(wait)
  if (header === undefined) {
    const { founding } = view
    const waits =
      founding?.kind === 'waiting'
        ? founding.waiting.message
        : founding?.kind === 'refused'
          ? founding.message
          : ''
    return {
      invariant: 'L1',
      text: `has no plan: ${waits} ${view.following.map((one) => `missing ${one.missing.length}`).join()}`,
    }
  }
  if (header.phase !== 'active')
    return { invariant: 'L2', text: `generation ${header.generation} is ${header.phase}: ${said}` }
  // A live system gets no place in a cluster.
  if (isLive(world.plan, machine.index)) return undefined
  // A machine whose disk was damaged may wait for a person.
  if (isHalted(world, machine, view) && world.damaged.has(machine.index)) return undefined
  if (lacksVouchers(view)) return undefined
  if (view.k3s?.phase === 'k3s-outdated' && lacksServer(world, view)) return undefined
  if (view.k3s?.phase !== 'k3s-ready')
    return { invariant: 'L2', text: `k3s is ${view.k3s?.phase}: ${view.k3s?.note}` }
  const { unit } = world.k3s.placeOf(machine.index)
  return unit === 'running'
    ? undefined
    : { invariant: 'L2', text: `says that k3s is ready, and it is ${unit}` }
}

/** Whether all machines of the core hold the same newest plan. */
export function agree(world: World, core: readonly number[]): boolean {
  const hashes = core.flatMap((index) => {
    if (isOut(world, index)) return []
    const last = world.machines[index]?.disk.document?.chain.at(-1) as CertifiedHeader | undefined
    if (last === undefined) return ''
    const { clusterId, generation, parentHash, bodyHash } = last.header
    return `${clusterId} ${generation} ${parentHash} ${bodyHash}`
  })
  return new Set(hashes).size === 1
}
