import { randomBytes } from 'node:crypto'
import { readFile, rename } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { wrapFileKey } from '../../../../components/volumes.ts'
import { inOrder } from '../../../../core/backups/volume-choice.ts'
import { daySeconds, policyOf, retained } from '../../../../core/backups/volume-policy.ts'
import type { NodeId } from '../../../../core/model/ids.ts'
import type { LocalVolume, OpenRepository, SnapshotJob } from '../../../../core/model/volumes.ts'
import { exists, syncPath } from '../../../../system/files.ts'
import { sha256 } from '../../../../system/sha256.ts'
import { failure, faultOf, watched, type Work } from '../work.ts'
import { absentPacks } from './absent-packs.ts'
import { type Catalog, repositoryId, type Snapshot } from './catalog.ts'
import { sealSettings } from './claim-settings.ts'
import type { Copies } from './copies.ts'
import { Hooks } from './hooks.ts'
import type { Taken } from './messages.ts'
import type { Orders } from './orders.ts'
import { isSolitary, type Parts } from './parts.ts'
import { Passes, type Purpose, writebackSeconds } from './passes.ts'
import { isLostFile, type Repository } from './repository.ts'
import type { Spill } from './spill.ts'
import { isOutOfRoom } from './store.ts'

const roomCheckMs = 1_000
/** A move can stream instead, and does so unless there is room for the packs in flight. */
const marginBytes = { routine: 0, urgent: 50e6 }

interface Change {
  readonly added?: Snapshot
  readonly dropped?: Snapshot | undefined
  readonly described?: Pick<Catalog, 'shape' | 'settings'>
}

/** Writes this node's own repositories. In a volume, it changes only access times. Callers hold the locks of the volumes. */
export class Taker {
  readonly #parts: Parts
  readonly #copies: Copies
  readonly #orders: Orders
  readonly #hooks: Hooks
  readonly #spill: Spill
  readonly #caughtUp: Promise<unknown>
  /** The second at which a move began to read a volume. */
  readonly #draftedAt = new Map<string, number>()

  constructor(parts: Parts, copies: Copies, orders: Orders, spill: Spill) {
    this.#spill = spill
    this.#parts = parts
    this.#copies = copies
    this.#orders = orders
    this.#hooks = new Hooks(parts)
    this.#caughtUp = Promise.allSettled([this.#hooks.catchUp()])
  }

  /**
   * The repository that gets a volume's backups: one that exactly the current operator keys open, and only current nodes.
   * Any ban ends it, because an operator may have passed its password on while this node was down. So does a
   * new name of the claim, under which it must be found off-site.
   */
  current(volume: string): Repository | undefined {
    const { store, self, peers, inventory } = this.#parts
    const claim = inventory.known?.find(({ name }) => name === volume)?.claim
    return store.all.find(
      ({ catalog, notes }) =>
        catalog?.volume === volume &&
        catalog.owner === self &&
        catalog.claim === (claim || catalog.claim) &&
        catalog.operators.join() === peers.operators.join() &&
        peers.banned.every((id) => notes.banned?.includes(id)) &&
        notes.readers?.every((id) => peers.find(id)),
    )
  }

  async open({ path, catalog }: Repository): Promise<OpenRepository> {
    return { path, password: await this.#parts.unseal(catalog!.sealed) }
  }

  /** Seals a password to another node. That is on the disk first, so that no later backup is readable once it is banned. */
  async share(repository: Repository, reader: NodeId): Promise<string> {
    const { readers } = repository.notes
    if (readers?.includes(reader) === false) await repository.note({ readers: [...readers, reader] })
    return wrapFileKey(Buffer.from((await this.open(repository)).password), reader)
  }

  /** Takes snapshots of these volumes, all of one moment. After a failure, the backups are as they were. */
  async take(volumes: readonly LocalVolume[], purpose: Purpose, work: Work): Promise<readonly Taken[]> {
    if (volumes.some(({ name }) => this.current(name)?.notes.isSlim))
      return this.#take(volumes, purpose, work, true)
    try {
      return await this.#take(volumes, purpose, work, false)
    } catch (error) {
      // A move sends the files straight to its target instead.
      const isBackup = purpose === 'scheduled' || purpose === 'requested'
      const fault = faultOf(error)
      if (!isBackup || !isOutOfRoom(fault)) throw error
      if (!(await this.#spill.isPossible(volumes, (name) => this.current(name)?.id)))
        throw isSolitary(this.#parts)
          ? failure(
              fault.detail,
              'Run `muster backup create FILE` on your computer, which needs no room on the node.',
            )
          : error
      return this.#take(volumes, purpose, work, true)
    }
  }

  /** @param spills the packs go to other places as they are written */
  async #take(
    volumes: readonly LocalVolume[],
    purpose: Purpose,
    work: Work,
    spills: boolean,
  ): Promise<readonly Taken[]> {
    const { store, tools, time, directories, signal: stopped } = this.#parts
    const need = purpose === 'draft' || purpose === 'final' ? 'urgent' : 'routine'
    const repositories: Repository[] = []
    const jobs: SnapshotJob[] = []
    const lastOrders: number[] = []
    work.report(`backing up ${volumes.map(({ claim }) => claim).join(', ')}`)
    await this.#caughtUp
    for (const { name } of volumes) await store.replaceOthers(name, this.current(name)?.id)
    if (!spills) await store.reserve(marginBytes[need], need)
    for (const volume of volumes) {
      const directory = directories.onDisk(purpose === 'final' ? 'held' : 'live', volume.path)
      if (!(await exists(directory))) throw failure(`the data of ${volume.claim} is not on this disk`)
      const repository = (await this.#usable(volume.name, work)) ?? (await this.#create(volume, work))
      const last = repository.catalog!.snapshots.at(-1)
      // Operators name a backup by its second.
      if (last?.kind !== 'transit' && last?.takenAt === Math.floor(time.wallMs() / 1_000))
        await time.sleep(1_000 - (time.wallMs() % 1_000))
      repositories.push(repository)
      lastOrders.push(await this.#orders.last(volume, work.signal))
      const parent = (await this.#mayTrustTimes(volume, directory, purpose, last)) ? last?.id : undefined
      const opened = spills ? await this.#openToSpill(repository, work) : await this.open(repository)
      jobs.push({ repository: opened, directory, parent })
    }
    if (spills) await store.reserve(0, 'urgent')
    const checkRoom = async (): Promise<void> => {
      for (const repository of repositories) await repository.present()
      if (!spills) await store.reserve(marginBytes[need], need)
    }
    try {
      const pass = await watched({ time, everyMs: roomCheckMs, signal: work.signal }, checkRoom, (signal) =>
        new Passes({ ...this.#parts, hooks: this.#hooks }, volumes, jobs, signal).take(purpose),
      )
      const taken: Taken[] = []
      for (const [at, volume] of volumes.entries()) {
        const { id, bytes } = pass.snapshots[at]!
        const isBackup = purpose !== 'draft' && !pass.error && policyOf(volume.annotations).isOn
        const order = Math.max(pass.takenAt, lastOrders[at]! + 1)
        await this.#orders.keep(volume.name, order)
        const catalog = await this.#publish(repositories[at]!, {
          added: {
            id,
            // The holes of sparse files need no room in a restore.
            bytes: Math.min(bytes, (await tools.sizeOf(jobs[at]!.directory)) || bytes),
            takenAt: pass.takenAt,
            order,
            clock: store.clock,
            directory: basename(volume.path),
            kind: isBackup ? (purpose === 'scheduled' ? purpose : 'requested') : 'transit',
            ...(purpose === 'draft' && { isDraft: true }),
          },
          // A move retains the volume meanwhile.
          ...(purpose !== 'final' && {
            described: {
              shape: volume.shape!,
              settings: sealSettings(volume.annotations, jobs[at]!.repository.password),
            },
          }),
        })
        taken.push({ catalog, snapshot: id })
        if (purpose === 'draft') this.#draftedAt.set(volume.name, pass.takenAt)
      }
      if (pass.error) throw pass.error
      return taken
    } catch (error) {
      for (const repository of repositories)
        await tools.idle(repository.path, stopped).then(() => repository.removeUnlisted())
      throw store.explain(error)
    }
  }

  async #openToSpill(repository: Repository, work: Work): Promise<OpenRepository> {
    const opened = { ...(await this.open(repository)), absent: this.#spill.packsOf(repository, work) }
    if (!repository.notes.isSlim) await this.#parts.tools.keepListings(opened, work.signal)
    await opened.absent.makeRoom()
    return opened
  }

  /** For a run that reads packs. */
  async #openWhole(repository: Repository, work: Work): Promise<OpenRepository> {
    const opened = await this.open(repository)
    if (!repository.notes.isSlim) return opened
    const sources = this.#copies.sourcesOf(repository.catalog!, work)
    return { ...opened, absent: absentPacks(repository, sources, work.signal) }
  }

  /** Forgets the backups that have expired, and frees their space. @param dropped one more to forget */
  async prune(repository: Repository, work: Work, dropped?: Snapshot): Promise<void> {
    const { tools, store } = this.#parts
    const { signal } = work
    // Repacking reads packs, which a bucket may not allow.
    const canRepack = !repository.notes.isSlim || this.#copies.isHeld(repository)
    await tools.idle(repository.path, signal)
    await this.#publish(repository, { dropped })
    await repository.note({ isPruning: true })
    const spareBytes = canRepack ? (await store.room('urgent')) / 2 : 0
    await tools.prune(await this.#openWhole(repository, work), spareBytes, signal)
    await this.#endPruning(repository)
  }

  async #endPruning(repository: Repository): Promise<void> {
    await this.#publish(repository)
    await repository.note({ isPruning: false, prunedAt: this.#parts.store.clock })
  }

  /** Keeps a damaged repository for what it still has. The next backup begins a new one. */
  async abandon(repository: Repository, error: unknown): Promise<void> {
    await repository.note({ readers: undefined, isDamaged: true, isPruning: false })
    this.#parts.logger.warn(
      { reason: 'VolumeBackupDamaged' },
      `its copy of the backups of ${repository.catalog?.claim} is damaged: ${faultOf(error).detail}`,
    )
  }

  /** restic trusts its index, and would leave out of a new backup what a missing file had. */
  async #usable(volume: string, work: Work): Promise<Repository | undefined> {
    const repository = this.current(volume)
    if (repository === undefined) return undefined
    if (repository.notes.isSlim && isSolitary(this.#parts) && !(await this.#mayBeOnComputer(repository))) {
      await this.abandon(repository, failure('the places that had its data are gone'))
      return undefined
    }
    try {
      await (repository.notes.isPruning
        ? this.prune(repository, work)
        : this.#copies.complete(repository.catalog!, work, { need: 'urgent' }))
    } catch (error) {
      work.signal.throwIfAborted()
      if (repository.notes.isPruning) {
        const damage = await this.#parts.tools.check(await this.#openWhole(repository, work), work.signal)
        await (damage === undefined
          ? this.#endPruning(repository)
          : this.abandon(repository, failure(damage)))
      } else if (isLostFile(faultOf(error))) await this.abandon(repository, error)
      else throw error
    }
    return this.current(volume)
  }

  /** Only a command on that computer can tell. */
  async #mayBeOnComputer(repository: Repository): Promise<boolean> {
    const { computer } = this.#parts
    return (
      repository.notes.onComputer !== undefined &&
      (!computer.takesCopies || (await computer.copy(repository)))
    )
  }

  /**
   * A write through mmap changes a file's times only if its page was clean. So a backup also reads the files that may
   * have had dirty pages during its parent. A move's draft reads every file.
   */
  async #mayTrustTimes(
    { name }: LocalVolume,
    directory: string,
    purpose: Purpose,
    parent: Snapshot | undefined,
  ): Promise<boolean> {
    const { tools, time } = this.#parts
    const since = purpose === 'final' ? this.#draftedAt.get(name) : parent?.takenAt
    if (purpose === 'final') this.#draftedAt.delete(name)
    if (purpose === 'draft' || since === undefined || since > time.wallMs() / 1_000) return false
    return tools.markChanged(directory, since - writebackSeconds)
  }

  async #create({ name: volume, claim, shape }: LocalVolume, { signal }: Work): Promise<Repository> {
    const { store, tools, peers, self, crypto } = this.#parts
    const { operators, banned } = peers
    for (const old of store.all)
      if (old.catalog?.volume === volume && old.notes.readers) await old.note({ readers: undefined })
    await store.replaceOthers(volume, undefined)
    // With the claim in it, an operator's computer knows which password it passes on.
    const password = `${claim}:${randomBytes(32).toString('hex')}`
    const path = join(store.path, `scratch-${volume}`)
    await tools.remove(path)
    await tools.create({ path, password }, signal)
    const sealed = await wrapFileKey(Buffer.from(password), self, operators)
    const origin = {
      owner: self,
      volume,
      claim,
      sealed,
      operators,
      config: sha256(await readFile(join(path, 'config'))),
    }
    await rename(path, join(store.path, repositoryId(origin)))
    await syncPath(store.path)
    const repository = store.ensure(repositoryId(origin))
    await repository.publish(
      { ...origin, network: peers.network, node: peers.nameOf(self), shape: shape!, snapshots: [] },
      crypto,
    )
    await repository.note({ readers: [], banned, prunedAt: store.clock })
    return repository
  }

  async #publish(repository: Repository, { added, dropped, described }: Change = {}): Promise<string> {
    const { store, crypto, peers } = this.#parts
    const before = repository.catalog!
    const all = inOrder([...before.snapshots, ...(added ? [added] : [])]).filter(
      ({ id }) => id !== dropped?.id,
    )
    const kept = retained(
      all.filter(({ kind }) => kind !== 'transit'),
      store.clock,
    )
    const draft = all.findLast(({ isDraft, clock }) => isDraft && store.clock - clock < daySeconds)
    const snapshots = all.filter((one) => kept.includes(one) || one === draft || one === all.at(-1))
    return (await repository.publish({ ...before, ...described, network: peers.network, snapshots }, crypto))
      .signed
  }
}
