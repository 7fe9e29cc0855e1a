import type { ConditionDraft } from './condition-log.ts'
import { draft } from './condition-log.ts'
import { counted, formatAge, listed, spanText } from './phrases.ts'
import { holdersPossible } from '../backups/placement.ts'
import { backupIntervalMs } from '../backups/schedule.ts'
import type { Survey } from '../backups/survey.ts'

/** How long a backup or a copy may be overdue before the condition turns false. A rebooting server needs this long. */
const graceMs = 10 * 60_000

export interface BackedUpInput {
  readonly survey: Survey
  readonly hasOperator: boolean
  /** Age of the latest backup; without one, how long the cluster has been waiting for it. */
  readonly ageMs: number
  /** For how long there have been too few holders. */
  readonly shortForMs: number
  /** For how long no second node has had it. */
  readonly aloneForMs?: number
  /** Whether an off-site target outlives this machine. Undefined: that is not known yet. */
  readonly hasOffsite?: boolean | undefined
  /** The second at which the backup on an operator's computer was taken, if there is a recent one. */
  readonly fetchedAt?: number | undefined
}

/** Whether fewer nodes hold the latest backup than could, or only one although the cluster has more. */
export function isShortOfHolders(survey: Survey): boolean {
  const alive = survey.nodes.filter(({ isAlive }) => isAlive).length
  return survey.holders.length < Math.max(holdersPossible(survey), Math.min(2, alive))
}

/** The condition `BackedUp`. It never affects whether a node is ready. */
export function backedUp(input: BackedUpInput): ConditionDraft {
  const { survey, hasOperator, ageMs, shortForMs } = input
  if (!hasOperator) {
    const message = 'muster takes no backups, because the cluster has no operator key to encrypt them to.'
    return draft('BackedUp', 'unknown', 'NoOperatorKey', message, 'Use `k3s etcd-snapshot` on a server.')
  }
  if (survey.latest === undefined) {
    // A server does not count these, but they are all that is left if it has lost its disk.
    const workers = survey.nodes.filter(({ isAlive, shown }) => isAlive && shown.latest !== undefined)
    if (workers.length > 0) {
      const message = `No server has a backup, but there is one on ${listed(workers.map(({ name }) => name))}. ${whyNone(survey)}`
      return draft('BackedUp', 'false', 'NoBackup', message, '`muster backup list` shows it.')
    }
    return ageMs < graceMs
      ? draft('BackedUp', 'unknown', 'FirstPending', 'Waiting for the first backup.')
      : draft('BackedUp', 'false', 'NoBackup', `There is no backup. ${whyNone(survey)}`, takeHint)
  }
  const summary = summaryOf(input)
  if (ageMs > backupIntervalMs(survey) + graceMs)
    return draft('BackedUp', 'false', 'BackupOverdue', `${summary} ${whyNone(survey)}`, takeHint)
  if (shortForMs > graceMs) {
    const hint = 'Free up space under /var/lib/rancher on the other nodes.'
    return draft('BackedUp', 'false', 'TooFewCopies', `${summary} More nodes should have a copy.`, hint)
  }
  if (survey.trial !== undefined && survey.trial.fault !== '') {
    const hint =
      'Check a backup with `muster backup FILE` and `muster backup verify`, and read the logs of the servers.'
    return draft('BackedUp', 'false', 'TrialFailed', summary, hint)
  }
  const offsite = survey.holders.find(({ isServer, shown }) => isServer && shown.offsiteFault !== undefined)
  if (offsite === undefined) return unlessOnlyCopy(input, summary)
  const message = `${summary} The off-site copy failed on ${offsite.name}: ${offsite.shown.offsiteFault}.`
  return draft('BackedUp', 'false', 'OffsiteFailed', message, 'Check `muster.backup` in the configuration.')
}

function unlessOnlyCopy(input: BackedUpInput, summary: string): ConditionDraft {
  const { survey, aloneForMs = 0, hasOffsite, fetchedAt } = input
  const isAlone = survey.nodes.length === 1 || aloneForMs > graceMs
  if (!isAlone || hasOffsite !== false) return draft('BackedUp', 'true', 'BackupCurrent', summary)
  if (fetchedAt !== undefined && survey.latest !== undefined) {
    const behindMs = Math.max(0, survey.latest.takenAt - fetchedAt) * 1_000 + input.ageMs
    const age = behindMs < 60_000 ? 'less than a minute' : roughly(behindMs)
    return draft(
      'BackedUp',
      'true',
      'BackupCurrent',
      `${summary} The copy on an operator's computer is ${age} old.`,
    )
  }
  return draft(
    'BackedUp',
    'false',
    'OnlyCopy',
    `The only copy of the cluster's backup is on one machine. ${summary}`,
    onlyCopyHint,
  )
}

/** Also for volumes, so that `muster why` prints it once. */
export const onlyCopyHint: string =
  'Run `muster backup create site.age` on your computer, at least once a week. Or add a node, or an off-site target on another machine in `muster.backup`.'

const takeHint = 'Run `muster backup FILE` on a server to see why it cannot take one.'

function summaryOf({ survey, ageMs }: BackedUpInput): string {
  const { holders, servers } = survey
  // Whole minutes, so that the status does not change every second.
  const age = ageMs < 60_000 ? 'less than a minute' : roughly(ageMs)
  const place =
    holders.length === 0
      ? 'no reachable node has it'
      : `${counted(holders.length, 'node')} ${holders.length === 1 ? 'has' : 'have'} it (${listed(holders.map(({ name }) => name))})`
  const loss = servers.length === 1 ? ` ${lossText(survey, age)}` : ''
  return `The latest backup is ${age} old; ${place}.${loss}${trialText(survey)}`
}

function lossText({ nodes, servers, latest }: Survey, age: string): string {
  const copies = nodes.flatMap(({ isServer, isAlive, shown }) =>
    !isServer && isAlive && shown.latest !== undefined && shown.latest.epoch === latest?.epoch
      ? [shown.latest]
      : [],
  )
  const subject = `If ${servers[0]?.name} is lost`
  if (copies.length === 0) return `${subject}, no other node has a backup to recover from.`
  const behindSeconds = (latest?.elapsedSeconds ?? 0) - Math.max(...copies.map((copy) => copy.elapsedSeconds))
  const more = behindSeconds >= 60 ? `, plus ${roughly(behindSeconds * 1_000)} that are not copied yet` : ''
  return `${subject}, a recovery loses ${age} of changes${more}.`
}

function trialText({ trial, latest }: Survey): string {
  if (trial === undefined) return ' No trial restore has run yet.'
  if (trial.fault !== '') return ` The last trial restore failed: ${trial.fault}.`
  const beforeMs = ((latest?.elapsedSeconds ?? 0) - trial.elapsedSeconds) * 1_000
  return ` The last trial restore passed ${beforeMs < 3_600_000 ? 'within the last hour' : `about ${roughly(beforeMs)} ago`}.`
}

function roughly(ms: number): string {
  const minutesMs = Math.floor(ms / 60_000) * 60_000
  return ms < 3_600_000 ? spanText(minutesMs) : formatAge(minutesMs)
}

/** Why no server is taking a backup, as a sentence. */
export function whyNone({ servers }: Survey): string {
  const failed = servers.find(({ isAlive, shown }) => isAlive && shown.fault !== undefined)
  if (failed !== undefined) return `The last attempt failed on ${failed.name}: ${failed.shown.fault}.`
  if (servers.some(({ canTake }) => canTake)) return 'No server has finished one yet.'
  return 'No server is ready.'
}
