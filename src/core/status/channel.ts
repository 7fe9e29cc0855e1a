import { accessOf } from '../model/access.ts'
import { shownChannel } from '../model/channel.ts'
import type { MemberRecord, MembershipView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import type { PlanBody } from '../model/plan.ts'
import { rolloutOf, shownRelease, shownSystem } from '../model/rollout.ts'

/** If the registry is down, no more nodes than these try it. */
const pollersMax = 3

/**
 * The nodes that poll the channel: the first online one with a muster image, and the next only while those before it cannot
 * reach the registry. Nodes may disagree for a moment, which costs a request.
 */
export function pollersOf(body: PlanBody, view: MembershipView): readonly MemberRecord[] {
  const { channel, without, serial } = rolloutOf(body)
  if (channel === undefined) return []
  const members = membersById(view)
  const { banned } = accessOf(body)
  // The poller also downloads the image for the others.
  const rank = (record: MemberRecord): number => Number(shownRelease(record, serial)?.state === 'unable')
  const candidates = body.assignments
    .filter(({ nodeId }) => !without.includes(nodeId) && !banned.includes(nodeId))
    .flatMap(({ nodeId }) => members.get(nodeId) ?? [])
    .flatMap(({ liveness, record }) => (liveness === 'alive' && shownSystem(record) ? [record] : []))
    .toSorted((a, b) => rank(a) - rank(b))
    .slice(0, pollersMax)
  const last = candidates.findIndex((record) => shownChannel(record)?.isReached !== false)
  return last < 0 ? candidates : candidates.slice(0, last + 1)
}
