import type { Logger } from '../../components/index.ts'
import type { Hash } from '../../core/model/ids.ts'
import type { ReleaseState, SystemIntent, SystemReport } from '../../core/model/rollout.ts'
import { sameData } from '../../core/model/same-data.ts'
import type {
  Distribution,
  Installations,
  Installed,
  MachineSystem,
  ChunkExchange,
  PrepareWork,
  Releases,
  RunProgram,
} from '../../core/ports.ts'
import { errorText, MusterError } from '../../errors/index.ts'
import { drainMsDefault } from '../nodes/drain.ts'
import type { OwnNode } from '../nodes/own-node.ts'
import { failureOf, reasonOf, retryMs } from './failures.ts'
import { OperatorCheck } from './operator-check.ts'
import { ChunkFetcher } from './chunk-fetcher.ts'
import type { Time } from './time.ts'

/** How long a state is believed before the disk is read again. The whole site waits for the end of a trial. */
const lookAgainMs: Readonly<Record<ReleaseState, number>> = {
  getting: 60_000,
  ready: 300_000,
  trial: 5_000,
  done: 3_600_000,
  refused: 3_600_000,
  unable: 300_000,
  foreign: 3_600_000,
}

/** Pause after a look at a disk that could not be read. Nothing is reported meanwhile: the turn stays open. */
const unseenMs = 30_000

/** How long what a person has brought waits for its order: the operator's key may have a passphrase. */
const orderMsMax = 10 * 60_000

/** How often the drain is asked how far it is. */
const drainPauseMs = 1_000
/** A drain ends by itself at its limit. If Kubernetes does not even answer, it is not waited for longer than this. */
const drainMsMax: number = drainMsDefault + 60_000

/** What `ReleaseController` needs. */
export interface ReleaseControllerInit {
  readonly installations: Installations
  readonly pieces: ChunkExchange
  /** Drains this machine's own node before a restart. */
  readonly node: Pick<OwnNode, 'restart' | 'stay'>
  /** Hands the lead of etcd to another server before a restart. */
  readonly distribution?: Pick<Distribution, 'handOver'>
  readonly run: RunProgram
  readonly logger: Logger
  readonly time: Time
}

/**
 * Gets ready what a roll-out brings, and restarts the machine into it when the plan gives it a turn. What it knows, it
 * reads from the disk: a process that ended at any moment goes on where it was.
 *
 * ```
 *   look ──▶ getting ── prepare ──┐
 *    ▲  └──▶ ready ── turn ──▶ drain ──▶ restart: from here on, nothing stops it
 *    └── after a while, or when something else is wanted
 * ```
 */
export class ReleaseController implements MachineSystem {
  readonly #init: ReleaseControllerInit
  readonly #fetcher: ChunkFetcher
  readonly #check: OperatorCheck
  #intent: SystemIntent | undefined
  /** How far the releases of the intent are; undefined: nobody has looked yet. */
  #found: Installed | undefined
  #turn: number | null = null
  /** The machine may restart at any moment: nothing is taken back any more. */
  #isRestarting = false
  #report: SystemReport | undefined
  #onReport: (report: SystemReport) => void = () => undefined
  /** What did not come from other machines in the last attempt to get the releases ready; empty: nothing. */
  #lack = ''
  #attempts = 0
  /** When the next attempt may begin. */
  #retryAt = 0
  /** Until then, only what a person brings is written. */
  #heldUntil = 0
  #writing: Promise<void> = Promise.resolve()
  #failedRestarts = 0
  /** Until then, a machine that could not be restarted leaves the turn to others. */
  #restsUntil = 0
  #preparing = new AbortController()
  #resting = new AbortController()
  /** Something else is wanted than when the loop looked last. */
  #hasNews = false
  readonly #stopping = new AbortController()
  #loop: Promise<void> | undefined

  constructor(init: ReleaseControllerInit) {
    const { pieces, installations, run, time } = init
    this.#init = init
    this.#fetcher = new ChunkFetcher({ pieces, time, sources: () => this.#intent?.sources ?? [] })
    this.#check = new OperatorCheck({ run, time, onResult: () => this.#tell() })
    pieces.serve((piece) => this.#fetcher.find(piece) ?? installations.readPiece(piece))
  }

  watch(onReport: (report: SystemReport) => void): void {
    this.#onReport = onReport
  }

  want(intent: SystemIntent): void {
    const before = this.#intent
    if (this.#stopping.signal.aborted) return
    this.#intent = intent
    this.#check.want(intent.check)
    const isSame = before !== undefined && sameData(releasesOf(before), releasesOf(intent))
    if (!isSame) {
      this.#found = undefined
      this.#attempts = this.#retryAt = this.#failedRestarts = this.#restsUntil = 0
      if (this.#heldUntil !== Number.POSITIVE_INFINITY) this.#heldUntil = 0
      this.#preparing.abort()
    }
    this.#tell()
    const hasOtherSources = this.#lack !== '' && !sameData(before?.sources, intent.sources)
    if (hasOtherSources) this.#retryAt = 0
    if (!isSame || hasOtherSources || before.turn !== intent.turn) this.#wake()
    this.#loop ??= this.#run()
  }

  /**
   * Writes what a person brings to this machine. Nothing else takes its place until there is an order for it: no other
   * machine has it yet. Throws what `prepare` throws, and ERR_ORDER_REFUSED while the machine restarts.
   */
  async receive(releases: Releases, work: PrepareWork): Promise<void> {
    const { installations, time } = this.#init
    if (this.#isRestarting)
      throw new MusterError('ERR_ORDER_REFUSED', { detail: 'this machine restarts now' })
    this.#heldUntil = Number.POSITIVE_INFINITY
    this.#preparing.abort()
    let waitMs = 0
    try {
      await this.#writing.catch(() => undefined)
      await installations.prepare(releases, work)
      waitMs = orderMsMax
    } finally {
      this.#heldUntil = time.now() + waitMs
      this.#wake()
    }
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#check.stop()
    this.#preparing.abort()
    this.#wake()
    // The restart ends this process.
    if (!this.#isRestarting) await this.#loop
  }

  async #run(): Promise<void> {
    let said = ''
    while (!this.#stopping.signal.aborted && !this.#isRestarting) {
      const restMs = await this.#step(this.#intent!).catch((error: unknown) => {
        if (errorText(error) !== said) this.#init.logger.warn({ reason: 'SystemUnseen' }, errorText(error))
        said = errorText(error)
        return unseenMs
      })
      await this.#rest(restMs)
    }
  }

  /** Does what is due, and returns after how long to look again. */
  async #step(intent: SystemIntent): Promise<number> {
    const { installations, time } = this.#init
    const releases = releasesOf(intent)
    if (time.now() < this.#restsUntil) return this.#restsUntil - time.now()
    const found = await installations.look(releases)
    if (!this.#isWanted(releases)) return 0
    if (found.state === 'getting') return this.#prepare(releases)
    this.#attempts = this.#retryAt = 0
    this.#lack = ''
    const restMs = this.#find(found)
    const turn = this.#intent?.turn ?? null
    return found.state === 'ready' && turn !== null ? this.#restart(releases, turn) : restMs
  }

  async #prepare(releases: Releases): Promise<number> {
    const { installations, time, logger } = this.#init
    const waitMs = Math.max(this.#retryAt, this.#heldUntil) - time.now()
    if (waitMs > 0) return Math.min(waitMs, lookAgainMs.getting)
    const { signal } = (this.#preparing = new AbortController())
    // One that could not have it says so until it gets on.
    if (this.#found?.state !== 'unable') this.#find({ state: 'getting', detail: this.#found?.detail ?? '' })
    this.#lack = ''
    const fetch = (piece: Hash): Promise<Uint8Array> =>
      this.#fetcher.fetch(piece, signal).catch((error: unknown) => {
        this.#lack ||= reasonOf(error)
        throw error
      })
    let tenths = 0
    const onProgress = (share: number): void => {
      if (signal.aborted || Math.floor(share * 10) <= tenths) return
      tenths = Math.floor(share * 10)
      this.#find({ state: 'getting', detail: `${tenths * 10} %` })
    }
    try {
      await (this.#writing = installations.prepare(releases, { fetch, onProgress, signal }))
    } catch (error) {
      if (signal.aborted) return 0
      const failure = failureOf(error, this.#lack)
      if (!sameData(failure, this.#found)) logger.warn({ reason: 'ReleaseNotReady' }, failure.detail)
      this.#find(failure)
    } finally {
      // The disk has them.
      this.#fetcher.forget()
    }
    this.#retryAt = time.now() + retryMs(this.#attempts++)
    return 0
  }

  /**
   * Drains the node and restarts the machine, unless the turn is taken back before that. From the beginning to the end,
   * every report names the turn: the core gives it to nobody else meanwhile.
   */
  async #restart(releases: Releases, turn: number): Promise<number> {
    const { installations, node, logger, time } = this.#init
    const isWanted = (): boolean => this.#isWanted(releases) && this.#intent?.turn === turn
    this.#turn = turn
    this.#tell()
    const drainUntil = time.now() + drainMsMax
    while (isWanted()) {
      const { isOver, message } =
        installations.keepsPods === true
          ? { isOver: true, message: 'Its pods run on.' }
          : node.restart(drainMsDefault)
      if (!isOver && time.now() < drainUntil) {
        await this.#rest(drainPauseMs)
        continue
      }
      logger.info({ reason: 'Restarting' }, `starts again with what is rolled out. ${message}`)
      this.#isRestarting = true
      try {
        if (installations.keepsPods !== true) await this.#init.distribution?.handOver?.()
        await installations.restart(releases)
        return 0
      } catch (error) {
        // Nothing has changed: others may have the turn.
        this.#isRestarting = false
        logger.warn({ reason: 'NotRestarted' }, errorText(error))
        if (!this.#isWanted(releases)) break
        this.#found = failureOf(error, '')
        this.#restsUntil = time.now() + retryMs(this.#failedRestarts++)
        break
      }
    }
    node.stay('restart')
    this.#turn = null
    this.#tell()
    return 0
  }

  /** Whether these releases are still what is asked for. */
  #isWanted(releases: Releases): boolean {
    const isStopping = this.#stopping.signal.aborted
    return !isStopping && this.#intent !== undefined && sameData(releasesOf(this.#intent), releases)
  }

  #find({ state, detail }: Installed): number {
    this.#found = { state, detail }
    this.#tell()
    return lookAgainMs[state]
  }

  /** Reports how far the system is, if that is news. */
  #tell(): void {
    if (this.#intent === undefined || this.#found === undefined) return
    const { serial, number: answers } = this.#intent
    const report = { answers, serial, ...this.#found, turn: this.#turn, check: this.#check.result }
    if (sameData(report, this.#report)) return
    this.#report = report
    this.#onReport(report)
  }

  #wake(): void {
    this.#hasNews = true
    this.#resting.abort()
  }

  /** Waits, at most until something else is wanted. */
  async #rest(ms: number): Promise<void> {
    this.#resting = new AbortController()
    if (!this.#hasNews && ms > 0) await this.#init.time.sleep(ms, this.#resting.signal)
    this.#hasNews = false
  }
}

function releasesOf({ image, config }: SystemIntent): Releases {
  return { image, config }
}
