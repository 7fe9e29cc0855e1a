import { backedUp, type BackedUpInput, isShortOfHolders } from '../../../core/status/backups.ts'
import type { KnownBackup } from '../../../core/backups/manifest.ts'
import { latestFirst } from '../../../core/backups/manifest.ts'
import type { RetentionContext } from '../../../core/backups/retention.ts'
import { isCurrent } from '../../../core/backups/retention.ts'
import type { WantedBackup } from '../../../core/backups/schedule.ts'
import { ageAtFirstSightMs } from '../../../core/backups/schedule.ts'
import type { ShownBackup, ShownBackups } from '../../../core/backups/shown.ts'
import type { Survey } from '../../../core/backups/survey.ts'
import { surveyOf } from '../../../core/backups/survey.ts'
import { accessOf } from '../../../core/model/access.ts'
import type { Crypto } from '../../../core/model/crypto.ts'
import type { MembershipView } from '../../../core/model/member.ts'
import type { ClusterPlan } from '../../../core/model/plan.ts'
import { hasTarget, rolloutOf } from '../../../core/model/rollout.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { serversOf } from '../../../core/planner/evidence.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import type { Time } from '../../../system/time.ts'
import { releasesDigest } from './sealer.ts'
import type { Situation } from './taker.ts'

const shownDigits = 12

/** Follows the cluster's backups over time: how old the latest one is, and for how long copies have been missing. */
export class SituationTracker {
  readonly #crypto: Crypto
  readonly #time: Time
  readonly #startedAt: number
  #inputs: { plan: ClusterPlan; view: MembershipView; own: ShownBackups } | undefined
  #known: Pick<Situation, 'survey' | 'wanted' | 'context'> | undefined
  /** The latest backup, and the instant at which it was taken; without one, at which the wait for it began. */
  #latest: { readonly backup: ShownBackup | undefined; readonly at: number } | undefined
  #shortSince: number | undefined
  #aloneSince: number | undefined

  constructor(crypto: Crypto, time: Time) {
    this.#crypto = crypto
    this.#time = time
    this.#startedAt = time.now()
  }

  /** @param plan that of an active cluster */
  observe(plan: ClusterPlan, view: MembershipView, own: ShownBackups): Situation {
    const before = this.#inputs
    if (
      this.#known === undefined ||
      before?.plan !== plan ||
      before.view !== view ||
      !sameData(before.own, own)
    ) {
      this.#inputs = { plan, view, own }
      this.#known = {
        survey: surveyOf(plan, view, own),
        wanted: this.#wanted(plan),
        context: contextOf(plan),
      }
      this.#note(this.#known.survey)
    }
    const now = this.#time.now()
    return { ...this.#known, ageMs: now - (this.#latest?.at ?? now), uptimeMs: now - this.#startedAt }
  }

  condition(
    { survey, ageMs }: Situation,
    plan: ClusterPlan,
    outside: Pick<BackedUpInput, 'hasOffsite' | 'fetchedAt'>,
  ): ConditionDraft {
    const shortForMs = this.#time.now() - (this.#shortSince ?? Number.POSITIVE_INFINITY)
    const aloneForMs = this.#time.now() - (this.#aloneSince ?? Number.POSITIVE_INFINITY)
    return backedUp({
      ...outside,
      survey,
      ageMs,
      shortForMs,
      aloneForMs,
      hasOperator: accessOf(plan.body).operators.length > 0,
    })
  }

  /** The last backup of the current epoch among these. A banned server's does not count. */
  latestOf(held: readonly KnownBackup[], plan: ClusterPlan): ShownBackup | undefined {
    const { banned } = accessOf(plan.body)
    const [last] = held
      .filter(({ manifest }) => isCurrent(manifest, plan.header) && !banned.includes(manifest.signer))
      .toSorted(latestFirst)
    if (last === undefined) return undefined
    const { epoch, serial, elapsedSeconds, takenAt, operators, releases } = last.manifest
    const digests = { operators: this.#digestOf(operators), releases: releases.slice(0, shownDigits) }
    return { id: last.id, epoch, serial, elapsedSeconds, takenAt, ...digests }
  }

  #note(survey: Survey): void {
    const now = this.#time.now()
    const { latest: backup } = survey
    const isShort = backup !== undefined && isShortOfHolders(survey)
    this.#shortSince = isShort ? (this.#shortSince ?? now) : undefined
    const isAlone = backup !== undefined && survey.holders.length < 2
    this.#aloneSince = isAlone ? (this.#aloneSince ?? now) : undefined
    const before = this.#latest
    if (before !== undefined && before.backup?.id === backup?.id) return
    const isSuccessor =
      backup !== undefined && before?.backup?.epoch === backup.epoch && before.backup.serial <= backup.serial
    const previousAgeMs = isSuccessor ? now - before.at : Number.POSITIVE_INFINITY
    const ageMs =
      backup === undefined ? 0 : ageAtFirstSightMs(backup, this.#time.wallMs() / 1_000, previousAgeMs)
    this.#latest = { backup, at: now - ageMs }
  }

  #wanted(plan: ClusterPlan): WantedBackup {
    const isRollingOut = hasTarget(rolloutOf(plan.body))
    return {
      operators: this.#digestOf(accessOf(plan.body).operators),
      releases: isRollingOut ? releasesDigest(plan, this.#crypto).slice(0, shownDigits) : undefined,
    }
  }

  #digestOf(operators: readonly string[]): string {
    return this.#crypto.digest('muster/backup-operators/1', { operators }).slice(0, shownDigits)
  }
}

export function contextOf({
  header: { clusterId, epoch, origin = '' },
  body,
}: ClusterPlan): RetentionContext {
  return { clusterId, epoch, origin, servers: serversOf(body.assignments).map(({ nodeId }) => nodeId) }
}
