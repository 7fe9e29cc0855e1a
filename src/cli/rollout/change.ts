import { endedRollout } from '../../agent/api/rollout-order.ts'
import type { RolloutResource } from '../../api/resources.ts'
import type { RolloutSettings } from '../../core/model/rollout.ts'
import { hasTarget } from '../../core/model/rollout.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import type { Invocation } from '../command.ts'
import { requireOperatorKey } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { followRollout } from './follow.ts'
import { askRollout, carriedOut, giveOrder, leftOut, requireCluster } from './order.ts'
import { paceOf } from './pace.ts'
import { rolloutText } from './text.ts'

// What an operator does with a roll-out that was ordered.

export async function showRollout(invocation: Invocation): Promise<ExitCode> {
  if (invocation.flags.isSet('watch')) return followRollout(invocation)
  return print(invocation, await askRollout(invocation))
}

export function pauseRollout(invocation: Invocation): Promise<ExitCode> {
  return change(invocation, () => ({ isPaused: true }))
}

export function resumeRollout(invocation: Invocation): Promise<ExitCode> {
  return change(invocation, (present) => ({
    isPaused: false,
    without: [...present.without, ...leftOut(invocation, present)],
    pace: paceOf(invocation.flags, present.pace),
  }))
}

export function abortRollout(invocation: Invocation): Promise<ExitCode> {
  return change(invocation, endedRollout)
}

/** Changes what was ordered, and prints what is rolled out then. */
async function change(
  invocation: Invocation,
  make: (present: RolloutResource) => Partial<RolloutSettings>,
): Promise<ExitCode> {
  const key = await requireOperatorKey(invocation)
  const present = await askRollout(invocation)
  requireCluster(present)
  if (!hasTarget(present)) throw new MusterError('ERR_ROLLOUT_NONE')
  const order = await giveOrder(invocation, key, present, make(present))
  return print(invocation, await carriedOut(invocation, order))
}

async function print(invocation: Invocation, rollout: RolloutResource): Promise<ExitCode> {
  const format = formatOf(invocation)
  await printResource(invocation.terminal, format, rollout, (view) => rolloutText(rollout, view))
  return 0
}
