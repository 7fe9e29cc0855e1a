import { randomBytes } from 'node:crypto'
import type { BackupItem } from '../../../api/resources.ts'
import type { BackupFiles, StoredBackup } from '../../../components/backups.ts'
import { FileCheck } from '../../../components/backups.ts'
import { whyNone } from '../../../core/status/backups.ts'
import type { BackupManifest } from '../../../core/backups/manifest.ts'
import { backupToCopy, copyRequest } from '../../../core/backups/placement.ts'
import { isCurrent } from '../../../core/backups/retention.ts'
import { isRolloutWaiting, requestProgress } from '../../../core/backups/schedule.ts'
import type { ShownBackups } from '../../../core/backups/shown.ts'
import type { DataOrigin, K3sSecrets } from '../../../core/k3s/types.ts'
import { accessOf } from '../../../core/model/access.ts'
import { historyOf } from '../../../core/model/epoch.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import type { ClusterPlan } from '../../../core/model/plan.ts'
import { sameData } from '../../../core/model/same-data.ts'
import type { Backups, Distribution } from '../../../core/ports.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import { MusterError } from '../../../errors/index.ts'
import { within } from '../../../system/time.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import { Holdings } from './holdings.ts'
import { Job } from './job.ts'
import { OutsideCopies, type OutsideInit } from './outside.ts'
import type { SealerInit } from './sealer.ts'
import { causeOf, failed, noOperator, Sealer } from './sealer.ts'
import { contextOf, SituationTracker } from './situation.ts'
import { itemOf, notFound, Sources } from './sources.ts'
import type { Situation, TakerInit } from './taker.ts'
import { Taker } from './taker.ts'
import { Trials } from './trials.ts'

const stopMs = 500

/** How often the disk's space is read, expired backups are pruned, and checks that are due are run. */
const upkeepMs = 60_000

/** After a copy did not fit although there seemed to be room, the node leaves its place to others for this long. */
const fullMs: number = 30 * 60_000

/** How long a request for a backup may go without any server working on it. */
const unservedMs: number = 3 * 60_000

export interface BackupControllerInit
  extends
    Pick<SealerInit, 'state' | 'siteConfig' | 'recoveryKeys' | 'view' | 'crypto'>,
    Pick<TakerInit, 'offsiteRetry' | 'offsiteMs'>,
    Pick<OutsideInit, 'fetched'>,
    Uses<'logger' | 'time' | 'signal' | 'connected' | 'chunks'> {
  readonly files: BackupFiles
  readonly distribution: Pick<Distribution, 'snapshot' | 'rehearse'>
  /** Puts this into the node's record. */
  readonly show: (shown: ShownBackups) => void
}

/**
 * This node's part in backups. Nodes coordinate through their records alone: each shows what it holds and what it asks for,
 * and all apply the rules of `core/backups`.
 */
export class BackupController implements Backups, Controller {
  readonly name = 'backups'
  readonly everyMs = 1_000
  readonly failure = { reason: 'BackupFailed', level: 'error' } as const
  readonly #init: BackupControllerInit
  readonly #holdings: Holdings
  readonly #sources: Sources
  readonly #sealer: Sealer
  readonly #trials: Trials
  readonly #taker: Taker
  readonly #tracker: SituationTracker
  readonly #outside: OutsideCopies
  readonly #locating: Job
  readonly #copying: Job
  readonly #upkeep: Job
  readonly #requesting: Job
  #loading: Promise<void> | undefined
  #isLoaded = false
  #upkeepAt = Number.NEGATIVE_INFINITY
  #hasRoom = false
  #fullUntil = Number.NEGATIVE_INFINITY
  #request: string | undefined
  #published: ShownBackups = {}

  constructor(init: BackupControllerInit) {
    const { files, time, logger, signal } = init
    const now = (): number => time.now()
    const warn = (reason: string, what: string) => (error: unknown) =>
      signal.aborted || logger.warn({ reason }, `${what}: ${causeOf(error)}`)
    this.#init = init
    const holdings = (this.#holdings = new Holdings(files.store, now))
    const sealer = (this.#sealer = new Sealer(init))
    const trials = (this.#trials = new Trials(init))
    this.#sources = new Sources({ ...init, holdings })
    this.#tracker = new SituationTracker(init.crypto, time)
    this.#taker = new Taker({
      ...init,
      holdings,
      sealer,
      trials,
      now,
      signal,
      situation: () => this.#situation(),
    })
    this.#copying = new Job({
      now,
      retryMs: 10_000,
      onError: warn('BackupNotCopied', 'cannot copy the backup'),
    })
    this.#upkeep = new Job({
      now,
      retryMs: 5 * upkeepMs,
      onError: warn('BackupsNotPruned', 'cannot keep backups'),
    })
    this.#outside = new OutsideCopies(init)
    this.#locating = new Job({ now, retryMs: 0, onError: () => undefined })
    this.#requesting = new Job({ now, retryMs: 0, onError: () => undefined })
  }

  async reconcile(): Promise<void> {
    await this.#load()
    this.#tick()
  }

  /** Does not wait long for the work under way: the next start removes what it leaves. */
  async stop(): Promise<void> {
    await within(this.#init.time, stopMs, this.settled())
  }

  /** Resolves when the work under way has ended. */
  async settled(): Promise<void> {
    await this.#load()
    await Promise.all([
      this.#taker.settled(),
      this.#copying.settled,
      this.#locating.settled,
      this.#upkeep.settled,
    ])
  }

  readChunk(chunk: Hash): Promise<Uint8Array | undefined> {
    return this.#holdings.readChunk(chunk)
  }

  /** Undefined unless this node is in an active cluster. */
  get condition(): ConditionDraft | undefined {
    const situation = this.#situation()
    if (situation === undefined) return undefined
    const fetchedAt = this.#outside.fetchedAt(historyOf(this.#plan!.header))
    return this.#tracker.condition(situation, this.#plan!, {
      hasOffsite: this.#outside.hasOffsite,
      fetchedAt,
    })
  }

  /** Whether a reboot for a rollout should wait for a backup. */
  get isRolloutWaiting(): boolean {
    const situation = this.#situation()
    return (
      situation !== undefined && this.#hasOperator && isRolloutWaiting(situation.survey, situation.wanted)
    )
  }

  async list(): Promise<readonly BackupItem[]> {
    await this.#load()
    return this.#sources.list()
  }

  /** The bytes of a backup, from this node or its peers. */
  async *read(id: Hash, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    await this.#load()
    yield* this.#sources.read(id, signal)
  }

  /** Stores a file from the operator. It counts as no backup of this cluster. */
  async import(parts: AsyncIterable<Uint8Array>, id: Hash): Promise<void> {
    await this.#load()
    await this.#store(parts, { id, isImported: true, isUrgent: true })
  }

  /** An operator has saved a backup at this path of their computer. Returns whether that is another machine. */
  async noteFetched(id: Hash, path: string): Promise<boolean> {
    const item = (await this.list()).find((one) => one.id === id)
    if (item === undefined) throw notFound(id, 'no reachable node has it')
    return this.#outside.note(item, this.#plan ? historyOf(this.#plan.header) : '', path)
  }

  /** Has a fresh backup taken: by this node if it can, or else by a server. */
  async take(onWait: (message: string) => void, signal: AbortSignal): Promise<BackupItem> {
    await this.#load()
    const { survey } = this.#activeSituation()
    if (!this.#hasOperator) throw noOperator()
    if (!survey.servers.some(({ id, canTake }) => id === survey.self && canTake)) {
      const id = await this.#requesting.run(() => this.#ask(onWait, signal))
      const item = (await this.#sources.list()).find((one) => one.id === id)
      if (item === undefined) throw notFound(id, 'the server that took it is not reachable')
      return item
    }
    onWait('Taking a backup on this server.')
    const backup = await this.#taker.take()
    this.#tick()
    return itemOf(backup, [survey.self])
  }

  async #ask(onWait: (message: string) => void, signal: AbortSignal): Promise<Hash> {
    const { time } = this.#init
    const ending = AbortSignal.any([signal, this.#init.signal])
    const request = (this.#request = randomBytes(4).toString('hex'))
    let giveUpAt = time.now() + unservedMs
    try {
      this.#tick()
      for (;;) {
        ending.throwIfAborted()
        const { survey } = this.#activeSituation()
        const progress = requestProgress(survey, request)
        if (progress.kind === 'served') return progress.id
        if (progress.kind === 'taking') giveUpAt = time.now() + unservedMs
        if (progress.kind === 'failed' || time.now() >= giveUpAt)
          throw failed(whyNone(survey).replace(/^./, (letter) => letter.toLowerCase()))
        onWait(
          progress.kind === 'taking'
            ? `Taking a backup on ${progress.server}.`
            : 'Waiting for a server to take a backup.',
        )
        await time.sleep(this.everyMs / 4, ending)
      }
    } finally {
      this.#request = undefined
    }
  }

  async unpack(
    { id, key }: { readonly id: Hash; readonly key: string },
    snapshotPath: string,
  ): Promise<K3sSecrets> {
    const { files } = this.#init
    await this.#load()
    const here = files.store.find(id)
    const isGood = here !== undefined && (await files.store.check(this.#holdings.use(here)))
    const parts = this.#sources.read(id, this.#init.signal)
    const backup = isGood ? here : await this.#store(parts, { id, isImported: true, isUrgent: true })
    return files.unpack(this.#holdings.use(backup), key, snapshotPath)
  }

  async sealAside(snapshot: AsyncIterable<Uint8Array>, about: DataOrigin): Promise<Hash> {
    await this.#load()
    const serials = this.#holdings.own.map(({ manifest }) => (manifest.isPinned ? manifest.serial : 0))
    const { backup } = await this.#sealer.aside(snapshot, about, Math.max(0, ...serials) + 1)
    this.#upkeepAt = Number.NEGATIVE_INFINITY
    return this.#holdings.added(backup).id
  }

  #load(): Promise<void> {
    const { files, logger } = this.#init
    this.#loading ??= (async () => {
      await files.store
        .load()
        .catch((error: unknown) => logger.warn({ reason: 'BackupLost' }, causeOf(error)))
      await this.#trials.load()
      await this.#taker.load()
      await this.#outside.load()
      this.#isLoaded = true
    })()
    return this.#loading
  }

  #tick(): void {
    const { time, show, connected } = this.#init
    const plan = this.#plan
    if (plan === undefined || this.#init.signal.aborted) return
    if (time.now() >= this.#upkeepAt) this.#upkeep.offer(() => this.#keepUp(plan))
    const situation = this.#hasOperator ? this.#situation() : undefined
    if (situation !== undefined) {
      this.#taker.tick(situation)
      const id = backupToCopy(situation.survey)
      if (id !== undefined) this.#copying.offer(() => this.#copy(id, situation))
    }
    const isFirstHolder = situation !== undefined && situation.survey.holders[0]?.id === situation.survey.self
    const shown = {
      ...this.#own(plan),
      copy: isFirstHolder ? copyRequest(situation.survey, connected()) : undefined,
    }
    if (!sameData(shown, this.#published)) show((this.#published = shown))
  }

  async #keepUp(plan: ClusterPlan): Promise<void> {
    this.#upkeepAt = this.#init.time.now() + upkeepMs
    this.#locating.offer(() => this.#outside.checkOffsite())
    this.#hasRoom = await this.#holdings.hasRoom()
    await this.#holdings.checkDue(this.#init.signal)
    await this.#holdings.prune(contextOf(plan))
  }

  async #copy(id: Hash, { survey, context }: Situation): Promise<void> {
    const isVouchedFor = (manifest: BackupManifest): boolean =>
      isCurrent(manifest, context) &&
      survey.servers.some((server) => server.id === manifest.signer || server.shown.latest?.id === id)
    const check = new FileCheck({ name: `Backup ${id.slice(0, 12)}`, crypto: this.#init.crypto })
    const parts = async function* (sealed: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const part of check.pass(sealed)) {
        if (!isVouchedFor(check.header!.manifest))
          throw new Error('it was not taken by a server of this cluster')
        yield part
      }
    }
    try {
      await this.#store(parts(this.#sources.read(id, this.#init.signal)), { id })
    } catch (error) {
      if (error instanceof MusterError && error.code === 'ERR_BACKUP_WRITE') {
        this.#hasRoom = await this.#holdings.hasRoom()
        if (this.#hasRoom) this.#fullUntil = this.#init.time.now() + fullMs
      }
      throw error
    }
    this.#upkeepAt = Number.NEGATIVE_INFINITY
    // A backup that this node does not count, such as a banned server's, must not be fetched over and over.
    if (this.#situation()?.survey.latest?.id === id && this.#own(this.#plan!).latest?.id !== id)
      throw new Error('this node does not count it as the latest')
  }

  async #store(
    parts: AsyncIterable<Uint8Array>,
    options: Parameters<BackupFiles['store']['add']>[1],
  ): Promise<StoredBackup> {
    const backup = await this.#init.files.store.add(async (sink) => {
      for await (const part of parts) await sink.append(part)
    }, options)
    return this.#holdings.added(backup)
  }

  /** What this node shows, except whom it asks to copy. */
  #own(plan: ClusterPlan): ShownBackups {
    const hasRoom = this.#hasRoom && this.#init.time.now() >= this.#fullUntil
    return {
      ...this.#taker.shown,
      store: { catalogue: this.#holdings.catalogue, hasRoom, isTaking: this.#taker.isTaking },
      latest: this.#tracker.latestOf(this.#holdings.own, plan),
      request: this.#request,
      trial: this.#trials.lastOf(plan.header.clusterId),
    }
  }

  #situation(): Situation | undefined {
    const { membership } = this.#init.view()
    const plan = this.#plan
    const isActive = plan?.header.phase === 'active' && assignmentOf(plan.body, membership.self) !== undefined
    return isActive && this.#isLoaded ? this.#tracker.observe(plan, membership, this.#own(plan)) : undefined
  }

  #activeSituation(): Situation {
    const situation = this.#situation()
    if (situation === undefined) throw failed('this node is not in an active cluster')
    return situation
  }

  get #plan(): ClusterPlan | undefined {
    return this.#init.view().chain.newest?.plan
  }

  get #hasOperator(): boolean {
    return this.#plan !== undefined && accessOf(this.#plan.body).operators.length > 0
  }
}
