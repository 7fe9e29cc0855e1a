import type { Hash } from '../model/ids.ts'
import type { ShownBackup, ShownTrial } from './shown.ts'
import { answeredMax } from './shown.ts'
import type { Survey, SurveyedNode } from './survey.ts'

// When a backup is due, and which server takes it. Ages are measured on the monotonic clock.

const hourMs = 3_600_000

/** With one server, a backup is the only other copy of etcd. This leaves a minute to seal and copy it. */
const singleServerIntervalMs = 4 * 60_000

/** After its start, an agent waits this long for the other servers to show what they hold. */
const startDelayMs = 30_000

/** How long each server waits for the one before it to begin. */
export const stepInMs = 20_000

/** A server that has been taking a backup for this long is not waited for. */
export const takingMsMax: number = 15 * 60_000

/** A worker that claims a higher serial could make the count overflow. */
const believedSerialMax: number = 2 ** 40

const trialIntervalSeconds: number = 7 * 24 * 3_600
const trialRetrySeconds: number = 6 * 3_600

export type BackupReason = 'request' | 'operators' | 'rollout' | 'first' | 'lost' | 'schedule'

/** What a backup must have been taken with to be current, as in `ShownBackup`. */
export interface WantedBackup {
  readonly operators: string
  /** Undefined: nothing is being rolled out. */
  readonly releases: string | undefined
}

export interface ScheduleInput {
  readonly survey: Survey
  readonly wanted: WantedBackup
  /** Age of the latest backup. */
  readonly ageMs: number
  readonly uptimeMs: number
}

export function backupIntervalMs({ servers }: Pick<Survey, 'servers'>): number {
  return servers.length === 1 ? singleServerIntervalMs : hourMs
}

/** Why a backup is due; undefined if none is. */
export function dueReason({ survey, wanted, ageMs, uptimeMs }: ScheduleInput): BackupReason | undefined {
  const { latest } = survey
  if (openRequests(survey).length > 0) return 'request'
  if (latest !== undefined && latest.operators !== wanted.operators) return 'operators'
  if (wanted.releases !== undefined && latest?.releases !== wanted.releases) return 'rollout'
  if (uptimeMs < startDelayMs) return undefined
  if (latest === undefined) return 'first'
  if (survey.holders.length === 0) return 'lost'
  return ageMs >= backupIntervalMs(survey) ? 'schedule' : undefined
}

/** The requests for a fresh backup that no server has served, and that this one has not tried. */
export function openRequests({ nodes, servers, self }: Survey): readonly string[] {
  const closed = servers.flatMap(({ id, shown: { answer } }) =>
    answer !== undefined && (answer.id !== '' || id === self) ? answer.requests : [],
  )
  return nodes
    .flatMap(({ isAlive, shown: { request } }) => (isAlive && request !== undefined ? [request] : []))
    .filter((request) => !closed.includes(request))
    .slice(0, answeredMax)
}

export type RequestProgress =
  | { readonly kind: 'served'; readonly id: Hash }
  | { readonly kind: 'taking'; readonly server: string }
  | { readonly kind: 'waiting' | 'failed' }

/** How far the servers are with a request for a fresh backup. It has failed once none is left that could try. */
export function requestProgress({ servers }: Survey, request: string): RequestProgress {
  const hasTried = ({ shown }: SurveyedNode): boolean => shown.answer?.requests.includes(request) === true
  const id = servers.find((server) => hasTried(server) && server.shown.answer?.id !== '')?.shown.answer?.id
  if (id !== undefined) return { kind: 'served', id }
  const left = servers.filter((server) => server.canTake && !hasTried(server))
  const taking = left.find(({ shown }) => shown.store?.isTaking === true)
  if (taking !== undefined) return { kind: 'taking', server: taking.name }
  return { kind: left.length === 0 ? 'failed' : 'waiting' }
}

/** Whether this node takes a backup that has been due for `dueForMs`. Servers whose last attempt failed come last. */
export function isOwnTurn({ servers, self }: Survey, dueForMs: number): boolean {
  const hasFailed = ({ shown }: SurveyedNode): number => Number(shown.fault !== undefined)
  const able = servers.filter(({ canTake }) => canTake).toSorted((a, b) => hasFailed(a) - hasFailed(b))
  const rank = able.findIndex(({ id }) => id === self)
  if (rank === -1) return false
  const isAnotherTaking = able.some(({ id, shown }) => id !== self && shown.store?.isTaking === true)
  return dueForMs >= rank * stepInMs + (isAnotherTaking ? takingMsMax : 0)
}

/** The counters of the next backup. A pause counts as one interval at most, so that a wrong clock expires nothing. */
export function nextCounters(survey: Survey, ageMs: number): Pick<ShownBackup, 'serial' | 'elapsedSeconds'> {
  const { latest, nodes } = survey
  // If the servers have lost their files, only the workers know how far the count was.
  const shown = nodes.map((node) => node.shown.latest?.serial ?? 0).filter((one) => one < believedSerialMax)
  const serial = Math.max(latest?.serial ?? 0, ...shown) + 1
  if (latest === undefined) return { serial, elapsedSeconds: 0 }
  const passedSeconds = Math.floor(Math.min(ageMs, backupIntervalMs(survey)) / 1_000)
  return { serial, elapsedSeconds: latest.elapsedSeconds + passedSeconds }
}

/**
 * The age of a backup when this node first hears of it. Clocks may disagree, but it is not older than the one before it.
 * @param clock seconds since 1970
 */
export function ageAtFirstSightMs({ takenAt }: ShownBackup, clock: number, previousAgeMs: number): number {
  return Math.min(Math.max(0, (clock - takenAt) * 1_000), previousAgeMs)
}

/** Whether a server restores the backup that it has just taken on trial. */
export function isTrialDue(
  last: ShownTrial | undefined,
  { reason, elapsedSeconds }: { readonly reason: BackupReason; readonly elapsedSeconds: number },
  uptimeMs: number,
): boolean {
  if (uptimeMs < hourMs) return false
  // The cluster is probably about to change. But frequent requests leave no scheduled backup to try.
  if (reason !== 'schedule')
    return elapsedSeconds - (last?.elapsedSeconds ?? 0) >= trialIntervalSeconds + trialRetrySeconds
  if (last === undefined || last.elapsedSeconds > elapsedSeconds) return true
  return (
    elapsedSeconds - last.elapsedSeconds >= (last.fault === '' ? trialIntervalSeconds : trialRetrySeconds)
  )
}

/** Whether a rollout should wait with its reboots: for a backup from before it, or for a second copy of that backup. */
export function isRolloutWaiting(survey: Survey, { releases }: WantedBackup): boolean {
  const { latest, servers, holders, nodes } = survey
  if (releases === undefined) return false
  if (latest?.releases !== releases)
    return servers.some(({ canTake, shown }) => canTake && shown.fault === undefined)
  return holders.length < 2 && nodes.some((node) => canHold(node) && !holders.includes(node))
}

export function canHold({ isAlive, shown }: SurveyedNode): boolean {
  return isAlive && shown.store?.hasRoom === true
}
