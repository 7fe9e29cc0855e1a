import type { BackupFiles, StoredBackup } from '../../../components/backups.ts'
import { offsiteIntervalMs } from '../../../config/schema/backup.ts'
import type { RetentionContext } from '../../../core/backups/retention.ts'
import type { BackupReason, ScheduleInput } from '../../../core/backups/schedule.ts'
import {
  dueReason,
  isOwnTurn,
  isTrialDue,
  nextCounters,
  openRequests,
} from '../../../core/backups/schedule.ts'
import type { ShownBackups } from '../../../core/backups/shown.ts'
import { faultText } from '../../../core/backups/shown.ts'
import type { JsonCache } from '../../../system/json-cache.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { Holdings } from './holdings.ts'
import { Job } from './job.ts'
import type { Sealer } from './sealer.ts'
import { causeOf, failed } from './sealer.ts'
import type { Trials } from './trials.ts'

/** What the controller knows of an active cluster. */
export interface Situation extends ScheduleInput {
  readonly context: RetentionContext
}

export interface TakerInit extends Uses<'logger' | 'now' | 'signal'> {
  readonly sealer: Pick<Sealer, 'take'>
  readonly holdings: Holdings
  readonly trials: Pick<Trials, 'run'>
  readonly files: Pick<BackupFiles, 'store' | 'copyOffsite'>
  /** The backup whose off-site copy has failed. A restart must not pass for a cure. */
  readonly offsiteRetry?: JsonCache<{ readonly id?: string; readonly fault?: string }>
  /** Of the scheduled backups, only one in this time goes off-site. */
  readonly offsiteMs?: number | undefined
  /** Undefined unless the cluster is active. */
  readonly situation: () => Situation | undefined
}

/** The backup that is due one interval after a copy may come slightly early. */
const offsiteSlackMs: number = 5 * 60_000

/** Any node can request backups. This keeps one that misbehaves from loading etcd without a break. */
const requestPauseMs = 5_000

/** A failure is shown while a backup is due, and at least this long: a node that asked for one reads it. */
const faultShownMs = 60_000

const reasonTexts: Readonly<Record<BackupReason, string>> = {
  request: 'on request',
  operators: 'for the new operator keys',
  rollout: 'before the rollout',
  first: 'as the first of this epoch',
  lost: 'because no live node has the latest one',
  schedule: 'on schedule',
}

/** A server's part: takes backups when it is its turn, copies them off-site, and restores one on trial. */
export class Taker {
  readonly #init: TakerInit
  readonly #taking: Job
  readonly #offsite: Job
  readonly #trial: Job
  #dueSince: number | undefined
  #endedAt = Number.NEGATIVE_INFINITY
  #shown: Pick<ShownBackups, 'answer' | 'fault' | 'offsiteFault'> = {}
  #toCopy: StoredBackup | undefined
  #offsiteAt = Number.NEGATIVE_INFINITY

  constructor(init: TakerInit) {
    const { now, logger, signal } = init
    const job = (reason: string, what: string, retryMs: number): Job =>
      new Job({
        now,
        retryMs,
        onError: (error) => signal.aborted || logger.warn({ reason }, `${what}: ${causeOf(error)}`),
      })
    this.#init = init
    this.#taking = job('BackupFailed', 'cannot take a backup', 15_000)
    this.#offsite = job('OffsiteFailed', 'cannot copy the backup off-site', 60_000)
    this.#trial = job('TrialFailed', 'cannot record the trial restore', 0)
  }

  get isTaking(): boolean {
    return this.#taking.isBusy
  }

  get shown(): Pick<ShownBackups, 'answer' | 'fault' | 'offsiteFault'> {
    return this.#shown
  }

  async load(): Promise<void> {
    const { files, offsiteRetry } = this.#init
    const { id, fault } = (await offsiteRetry?.load()) ?? {}
    this.#toCopy = files.store.all.find((backup) => backup.id === id)
    if (this.#toCopy !== undefined) this.#show({ offsiteFault: fault })
  }

  /** Resolves when the work under way has ended. */
  async settled(): Promise<void> {
    for (const job of [this.#taking, this.#offsite, this.#trial]) await job.settled
  }

  /** Starts what is due. */
  tick(situation: Situation): void {
    const now = this.#init.now()
    const reason = dueReason(situation)
    this.#dueSince = reason === undefined ? undefined : (this.#dueSince ?? now)
    const isFaultOver = reason === undefined && now - this.#endedAt >= faultShownMs
    if (isFaultOver && this.#shown.fault !== undefined) this.#show({ fault: undefined })
    if (this.#toCopy !== undefined) this.#offsite.offer(() => this.#copyOffsite(situation.context))
    if (reason === undefined || this.isTaking || !isOwnTurn(situation.survey, now - this.#dueSince!)) return
    if (reason !== 'request') this.#taking.offer(() => this.#take(reason))
    else if (now - this.#endedAt >= requestPauseMs) this.take().catch(() => undefined)
  }

  /** Takes a backup now, after any that is under way. */
  take(): Promise<StoredBackup> {
    return this.#taking.run(() => this.#take('request'))
  }

  async #take(reason: BackupReason): Promise<StoredBackup> {
    const situation = this.#init.situation()
    if (situation === undefined) throw failed('the cluster is not active yet')
    const requests = openRequests(situation.survey)
    const answerWith = (id: string): Pick<ShownBackups, 'answer'> =>
      requests.length === 0 ? {} : { answer: { id, requests } }
    try {
      const backup = await this.#seal(situation, reason)
      this.#dueSince = undefined
      this.#show({ ...answerWith(backup.id), fault: undefined })
      return backup
    } catch (error) {
      this.#show({ ...answerWith(''), fault: faultText(causeOf(error)) })
      throw error
    } finally {
      this.#endedAt = this.#init.now()
    }
  }

  async #seal({ survey, ageMs, uptimeMs, context }: Situation, reason: BackupReason): Promise<StoredBackup> {
    const { sealer, holdings, trials, files, logger, signal, now } = this.#init
    const { backup, fileKey } = await sealer.take(nextCounters(survey, ageMs), signal)
    holdings.added(backup)
    const { revision, bytes, elapsedSeconds } = backup.manifest
    // With one server, this would fill the log.
    logger[reason === 'schedule' && survey.servers.length === 1 ? 'debug' : 'info'](
      { reason: 'BackupTaken' },
      `took backup ${backup.id.slice(0, 12)} ${reasonTexts[reason]}: revision ${revision}, ${bytes} bytes`,
    )
    const { offsiteMs = offsiteIntervalMs.usual } = this.#init
    const isOffsiteDue = reason !== 'schedule' || now() - this.#offsiteAt >= offsiteMs - offsiteSlackMs
    if (files.copyOffsite !== undefined && (isOffsiteDue || this.#toCopy !== undefined)) this.#toCopy = backup
    if (isTrialDue(survey.trial, { reason, elapsedSeconds }, uptimeMs))
      this.#trial.offer(() => trials.run(holdings.use(backup), fileKey))
    await holdings
      .prune(context)
      .catch((error: unknown) => logger.warn({ reason: 'BackupsNotPruned' }, causeOf(error)))
    return backup
  }

  async #copyOffsite(context: RetentionContext): Promise<void> {
    const { files, holdings, signal, now, offsiteRetry } = this.#init
    const [backup, startedAt] = [this.#toCopy!, now()]
    try {
      if (files.store.all.includes(backup)) await files.copyOffsite?.(holdings.use(backup), context, signal)
    } catch (error) {
      const fault = faultText(causeOf(error))
      this.#show({ offsiteFault: fault })
      if (!signal.aborted) await offsiteRetry?.save({ id: backup.id, fault })
      throw error
    }
    if (this.#shown.offsiteFault !== undefined) await offsiteRetry?.save({})
    this.#offsiteAt = startedAt
    if (this.#toCopy === backup) this.#toCopy = undefined
    this.#show({ offsiteFault: undefined })
  }

  #show(changes: Pick<ShownBackups, 'answer' | 'fault' | 'offsiteFault'>): void {
    this.#shown = { ...this.#shown, ...changes }
  }
}
