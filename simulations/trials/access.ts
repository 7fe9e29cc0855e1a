import { accessOf } from '../../src/core/model/access.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import { assignmentOf } from '../../src/core/model/plan.ts'
import { addressOf } from '../world/endpoint.ts'
import type { Machine } from '../world/machine.ts'
import type { TrialOutcome, TrialTime } from './outcome.ts'
import { notMade, waitUntil } from './outcome.ts'
import type { TrialSite } from './site.ts'

/** L7: a banned node has no link and no route in the overlay after this. */
const cutOffWithinMs = 5_000
/** So long most voters are off, in half of the trials. */
const absentMs = 20_000
/** L7: it has lost its vote, its role and its place after this, and the others are whole again. */
const outWithinMs = 300_000
/** L7: every member that is on has the new secret after this. */
const handedOutWithinMs = 60_000
/** So long one member is off while the secret is replaced. */
const offMs = 30_000

/**
 * L7: the operator bans a machine that lives: a worker, a server, or the leader. In half of the trials most voters are off
 * then, so that no plan can name the ban: the others cut the node off by the order alone.
 */
export function machineIsBanned(site: TrialSite, time: TrialTime): TrialOutcome {
  const { newest, world, servers, spares } = site
  const leader = site.holder(newest?.certificate.ballot.proposer)
  const [victim] = time.random.sample([...servers, ...spares, ...(leader === undefined ? [] : [leader])], 1)
  const id = victim?.identity?.id
  const [asked] = victim === undefined ? [] : site.votersWithout(victim)
  if (victim === undefined || id === undefined || asked === undefined) return notMade
  if (servers.includes(victim) && servers.length < 3) return notMade
  const lacksSpare = servers.includes(victim) && spares.length === 0
  const absent = time.random.unit() < 0.5 ? site.votersWithout(victim).filter((one) => one !== asked) : []
  for (const voter of absent) world.powerOff(voter, 'trial: most voters are off', absentMs)
  world.accessOperator.ban([id], asked, absent.length > 0)
  if (!waitUntil(time, cutOffWithinMs, () => world.accessOperator.banned.has(id))) return notMade
  // A node without a plan cannot verify a ban, and a pending node is told nothing (S19).
  const isPending = ({ id: own = '', core }: Machine): boolean =>
    core?.view().door?.isTurnedAway === true && assignmentOf(newest!.plan.body, own) === undefined
  const others = site.members.filter((one) => one.core?.generation !== -1 && !isPending(one))
  const isCutOff = (): boolean =>
    others.every(
      ({ index, overlay }) =>
        !world.network.linksOf(index).includes(victim.index) &&
        overlay?.peers.some((peer) => peer.id === id) !== true,
    )
  if (!waitUntil(time, world.network.lossLeftMs + cutOffWithinMs, isCutOff))
    return broken(`a banned node still has a link or a route ${cutOffWithinMs / 1_000} s later`)
  if (lacksSpare) return serverIsReinstalled(site, time, victim, id)
  const isOut = (): boolean => {
    const { plan, etcd } = site
    return (
      plan !== undefined &&
      !plan.header.voters.includes(id) &&
      assignmentOf(plan.body, id) === undefined &&
      etcd?.members.every(({ machine }) => machine !== victim.index) === true &&
      site.hasWholeControlPlane
    )
  }
  return waitUntil(time, outWithinMs, isOut)
    ? addressIsUnblocked(site, time, victim, asked)
    : broken(`a banned node has a vote, a role or a place ${outWithinMs / 1_000} s later`)
}

/**
 * L7: no node can replace a banned server. A plan still takes its vote, and the other servers keep serving. When its
 * machine is installed again, the new node takes its place.
 */
function serverIsReinstalled(site: TrialSite, time: TrialTime, victim: Machine, id: NodeId): TrialOutcome {
  const { world, servers } = site
  const others = servers.filter((server) => server !== victim)
  const goesOn = (): boolean =>
    site.plan?.header.voters.includes(id) === false &&
    others.every(({ index }) => world.k3s.observe(index).ready)
  if (!waitUntil(time, outWithinMs, goesOn))
    return broken(`a banned server has a vote, or the others do not serve, ${outWithinMs / 1_000} s later`)
  if (!time.advance(time.now() + time.random.between(0, offMs))) return notMade
  world.reinstall(victim, offMs)
  const isReplaced = (): boolean =>
    site.plan !== undefined && assignmentOf(site.plan.body, id) === undefined && site.hasWholeControlPlane
  return waitUntil(time, offMs + outWithinMs, isReplaced)
    ? { kind: 'well', seen: 'banned server replaced without a spare' }
    : broken(`a banned server is not replaced ${outWithinMs / 1_000} s after a new node came`)
}

/** L7: the operator replaces the secret while one member is off. All come to have it, and then the former one ends. */
export function secretIsReplaced(site: TrialSite, time: TrialTime): TrialOutcome {
  const { world, plan, servers, spares } = site
  const [absent] = time.random.sample([...spares, ...servers], 1)
  const [asked] = absent === undefined ? [] : site.votersWithout(absent)
  if (absent === undefined || asked === undefined || plan === undefined) return notMade
  // A member without a machine would keep the former secret alive.
  if (!plan.body.assignments.every(({ nodeId }) => site.holder(nodeId) !== undefined)) return notMade
  const before = accessOf(plan.body).secret
  world.powerOff(absent, 'trial: a machine is off', undefined)
  world.accessOperator.rotate(asked)
  const isPlanned = (): boolean => site.plan !== undefined && accessOf(site.plan.body).secret !== before
  if (!waitUntil(time, handedOutWithinMs, isPlanned))
    return broken(`no plan names the new secret ${handedOutWithinMs / 1_000} s after it was ordered`)
  if (!time.advance(time.now() + offMs)) return notMade
  world.boot(absent)
  const secret = world.accessOperator.secrets.get(accessOf(site.plan!.body).secret)
  const hasIt = ({ core }: Machine): boolean => core?.view().secrets.join() === secret
  // A node that has left may still run, and must not get it.
  const members = site.members.filter(({ id = '' }) => assignmentOf(plan.body, id) !== undefined)
  if (waitUntil(time, handedOutWithinMs, () => members.every(hasIt)))
    return { kind: 'well', seen: 'new secret everywhere' }
  return broken(
    `a member lacks the new secret, or knows the former one, ${handedOutWithinMs / 1_000} s later`,
  )
}

/** L7: while most voters are off, the operator removes its first key, and then replaces the secret. Both are applied. */
export function requestsFollowEachOther(site: TrialSite, time: TrialTime): TrialOutcome {
  const { world, plan } = site
  const [asked, ...absent] = (plan?.header.voters ?? []).flatMap((voter) => site.holder(voter) ?? [])
  if (plan === undefined || asked === undefined || absent.length === 0) return notMade
  const before = accessOf(plan.body).secret
  // The key that stays signs both: a request dies with the key that signed it.
  const second = world.keys.all[1].id
  world.accessOperator.addKey(asked)
  if (
    !waitUntil(time, handedOutWithinMs, () =>
      accessOf(asked.core?.glance().chain.newest?.plan.body ?? plan.body).operators.includes(second),
    )
  )
    return notMade
  for (const voter of absent) world.powerOff(voter, 'trial: most voters are off', absentMs)
  world.accessOperator.replaceKey(asked, true)
  if (!time.advance(time.now() + cutOffWithinMs)) return notMade
  world.accessOperator.rotate(asked, true)
  const areApplied = (): boolean => {
    const { operators, secret } = accessOf(site.plan!.body)
    return secret !== before && operators.join() === second
  }
  return waitUntil(time, outWithinMs, areApplied)
    ? { kind: 'well', seen: 'both requests applied' }
    : broken(`of two requests about access, one is not applied ${outWithinMs / 1_000} s later`)
}

/** L7: the address of a banned node is blocked until the operator unblocks it. */
function addressIsUnblocked(site: TrialSite, time: TrialTime, victim: Machine, asked: Machine): TrialOutcome {
  const blocks = ({ disk }: Machine): boolean => {
    const barred = disk.document?.values.barred as { readonly addresses: readonly string[] } | undefined
    return barred?.addresses.some((address) => addressOf(victim.index).includes(`/${address}/`)) === true
  }
  if (!blocks(asked)) return broken('the address of a banned node is not blocked')
  const well = { kind: 'well', seen: 'banned node out of the plan' } as const
  // Earlier nodes of this machine had the same address.
  for (const id of accessOf(site.plan!.body).banned) site.world.accessOperator.unblock(id, asked)
  return waitUntil(time, outWithinMs, () => !site.members.some(blocks))
    ? well
    : broken(`an address is still blocked ${outWithinMs / 1_000} s after the operator freed it`)
}

function broken(text: string): TrialOutcome {
  return { kind: 'broken', invariant: 'L7', text }
}
