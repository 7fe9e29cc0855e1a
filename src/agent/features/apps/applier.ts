import type { Versioned } from '../../../apps/ports.ts'
import { type AppRecord, isChanging, isFinal } from '../../../apps/record.ts'
import { refused } from '../../../apps/release.ts'
import { listed } from '../../../core/status/phrases.ts'
import type { Controller, NextPass, Pass, Wakeup } from '../../runtime/controller.ts'
import { Change, type ChangeInit } from './change.ts'
import { check, type RenderedPart } from './check.ts'
import type { Coordinator } from './coordinator.ts'
import { causeOf, isRefusal } from './faults.ts'
import type { Lease } from './lease.ts'
import { Progress } from './progress.ts'
import { windowWait } from './situation.ts'

const spreadPollMs = 400

export interface ApplierInit extends ChangeInit {
  readonly coordinator: Pick<Coordinator, 'records' | 'work' | 'read' | 'write' | 'announce' | 'lacking'>
  readonly lease: Pick<Lease, 'hold'>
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
  /** Spares the upgrade a second rendering. */
  #checked: { readonly wanted: string; readonly parts: readonly RenderedPart[] } | undefined

  constructor(init: ApplierInit) {
    this.#init = init
    this.wakeup = init.coordinator.work
  }

  async reconcile(pass: Pass): Promise<NextPass> {
    const { coordinator } = this.#init
    if (coordinator.records.every(({ step }) => isFinal(step))) return void (this.#checked = undefined)
    for (const stored of await coordinator.read().catch(() => []))
      if (!isFinal(stored.value.step)) await this.#advance(stored, pass)
    return coordinator.records.some(({ step }) => step === 'spreading')
      ? { afterMs: spreadPollMs }
      : undefined
  }

  async #advance(stored: Versioned<AppRecord>, pass: Pass): Promise<void> {
    const { lease, logger, signal } = this.#init
    const progress = new Progress(this.#init, stored)
    try {
      if (!isChanging(progress.record.step) && !(await this.#prepare(progress))) return
      const parts =
        this.#checked?.wanted === JSON.stringify(progress.record.wanted) ? this.#checked.parts : undefined
      await lease.hold((held) => new Change(this.#init, progress, { pass, signal: held, parts }).run())
    } catch (error) {
      if (signal.aborted) return
      const { step, name, message } = progress.record
      if (isRefusal(error) && !isChanging(step))
        return progress.fail(`${causeOf(error)}. Nothing was changed`)
      const next = await progress.scrub(`Retrying: ${causeOf(error)}.`)
      if (next !== message) logger.warn({ reason: 'AppInterrupted' }, `${name}: ${next}`)
      // The message of a rollback is why it began.
      if (step !== 'rolling-back' && !isFinal(step))
        await progress.save({ message: next }).catch(() => undefined)
    }
  }

  /** Returns whether the change may begin. */
  async #prepare(progress: Progress): Promise<boolean> {
    const { coordinator, time, signal } = this.#init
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
    if (wanted !== null) {
      if (step === 'checking') {
        this.#checked = {
          wanted: JSON.stringify(wanted),
          parts: await check(this.#init, record, wanted, signal),
        }
        await progress.save({ step: 'spreading', message: '' })
      }
      await coordinator.announce()
      const lacking = coordinator.lacking(wanted.release)
      const full = lacking.find(({ isFull }) => isFull)
      if (full !== undefined) throw refused(`on ${full.name}, ${full.detail}`)
      if (lacking.length > 0) {
        await progress.save({
          step: 'spreading',
          message: `Waiting for the images on ${listed(lacking.map(({ name, detail }) => `${name} (${detail})`))}.`,
        })
        return false
      }
    }
    const { rebooting } = situation
    const awaited =
      rebooting.length > 0
        ? `${listed(rebooting)} to reboot for the rollout`
        : record.isFromChannel && windowWait(record.delegation, situation, time)
    if (awaited) await progress.save({ step: 'waiting', message: `Waiting for ${awaited}.` })
    return !awaited
  }
}
