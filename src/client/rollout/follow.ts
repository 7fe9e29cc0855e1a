import type { RolloutResource } from '../../api/resources.ts'
import type { RolloutSettings } from '../../core/model/rollout.ts'
import { hasTarget, restartOf } from '../../core/model/rollout.ts'
import { sameData } from '../../core/model/same-data.ts'
import { busyNodeMs, silenceText, targetText } from '../../core/status/rollout-machine.ts'
import { hasCode, MusterError } from '../../errors/index.ts'
import type { Session } from '../session.ts'
import type { RolloutResult, WaitOptions } from '../types.ts'
import { pollPauseMs } from '../poll-pause.ts'
import { belowLevel } from '../site-level.ts'

/** How often the agent is polled while it responds, and while it does not. */
const [pollIntervalMs, retryIntervalMs] = [500, 2_000]

/** An agent that has just started does not see all nodes yet. A node that stays silent for this long is offline. */
const silentNodeMs = 15_000

/**
 * A node that hangs with an image gets three boots of ten minutes each. After that, it will not recover.
 * That includes the node that the client talks to.
 */
const hungNodeMs = 1_800_000

/** A request that the cluster has received. */
export interface SubmittedRollout extends Pick<RolloutSettings, 'image' | 'config' | 'restart'> {
  readonly serial: number
}

/** Throws ERR_SITE_LEVEL if the agent has no such route, which means level 1. */
export async function readRollout(session: Session): Promise<RolloutResource> {
  try {
    return await session.call('GET /v1/rollout')
  } catch (error) {
    throw hasCode(error, 'ERR_USAGE') ? belowLevel(1) : error
  }
}

/** The rollout once a plan has applied a request, or after a few seconds. Throws ERR_ROLLOUT_REPLACED. */
export function awaitApplied(session: Session, submitted: SubmittedRollout): Promise<RolloutResource> {
  const read = async (): Promise<RolloutResource> => {
    const rollout = await readRollout(session)
    refuseReplaced(submitted, rollout)
    return rollout
  }
  return session.pollVoters(read, ({ applied }) => applied >= submitted.serial)
}

/**
 * Throws ERR_ROLLOUT_REPLACED if a concurrent or later request has a different target.
 * @param isRefused whether the node has refused the request, so that no voter will see it
 */
export function refuseReplaced(
  submitted: SubmittedRollout,
  rollout: RolloutResource,
  isRefused = false,
): void {
  const { serial, applied } = rollout
  // Of two accepted requests with one serial, the voters choose one.
  const isDecided = serial > submitted.serial || (isRefused ? serial : applied) >= submitted.serial
  if (!isDecided || sameData(targetOf(submitted), targetOf(rollout))) return
  // An abort of a restart keeps the image that all nodes run.
  const isAborted = sameData(targetOf({ ...submitted, restart: undefined }), targetOf(rollout))
  const detail =
    hasTarget(rollout) && !isAborted ? `the target is now ${targetText(rollout)}` : 'the rollout was aborted'
  throw new MusterError('ERR_ROLLOUT_REPLACED', { detail })
}

function targetOf({ image, config, restart }: SubmittedRollout): readonly (string | undefined)[] {
  return [image?.id, config?.id, restartOf({ image, restart })?.at]
}

/**
 * Polls a rollout until it has ended. Throws ERR_ROLLOUT_REPLACED, ERR_TIMEOUT.
 * @param submitted the request to follow; by default, whatever is being rolled out
 */
export async function followRollout(
  session: Session,
  { timeoutMs = Number.POSITIVE_INFINITY }: WaitOptions,
  submitted?: SubmittedRollout,
): Promise<RolloutResult> {
  const startedAt = performance.now()
  // An agent that has never responded is not rebooting: fail immediately.
  let respondedAt = submitted === undefined ? Number.NEGATIVE_INFINITY : startedAt
  let endedAt: number | undefined
  let tookMs = 0
  const downloading = new Set<string>()
  for (;;) {
    const askedAt = performance.now()
    const rollout = await readRollout(session).catch((error: unknown) => {
      const isRebooting = error instanceof MusterError && hasCode(error, 'ERR_AGENT_UNREACHABLE', 'ERR_SSH')
      if (!isRebooting || performance.now() - respondedAt > hungNodeMs) throw error
      session.emit({ type: 'unreachable', error })
      return undefined
    })
    const now = performance.now()
    if (rollout !== undefined) {
      respondedAt = now
      if (submitted !== undefined) refuseReplaced(submitted, rollout)
      for (const { nodeId, progress } of rollout.items) {
        if (progress === 'getting') downloading.add(nodeId)
        else if (progress !== 'off') downloading.delete(nodeId)
      }
      const end = endOf(rollout, submitted, downloading)
      endedAt = end === undefined ? undefined : (endedAt ?? now)
      if (end !== undefined && now - (endedAt ?? now) >= end.afterMs) return { outcome: end.outcome, rollout }
      const waiting = end !== undefined && waitingText(rollout, end.afterMs)
      session.emit({ type: 'rollout-progress', rollout, ...(waiting && { waiting }) })
    }
    if (now - startedAt >= timeoutMs) {
      const detail = `the rollout continues. ${rollout?.message ?? 'The node is not responding'}`
      throw new MusterError('ERR_TIMEOUT', {
        seconds: Math.round(timeoutMs / 1_000),
        detail: detail.replace(/\.$/, ''),
      })
    }
    // One slow poll alone is a new connection after a reboot.
    const pauseMs = pollPauseMs(pollIntervalMs, Math.min(tookMs, now - askedAt), startedAt + timeoutMs - now)
    tookMs = rollout === undefined ? 0 : now - askedAt
    await session.sleep(rollout === undefined ? retryIntervalMs : pauseMs)
  }
}

/** Empty while the rollout's own message says what it waits for. */
function waitingText({ state, items }: RolloutResource, waitMs: number): string {
  if (state !== 'done' && state !== 'none') return ''
  const silent = items.filter(({ progress }) => progress === 'off').map(({ name }) => name)
  return silenceText(silent, waitMs)
}

/**
 * The outcome if the rollout cannot progress on its own, and how long to wait before that is certain.
 * @param downloading the nodes that were downloading when they were last online
 */
export function endOf(
  { applied, state, reason, items }: RolloutResource,
  submitted: SubmittedRollout | undefined,
  downloading: ReadonlySet<string> = new Set(),
): { readonly outcome: 'done' | 'failed'; readonly afterMs: number } | undefined {
  if (submitted !== undefined && applied < submitted.serial) return undefined
  if (reason === 'NotBack') return { outcome: 'failed', afterMs: hungNodeMs }
  if (state === 'halted' || reason === 'ServerCannot') return { outcome: 'failed', afterMs: 0 }
  if (state !== 'done' && state !== 'none') return undefined
  const off = items.filter(({ progress }) => progress === 'off')
  return {
    outcome: state === 'none' || reason === 'Done' ? 'done' : 'failed',
    afterMs: Math.max(0, ...off.map(({ nodeId }) => (downloading.has(nodeId) ? busyNodeMs : silentNodeMs))),
  }
}
