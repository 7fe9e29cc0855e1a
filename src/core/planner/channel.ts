import { isMovedBack, shownChannel } from '../model/channel.ts'
import type { NodeId } from '../model/ids.ts'
import { membersById } from '../model/member.ts'
import type { PlanBody } from '../model/plan.ts'
import { rolloutOf, shownRelease, shownSystem } from '../model/rollout.ts'
import type { PlannedMember, PlannedView } from './context.ts'

type Following = Pick<PlanBody, 'assignments' | 'rollout' | 'access'>

/** If the registry is down, no more nodes than these try it. */
const pollersMax = 3

/**
 * The nodes that poll the channel: the first online one with a muster image, and the next only while those before it cannot
 * reach the registry. Nodes may disagree for a moment, which costs a request.
 */
export function pollersOf(body: Following, view: PlannedView): readonly PlannedMember['record'][] {
  const { channel, without, serial } = rolloutOf(body)
  if (channel === undefined) return []
  const members = membersById(view)
  const banned = body.access?.banned ?? []
  // The poller also downloads the image for the others.
  const rank = (record: PlannedMember['record']): number =>
    Number(shownRelease(record, serial)?.state === 'unable')
  const candidates = body.assignments
    .filter(({ nodeId }) => !without.includes(nodeId) && !banned.includes(nodeId))
    .flatMap(({ nodeId }) => members.get(nodeId) ?? [])
    .flatMap(({ liveness, record }) => (liveness === 'alive' && shownSystem(record) ? [record] : []))
    .toSorted((a, b) => rank(a) - rank(b))
    .slice(0, pollersMax)
  const last = candidates.findIndex((record) => shownChannel(record)?.isReached !== false)
  return last < 0 ? candidates : candidates.slice(0, last + 1)
}

/** Why no node may reboot into the image of a channel. */
export type ChannelWait =
  /** The tag has moved back to this older version. */
  | { readonly code: 'withdrawn'; readonly version: string }
  /** The poller has just started or taken over, so the tag may have moved back. */
  | { readonly code: 'poll'; readonly by: NodeId }

/** What these nodes wait for. A registry that cannot be reached stops no rollout, and an older image is never rolled out. */
export function channelWait(
  body: Following,
  view: PlannedView,
  next: readonly NodeId[],
): ChannelWait | undefined {
  const rollout = rolloutOf(body)
  // Each node asks the Rollout object itself before it reboots.
  if (rollout.channel?.isDelegated === true) return undefined
  const pollers = pollersOf(body, view)
  const isUpgraded = (id: NodeId): boolean => {
    const member = membersById(view).get(id)
    const system = member && shownSystem(member.record)
    return system !== undefined && rollout.image !== null && system.version !== rollout.image.version
  }
  if (pollers.length === 0 || !next.some(isUpgraded)) return undefined
  // Only the last one may have reached the registry.
  for (const poller of pollers.toReversed()) {
    const shown = shownChannel(poller)
    if (shown === undefined) return { code: 'poll', by: poller.nodeId }
    const version = shown.movedBackTo
    if (version !== undefined && isMovedBack(rollout, version)) return { code: 'withdrawn', version }
    if (shown.isReached) break
  }
  return undefined
}
