import { assignmentOf } from '../../src/core/model/plan.ts'
import type { TrialOutcome, TrialTime } from './outcome.ts'
import { notMade, waitUntil } from './outcome.ts'
import type { TrialSite } from './site.ts'

/** L3: the time beyond `dead_after`. A server is replaced before it is out of the plan. */
const outWithinMs = 300_000
/** How long a machine may take to answer a request to leave. */
const answerMs = 5_000
/** So long the machines are without power that have an order to remove another one. */
const outageMs = 4_000
/** Between the answer of a leaver and its next start. */
const offMs = 5_000
/** A machine is installed again within this time. */
const reinstallMs = 90_000

/** L3: a machine says goodbye and loses its power before others have heard it. Its goodbye is still carried out. */
export function machineLeaves(site: TrialSite, time: TrialTime): TrialOutcome {
  const { world, servers, spares } = site
  const [leaver] = time.random.sample([...servers, ...spares], 1)
  const id = leaver?.identity?.id
  if (leaver === undefined || id === undefined) return notMade
  leaver.setTrap({ effect: 'answer', after: true, downMs: offMs, count: 1 })
  world.operator.askToLeave(leaver)
  const isAllowed = (): boolean => world.operator.leaving.has(leaver.index)
  if (!waitUntil(time, answerMs, isAllowed)) return notMade
  return (
    waitForRetirement(site, time, id, 'a machine that said goodbye', servers.length) ??
    seen('leaver out of the plan')
  )
}

/** L3: two servers say goodbye at once. Both are replaced, and etcd never comes down to one member. */
export function serversLeave(site: TrialSite, time: TrialTime): TrialOutcome {
  const { world, servers, spares } = site
  if (servers.length < 3 || spares.length < 2) return notMade
  const leavers = time.random.sample(servers, 2)
  const ids = leavers.map(({ identity }) => identity?.id ?? '')
  for (const leaver of leavers) world.operator.askToLeave(leaver)
  const areAllowed = (): boolean => leavers.every(({ index }) => world.operator.leaving.has(index))
  if (!waitUntil(time, answerMs, areAllowed)) return notMade
  let fewest = servers.length
  const areOut = (): boolean => {
    fewest = Math.min(fewest, site.etcd?.members.filter(({ learner }) => !learner).length ?? 0)
    return ids.every((id) => site.plan !== undefined && assignmentOf(site.plan.body, id) === undefined)
  }
  const withinMs = (site.plan?.body.spec.timers.deadAfterMs ?? 0) + 2 * outWithinMs
  const isDone = waitUntil(time, withinMs, areOut)
  if (isDone && fewest > 1) return seen('two leavers replaced')
  const text = isDone
    ? 'etcd came down to one member while two servers left'
    : `two servers that said goodbye are in the plan ${withinMs / 1_000} s later`
  return { kind: 'broken', invariant: 'L3', text }
}

/**
 * L3: a machine dies for good, and the operator orders its removal. A server is replaced as well: without a
 * spare, by its own machine when that is installed again. In half of the trials
 * all others lose their power before they can attest the death: they have no record of the dead one any more.
 */
export function machineIsRemoved(site: TrialSite, time: TrialTime, who: 'worker' | 'server'): TrialOutcome {
  const { world, servers, spares } = site
  if (who === 'server' && servers.length < 3) return notMade
  const lacksSpare = spares.length === 0
  const [victim] = time.random.sample(who === 'server' ? servers : spares, 1)
  const id = victim?.identity?.id
  const [asked] = victim === undefined ? [] : site.votersWithout(victim)
  if (victim === undefined || id === undefined || asked === undefined) return notMade
  world.powerOff(victim, `trial: a ${who} dies`, undefined)
  world.operator.orderRemoval(asked, id)
  if (lacksSpare) world.reinstall(victim, time.random.between(offMs, reinstallMs))
  if (time.random.unit() < 0.5) {
    const cutAt = time.random.between(outageMs, site.plan?.body.spec.timers.deadAfterMs ?? 0)
    world.timeline.after(cutAt, () => {
      for (const machine of site.machines)
        if (machine.isOn) world.powerOff(machine, 'trial: the others lose their power', outageMs)
    })
  }
  let named = Number.POSITIVE_INFINITY
  // If a newer record of the dead machine turns up, the order is void, and a person gives it again.
  const look = (): void => {
    const { statements = [], membership } = asked.core?.view() ?? {}
    const held = statements.flatMap(({ statement }) =>
      statement.kind === 'remove' ? statement.incarnation : [],
    )
    named = held[0] ?? named
    const record = membership?.members.find((member) => member.record.nodeId === id)?.record
    if ((record?.incarnation ?? 0) > named) world.operator.orderRemoval(asked, id)
  }
  return (
    waitForRetirement(site, time, id, `a dead ${who} that was ordered away`, servers.length, look) ??
    seen(lacksSpare ? 'dead server removed without a spare' : `dead ${who} removed`)
  )
}

function seen(name: Extract<TrialOutcome, { kind: 'well' }>['seen']): TrialOutcome {
  return { kind: 'well', seen: name }
}

/**
 * Waits until the newest plan no longer has this node, and as many servers as before are there. Returns undefined then,
 * else the broken promise.
 * @param look called again and again meanwhile
 */
function waitForRetirement(
  site: TrialSite,
  time: TrialTime,
  id: string,
  who: string,
  servers: number,
  look: () => void = () => undefined,
): TrialOutcome | undefined {
  const withinMs = (site.plan?.body.spec.timers.deadAfterMs ?? 0) + outWithinMs
  const isOut = (): boolean => site.plan !== undefined && assignmentOf(site.plan.body, id) === undefined
  const isOver = (): boolean => {
    look()
    return isOut() && site.hasWholeControlPlane && site.servers.length === servers
  }
  if (waitUntil(time, withinMs, isOver)) return undefined
  const what = isOut() ? 'is out of the plan, but not replaced,' : 'has its place in the plan'
  return { kind: 'broken', invariant: 'L3', text: `${who} ${what} ${withinMs / 1_000} s later` }
}
