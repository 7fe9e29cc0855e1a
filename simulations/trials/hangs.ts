import type { HungPart } from '../../src/core/k3s/types.ts'
import { isUntried, sparesIn } from '../../src/core/planner/spares.ts'
import type { Machine } from '../world/machine.ts'
import type { TrialOutcome, TrialTime } from './outcome.ts'
import { notMade, waitUntil } from './outcome.ts'
import type { TrialSite } from './site.ts'

/** L12. */
const repairedWithinMs = 600_000

/** L12: a part of k3s hangs on all nodes at the same moment, until each is restarted. */
export function allHang(site: TrialSite, time: TrialTime, part: HungPart): TrialOutcome {
  const { k3s } = site.world
  const victims = [...site.servers, ...site.spares]
  for (const { index } of victims) k3s.hang(index, part, 'restart')
  const works = ({ index }: Machine): boolean =>
    k3s.observe(index).ready && k3s.observe(index).hung === undefined
  return waitUntil(time, repairedWithinMs, () => victims.every(works) && site.hasWholeControlPlane)
    ? { kind: 'well', seen: 'hung k3s restarted' }
    : broken(
        `${part} still hangs on machines ${victims.flatMap((one) => (works(one) ? [] : one.index)).join()}`,
      )
}

/** L12: no restart helps a server. It is replaced if a worker can take its place, and otherwise keeps its role. */
export function serverStaysHung(site: TrialSite, time: TrialTime, part: HungPart | 'unseen'): TrialOutcome {
  const { plan, servers, spares, world } = site
  const [victim] = time.random.sample(servers, 1)
  if (plan === undefined || victim?.core === undefined) return notMade
  const hasSpare = servers.length >= 3 && spares.length > 0
  const known = sparesIn(victim.core.glance().membership, plan)
  if (hasSpare && !known.some((member) => isUntried(member, plan))) return notMade
  if (part === 'unseen') world.ail(victim, 'k3s unseen')
  else world.k3s.hang(victim.index, part, 'power cut')
  const isDemoted = (): boolean => !site.servers.includes(victim)
  const isReplaced = (): boolean =>
    isDemoted() && site.hasWholeControlPlane && site.servers.length === servers.length
  if (!hasSpare)
    return waitUntil(time, repairedWithinMs, isDemoted)
      ? broken('a server that hangs is demoted without a spare')
      : { kind: 'well', seen: 'hung server kept without a spare' }
  return waitUntil(time, repairedWithinMs, isReplaced)
    ? { kind: 'well', seen: 'hung server replaced' }
    : broken(`a server that hangs (${part}) is not replaced`)
}

function broken(text: string): TrialOutcome {
  return { kind: 'broken', invariant: 'L12', text }
}
