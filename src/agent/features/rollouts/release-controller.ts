import type { Hash } from '../../../core/model/ids.ts'
import type { ReleaseState, RolloutAction, SystemIntent, SystemReport } from '../../../core/model/rollout.ts'
import { heldBy, withoutReboot } from '../../../core/model/rollout.ts'
import { sameData } from '../../../core/model/same-data.ts'
import type {
  Distribution,
  Installations,
  Installed,
  MachineSystem,
  PrepareWork,
  Releases,
} from '../../../core/ports.ts'
import { errorText, messageOf, MusterError } from '../../../errors/index.ts'
import { backoffMs } from '../../../system/backoff.ts'
import type { OperationBoard } from '../../operations/board.ts'
import { type Controller, type NextPass, type Pass, Wakeup } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import { drainMsDefault } from '../nodes/drain.ts'
import type { OwnNode } from '../nodes/own-node.ts'
import type { PodHealth } from '../pods/health.ts'
import type { RolloutWatch } from '../rollout-object/watch.ts'
import { failureOf, retries } from './failures.ts'
import { OperatorCheck } from './operator-check.ts'
import type { ChunkFetcherInit } from '../../chunk-fetcher.ts'
import { ChunkFetcher } from '../../chunk-fetcher.ts'
import { aborted } from '../../../system/time.ts'
import type { HoldsImageSets } from '../../../components/installations.ts'
import { isImageSet } from '../../../system/image-set-id.ts'

/** How long each state is cached before the disk is read again. Short for `trial`, which the whole rollout waits on. */
const pollIntervalMs: Readonly<Record<ReleaseState, number>> = {
  getting: 60_000,
  ready: 300_000,
  trial: 5_000,
  done: 3_600_000,
  refused: 3_600_000,
  unable: 300_000,
  foreign: 3_600_000,
}

/** A trial without a reboot usually ends within moments, so it is polled this often, for this long. */
const quickPoll = { everyMs: 200, forMs: 10_000 }

const actionTexts: Readonly<Record<RolloutAction, string>> = {
  live: 'changing the running system',
  agent: 'restarting the agent',
  k3s: 'restarting k3s and the agent',
  reboot: 'rebooting',
}

/** How often a node that does not reboot because its pods fail checks them again. */
const podsRetryMs = 5_000

/** How long an upload is kept waiting for its signed request: the operator may need to enter a passphrase. */
const uploadHoldMs = 10 * 60_000

/** How often the drain's progress is polled. */
const drainPauseMs = 1_000
/** A drain has its own timeout. This one applies if Kubernetes does not respond at all. */
const drainMsMax: number = drainMsDefault + 60_000

/** How long a reboot waits for a backup. A cluster that cannot take one may need this very rollout. */
const backupWaitMsMax: number = 5 * 60_000

export interface ReleaseControllerInit
  extends Pick<ChunkFetcherInit, 'origin'>, Uses<'logger' | 'time' | 'signal' | 'run' | 'chunks'> {
  readonly installations: Installations & HoldsImageSets
  /** Drains this node before a reboot. */
  readonly node: Pick<OwnNode, 'restart' | 'stay'>
  /** Transfers etcd leadership to another server before a reboot. */
  readonly distribution?: Pick<Distribution, 'handOver'>
  readonly backups?: { readonly isRolloutWaiting: boolean }
  readonly pods?: Pick<PodHealth, 'watch'>
  readonly board?: OperationBoard
  readonly holds?: Pick<RolloutWatch, 'hold' | 'refresh' | 'onChange'>
}

/**
 * Prepares the releases of a rollout, and applies them when the plan gives this node a lease. All state is read
 * from the disk, so a process that is killed at any point resumes where it was.
 *
 * ```
 *   poll ──▶ getting ── prepare ──┐
 *    ▲  └──▶ ready ── lease ──▶ drain ──▶ reboot: cannot be cancelled from here on
 *    │                    └──▶ trial in the running system ──▶ poll
 *    └── after a delay, or when the intent changes
 * ```
 */
export class ReleaseController implements MachineSystem, Controller {
  readonly name = 'rollout'
  /** After the disk could not be read. Nothing is reported meanwhile, so the node keeps its lease. */
  readonly everyMs = 30_000
  readonly pausesFirst = true
  readonly wakeup: Wakeup = new Wakeup()
  /** A slow memory card takes long to sync and verify an image. */
  readonly hangsAfterMs = 3_600_000
  readonly failure = { reason: 'SystemUnseen' }
  readonly #init: ReleaseControllerInit
  readonly #fetcher: ChunkFetcher
  readonly check: OperatorCheck
  #intent: SystemIntent | undefined
  /** State of the intent's releases on this machine; undefined before the first poll. */
  #status: Installed | undefined
  #lease: number | null = null
  /** The machine may reboot at any moment, so nothing can be cancelled any more. */
  #isRestarting = false
  #report: SystemReport | undefined
  #onReport: (report: SystemReport) => void = () => undefined
  /** Why the last download from peers failed; empty if it did not. */
  #downloadError = ''
  /** Why pods have stopped working during this rollout. One that began without them may be the repair. */
  #podFailure: (() => string | undefined) | undefined
  #attempts = 0
  /** When the next attempt may begin. */
  #retryAt = 0
  /** Until then, only uploads are written. */
  #heldUntil = 0
  #writing: Promise<void> = Promise.resolve()
  #failedRestarts = 0
  /** After a failed reboot, the node leaves the lease to others until then. */
  #backoffUntil = 0
  #quickUntil = 0
  #preparing = new AbortController()

  constructor(init: ReleaseControllerInit) {
    const { chunks, time, origin, signal } = init
    this.#init = init
    this.#fetcher = new ChunkFetcher({ chunks, time, origin, sources: () => this.#intent?.sources ?? [] })
    this.check = new OperatorCheck({ ...init, onResult: () => this.#sendReport() })
    signal.addEventListener('abort', () => this.#preparing.abort())
    init.holds?.onChange(() => {
      const before = this.#report
      this.#sendReport()
      if (this.#report !== before) this.wakeup.wake()
    })
  }

  readChunk(chunk: Hash): Promise<Uint8Array | undefined> {
    return this.#fetcher.find(chunk) ?? this.#read(chunk)
  }

  watch(onReport: (report: SystemReport) => void): void {
    this.#onReport = onReport
  }

  want(intent: SystemIntent): void {
    const before = this.#intent
    if (this.#init.signal.aborted) return
    this.#intent = intent
    this.check.request(intent.check)
    const isSame = before !== undefined && sameData(releasesOf(before), releasesOf(intent))
    if (!isSame) {
      this.#podFailure = this.#init.pods?.watch()
      this.#status = undefined
      this.#attempts = this.#retryAt = this.#failedRestarts = this.#backoffUntil = 0
      this.#preparing.abort()
    }
    // After another request, the client of an upload sends none.
    const isNew = !isSame || before.serial !== intent.serial
    if (isNew && this.#heldUntil !== Number.POSITIVE_INFINITY) this.#heldUntil = 0
    this.#sendReport()
    const hasOtherSources = this.#downloadError !== '' && !sameData(before?.sources, intent.sources)
    if (hasOtherSources) this.#retryAt = 0
    if (isNew || hasOtherSources || before.turn !== intent.turn) this.wakeup.wake()
  }

  /**
   * Writes releases that an operator uploads. They are protected from being overwritten until their signed request
   * arrives, because no other node has them yet. Throws what `prepare` throws, and ERR_ORDER_REFUSED while the machine
   * is rebooting.
   */
  async receive(releases: Releases, work: PrepareWork): Promise<void> {
    const { time } = this.#init
    if (this.#isRestarting) throw new MusterError('ERR_ORDER_REFUSED', { detail: 'this node is rebooting' })
    this.#heldUntil = Number.POSITIVE_INFINITY
    this.#preparing.abort()
    let waitMs = 0
    try {
      await this.#writing.catch(() => undefined)
      await this.#stageUpload(releases, work)
      waitMs = uploadHoldMs
    } finally {
      this.#heldUntil = time.now() + waitMs
      this.wakeup.wake()
    }
  }

  /** Of an image set, this node also stores the image that it cannot run: no other node has it yet. */
  async #stageUpload(releases: Releases, work: PrepareWork): Promise<void> {
    const { installations } = this.#init
    if (releases.image === null || !isImageSet(releases.image.id))
      return installations.prepare(releases, work)
    const half = (start: number): PrepareWork => ({
      ...work,
      onProgress: (share) => work.onProgress(start + share / 2),
    })
    await installations.imageSets?.seed(releases.image, half(0))
    await installations.prepare(releases, half(0.5))
  }

  /** A chunk for a peer. The node that polls a channel downloads those of another architecture on demand. */
  async #read(chunk: Hash): Promise<Uint8Array | undefined> {
    const { installations, origin, logger } = this.#init
    const stored = await installations.readChunk(chunk)
    if (stored !== undefined || !isImageSet(this.#intent?.image?.id)) return stored
    const pulled = await origin?.(chunk)
    if (pulled !== undefined)
      await installations.imageSets
        ?.keep(pulled)
        .catch((error: unknown) =>
          logger.debug({ reason: 'ReleaseNotReady' }, `cannot cache a chunk: ${errorText(error)}`),
        )
    return pulled
  }

  async reconcile(pass: Pass): Promise<NextPass> {
    const afterMs = this.#intent ? await this.#step(this.#intent, pass) : Number.POSITIVE_INFINITY
    return this.#isRestarting ? 'done' : { afterMs }
  }

  /** Does what is due, and returns the delay until the next poll. */
  async #step(intent: SystemIntent, pass: Pass): Promise<number> {
    const { installations, time } = this.#init
    const releases = releasesOf(intent)
    if (time.now() < this.#backoffUntil) return this.#backoffUntil - time.now()
    const found = await installations.look(releases)
    const action = found.state === 'ready' ? await installations.actionOf?.(releases) : undefined
    if (!this.#isRequested(releases)) return 0
    if (found.state === 'getting') return this.#prepare(releases, pass)
    this.#attempts = this.#retryAt = 0
    this.#downloadError = ''
    const delayMs = this.#setStatus(
      action && action !== 'reboot' ? { ...found, detail: withoutReboot } : found,
    )
    const lease = this.#usableLease()
    if (found.state === 'ready' && lease !== null) return this.#restart(releases, lease, pass, action)
    return found.state === 'trial' && time.now() < this.#quickUntil ? quickPoll.everyMs : delayMs
  }

  #usableLease(): number | null {
    return this.#init.holds?.hold() === undefined ? (this.#intent?.turn ?? null) : null
  }

  async #prepare(releases: Releases, pass: Pass): Promise<number> {
    const { installations, time, logger } = this.#init
    const waitMs = Math.max(this.#retryAt, this.#heldUntil) - time.now()
    if (waitMs > 0 && this.#status?.state === 'ready')
      this.#setStatus({ state: 'getting', detail: 'an upload has replaced it' })
    if (waitMs > 0) return Math.min(waitMs, pollIntervalMs.getting)
    const { signal } = (this.#preparing = new AbortController())
    // A node that failed to download keeps reporting the failure until it makes progress.
    if (this.#status?.state !== 'unable')
      this.#setStatus({ state: 'getting', detail: this.#status?.detail ?? '' })
    this.#downloadError = ''
    const fetch = (chunk: Hash): Promise<Uint8Array> =>
      this.#fetcher.fetch(chunk, signal).catch((error: unknown) => {
        this.#downloadError ||= messageOf(error)
        throw error
      })
    let tenths = 0
    const onProgress = (share: number): void => {
      pass.progress()
      if (signal.aborted || Math.floor(share * 10) <= tenths) return
      tenths = Math.floor(share * 10)
      this.#setStatus({ state: 'getting', detail: `${tenths * 10} %` })
    }
    try {
      await (this.#writing = installations.prepare(releases, { fetch, onProgress, signal }))
    } catch (error) {
      if (signal.aborted) return 0
      const failure = failureOf(error, this.#downloadError)
      if (!sameData(failure, this.#status)) logger.warn({ reason: 'ReleaseNotReady' }, failure.detail)
      this.#setStatus(failure)
    } finally {
      // Ends the requests that were made ahead of a failure.
      this.#preparing.abort()
      // The chunks are on disk now.
      this.#fetcher.forget()
    }
    this.#retryAt = time.now() + backoffMs(retries, this.#attempts++)
    return 0
  }

  /**
   * Begins the trial, for a reboot after a drain, unless the lease is withdrawn first. Every report names the lease throughout, so that
   * the core gives it to no other node.
   */
  async #restart(
    releases: Releases,
    lease: number,
    pass: Pass,
    action: RolloutAction = 'reboot',
  ): Promise<number> {
    const { installations, node, logger, time, holds } = this.#init
    const isRequested = (): boolean => this.#isRequested(releases) && this.#usableLease() === lease
    this.#lease = lease
    this.#sendReport()
    // Accounts do not concern the cluster, and a stolen key must be removable while pods fail.
    if (action !== 'live') {
      await this.#awaitBackup(isRequested, pass)
      await this.#awaitPods(isRequested, pass, action === 'reboot' ? '' : withoutReboot)
    }
    await holds?.refresh()
    const drainUntil = time.now() + drainMsMax
    while (isRequested()) {
      const { isOver, message } =
        action !== 'reboot'
          ? { isOver: true, message: 'Pods keep running.' }
          : node.restart(drainMsDefault, { hasWaited: true })
      if (!isOver && time.now() < drainUntil) {
        await pass.pause(drainPauseMs)
        continue
      }
      await holds?.refresh()
      if (!isRequested()) break
      logger.info({ reason: 'Restarting' }, `${actionTexts[action]} to apply the rollout. ${message}`)
      this.#isRestarting = true
      try {
        if (action === 'reboot' || action === 'k3s') await this.#init.distribution?.handOver?.()
        // A reboot ends this process, and never returns.
        await Promise.race([installations.restart(releases, action), aborted(this.#init.signal)])
        if (action === 'reboot') return 0
        this.#isRestarting = false
        this.#quickUntil = time.now() + quickPoll.forMs
        if (this.#isRequested(releases)) this.#status = { state: 'trial', detail: '' }
        break
      } catch (error) {
        // Nothing has changed, so another node can take the lease.
        this.#isRestarting = false
        logger.warn({ reason: 'NotRestarted' }, errorText(error))
        if (!this.#isRequested(releases)) break
        this.#status = failureOf(error, '')
        this.#backoffUntil = time.now() + backoffMs(retries, this.#failedRestarts++)
        break
      }
    }
    if (action === 'reboot') node.stay('restart')
    this.#lease = null
    this.#sendReport()
    return 0
  }

  /** Waits until the cluster has a backup from before the rollout's first reboot. */
  async #awaitBackup(isRequested: () => boolean, pass: Pass): Promise<void> {
    const { backups, logger, time } = this.#init
    const isWaiting = (): boolean => backups?.isRolloutWaiting === true && isRequested()
    if (!isWaiting()) return
    logger.info({ reason: 'AwaitingBackup' }, 'waiting for a backup before applying the rollout')
    const until = time.now() + backupWaitMsMax
    while (isWaiting() && time.now() < until) await pass.pause(drainPauseMs)
    if (isWaiting()) logger.warn({ reason: 'AwaitingBackup' }, 'applying the rollout without a new backup')
  }

  /** Keeps the lease meanwhile, so that the rollout stops here. */
  async #awaitPods(isRequested: () => boolean, pass: Pass, usual: string): Promise<void> {
    const { time, board } = this.#init
    const since = time.now()
    while (isRequested()) {
      const blocker = await board?.blockerOf({ kind: 'reboot' }, time.now() - since)
      if (!isRequested()) return
      const failure = this.#podFailure?.() ?? (blocker && `waiting for ${blocker.title}`)
      this.#setStatus({ state: 'ready', detail: failure === undefined ? usual : `postponed: ${failure}` })
      if (failure === undefined) return
      await pass.pause(podsRetryMs)
    }
  }

  /** Whether these releases are still the requested ones. */
  #isRequested(releases: Releases): boolean {
    const isStopping = this.#init.signal.aborted
    return !isStopping && this.#intent !== undefined && sameData(releasesOf(this.#intent), releases)
  }

  #setStatus({ state, detail }: Installed): number {
    this.#status = { state, detail }
    this.#sendReport()
    return pollIntervalMs[state]
  }

  /** Reports the current state if it has changed. */
  #sendReport(): void {
    if (this.#intent === undefined || this.#status === undefined || this.#init.signal.aborted) return
    const { serial, number: answers } = this.#intent
    const hold = this.#status.state === 'ready' && !this.#isRestarting ? this.#init.holds?.hold() : undefined
    const status = hold === undefined ? this.#status : { ...this.#status, detail: `${heldBy}${hold}` }
    const report = { answers, serial, ...status, turn: this.#lease, check: this.check.result }
    if (sameData(report, this.#report)) return
    this.#report = report
    this.#onReport(report)
  }
}

function releasesOf({ image, config, restart }: SystemIntent): Releases {
  return { image, config, ...(restart !== undefined && { restart }) }
}
