import type { NodeId } from '../model/ids.ts'
import { membersById } from '../model/member.ts'
import type { Rollout } from '../model/rollout.ts'
import { isRunning, shownCheck, shownRelease, shownSystem } from '../model/rollout.ts'
import type { PlannedMember } from './context.ts'
import { isPresent } from './context.ts'
import { serversOf } from './evidence.ts'
import type { ScheduleInput } from './schedule.ts'
import { scheduleOf } from './schedule.ts'

// A server applies its configuration to the whole cluster, so a worker gets the current one before it is promoted.

/** Whether a node shows that it does not run the rollout's configuration. */
export function isOutdated(member: PlannedMember | undefined, { config, serial }: Rollout): boolean {
  if (config === null || member === undefined) return false
  const system = shownSystem(member.record)
  const state = shownRelease(member.record, serial)?.state
  if (state === 'done' || state === 'foreign' || isRunning(system, 'config', config)) return false
  return system !== undefined || state !== undefined
}

/**
 * The outdated workers that the rollout is going to reboot unattended, at the latest in the next maintenance window.
 * Waiting for any other one could last forever: the rollout may itself be waiting for a new server. Such a worker is
 * promoted and withholds its manifests.
 */
export function awaitingConfig(workers: readonly NodeId[], input: ScheduleInput): readonly NodeId[] {
  const { rollout, view } = input
  const members = membersById(view)
  const outdated = workers.filter((id) => isOutdated(members.get(id), rollout))
  if (outdated.length === 0 || !reachesWorkers(input)) return []
  return outdated.filter((id) => !rollout.without.includes(id) && isProgressing(members.get(id), rollout))
}

/** A download that fails shows the error in place of a percentage. */
function isProgressing(member: PlannedMember | undefined, { serial }: Rollout): boolean {
  const { state = 'getting', detail = '' } = (member && shownRelease(member.record, serial)) ?? {}
  return state === 'ready' || (state === 'getting' && /^(\d+ %)?$/.test(detail))
}

function reachesWorkers(input: ScheduleInput): boolean {
  const { rollout, view, assignments, isChanging } = input
  const members = membersById(view)
  const pace = { ...rollout.pace, window: null, check: '' }
  const { wait, lacking } = scheduleOf({ ...input, rollout: { ...rollout, pace } })
  // After every request, a server needs a moment to report again that it is done.
  const isAboutToReport = (member: PlannedMember | undefined): boolean =>
    isPresent(member) &&
    shownRelease(member.record, rollout.serial) === undefined &&
    !isOutdated(member, rollout)
  return (
    !isChanging &&
    (wait === undefined || wait.code === 'leases' || wait.code === 'getting') &&
    view.members.every(({ record }) => shownCheck(record, rollout.since)?.passed !== false) &&
    serversOf(assignments).every(
      ({ nodeId }) => !lacking.includes(nodeId) || isAboutToReport(members.get(nodeId)),
    )
  )
}
