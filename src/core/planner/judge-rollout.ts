import { asRequested, isOfChannel, mayAdvance } from '../model/channel.ts'
import type { Crypto } from '../model/crypto.ts'
import { levelOf } from '../model/level.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { changeOf } from '../model/plan.ts'
import { hasTarget, rolloutOf } from '../model/rollout.ts'
import { sameData } from '../model/same-data.ts'
import { statementsOf } from './evidence.ts'
import type { Violation } from './judge-rule.ts'
import { violation } from './judge-rule.ts'
import { changedRollout, serversWithLease, votersAtOnce } from './rollout.ts'

/**
 * Checks a rollout: it changes only by signed request, for a newer image of its channel, or when a node returns its
 * lease; one server holds a lease at a time, and no lease is granted after a failure.
 */
export function judgeRollout(
  parent: ClusterPlan | undefined,
  plan: ClusterPlan,
  crypto: Crypto,
): Violation | undefined {
  const { header, body } = plan
  // `judgeShape` refuses these forms at level 1.
  if (levelOf(header) === 1) return undefined
  if (body.rollout === undefined) return violation('RolloutMissing', 'the plan has no rollout settings')
  if (parent === undefined)
    return body.rollout === null
      ? undefined
      : violation('RolloutEarly', 'the initial plan cannot contain a rollout')
  const before = rolloutOf(parent.body)
  const after = rolloutOf(body)
  const requests = statementsOf(body.evidence, 'rollout', header)
  const [request] = requests
  if (requests.length > 1) return violation('RolloutOrders', 'the plan applies more than one rollout request')
  if (request !== undefined && request.statement.serial <= before.serial)
    return violation('SerialUsed', 'the rollout request is outdated')
  const releases = statementsOf(body.evidence, 'release', header)
  const [release] = releases
  if (release !== undefined && requests.length + releases.length > 1)
    return violation('RolloutOrders', 'the plan applies more than one change of the image')
  if (release !== undefined && !mayAdvance(before, release.statement, crypto)) return notOfChannel
  const given = after.turns.filter(({ number }) => number === header.generation).map(({ nodeId }) => nodeId)
  const wanted = changedRollout(before, {
    request,
    release,
    over: statementsOf(body.evidence, 'turn-over', header),
    given,
    assignments: body.assignments,
    generation: header.generation,
  })
  if (!sameData(after, wanted))
    return violation(
      'RolloutChanged',
      'the rollout changed without a signed request or a report from the rebooting node',
    )
  return judgeLeases(parent, plan, given)
}

const notOfChannel = violation(
  'RolloutChanged',
  'its image is not a newer one of a channel that the operator signed',
)

/** Checks an image from a channel without the plan's parent. The provenance proves the channel itself. */
export function judgeFollowed({ body }: ClusterPlan, crypto: Crypto): Violation | undefined {
  const rollout = rolloutOf(body)
  const { followed, image, serial } = rollout
  if (followed === undefined) return undefined
  const isProven =
    image !== null &&
    serial > followed.request.serial &&
    isOfChannel(asRequested(rollout), { image, signature: followed.signature }, crypto)
  return isProven ? undefined : notOfChannel
}

function judgeLeases(
  parent: ClusterPlan,
  { header, body }: ClusterPlan,
  given: readonly string[],
): Violation | undefined {
  const { turns: leases, isPaused, failures, without, ...settings } = rolloutOf(body)
  const added = changeOf(header)
  if (
    added?.kind === 'add' &&
    !sameData(added, changeOf(parent.header)) &&
    leases.some(({ nodeId }) => nodeId === added.node)
  )
    return violation('TurnOfNewServer', 'a node that is about to reboot cannot become a server')
  if (given.length === 0) return undefined
  if (header.phase !== 'active')
    return violation('TurnPhase', 'no node may reboot before the cluster is active')
  if (isPaused || failures.length > 0 || !hasTarget({ ...settings, isPaused, without }))
    return violation('TurnHalted', 'no node may reboot while the rollout is paused or halted')
  if (leases.length !== new Set(leases.map(({ nodeId }) => nodeId)).size)
    return violation('TurnTwice', 'a node has two reboot leases')
  const servers = serversWithLease(leases, body.assignments)
  if (servers.length > 1 && servers.some((id) => given.includes(id)))
    return violation('TurnOfServers', 'only one server may reboot at a time')
  const voters = header.voters.filter((id) => leases.some(({ nodeId }) => nodeId === id))
  if (voters.length > votersAtOnce(header) && voters.some((id) => given.includes(id)))
    return violation('TurnOfVoters', 'a majority of the voters must stay up')
  return undefined
}
