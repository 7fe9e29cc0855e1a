import { join } from 'node:path'
import type { OperationItem, VolumeItem } from '../../../../api/site-resources.ts'
import type {
  OutdatedVolumes,
  SignedVolumeCommand,
  VolumeBackup,
  VolumeCheck,
  VolumeCheckRequest,
  VolumeHolding,
  VolumeReceipt,
  VolumeSearch,
  VolumeSelection,
} from '../../../../api/volume-resources.ts'
import { volumeDefaults } from '../../../../config/backup.ts'
import { policyOf } from '../../../../core/backups/volume-policy.ts'
import type { Hash, NodeId } from '../../../../core/model/ids.ts'
import { Memo } from '../../../../core/model/memo.ts'
import { directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import { listed } from '../../../../core/status/phrases.ts'
import { usage } from '../../../../errors/index.ts'
import { exists } from '../../../../system/files.ts'
import { JsonCache } from '../../../../system/json-cache.ts'
import { within } from '../../../../system/time.ts'
import { type Controller, Wakeup } from '../../../runtime/controller.ts'
import type { Context } from '../../../runtime/feature.ts'
import { type Evacuator, failure, type Fault, faultOf, Locks, spaceAt, type Work } from '../work.ts'
import { backupsIn, requireCatalog } from './catalog.ts'
import { Computer } from './computer.ts'
import { Copies } from './copies.ts'
import { Departure } from './departure.ts'
import { Directories } from './directories.ts'
import { Export } from './exports.ts'
import { Holdings } from './holdings.ts'
import { Imports } from './imports.ts'
import { Journal } from './journal.ts'
import { LaterData } from './later-data.ts'
import { localSteps } from './local-steps.ts'
import { type Messages, type Report, schemas, selectionSchema } from './messages.ts'
import { Operations } from './operations.ts'
import { Orders } from './orders.ts'
import { findOutdated, withdrawalIn, withdrawOwn } from './outdated.ts'
import type { Inventory, Parts } from './parts.ts'
import { Peers, type Responders } from './peers.ts'
import { Precedence } from './precedence.ts'
import { presentVolumes } from './present.ts'
import { unsavedFault, withdrawnFault } from './provenance.ts'
import { Reclaimer } from './reclaim.ts'
import { Schedule } from './schedule.ts'
import { RepositoryStore } from './store.ts'
import { backupOf, backupsOf, patientAttempts, Surveyor } from './survey.ts'
import { Taker } from './taker.ts'
import { keepUp } from './upkeep.ts'
import { Spill } from './spill.ts'

/** Below this percentage of free space, the kubelet deletes images. */
const fillingBelow = 15
const listMsMax = 5_000
const measureEveryMs = 900_000
/** How long a request waits for a server, as while the site starts. */
const serverMs = 120_000

/** Loads this node's repositories, and starts the controllers. */
export async function startProtection(
  context: Context & Pick<Parts, 'board' | 'audit'>,
  inventory: Inventory,
): Promise<Protection> {
  const ports = await context.openVolumes!()
  const settings = context.config.volumes ?? volumeDefaults
  const store = new RepositoryStore({ ...context, ...ports, settings })
  await ports.tools.thaw()
  await store.load()
  const peers: Peers = new Peers({ ...context, responders: () => protection.responders })
  const directories = new Directories({
    ...context,
    ...ports,
    ...settings,
    durable: store.path,
    volumes: () => inventory.known,
  })
  await directories.removeClones()
  const inState = (name: string): string => join(context.root, context.config.stateDirectory, name)
  const laterData = new LaterData(new JsonCache(inState('volume-later.json')), () => inventory.known)
  await laterData.load()
  const protection = new Protection({
    ...context,
    ...ports,
    settings,
    store,
    inventory,
    peers,
    directories,
    lastOrders: new JsonCache(inState('volume-orders.json')),
    laterData,
    computer: new Computer(),
    locks: new Locks(),
    precedence: new Precedence(context.time),
  })
  context.runtime.start(...protection.controllers)
  return protection
}

/** Backs up, restores and moves volumes (docs/internals/volumes.md). */
export class Protection {
  readonly responders: Responders
  readonly controllers: readonly Controller[]
  readonly imports: Imports
  readonly computer: Computer
  readonly #parts: Parts
  readonly #copies: Copies
  readonly #presented = new Memo<readonly VolumeItem[]>()
  readonly #surveyor: Surveyor
  readonly #schedule: Schedule
  readonly #holdings: Holdings
  readonly #operations: Operations
  #departure: Departure | undefined
  #sizes: ReadonlyMap<string, { readonly bytes: number; readonly at: number }> = new Map()

  constructor(parts: Parts) {
    const { store, peers, signal } = (this.#parts = parts)
    const copies = (this.#copies = new Copies(parts))
    const surveyor = (this.#surveyor = new Surveyor(parts))
    this.imports = new Imports(parts)
    this.computer = parts.computer
    this.#holdings = new Holdings(parts)
    const taker = new Taker(parts, copies, new Orders(parts, surveyor), new Spill(parts, copies, surveyor))
    const schedule = (this.#schedule = new Schedule({ ...parts, taker, copies, surveyor }))
    const operations = (this.#operations = new Operations(parts, surveyor))
    const reclaimer = new Reclaimer(parts, surveyor)
    const none = (): null => null
    this.responders = {
      ...localSteps(parts, taker, copies),
      report: () => this.#report(),
      catalog: async ({ id }) => store.find(id)?.catalog?.signed ?? '',
      offer: ({ id, name }) => copies.offer(id, name),
      hold: async (body, work, from) => {
        const catalog = requireCatalog(body.catalog, parts.crypto)
        if (catalog.owner !== from) throw failure('only its owner may change a repository')
        return copies.hold(catalog, work).then(none)
      },
      receipt: (receipt, work) => copies.noteFetched(receipt, work),
      backUp: ({ volumes }, work) => schedule.request(volumes, work),
      verify: async ({ volume, credentials }, work) => {
        const repository = taker.current(volume)
        const { path = '' } = parts.inventory.known?.find(({ name }) => name === volume) ?? {}
        const last = repository?.catalog && backupsIn(repository.catalog).at(-1)
        if (!repository || last?.directory !== directoryOf(path).name)
          throw failure('its current data has no backup', 'Run `muster volume backup` first.')
        return copies.verifyOffsite(repository, credentials, work)
      },
      propose: (intent, work) => operations.propose(intent, work),
      command: (signed, work) => operations.command(signed, work).then(none),
      running: () => new Journal(parts.objects).running(),
      follow: ({ id }, work) => operations.follow(id, work).then(none),
      evacuate: (body, work, from) => operations.evacuate(body, from, work).then(none),
    }
    const work: Work = { signal, report: () => undefined }
    const loop = (name: string, everyMs: number, run: () => Promise<unknown>): Controller => ({
      name,
      everyMs,
      wakeup: new Wakeup(),
      hangsAfterMs: operations.hangsAfterMs,
      reconcile: async () => void (await run()),
    })
    const copiers = (['peers', 'offsite'] as const).map((task) =>
      loop(`volume-${task}`, 30_000, () => schedule.copyDue(task, work)),
    )
    this.controllers = [
      loop('volume-survey', 20_000, async () => {
        peers.abortAbandoned()
        await store.tick()
        this.#holdings.note(await surveyor.take())
      }),
      loop('volume-backups', 10_000, async () => {
        if (await schedule.takeDue(work)) for (const { wakeup } of copiers) wakeup?.wake()
        await this.#measure()
      }),
      ...copiers,
      loop('volume-reclaim', 5_000, () => reclaimer.reclaimDue(work)),
      loop(
        'volume-upkeep',
        300_000,
        async () => surveyor.last && keepUp({ ...parts, taker, copies }, surveyor.last, work),
      ),
      operations,
    ]
  }

  respond(request: Uint8Array, from: NodeId): Promise<object> {
    return this.#parts.peers.respond(request, from).catch((error: unknown) => ({ fault: faultOf(error) }))
  }

  readChunk(chunk: Hash): Promise<Uint8Array | undefined> {
    return this.#copies.readChunk(chunk)
  }

  get isAlone(): boolean {
    return this.#parts.peers.all.length === 1 && !this.#copies.hasOffsite
  }

  /** By the last survey. */
  present(items: readonly VolumeItem[]): readonly VolumeItem[] {
    const { inventory, time } = this.#parts
    const survey = this.#surveyor.last
    const { isAlone } = this
    if (survey === undefined) return items
    const now = time.wallMs() / 1_000
    // The status asks every second, and the work grows with the backups of all volumes.
    return this.#presented.of(
      0,
      [survey, inventory.known, isAlone, JSON.stringify(items), Math.floor(now / 60)],
      () => presentVolumes(items, { survey, volumes: inventory.known ?? [], now, isAlone }),
    )
  }

  /** Only a server can read the journal. */
  async operations(): Promise<readonly OperationItem[]> {
    const { peers, signal } = this.#parts
    const servers =
      peers.own?.isServer && !peers.own.isWitness
        ? [peers.own]
        : peers.all.filter((one) => one.isServer && one.isConnected && !one.isWitness)
    return Promise.any(
      servers.map(({ id }) => peers.ask(id, 'running', null, { signal, report: () => undefined })),
    )
  }

  /** Asks all reachable nodes. */
  async backups(): Promise<readonly VolumeBackup[]> {
    return backupsOf((await this.#surveyor.take()).copies)
  }

  async #select(selection: VolumeSelection): Promise<readonly LocalVolume[]> {
    const { inventory } = this.#parts
    const { claims = [], namespace } = selectionSchema.safeParse(selection).data ?? malformed()
    const known = (await inventory.current()) ?? inventory.known ?? []
    const all = known.filter(({ shape, annotations }) => shape && policyOf(annotations).isOn)
    const other = claims.find((claim) => !all.some((one) => one.claim === claim))
    if (other !== undefined)
      throw failure(`${other} has no local-path volume, or its annotation turns backups off`)
    return all.filter(
      ({ claim }) =>
        (claims.length === 0 || claims.includes(claim)) &&
        (namespace === undefined || claim.startsWith(`${namespace}/`)),
    )
  }

  /** One volume's failure does not keep the others from their check. */
  async verify(
    { credentials, ...selection }: VolumeCheckRequest,
    work: Work,
  ): Promise<readonly VolumeCheck[]> {
    const { peers } = this.#parts
    const checks: VolumeCheck[] = []
    const faults: (Fault & { claim: string })[] = []
    for (const { name, node, claim } of await this.#select(selection)) {
      const request = schemas.verify[0].safeParse({ volume: name, credentials }).data ?? malformed()
      try {
        const peer = peers.find(node)
        if (peer === undefined) throw failure('it is stranded or moving')
        checks.push(...(await peers.ask(peer.id, 'verify', request, work, 20_000)))
      } catch (error) {
        faults.push({ ...faultOf(error), claim })
      }
    }
    const [first] = faults
    if (first)
      throw failure(
        `could not verify ${listed(faults.map(({ claim }) => claim))}: ${first.detail}`,
        first.remedy,
      )
    return checks
  }

  /** One node's failure does not keep the others from their backups. */
  async backUp(selection: VolumeSelection, work: Work): Promise<readonly VolumeBackup[]> {
    const { peers } = this.#parts
    const wanted = await this.#select(selection)
    const asked = [...Map.groupBy(wanted, ({ node }) => node)].map(async ([node, volumes]) => {
      const peer = peers.find(node)
      if (peer === undefined) throw failure(`${volumes[0]?.claim} is stranded or moving`)
      return peers.ask(peer.id, 'backUp', { volumes: volumes.map(({ name }) => name) }, work, 20_000)
    })
    await Promise.allSettled(asked)
    const taken = (await Promise.all(asked)).flat()
    const found = backupsOf((await this.#surveyor.take(patientAttempts)).copies)
    return taken.map(({ catalog: signed, snapshot }) => {
      const catalog = requireCatalog(signed, this.#parts.crypto)
      return found.find((one) => one.snapshot === snapshot) ?? backupOf(catalog, catalog.snapshots.at(-1)!)
    })
  }

  async outdated(search: VolumeSearch, work: Work): Promise<OutdatedVolumes> {
    const { credentials } = schemas.verify[0].safeParse({ ...search, volume: '' }).data ?? malformed()
    return findOutdated(
      this.#parts,
      await this.#surveyor.take(patientAttempts, work.report),
      credentials,
      work,
    )
  }

  setOutdatedAside(work: Work): Promise<void> {
    return withdrawOwn(this.#parts, this.#surveyor, work)
  }

  /** A withdrawal goes to the node of its directory, because no server may be left. */
  command(body: SignedVolumeCommand, work: Work): Promise<null> {
    const signed = schemas.command[0].safeParse(body).data ?? malformed()
    const node = withdrawalIn(signed.text)?.nodeId
    return node === undefined
      ? this.askServer('command', signed, work)
      : this.#parts.peers.ask(node, 'command', signed, work, 30_000)
  }

  /** Asks this node if it is a server, or else another. If that one dies, it asks the next. */
  async askServer<K extends 'propose' | 'command' | 'follow' | 'evacuate'>(
    kind: K,
    body: Messages[K][0],
    work: Work,
  ): Promise<Messages[K][1]> {
    const { peers, time } = this.#parts
    const request = schemas[kind][0].safeParse(body).data ?? malformed()
    for (let giveUpAt = time.now() + serverMs; time.now() < giveUpAt; await time.sleep(1_000, work.signal)) {
      work.signal.throwIfAborted()
      // One that reports has restic, and this version.
      const able = this.#surveyor.last?.nodes.map(({ id }) => peers.find(id)) ?? []
      const server = [peers.own, ...able, ...peers.all].find(
        (one) => one?.isServer && one.isConnected && one.isReady && !one.isWitness,
      )
      if (server === undefined) work.report('waiting for a server that is ready')
      else
        try {
          return await peers.ask(server.id, kind, request, work, 30_000)
        } catch (error) {
          if (peers.find(server.id)?.isConnected) throw error
          giveUpAt = time.now() + serverMs
        }
    }
    throw failure('no server is ready', 'See `muster why`.')
  }

  /** On a server, without waiting for the next survey. */
  async recordWriters(): Promise<void> {
    const { peers, inventory } = this.#parts
    const isRecorded = ({ shape, writers, path }: LocalVolume): boolean =>
      !shape || writers?.[directoryOf(path).generation] !== undefined
    if (!peers.own?.isServer || inventory.known?.every(isRecorded) === true) return
    await this.#surveyor.take()
    await this.#operations.recordWriters()
  }

  async holdings(): Promise<readonly VolumeHolding[]> {
    const { inventory, time } = this.#parts
    const [survey] = await Promise.all([this.#surveyor.take(), within(time, listMsMax, inventory.current())])
    return this.#holdings.list(survey, this.#departure?.ephemeral)
  }

  departure(drainMs: number, mustMove: (claim: string) => boolean): Evacuator {
    const departure = new Departure({
      ...this.#parts,
      mustMove,
      evacuate: (claim, work) => this.askServer('evacuate', { claim, drainMs }, work),
      backUp: async ({ claim, node, path }, work) => {
        const taken = await this.backUp({ claims: [claim] }, work)
        if (!taken.some((one) => one.claim === claim && one.places.some((place) => place !== node)))
          throw failure(this.#schedule.faultOf(path)?.detail ?? 'no other node has a copy')
      },
    })
    this.#departure = departure
    return {
      move: (work) => departure.move(work),
      finish: async (work) => {
        const warnings = await departure.finish(work)
        this.#holdings.note(await this.#surveyor.take(patientAttempts))
        return warnings
      },
    }
  }

  async export(id: string, work: Work): Promise<Export> {
    return new Export(id, await this.#surveyor.take(patientAttempts), this.#copies, work)
  }

  /** Tells the node that writes a repository that an operator has a copy. Returns whether that is on another machine. */
  async noteFetched(receipt: VolumeReceipt): Promise<boolean> {
    const { peers, signal } = this.#parts
    const owner = this.#surveyor.last?.copies.find(({ catalog }) => catalog.id === receipt.id)?.catalog.owner
    if (owner === undefined || !peers.find(owner)?.isConnected)
      throw failure('the node of this backup is not reachable')
    const isElsewhere = await peers.ask(owner, 'receipt', receipt, { signal, report: () => undefined })
    await this.#surveyor.take()
    return isElsewhere
  }

  async #report(): Promise<Report> {
    const { store, directories, laterData } = this.#parts
    const markOf = async (path: string): Promise<Fault | undefined> => {
      if (await exists(directories.onDisk('withdrawn', path))) return withdrawnFault
      return (await exists(directories.onDisk('unsaved', path))) ? unsavedFault : undefined
    }
    const found = (await directories.list()).map(async ({ path, stage }) => ({
      path,
      stage,
      bytes: this.#sizes.get(path)?.bytes,
      isFilling: await spaceAt(directories.onDisk(stage, path), fillingBelow).then(
        ({ spare }) => spare < 0,
        () => false,
      ),
      fault: stage === 'aside' ? await markOf(path) : this.#schedule.faultOf(path),
    }))
    return {
      directories: await Promise.all(found),
      later: laterData.names,
      spareBytes: await store.room('urgent').catch(() => 0),
      repositories: store.all.flatMap((one) =>
        one.catalog
          ? {
              id: one.id,
              serial: one.catalog.serial,
              offsite: this.#copies.offsiteOf(one),
              // Neither counts as a copy.
              isDamaged:
                one.notes.isDamaged || (one.notes.isSlim && !(one.notes.onComputer && this.computer.isThere)),
              isSlim: !one.notes.isDamaged && one.notes.isSlim,
              isImported: one.notes.isImported,
            }
          : [],
      ),
    }
  }

  /** local-path ignores the capacity of a claim, so only the disk knows. */
  async #measure(): Promise<void> {
    const { directories, tools, time } = this.#parts
    const sizes = new Map<string, { bytes: number; at: number }>()
    for (const { path, stage } of await directories.list()) {
      const known = this.#sizes.get(path)
      if (known && (stage === 'aside' || time.now() - known.at < measureEveryMs)) sizes.set(path, known)
      else if (stage === 'live' || stage === 'aside')
        sizes.set(path, { bytes: await tools.sizeOf(directories.onDisk(stage, path)), at: time.now() })
    }
    this.#sizes = sizes
  }
}

function malformed(): never {
  throw usage('the request is malformed: a claim is NAMESPACE/NAME, in lower case')
}
