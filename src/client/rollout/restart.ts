import type { RolloutResource } from '../../api/resources.ts'
import { sortedIds } from '../../core/model/ids.ts'
import { restartOf, rolloutOf } from '../../core/model/rollout.ts'
import { sameData } from '../../core/model/same-data.ts'
import { targetText } from '../../core/status/rollout-machine.ts'
import { MusterError, usage } from '../../errors/index.ts'
import type { Session } from '../session.ts'
import type { RestartOptions, RolloutResult } from '../types.ts'
import { idsOf, readClusterRollout, submitRollout } from './requests.ts'
import { outcomeOf } from './start.ts'

/** After any request, nodes need a moment to report again that they are up to date. */
const reportWithinMs = 10_000

/** Throws ERR_ROLLOUT_UNFINISHED, ERR_USAGE. */
export async function restartNodes(session: Session, options: RestartOptions): Promise<RolloutResult> {
  const key = await session.key()
  const current = await session.poll(
    () => readClusterRollout(session),
    (now) =>
      now.serial === now.applied &&
      (now.state === 'none' || now.items.every(({ progress }) => progress !== 'silent')),
    reportWithinMs,
  )
  const { serial, applied, state, isPaused, image, channel } = current
  const nodes = nodesOf(session, current, options)
  const { strategy } = options
  if (serial > applied || isPaused || (state !== 'none' && state !== 'done')) {
    const isRepeated =
      sameData(restartOf(current)?.nodes, nodes) && sameData({ ...current.pace, ...strategy }, current.pace)
    if (isRepeated && (serial > applied || state !== 'done')) return outcomeOf(session, current, options)
    throw new MusterError('ERR_ROLLOUT_UNFINISHED', {
      target: targetText(current) || 'new images',
      state: state === 'halted' ? state : isPaused ? 'paused' : 'unfinished',
    })
  }
  const restart = { at: new Date().toISOString(), imageId: image?.id ?? '', nodes }
  // The strategy also protects an offline node that has yet to get the last release.
  const isShared =
    channel !== undefined ||
    ((image ?? current.config) !== null && current.items.some(({ progress }) => progress === 'off'))
  const pace = { ...(isShared ? current : rolloutOf({})).pace, ...strategy }
  if (isShared && !sameData(pace, current.pace))
    session.warn('rollout-joined', 'upgrades use this strategy too, until `muster rollout resume` changes it')
  return outcomeOf(session, await submitRollout(session, key, current, { restart, pace }), options)
}

/** A node that an earlier request has excluded would reboot into the release that it must not get. */
function nodesOf(
  session: Session,
  current: RolloutResource,
  { nodes, without }: RestartOptions,
): readonly string[] {
  const [named, skipped] = [nodes && idsOf(current, nodes), idsOf(current, without)]
  const wanted = current.items.filter(
    ({ nodeId }) => (named?.includes(nodeId) ?? true) && !skipped.includes(nodeId),
  )
  for (const { name } of wanted.filter(({ nodeId }) => current.without.includes(nodeId)))
    session.warn(
      'node-stays-excluded',
      `${name} is excluded from rollouts, and does not reboot. \`muster rollout resume --include ${name}\` ends that`,
    )
  const left = wanted.filter(({ nodeId }) => !current.without.includes(nodeId))
  // An offline node may not have shown its image.
  if (left.every(({ system, version }) => system === null && version !== ''))
    throw usage('that leaves no node to reboot: a restart applies to nodes that run a muster image')
  return sortedIds(left.map(({ nodeId }) => nodeId))
}
