import { isUntried } from '../../src/core/planner/spares.ts'
import type { Trial } from '../plan/plan.ts'
import { machineIsBanned, requestsFollowEachOther, secretIsReplaced } from './access.ts'
import { clusterIsReset, nodeIsDeleted } from './by-hand.ts'
import { machineIsRemoved, machineLeaves, serversLeave } from './departures.ts'
import { allHang, serverStaysHung } from './hangs.ts'
import { flagsChange } from './new-flags.ts'
import type { TrialOutcome, TrialTime } from './outcome.ts'
import { notMade, waitUntil } from './outcome.ts'
import type { Machine } from '../world/machine.ts'
import type { TrialSite } from './site.ts'
import { eachServerDies } from './witness.ts'

/** A cluster is quiet if its plan stays the same for this long: more than a death, a grace and a promotion take. */
const quietMs = 45_000
/** L5: a cluster must become quiet within this time. Additions come one by one. */
const quietWithinMs = 300_000
/** L3: the time beyond `dead_after`. */
const replacedWithinMs = 300_000
/** L3: a server that was replaced moves its data away and joins again within this time. */
const returnsWithinMs = 120_000
/** So long most signed statements are lost in half of the trials. */
const statementsLostMs = 40_000
/** L6. */
const takenOverWithinMs = 10_000
/** L4, with slow links between segments: 3 log2(n) rounds of gossip are two seconds for ten machines. */
const spreadWithinMs = 5_000
/** S15: k3s takes up to 10 s to start, and a lost connection is dialled again in seconds. */
const backWithinMs = 90_000

/** Puts a healed cluster to one more test. */
export function runTrial(trial: Trial, site: TrialSite, time: TrialTime): TrialOutcome {
  const quiet = waitForQuiet(site, time)
  if (quiet.kind !== 'well') return quiet
  if (site.hasStuckChange) {
    const { node, kind } = site.plan?.header.openChange ?? {}
    const text = `nothing happens any more, and the change of the control plane (${kind} ${node}) is still open`
    return { kind: 'broken', invariant: 'L3', text }
  }
  const { forgottenOrder, servers, serversWanted } = site
  if (forgottenOrder !== undefined) {
    const text = `nothing happens any more, and order ${forgottenOrder} of the operator was accepted and not carried out`
    return { kind: 'broken', invariant: 'L3', text }
  }
  if (site.isWhole && site.lacksSpare) return notMade
  if (site.isWhole && servers.length !== serversWanted) {
    const text = `nothing happens any more, and there are ${servers.length} servers instead of ${serversWanted}`
    return { kind: 'broken', invariant: 'L3', text }
  }
  if (site.isWhole && !site.isSpread)
    return { kind: 'broken', invariant: 'L3', text: 'servers share a zone, and another one has none' }
  if (trial === 'quiet') return quiet
  if (!site.isWhole) return notMade
  // L6 asks for a plan within seconds. All else must also come to an end if most words about it are lost at first.
  if (trial !== 'leader-dies' && time.random.unit() < 0.5) site.world.network.loseStatements(statementsLostMs)
  switch (trial) {
    case 'leader-dies':
      return leaderDies(site, time)
    case 'server-dies':
      return serverDies(site, time)
    case 'two-servers-die':
      return twoServersDie(site, time)
    case 'successor-halts':
      return successorHalts(site, time)
    case 'power-cut':
      return powerCut(site, time)
    case 'leave':
      return machineLeaves(site, time)
    case 'leave-together':
      return serversLeave(site, time)
    case 'remove-worker':
      return machineIsRemoved(site, time, 'worker')
    case 'remove-server':
      return machineIsRemoved(site, time, 'server')
    case 'new-flags':
      return flagsChange(site, time)
    case 'node-deleted':
      return nodeIsDeleted(site, time)
    case 'cluster-reset':
      return clusterIsReset(site, time)
    case 'ban':
      return machineIsBanned(site, time)
    case 'new-secret':
      return secretIsReplaced(site, time)
    case 'each-server-dies':
      return eachServerDies(site, time)
    case 'k3s-hangs':
      return allHang(site, time, 'k3s')
    case 'containerd-hangs':
      return allHang(site, time, 'containerd')
    case 'k3s-stays-hung':
      return serverStaysHung(site, time, 'k3s')
    case 'containerd-stays-hung':
      return serverStaysHung(site, time, 'containerd')
    case 'disk-freezes':
      return serverStaysHung(site, time, 'disk')
    case 'polls-hang':
      return serverStaysHung(site, time, 'unseen')
    case 'two-requests':
      return requestsFollowEachOther(site, time)
  }
}

/** L5: if no machine fails and the spec stays the same, plans stop changing. */
function waitForQuiet(site: TrialSite, time: TrialTime): TrialOutcome {
  const begin = time.now()
  let since = begin
  let last = site.plan?.header.generation ?? -1
  const first = last
  const isQuiet = waitUntil(time, quietWithinMs, () => {
    const generation = site.plan?.header.generation ?? -1
    if (generation !== last) since = time.now()
    last = generation
    return time.now() >= since + quietMs
  })
  if (isQuiet) return { kind: 'well', seen: 'plans stopped changing' }
  if (time.now() < begin + quietWithinMs) return notMade
  const text = `plans go on changing for ${quietWithinMs / 1_000} s: generation ${first} to ${last}`
  return { kind: 'broken', invariant: 'L5', text }
}

/** L6, L4: the leader dies and the operator gives an order, while a majority of the voters runs. */
function leaderDies(site: TrialSite, time: TrialTime): TrialOutcome {
  const { newest, world } = site
  const voters = newest?.plan.header.voters ?? []
  const leader = site.holder(newest?.certificate.ballot.proposer)
  const asked = voters.map((voter) => site.holder(voter)).find((voter) => voter !== leader)
  if (newest === undefined || leader === undefined || asked === undefined || voters.length < 3) return notMade
  world.powerOff(leader, 'trial: the leader dies', undefined)
  const serial = newest.plan.body.operatorSerial + 1
  const { spec } = newest.plan.body
  const timers = { ...spec.timers, settleMs: spec.timers.settleMs + 1 }
  world.operator.orderSpec(asked, { serial, spec: { ...spec, timers } })
  const isOrdered = (generation: number): boolean => generation > newest.plan.header.generation
  if (!waitUntil(time, takenOverWithinMs, () => isOrdered(site.plan?.header.generation ?? -1))) {
    const text = `no plan ${takenOverWithinMs / 1_000} s after the leader died, and a majority of voters is there`
    return { kind: 'broken', invariant: 'L6', text }
  }
  const rest = site.members
  const isSpread = (): boolean => rest.every(({ disk }) => isOrdered((disk.document?.chain.length ?? 0) - 1))
  if (!waitUntil(time, spreadWithinMs, isSpread)) {
    const text = `a plan is not everywhere ${spreadWithinMs / 1_000} s after it was certified`
    return { kind: 'broken', invariant: 'L4', text }
  }
  world.boot(leader)
  return { kind: 'well', seen: 'leader died and another took over' }
}

/** L3: a server dies, and another machine can take its place. When it comes back, it becomes a worker. */
function serverDies(site: TrialSite, time: TrialTime): TrialOutcome {
  const { plan, servers, spares, world } = site
  const [victim] = time.random.sample(servers, 1)
  if (plan === undefined || victim === undefined || servers.length < 3 || spares.length === 0) return notMade
  if (site.votersWithout(victim).length === 0) return notMade
  world.powerOff(victim, 'trial: a server dies', undefined)
  const isReplaced = (): boolean =>
    site.hasWholeControlPlane && site.servers.length === servers.length && !site.servers.includes(victim)
  const withinMs = plan.body.spec.timers.deadAfterMs + replacedWithinMs
  if (!waitUntil(time, withinMs, isReplaced)) {
    const text = `a dead server is not replaced after ${withinMs / 1_000} s, although ${spares.length} machines could`
    return { kind: 'broken', invariant: 'L3', text }
  }
  world.boot(victim)
  const isWell = (): boolean => victim.core?.view().own.phase === 'k3s-ready'
  if (waitUntil(time, returnsWithinMs, isWell)) return { kind: 'well', seen: 'dead server replaced' }
  const text = `a server that was replaced is back for ${returnsWithinMs / 1_000} s, and does not become a worker`
  return { kind: 'broken', invariant: 'L3', text }
}

/** L3: two of five or more servers die without a spare. etcd removes them, and takes them back on their return. */
function twoServersDie(site: TrialSite, time: TrialTime): TrialOutcome {
  const { plan, servers, spares, world } = site
  if (plan === undefined || servers.length < 5 || spares.length > 0) return notMade
  // All three that stay have to vouch for the deaths, and a copied machine still has the network of before the healing.
  if (servers.some((server) => !site.machines.includes(server))) return notMade
  const victims = time.random.sample(servers, 2)
  const ids = victims.map(({ identity }) => identity?.id ?? '')
  const left = plan.header.voters.filter((voter) => !ids.includes(voter)).length
  if (2 * left <= plan.header.voters.length) return notMade
  for (const victim of victims) world.powerOff(victim, 'trial: two servers die', undefined)
  const areFewer = (): boolean => site.hasWholeControlPlane && site.servers.length === servers.length - 2
  const withinMs = plan.body.spec.timers.deadAfterMs + replacedWithinMs
  if (!waitUntil(time, withinMs, areFewer)) {
    const text = `etcd still misses two dead servers after ${withinMs / 1_000} s: one more, and it has no quorum`
    return { kind: 'broken', invariant: 'L3', text }
  }
  for (const victim of victims) world.boot(victim)
  const areBack = (): boolean => site.hasWholeControlPlane && site.servers.length === servers.length
  if (waitUntil(time, 2 * replacedWithinMs, areBack))
    return { kind: 'well', seen: 'two dead servers given up' }
  const text = `two servers are back for ${(2 * replacedWithinMs) / 1_000} s, and not all are servers again`
  return { kind: 'broken', invariant: 'L3', text }
}

/** L3: a server dies, and on the machine that is to take its place k3s is missing, or hangs. */
function successorHalts(site: TrialSite, time: TrialTime): TrialOutcome {
  const { plan, servers, spares, world } = site
  const [victim] = time.random.sample(servers, 1)
  if (plan === undefined || victim === undefined || servers.length < 3 || spares.length < 2) return notMade
  if (site.votersWithout(victim).length === 0) return notMade
  world.powerOff(victim, 'trial: a server dies', undefined)
  const successor = (): Machine | undefined => {
    const { kind, node } = site.plan?.header.openChange ?? {}
    return kind === 'add' ? site.holder(node) : undefined
  }
  const withinMs = plan.body.spec.timers.deadAfterMs + replacedWithinMs
  if (!waitUntil(time, withinMs, () => successor() !== undefined)) return notMade
  const halted = successor() as Machine
  world.ail(halted, time.random.unit() < 0.5 ? 'k3s missing' : 'k3s hangs')
  const isReplaced = (): boolean =>
    site.hasWholeControlPlane && site.servers.length === servers.length && !site.servers.includes(halted)
  if (waitUntil(time, withinMs, isReplaced)) return { kind: 'well', seen: 'halted successor replaced' }
  // Its k3s was already starting, and runs without the binary.
  if (site.etcd?.members.some(({ machine }) => machine === halted.index) === true) return notMade
  // The others have failed before, and the last one goes on trying.
  const { plan: newest = plan } = site
  if (!halted.core?.glance().membership.members.some((member) => isUntried(member, newest))) return notMade
  const text = `a server that cannot join is not replaced after ${withinMs / 1_000} s`
  return { kind: 'broken', invariant: 'L3', text }
}

/** S15: all machines lose their power, keep their disks, and come back. */
function powerCut(site: TrialSite, time: TrialTime): TrialOutcome {
  const { world, machines, plan } = site
  const voters = plan?.header.voters ?? []
  for (const machine of machines.filter(({ isOn }) => isOn)) {
    const [at, downMs] = [time.random.between(0, 2_000), time.random.between(3_000, 20_000)]
    world.timeline.after(at, () => world.powerOff(machine, 'trial: the site loses its power', downMs))
  }
  if (!time.advance(time.now() + 22_000)) return notMade
  const votersBack = (): boolean => {
    const ready = voters.filter((voter) => {
      const consensus = site.holder(voter)?.core?.view().consensus
      return consensus !== undefined && !consensus.rolledBack && consensus.voteCheck === undefined
    })
    return 2 * ready.length > voters.length
  }
  const etcdBack = (): boolean => {
    const { etcd } = site
    return (
      etcd !== undefined &&
      world.machines.some(({ index }) => world.k3s.serves(index) && world.k3s.hasQuorum(etcd, index))
    )
  }
  if (waitUntil(time, backWithinMs, () => votersBack() && etcdBack()))
    return { kind: 'well', seen: 'site lost its power and came back' }
  const missing = [votersBack() ? '' : 'the voters', etcdBack() ? '' : 'etcd'].filter(Boolean).join(' and ')
  const text = `${missing} have no quorum ${backWithinMs / 1_000} s after all machines came back with their disks`
  return { kind: 'broken', invariant: 'S15', text }
}
