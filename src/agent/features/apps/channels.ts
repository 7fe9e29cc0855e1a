import type { AppPorts } from '../../../apps/ports.ts'
import { type AppRecord, isFinal, mayRepeat } from '../../../apps/record.ts'
import { refused } from '../../../apps/release.ts'
import { type Delegation, releaseIn } from '../../../apps/request.ts'
import { hasCode } from '../../../errors/index.ts'
import { backoffMs } from '../../../system/backoff.ts'
import { askedPauseMs } from '../../../system/refusal.ts'
import type { Controller, Pass } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import { retries } from '../rollouts/failures.ts'
import type { Coordinator } from './coordinator.ts'
import { causeOf } from './faults.ts'
import type { Library } from './library.ts'
import { type Situated, windowWait } from './situation.ts'

/** A release that waits for its window is touched before the library would delete it. */
const waitingMsMax = 1_800_000
const repeats = { firstMs: 600_000, maxMs: 6 * 3_600_000 }

interface ChannelsInit extends Situated, Pick<AppPorts, 'openChannel'>, Uses<'time' | 'signal'> {
  readonly coordinator: Pick<Coordinator, 'records' | 'submit' | 'channelNotes'>
  readonly library: Pick<Library, 'offer' | 'receive'>
}

interface Poll {
  /** If this changes, the next poll is due immediately. */
  readonly terms: string
  dueAt: number
  failures: number
  /** Of a release that has failed before it changed anything. */
  repeated?: { readonly count: number; readonly dueAt: number }
  /** The tag's digest, once nothing is left to do about it, and what was found. */
  settled?: { readonly digest: string; readonly note: string }
}

/** Polls the channels of applications on the coordinator. It downloads at any time, and submits in the window. */
export class Channels implements Controller {
  readonly name = 'app-channels'
  readonly everyMs = 5_000
  readonly hangsAfterMs = 3_600_000
  readonly #init: ChannelsInit
  readonly #polls = new Map<string, Poll>()

  constructor(init: ChannelsInit) {
    this.#init = init
  }

  async reconcile(pass: Pass): Promise<void> {
    const { coordinator, time } = this.#init
    for (const record of coordinator.records) {
      const { name, delegation, serial, step } = record
      if (!delegation?.channel || !isFinal(step)) continue
      const terms = JSON.stringify([serial, this.#init.situation()?.history, this.#awaited(delegation)])
      const known = this.#polls.get(name)
      const poll = known?.terms === terms ? known : { terms, dueAt: 0, failures: 0 }
      this.#polls.set(name, poll)
      if (time.now() < poll.dueAt) continue
      const intervalMs = 1_000 * delegation.intervalSeconds
      try {
        coordinator.channelNotes.set(name, await this.#poll(record, delegation, poll, pass))
        poll.failures = 0
        poll.dueAt = time.now() + (poll.settled ? intervalMs : Math.min(intervalMs, waitingMsMax))
      } catch (error) {
        coordinator.channelNotes.set(name, `The channel cannot be followed: ${causeOf(error)}.`)
        poll.dueAt =
          time.now() +
          Math.max(askedPauseMs(error), Math.min(intervalMs, backoffMs(retries, poll.failures++)))
      }
    }
  }

  #awaited(delegation: Delegation): string | undefined {
    const situation = this.#init.situation()
    return situation && windowWait(delegation, situation, this.#init.time)
  }

  /** A full disk or a failed backup must not use up a version. */
  #takeRepeat(record: AppRecord, poll: Poll): boolean {
    const { situation, time } = this.#init
    const { count, dueAt } = poll.repeated ?? { count: 0, dueAt: 0 }
    if (record.hasBegun || !mayRepeat(record, situation()?.history ?? '') || time.now() < dueAt) return false
    poll.repeated = { count: count + 1, dueAt: time.now() + backoffMs(repeats, count) }
    return true
  }

  /** Returns what the status says about the channel. */
  async #poll(record: AppRecord, delegation: Delegation, poll: Poll, pass: Pass): Promise<string> {
    const { openChannel, coordinator, library, signal } = this.#init
    const isRetry = this.#takeRepeat(record, poll)
    if (isRetry) delete poll.settled
    await using pack = await openChannel(delegation.channel, poll.settled?.digest ?? '', signal)
    if (pack === undefined) return poll.settled?.note ?? ''
    delete poll.settled
    const settle = (note: string): string => (poll.settled = { digest: pack.digest, note }).note
    const { id, name, version } = await library.offer(pack.head.apps.map(releaseIn)[0] ?? '', pack.read)
    const submission = { kind: 'release', release: id, isFromChannel: true } as const
    const isKnown = id === record.wanted?.release && !isRetry
    try {
      if (name !== record.name) throw refused(`it is a release of ${name}`)
      if (!isKnown) await coordinator.submit(submission, true)
    } catch (error) {
      if (!hasCode(error, 'ERR_APP_REFUSED')) throw error
      return settle(`The channel has ${version}, which is ignored: ${causeOf(error)}.`)
    }
    // A restored site may lack the release that it runs.
    if (!isKnown || id === record.running?.release)
      await library.receive(id, { fetch: pack.read, signal, onProgress: pass.progress })
    const awaited = isKnown ? undefined : this.#awaited(delegation)
    if (awaited !== undefined) return `The channel has ${version}, which waits for ${awaited}.`
    if (!isKnown) await coordinator.submit(submission, false)
    return settle(`The channel has ${version}.`)
  }
}
