import { type AppRecord, isChanging, isFinal } from '../../../apps/record.ts'
import { refused } from '../../../apps/release.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { listed } from '../../../core/status/phrases.ts'
import type { OperationBoard } from '../../operations/board.ts'
import type { Controller, NextPass, Pass, Wakeup } from '../../runtime/controller.ts'
import { Change, type ChangeInit } from './change.ts'
import { check, namespacesOf } from './check.ts'
import type { Coordinator } from './coordinator.ts'
import { Effort } from './effort.ts'
import { causeOf, isRefusal } from './faults.ts'
import type { Lease } from './lease.ts'
import { Progress } from './progress.ts'
import { windowWait } from './situation.ts'

const spreadPollMs = 400
/** A request fails if it gets no closer to its change for this long. */
const stallMsMax = 3_600_000

export interface ApplierInit extends ChangeInit {
  readonly coordinator: Pick<Coordinator, 'records' | 'work' | 'read' | 'write' | 'announce' | 'lacking'>
  readonly lease: Pick<Lease, 'hold'>
  readonly board: OperationBoard
}

/**
 * Takes each record to its end. The steps in the first line change nothing, and need no Lease. `Change` has the others.
 *
 * ```
 *   checking ─▶ spreading ─▶ waiting ─┐
 *   ┌─────────────────────────────────┘
 *   backing-up ─▶ upgrading ─▶ verifying ─▶ pruning ─▶ running, or removed
 *                     └────────────┴─▶ rolling-back ─▶ failed
 * ```
 */
export class Applier implements Controller {
  readonly name = 'app-apply'
  readonly everyMs = 3_000
  /** Backups and Helm have their own limits. */
  readonly hangsAfterMs: number = 6 * 3_600_000
  readonly wakeup: Wakeup
  readonly #init: ApplierInit
  readonly #efforts = new Map<string, Effort>()

  constructor(init: ApplierInit) {
    this.#init = init
    this.wakeup = init.coordinator.work
  }

  async reconcile(pass: Pass): Promise<NextPass> {
    const { coordinator } = this.#init
    if (coordinator.records.every(({ step }) => isFinal(step))) return this.#efforts.clear()
    const open = (await coordinator.read().catch(() => [])).filter(({ value }) => !isFinal(value.step))
    for (const stored of open) {
      const progress = new Progress(this.#init, stored)
      const effort = this.#effortFor(stored.value)
      if (effort.isDue)
        await this.#advance(progress, effort, pass).catch((error: unknown) =>
          this.#recover(progress, effort, error),
        )
      if (isFinal(progress.record.step)) this.#efforts.delete(progress.record.name)
    }
    return coordinator.records.some(({ step }) => step === 'spreading')
      ? { afterMs: spreadPollMs }
      : undefined
  }

  #effortFor({ name, serial, wanted }: AppRecord): Effort {
    const request = JSON.stringify([serial, wanted])
    if (this.#efforts.get(name)?.request !== request)
      this.#efforts.set(name, new Effort(request, this.#init.time))
    return this.#efforts.get(name)!
  }

  async #advance(progress: Progress, effort: Effort, pass: Pass): Promise<void> {
    const { lease, backUpEtcd, signal } = this.#init
    if (!isChanging(progress.record.step) && !(await this.#prepare(progress, effort))) return
    const attempt = { pass, parts: effort.parts, isBlocked: () => this.#isBlocked(progress, effort) }
    await lease.hold((held) => new Change(this.#init, progress, { ...attempt, signal: held }).run())
    // So that the newest backup names the release that runs. A failed backup has its own condition.
    if (isFinal(progress.record.step) && progress.record.backsUp)
      await backUpEtcd(signal).catch(() => undefined)
  }

  async #recover(progress: Progress, effort: Effort, error: unknown): Promise<void> {
    const { logger, signal } = this.#init
    const { step, name, message, tries } = progress.record
    if (signal.aborted || isFinal(step)) return
    const cause = causeOf(error)
    if (!isChanging(step) && (isRefusal(error) || effort.stalledMs(cause) >= stallMsMax))
      return progress.fail(`${cause}. Nothing was changed`)
    effort.backOff(tries)
    const next = await progress.scrub(`Retrying: ${cause}.`)
    if (next !== message) logger.warn({ reason: 'AppInterrupted' }, `${name}: ${next}`)
    // The message of a rollback is why it began.
    if (step !== 'rolling-back') await progress.save({ message: next }).catch(() => undefined)
  }

  /** Returns whether the change may begin. */
  async #prepare(progress: Progress, effort: Effort): Promise<boolean> {
    const { record } = progress
    const { wanted, step } = record
    const situation = this.#init.situation()
    if (situation === undefined) return false
    // The backup before a change has this record too. Restoring it must not repeat the change.
    if (record.history !== situation.history)
      throw refused('the cluster was restored or recovered after the request')
    if (!situation.operators.includes(record.signer))
      throw refused('the operator key that signed it was removed')
    if (step === 'backing-up') return true
    if (wanted !== null && step === 'checking') {
      effort.parts = await check(this.#init, record, wanted, this.#init.signal, (message) =>
        progress.save({ message }),
      )
      const namespaces = [...new Set([record.namespace, ...record.namespaces, ...namespacesOf(effort.parts)])]
      await progress.save({ step: 'spreading', message: '', namespaces })
    }
    if (wanted !== null && !(await this.#hasSpread(wanted.release, progress, effort))) return false
    return !(await this.#isBlocked(progress, effort))
  }

  async #hasSpread(release: Hash, progress: Progress, effort: Effort): Promise<boolean> {
    const { coordinator } = this.#init
    await coordinator.announce()
    const lacking = coordinator.lacking(release)
    if (lacking.length === 0) return true
    const full = lacking.find(({ isFull }) => isFull)
    if (full !== undefined) throw refused(`on ${full.name}, ${full.detail}`)
    const nodes = lacking.map(({ name, detail }) => `${name} (${detail})`)
    if (effort.stalledMs(...nodes) >= stallMsMax)
      throw refused(`its images have not reached ${listed(nodes)}`)
    await progress.save({ step: 'spreading', message: `Waiting for the images on ${listed(nodes)}.` })
    return false
  }

  async #isBlocked(progress: Progress, effort: Effort): Promise<boolean> {
    const awaited = await this.#awaited(progress.record, effort)
    if (awaited === undefined) return false
    await progress.save({ step: 'waiting', tries: 0, message: `Waiting for ${awaited}.` })
    return true
  }

  async #awaited(
    { isFromChannel, delegation, namespaces }: AppRecord,
    effort: Effort,
  ): Promise<string | undefined> {
    const { time, board } = this.#init
    const situation = this.#init.situation()
    if (situation === undefined) return 'the cluster to be active'
    const window = isFromChannel ? windowWait(delegation, situation, time) : undefined
    const blocker = window
      ? { title: window, limitMs: Infinity }
      : await board.blockerOf({ kind: 'app', namespaces })
    if (blocker?.limitMs === Infinity) effort.forgetStalls()
    return blocker && effort.stalledMs(blocker.title) < blocker.limitMs ? blocker.title : undefined
  }
}
