import { levelOf } from '../model/level.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { changeOf } from '../model/plan.ts'
import { hasTarget, rolloutOf } from '../model/rollout.ts'
import { sameData } from '../model/same-data.ts'
import { statementsOf } from './evidence.ts'
import type { Violation } from './judge-rule.ts'
import { violation } from './judge-rule.ts'
import { changedRollout, serversWithTurn, votersAtOnce } from './rollout.ts'

/**
 * Judges a roll-out: it changes only by order of the operator and by the word of machines whose turn is over, one server
 * has a turn at a time, and nobody gets one after a failure.
 */
export function judgeRollout(parent: ClusterPlan | undefined, plan: ClusterPlan): Violation | undefined {
  const { header, body } = plan
  // `judgeShape` refuses these forms at level 1.
  if (levelOf(header) === 1) return undefined
  if (body.rollout === undefined)
    return violation('RolloutMissing', 'the plan does not say what is rolled out')
  if (parent === undefined)
    return body.rollout === null ? undefined : violation('RolloutEarly', 'a charter rolls nothing out')
  const before = rolloutOf(parent.body)
  const after = rolloutOf(body)
  const orders = statementsOf(body.evidence, 'rollout', header)
  const [order] = orders
  if (orders.length > 1) return violation('RolloutOrders', 'a plan carries out one order about a roll-out')
  if (order !== undefined && order.statement.serial <= before.serial)
    return violation('SerialUsed', 'the order about the roll-out is an old one')
  const given = after.turns.filter(({ number }) => number === header.generation).map(({ nodeId }) => nodeId)
  const wanted = changedRollout(before, {
    order,
    over: statementsOf(body.evidence, 'turn-over', header),
    given,
    assignments: body.assignments,
    generation: header.generation,
  })
  if (!sameData(after, wanted))
    return violation(
      'RolloutChanged',
      'the roll-out changes only by order, and turns end by the word of their machines',
    )
  return judgeTurns(parent, plan, given)
}

function judgeTurns(
  parent: ClusterPlan,
  { header, body }: ClusterPlan,
  given: readonly string[],
): Violation | undefined {
  const { turns, isPaused, failures, without, ...settings } = rolloutOf(body)
  const added = changeOf(header)
  if (
    added?.kind === 'add' &&
    !sameData(added, changeOf(parent.header)) &&
    turns.some(({ nodeId }) => nodeId === added.node)
  )
    return violation('TurnOfNewServer', 'a machine that may restart at any moment does not become a server')
  if (given.length === 0) return undefined
  if (header.phase !== 'active') return violation('TurnPhase', 'nobody restarts before the cluster is active')
  if (isPaused || failures.length > 0 || !hasTarget({ ...settings, isPaused, without }))
    return violation('TurnHalted', 'nobody gets a turn while the roll-out is halted')
  if (turns.length !== new Set(turns.map(({ nodeId }) => nodeId)).size)
    return violation('TurnTwice', 'a machine has two turns')
  const servers = serversWithTurn(turns, body.assignments)
  if (servers.length > 1 && servers.some((id) => given.includes(id)))
    return violation('TurnOfServers', 'one server restarts at a time')
  const voters = header.voters.filter((id) => turns.some(({ nodeId }) => nodeId === id))
  if (voters.length > votersAtOnce(header) && voters.some((id) => given.includes(id)))
    return violation('TurnOfVoters', 'a majority of the voters stays')
  return undefined
}
