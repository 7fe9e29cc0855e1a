import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { VolumeCheck, VolumeReceipt } from '../../../../api/volume-resources.ts'
import type { Hash, NodeId } from '../../../../core/model/ids.ts'
import {
  computer,
  directoryOf,
  type LocalVolume,
  type OffsiteTarget,
  type S3Credentials,
} from '../../../../core/model/volumes.ts'
import { fileChunkBytes } from '../../../../system/chunk-index.ts'
import { isRange, parseRange, rangesOf } from '../../../../system/file-ranges.ts'
import { ServedFiles } from '../../../../system/served-files.ts'
import { sha256 } from '../../../../system/sha256.ts'
import { ChunkFetcher } from '../../../chunk-fetcher.ts'
import { failure, type Fault, faultOf, Locks, type Work } from '../work.ts'
import { absentPacks } from './absent-packs.ts'
import { backupsIn, type Catalog } from './catalog.ts'
import { findOffsite, readBack, upload } from './offsite.ts'
import type { Parts } from './parts.ts'
import type { Peer } from './peers.ts'
import { type FileSource, isLostFile, type Repository } from './repository.ts'
import { isOutOfRoom } from './store.ts'
import type { Survey } from './survey.ts'

const holdersWanted = 2
/** An overloaded node may miss a request. */
const patienceMs = 30_000
/** Files are offered as peers ask for them, so that the agent's memory does not grow with the backups. */
const offersMax = 128
/** Several files travel at once. Chunks that wait long outlive V8's young generation, and are freed late. */
const chunksAhead = 3
/** The largest pack that restic can write. */
const fileBytesMax = 2 ** 32

/** Brings repositories to other nodes and off-site, and fetches them from there. */
export class Copies {
  readonly #parts: Parts
  readonly #served = new ServedFiles()
  readonly #offered = new Set<string>()
  readonly #uploads = new Locks()
  readonly #held = new WeakSet<Catalog>()
  /** The catalog that each off-site target has, by repository. */
  readonly #uploaded = new WeakMap<Repository, Readonly<Record<string, Catalog>>>()
  /** The kinds of the off-site targets that the last upload has found on this very machine. */
  readonly #onMachine = new Set<string>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  get hasOffsite(): boolean {
    return this.#parts.targets().some(({ kind }) => !this.#onMachine.has(kind))
  }

  readChunk(chunk: Hash): Promise<Uint8Array | undefined> {
    return this.#served.readChunk(chunk)
  }

  async offer(id: string, name: string): Promise<Hash> {
    const path = join(this.#parts.store.path, id, name)
    const offered = this.#served.add(path, (await stat(path)).size)
    this.#offered.delete(path)
    for (const old of [...this.#offered.add(path)].slice(0, -offersMax)) {
      this.#offered.delete(old)
      this.#served.remove(old)
    }
    return offered
  }

  /** The files of a repository on a node. The caller checks their hashes. */
  sourceAt(node: NodeId, id: string, work: Work): FileSource {
    const { peers, self, chunks, time } = this.#parts
    const origin = node === self ? (chunk: Hash) => this.readChunk(chunk) : undefined
    const fetch: typeof chunks.fetch = (from, chunk, signal) => chunks.fetch(from, chunk, signal, true)
    const fetcher = new ChunkFetcher(
      { chunks: { fetch }, time, sources: () => [node], origin, chunksAhead },
      'stored',
    )
    return async function* (name) {
      const file = await peers.ask(node, 'offer', { id, name, takesRanges: true }, work, patienceMs)
      if (!isRange(file)) throw new Error(`${peers.nameOf(node)} has offered no range`)
      if (parseRange(file).number * fileChunkBytes > fileBytesMax) throw new Error('it is too large')
      const missing = (): Error => new Error(`${peers.nameOf(node)} cannot read it, or is not responding`)
      yield* fetcher.stream(rangesOf(file), work.signal, missing)
    }
  }

  /** Every other place that may have files of a repository. */
  sourcesOf(catalog: Catalog, work: Work, credentials?: S3Credentials): readonly FileSource[] {
    const parts = this.#parts
    let outside: ReturnType<typeof findOffsite> | undefined
    const offsite = (kind: string): FileSource =>
      async function* (name) {
        const { copies, fault } = await (outside ??= findOffsite(
          parts,
          [catalog.claim],
          credentials,
          work.signal,
        ))
        const same = copies.filter((one) => one.place === kind && one.catalog.id === catalog.id)
        const copy = same.findLast((one) => one.catalog.serial === catalog.serial) ?? same.at(-1)
        if (copy === undefined) throw new Error(fault || 'it is not off-site either')
        yield* copy.source(name)
      }
    const own = parts.store.find(catalog.id)
    return [
      ...(own?.notes.onComputer ? [parts.computer.sourceOf(own)] : []),
      ...parts.peers.all
        .filter(({ id, isConnected }) => isConnected && id !== parts.self)
        .toSorted((a, b) => Number(b.id === catalog.owner) - Number(a.id === catalog.owner))
        .map(({ id }) => this.sourceAt(id, catalog.id, work)),
      ...parts.targets().map(({ kind }) => offsite(kind)),
    ]
  }

  /** Makes this node's copy complete, from wherever the files are. The caller holds the volume's lock. */
  async complete(
    wanted: Catalog,
    work: Work,
    {
      need,
      isThorough = false,
      isPartial = false,
      isSlim,
      credentials,
    }: {
      need: 'routine' | 'urgent'
      isThorough?: boolean
      isPartial?: boolean
      /** Left out: as it is. */
      isSlim?: boolean | undefined
      credentials?: S3Credentials | undefined
    },
  ): Promise<Repository> {
    const { store, self } = this.#parts
    const repository = store.ensure(wanted.id)
    if (repository.notes.isPruning) return repository
    const catalog =
      repository.catalog && repository.catalog.serial >= wanted.serial ? repository.catalog : wanted
    await repository
      .fill(catalog, this.sourcesOf(catalog, work, credentials), {
        isThorough: isThorough || repository.notes.isDamaged === true || repository.notes.isSuspect === true,
        isPartial,
        isSlim: isSlim ?? repository.notes.isSlim === true,
        reserve: (bytes) => store.reserve(bytes, need),
        signal: work.signal,
      })
      .catch(async (error: unknown) => {
        // No backup may build on it.
        if (catalog.owner === self && isLostFile(faultOf(error))) await repository.note({ isSuspect: true })
        throw error
      })
    return repository
  }

  /** On a holder, at the owner's request. */
  async hold(catalog: Catalog, work: Work): Promise<void> {
    const { locks, store, inventory, peers } = this.#parts
    const owned = (): LocalVolume | undefined =>
      inventory.known?.find(
        ({ name, node }) =>
          name === catalog.volume && node === catalog.node && node === peers.nameOf(catalog.owner),
      )
    // A copy is evidence of its generations, even after a ban. So only the volume's node adds one, up to the cluster's.
    const isCredible = (): boolean => {
      const [volume, held] = [owned(), store.find(catalog.id)?.catalog]
      const last = volume ? directoryOf(volume.path).generation : -1
      return (
        (volume ?? held) !== undefined &&
        catalog.snapshots.every(
          ({ directory }) =>
            directoryOf(directory).generation <= last ||
            held?.snapshots.some((one) => one.directory === directory),
        )
      )
    }
    if (!isCredible()) await inventory.current()
    if (!isCredible()) throw failure(`this data of ${catalog.claim} is not known to be on ${catalog.node}`)
    await locks.hold([catalog.volume], work.signal, async () => {
      if (owned()) await store.replaceOthers(catalog.volume, catalog.id)
      const fetch = (): Promise<Repository> =>
        this.complete(catalog, work, { need: 'routine', isSlim: false })
      const repository = await fetch().catch(async (error: unknown) => {
        if (!isOutOfRoom(faultOf(error))) throw error
        // A new backup is worth more than those that its owner has dropped.
        await store.find(catalog.id)?.removeUnlisted()
        return fetch()
      })
      if (await store.exceedsShare()) await repository.removeUnlisted()
      await repository.retire(store.clock)
    })
  }

  /** On the owner: has two other nodes hold a catalog. Returns why none does, although the site has others. */
  async spread(catalog: Catalog, { nodes, copies }: Survey, work: Work): Promise<Fault | undefined> {
    const { peers, self } = this.#parts
    const serialAt = ({ id }: Peer): number =>
      copies.find((one) => one.holder === id && !one.isDamaged && one.catalog.id === catalog.id)?.catalog
        .serial ?? 0
    // Holders with sound disks stay holders. Then come other zones, and last a witness, whose disk is small.
    const rank = (peer: Peer): string =>
      [peer.hasFailingDisk === true, serialAt(peer) === 0, peer.isWitness, peer.zone === peers.own?.zone]
        .map(Number)
        .join('') + sha256(peer.id + catalog.volume)
    const queue = nodes
      .filter(({ id, isLeaving }) => id !== self && !isLeaving)
      .toSorted((a, b) => (rank(a) < rank(b) ? -1 : 1))
    let fault: Fault | undefined
    const findHolder = async (): Promise<boolean> => {
      for (let peer = queue.shift(); peer !== undefined; peer = queue.shift()) {
        if (serialAt(peer) >= catalog.serial) return true
        work.report(`copying the backup of ${catalog.claim} to ${peer.name}`)
        try {
          await peers.ask(peer.id, 'hold', { catalog: catalog.signed }, work, patienceMs)
          return true
        } catch (error) {
          fault = faultOf(error)
        }
      }
      return false
    }
    const found = await Promise.all(Array.from({ length: holdersWanted }, findHolder))
    if (!found.includes(true)) return fault
    this.#held.add(catalog)
    return undefined
  }

  /** On the owner: whether another node has confirmed its current catalog. */
  isHeld({ catalog }: Repository): boolean {
    return catalog !== undefined && this.#held.has(catalog)
  }

  /** On the owner: brings every off-site target up to date, even if one fails. Returns that failure. */
  sendOffsite(repository: Repository, work: Work): Promise<Fault | undefined> {
    return this.#uploads.hold([repository.id], work.signal, async () => {
      let fault: Fault | undefined
      for (const target of this.#parts.targets()) {
        for (
          let { catalog } = repository;
          catalog && this.#uploaded.get(repository)?.[target.kind] !== catalog;
        ) {
          work.report(`copying the backup of ${catalog.claim} off-site`)
          try {
            const { bring } = absentPacks(repository, this.sourcesOf(catalog, work), work.signal)
            await upload(repository, catalog, target, { ...this.#parts, signal: work.signal }, bring)
            if (await target.isOnMachine?.()) this.#onMachine.add(target.kind)
            else this.#onMachine.delete(target.kind)
            this.#uploaded.set(repository, { ...this.#uploaded.get(repository), [target.kind]: catalog })
          } catch (error) {
            // A later backup may have deleted files of this one.
            if (repository.catalog !== catalog) catalog = repository.catalog
            else {
              fault = {
                detail: `the off-site copy failed: ${faultOf(error).detail}`,
                remedy: 'Check muster.backup on its node.',
              }
              break
            }
          }
        }
      }
      return fault
    })
  }

  /** On the owner: reads every off-site copy, repairs it, and reads it again. Throws unless all are intact then. */
  async verifyOffsite(
    repository: Repository,
    credentials: S3Credentials | undefined,
    work: Work,
  ): Promise<readonly VolumeCheck[]> {
    const { claim } = repository.catalog!
    const targets = this.#parts.targets(credentials)
    if (targets.length === 0) throw failure('there is no off-site target', 'Set one in `muster.backup`.')
    const sendAndRead = async (target: OffsiteTarget): ReturnType<typeof readBack> => {
      const fault = await this.sendOffsite(repository, work)
      if (fault) throw failure(fault.detail, fault.remedy)
      return this.#readBack(repository, target, work)
    }
    const checks: VolumeCheck[] = []
    for (const target of targets) {
      const first = await sendAndRead(target)
      const { files, damaged } = first.damaged > 0 ? await sendAndRead(target) : first
      if (damaged > 0)
        throw failure(
          `the off-site copy of ${claim} is still damaged after a new upload`,
          'Check the storage that `muster.backup` names.',
        )
      checks.push({ claim, place: target.kind, files, repaired: first.damaged })
    }
    return checks
  }

  /** On the owner, whose key may not read a bucket. The next upload repairs what this finds. */
  async checkDirectory(repository: Repository, work: Work): Promise<void> {
    for (const target of this.#parts.targets())
      if (target.kind === 'directory') await this.#readBack(repository, target, work)
  }

  #readBack(
    repository: Repository,
    target: OffsiteTarget,
    { signal, report }: Work,
  ): ReturnType<typeof readBack> {
    const { crypto, logger } = this.#parts
    const { claim } = repository.catalog!
    return this.#uploads.hold([repository.id], signal, async () => {
      report(`reading the off-site copy of ${claim}`)
      const result = await readBack(repository, target, { crypto, signal }).catch((error: unknown) => {
        throw failure(
          `cannot read the off-site copy of ${claim}: ${faultOf(error).detail}`,
          'For a bucket, pass a key that may list and read it with --s3-credentials FILE.',
        )
      })
      if (result.damaged === 0) return result
      const { [target.kind]: _, ...others } = this.#uploaded.get(repository) ?? {}
      this.#uploaded.set(repository, others)
      logger.warn(
        { reason: 'VolumeBackupFailed' },
        `the off-site copy of ${claim} has missing or damaged files, which are uploaded again`,
      )
      return result
    })
  }

  /** On the owner. Returns whether the operator's copy is on another machine. */
  async noteFetched({ id, snapshot, path }: VolumeReceipt, { signal }: Work): Promise<boolean> {
    const { store, locks, isOnMachine } = this.#parts
    const repository = store.find(id)
    const found = repository?.catalog?.snapshots.find((one) => one.id === snapshot)
    if (!repository || !found) throw failure('the backup is gone')
    if (await isOnMachine(path)) return false
    await locks.hold([repository.catalog!.volume], signal, () =>
      repository.note({ fetchedAt: found.takenAt }),
    )
    return true
  }

  /** When the last backup at each place outside the site was taken. */
  offsiteOf(repository: Repository): Readonly<Record<string, number>> {
    const entries = Object.entries(this.#uploaded.get(repository) ?? {})
      .filter(([kind]) => !this.#onMachine.has(kind))
      .map(([kind, catalog]) => [kind, backupsIn(catalog).at(-1)?.takenAt ?? 0] as const)
    const { fetchedAt } = repository.notes
    return { ...Object.fromEntries(entries), ...(fetchedAt !== undefined && { [computer]: fetchedAt }) }
  }
}
