import { settingsDigest } from '../../../apps/settings-digest.ts'
import type { AppItem } from '../../../api/app-resources.ts'
import { admit, lapseOf } from '../../../apps/admit.ts'
import { appLimits } from '../../../apps/limits.ts'
import type { AppPorts, Versioned } from '../../../apps/ports.ts'
import {
  type AppRecord,
  heldBy,
  isFinal,
  releasesInUse,
  rollbackTarget,
  versionOf,
} from '../../../apps/record.ts'
import { releaseIn, type Submission } from '../../../apps/request.ts'
import type { Hash, NodeId } from '../../../core/model/ids.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { hasCode } from '../../../errors/index.ts'
import { notYet } from '../../api/respond.ts'
import type { Audit } from '../../operations/audit.ts'
import { type Controller, Wakeup } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { Exchange } from './exchange.ts'
import type { Lease } from './lease.ts'
import type { Library } from './library.ts'
import type { Memory } from './memory.ts'
import type { Situated } from './situation.ts'
import { StrayImages } from './stray-images.ts'
import { clipped, type Report } from './wire.ts'

/** How often the records are read and announced while nothing happens. */
const idleMs = 30_000

/** How long a node may take to copy a release that it has offered, or to offer it again. */
const offerLastsMs = 600_000

interface CoordinatorInit
  extends Situated, Pick<AppPorts, 'ledger' | 'workloads'>, Uses<'self' | 'time' | 'crypto' | 'logger'> {
  readonly exchange: Pick<Exchange, 'announce'>
  readonly library: Pick<Library, 'index'>
  readonly lease: Pick<Lease, 'isHeld'>
  readonly memory: Memory
  readonly audit?: Audit
}

/** A node that runs pods, and lacks the images of a release. */
export interface Lacking {
  readonly name: string
  readonly detail: string
  readonly isFull: boolean
}

/** On one server: accepts submissions, announces the records to all nodes, and knows which have the images. */
export class Coordinator implements Controller {
  readonly name = 'app-records'
  readonly everyMs = 2_000
  /** Wakes the applier. */
  readonly work: Wakeup = new Wakeup()
  /** Wakes the off-site copies: the next backup of etcd names the release. */
  readonly released: Wakeup = new Wakeup()
  /** What the last poll of each application's channel found. */
  readonly channelNotes: Map<string, string> = new Map()
  readonly #init: CoordinatorInit
  readonly #reports = new Map<NodeId, Report | undefined>()
  readonly #taints = new Map<NodeId, boolean>()
  readonly #strays: StrayImages
  #offeredAt = Number.NEGATIVE_INFINITY
  #records: readonly AppRecord[] = []
  #last = { situation: '', at: 0 }
  #announcing: Promise<unknown> = Promise.resolve()

  constructor(init: CoordinatorInit) {
    this.#init = init
    this.#strays = new StrayImages(init)
  }

  get isActive(): boolean {
    const { situation, self, lease } = this.#init
    return lease.isHeld || situation()?.coordinator === self
  }

  /** Whether a node has lately offered a release from its media, and has not been refused. */
  get isExpecting(): boolean {
    return this.#init.time.now() - this.#offeredAt < offerLastsMs
  }

  /** As last read; none on the other nodes. */
  get records(): readonly AppRecord[] {
    return this.isActive ? this.#records : []
  }

  async reconcile(): Promise<void> {
    const { time } = this.#init
    const situation = JSON.stringify(this.#init.situation())
    if (situation !== this.#last.situation) this.#taints.clear()
    if (!this.isActive) return void (this.#last = { situation, at: 0 })
    const isBusy =
      this.#reports.values().some((report) => report?.isNew !== false) ||
      this.#init.memory.announcement.items.some(({ step, lacking }) => !isFinal(step) || lacking.length > 0)
    if (!isBusy && situation === this.#last.situation && time.now() - this.#last.at < idleMs) return
    // An API that is down has its own condition.
    if ((await this.read().catch(() => undefined)) === undefined) return
    this.#last = { situation, at: time.now() }
    await this.#strays.look(this.#records)
    await this.announce()
    await this.#taintNewNodes()
  }

  async read(): Promise<readonly Versioned<AppRecord>[]> {
    const before = this.#records
    const stored = await this.#init.ledger.list()
    // A write in the meantime is newer.
    if (this.#records === before) this.#records = stored.map(({ value }) => value)
    return stored
  }

  async write(record: AppRecord, version: string): Promise<string> {
    const next = await this.#init.ledger.write(record, version)
    this.#records = [...this.#records.filter(({ name }) => name !== record.name), record].toSorted((a, b) =>
      a.name < b.name ? -1 : 1,
    )
    if (record.step === 'running') this.released.wake()
    return next
  }

  async list(): Promise<readonly AppItem[]> {
    const records = (await this.read()).map(({ value }) => value)
    await this.#strays.look(records)
    return records.map((each) => this.#itemOf(each))
  }

  /** The record that a submission would lead to, with the version that it replaces. */
  async admit(submission: Submission): Promise<Versioned<AppRecord>> {
    const { library, crypto, memory, situation } = this.#init
    const id = releaseIn(submission)
    const release = id === undefined ? undefined : await library.index(id)
    const stored = await this.read()
    const site = situation() ?? notYet('There is no cluster yet.')
    const value = admit(submission, release, {
      ...site,
      crypto,
      highestSerial: memory.highestSerial,
      records: stored.map((each) => each.value),
    })
    return { value, version: stored.find((each) => each.value.name === value.name)?.version ?? '' }
  }

  async submit(submission: Submission, isDryRun: boolean): Promise<readonly AppItem[]> {
    if (isDryRun) this.#offeredAt = this.#init.time.now()
    const { value, version } = await this.admit(submission).catch((error: unknown) => {
      if (hasCode(error, 'ERR_APP_REFUSED')) this.#offeredAt = Number.NEGATIVE_INFINITY
      throw error
    })
    if (isDryRun) return []
    await this.write(value, version)
    const what =
      value.wanted === null ? `the removal of ${value.name}` : `${value.name} ${value.wanted.version}`
    const key =
      submission.kind === 'request'
        ? `operator key ${submission.signer.slice(0, 12)}`
        : `release key ${value.delegation?.key.slice(0, 12)}`
    this.#init.logger.info({ reason: 'AppRequested' }, `accepted ${what}, signed by the ${key}`)
    if (submission.kind === 'request')
      this.#init.audit?.({
        ...submission,
        kind: 'app',
        wish: value.wanted === null ? `remove ${value.name}` : `run ${what}`,
      })
    void this.announce()
    this.work.wake()
    return [this.#itemOf(value)]
  }

  /** Resolves when every node has responded or timed out. One at a time, so that none hears an older one last. */
  announce(): Promise<unknown> {
    return (this.#announcing = this.#announcing.then(async () => {
      const { exchange, situation, memory } = this.#init
      const records = this.#records
      const raised = records.map(
        ({ name, serial }) => [name, Math.max(serial, memory.highestSerial(name))] as const,
      )
      const serials = { ...memory.announcement.serials, ...Object.fromEntries(raised) }
      if (Object.keys(serials).length === 0) return
      const announcement = {
        items: records.map((each) => this.#itemOf(each)),
        held: [...new Set(records.flatMap(heldBy))],
        serials,
      }
      const reports = await Promise.all(
        (situation()?.nodes ?? []).map(
          async ({ id }) => [id, await exchange.announce(id, announcement).catch(() => undefined)] as const,
        ),
      )
      this.#reports.clear()
      for (const [id, report] of reports) this.#reports.set(id, report)
    }))
  }

  lacking(release: Hash): readonly Lacking[] {
    return (this.#init.situation()?.nodes ?? []).flatMap(({ id, name, runsPods }) => {
      const report = this.#reports.get(id)
      if (!runsPods || report?.ready.includes(release)) return []
      return {
        name,
        detail: report === undefined ? 'no response' : (report.details[release] ?? 'starting'),
        isFull: report?.tooLarge.includes(release) === true,
      }
    })
  }

  #itemOf(record: AppRecord): AppItem {
    const { name, namespace, serial, step, message, wanted, running, delegation } = record
    const { situation, memory } = this.#init
    const needed = isFinal(step) || step === 'checking' ? running : wanted
    const lacking = needed === null ? [] : this.lacking(needed.release)
    const lapse =
      delegation &&
      lapseOf(record, { operators: situation()?.operators ?? [], highestSerial: memory.highestSerial })
    const notes = [
      serial < memory.highestSerial(name) &&
        'A restore brought this version back. A later one may have changed the data in its volumes.',
      lapse
        ? `Its release key is not accepted until the next \`muster app apply\`, because ${lapse}.`
        : delegation?.channel && this.channelNotes.get(name),
      isFinal(step) && lacking[0] && `${lacking[0].name} lacks its images: ${lacking[0].detail}.`,
      step === 'failed' &&
        delegation &&
        wanted &&
        running &&
        !sameData([wanted.values, wanted.secrets], [running.values, running.secrets]) &&
        'The next delegated release gets the values and secrets of this failed request.',
      this.#strays.noteOn(record),
      ...record.notes,
      ...record.restoreHints,
    ]
    return {
      name,
      namespace,
      serial,
      step,
      message: clipped(message),
      wanted: versionOf(wanted),
      running: versionOf(running),
      previous: versionOf(rollbackTarget(record)),
      ...(wanted && { settings: settingsDigest(wanted) }),
      isRollback: record.isRollback,
      channel: delegation?.channel ?? '',
      ...(delegation && !lapse && { releaseKey: delegation.key }),
      ...(record.workloads && step === 'running' && { workloads: record.workloads }),
      lacking: lacking.map((node) => node.name),
      notes: notes.flatMap((note) => (note ? clipped(note) : [])).slice(0, appLimits.notes),
    }
  }

  /** Only for images that another node has: otherwise no node would be left for any pod. */
  async #taintNewNodes(): Promise<void> {
    const { situation, workloads } = this.#init
    const available = this.#records
      .flatMap(releasesInUse)
      .filter((release) => this.#reports.values().some((each) => each?.ready.includes(release)))
    for (const { id, name } of situation()?.nodes ?? []) {
      const report = this.#reports.get(id)
      if (report === undefined) continue
      const isTainted = report.isNew && available.some((release) => !report.ready.includes(release))
      // Its Node object may not exist yet.
      if (this.#taints.get(id) !== isTainted)
        await workloads.setTaint(name, isTainted).then(
          () => this.#taints.set(id, isTainted),
          () => undefined,
        )
    }
  }
}
