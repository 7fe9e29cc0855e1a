import { runsApi } from '../world/k3s-parts.ts'
import type { Machine } from '../world/machine.ts'
import { unlikenessOf } from '../world/wishes.ts'
import type { TrialOutcome, TrialTime } from './outcome.ts'
import { notMade, waitUntil } from './outcome.ts'
import type { TrialSite } from './site.ts'

/** k3s takes up to 10 s to start, and the server may have been replaced meanwhile. */
const backWithinMs = 300_000

/**
 * L3: each server of a control plane with a witness dies in turn, for longer than `dead_after`, and comes back. Another
 * one answers with an API and a quorum all the while.
 */
export function eachServerDies(site: TrialSite, time: TrialTime): TrialOutcome {
  const { world, servers, plan } = site
  const hasWitness = servers.some(({ index }) => unlikenessOf(world.plan, index)?.witness === true)
  if (plan === undefined || servers.length < 3 || !hasWitness) return notMade
  const hasApi = ({ index }: Machine): boolean =>
    runsApi(world.k3s.placeOf(index)) && world.k3s.openCluster(index) !== undefined
  for (const victim of time.random.sample(servers, servers.length)) {
    world.powerOff(victim, 'trial: a server dies beside a witness', undefined)
    if (waitUntil(time, 2 * plan.body.spec.timers.deadAfterMs, () => !world.machines.some(hasApi)))
      return { kind: 'broken', invariant: 'L3', text: 'no API answers after the loss of one server' }
    world.boot(victim)
    if (waitUntil(time, backWithinMs, () => site.isWhole && site.servers.length === servers.length)) continue
    const text = `the control plane is not whole ${backWithinMs / 1_000} s after its lost server came back`
    return { kind: 'broken', invariant: 'L3', text }
  }
  return { kind: 'well', seen: 'API outlived each server beside a witness' }
}
