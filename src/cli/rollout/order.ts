import { setTimeout as sleep } from 'node:timers/promises'
import type { KeyFile } from '../../agent/api/operator.ts'
import type { SignedRequestResource, RolloutResource } from '../../api/resources.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { sortedIds } from '../../core/model/ids.ts'
import type { RolloutSettings } from '../../core/model/rollout.ts'
import { hasTarget } from '../../core/model/rollout.ts'
import { sameData } from '../../core/model/same-data.ts'
import { MusterError } from '../../errors/index.ts'
import { ask, requireOperator, socketOf } from '../agent-access.ts'
import { didYouMean, usage } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { orderText } from './text.ts'

/** How long to wait until the voters have carried out an order, and how often the agent is asked. */
const [carriedOutWithinMs, askIntervalMs] = [10_000, 250]

/** An order that was given, and what it brings. */
export interface GivenOrder extends Pick<RolloutSettings, 'image' | 'config'> {
  readonly serial: number
}

/** What is rolled out, as the agent knows it. Throws ERR_SITE_LEVEL if its muster knows no roll-outs. */
export async function askRollout(invocation: Invocation): Promise<RolloutResource> {
  try {
    return await ask<RolloutResource>(invocation, '/v1/rollout')
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'ERR_USAGE')) throw error
    throw new MusterError('ERR_SITE_LEVEL', {}, { cause: error })
  }
}

/** Throws if nobody can order a roll-out in this cluster: ERR_NO_OPERATOR, ERR_NOT_READY. */
export function requireCluster({ operators, generation }: RolloutResource): void {
  const [operatorKey = 'none'] = operators
  requireOperator({ operatorKey })
  if (generation < 0) throw new MusterError('ERR_NOT_READY', { detail: 'There is no cluster yet.' })
}

/**
 * Signs and sends what is to change in a roll-out. Throws ERR_ROLLOUT_REPLACED if another order came first, and what the
 * agent refuses.
 */
export async function giveOrder(
  invocation: Invocation,
  key: KeyFile,
  present: RolloutResource,
  change: Partial<RolloutSettings>,
): Promise<GivenOrder> {
  const { rolloutRequest } = await import('../../agent/api/rollout-order.ts')
  const { callAgent } = await import('../../api/call.ts')
  const { image, config } = { ...present, ...change }
  const order: GivenOrder = { serial: present.serial + 1, image, config }
  const body = await rolloutRequest(key, present, change)
  try {
    // ^C comes before it or after it: nobody has to wonder whether the order was given.
    await callAgent<SignedRequestResource>(socketOf(invocation), 'POST', '/v1/order', body)
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ERR_ORDER_REFUSED')
      refuseReplaced(order, await askRollout(invocation))
    throw error
  }
  return order
}

/** What is rolled out once the voters have carried out an order, or after a moment. Throws ERR_ROLLOUT_REPLACED. */
export async function carriedOut(invocation: Invocation, order: GivenOrder): Promise<RolloutResource> {
  const { signal } = invocation
  const giveUpAt = performance.now() + carriedOutWithinMs
  for (;;) {
    const rollout = await askRollout(invocation)
    refuseReplaced(order, rollout)
    if (rollout.applied >= order.serial || performance.now() >= giveUpAt) return rollout
    await sleep(askIntervalMs, undefined, { signal }).catch(() => undefined)
    if (signal.aborted) return rollout
  }
}

/** Throws ERR_ROLLOUT_REPLACED if another order with another aim came at the same time, or later. */
export function refuseReplaced(order: GivenOrder, rollout: RolloutResource): void {
  const { serial, applied } = rollout
  // Of two orders with one serial, the voters choose.
  const isDecided = serial > order.serial || applied >= order.serial
  if (!isDecided || sameData(aimOf(order), aimOf(rollout))) return
  const detail = hasTarget(rollout) ? `it brings ${orderText(rollout)}` : 'it ended the roll-out'
  throw new MusterError('ERR_ROLLOUT_REPLACED', { detail })
}

function aimOf({
  image,
  config,
}: Pick<RolloutSettings, 'image' | 'config'>): readonly (string | undefined)[] {
  return [image?.id, config?.id]
}

/** Ids of the machines that `--without` names. Throws ERR_USAGE for a name that the cluster does not have. */
export function leftOut({ flags }: Invocation, { items }: RolloutResource): readonly NodeId[] {
  const ids = flags.texts('without').map((wanted) => {
    const found = items.find(({ name, nodeId }) => name === wanted || nodeId === wanted)
    if (found !== undefined) return found.nodeId
    const names = items.map(({ name }) => name)
    throw usage(`the cluster has no machine '${wanted}'${didYouMean(wanted, names)}`)
  })
  return sortedIds(ids)
}
