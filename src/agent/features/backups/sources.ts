import type { BackupItem } from '../../../api/resources.ts'
import { decodeCatalogue, isPlausible } from '../../../core/backups/catalogue.ts'
import type { KnownBackup } from '../../../core/backups/manifest.ts'
import { newestFirst, verifiedManifest } from '../../../core/backups/manifest.ts'
import { shownBackups } from '../../../core/backups/shown.ts'
import { historyOf } from '../../../core/model/epoch.ts'
import type { Hash, NodeId } from '../../../core/model/ids.ts'
import { sortedIds } from '../../../core/model/ids.ts'
import { type MemberRecord, membersById } from '../../../core/model/member.ts'
import type { NodeGlance } from '../../../core/node.ts'
import type { ChunkExchange } from '../../../core/ports.ts'
import { MusterError } from '../../../errors/index.ts'
import { timeout } from '../../../system/time.ts'
import { ChunkFetcher } from '../../chunk-fetcher.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { Holdings } from './holdings.ts'

/** How long a peer may take to send its catalogue, and how long if it is still alive: then it is only slow. */
const [catalogueMs, catalogueMsMax] = [6_000, 45_000]

export interface SourcesInit extends Uses<'time' | 'crypto' | 'connected'> {
  readonly holdings: Holdings
  readonly chunks: Pick<ChunkExchange, 'fetch'>
  readonly view: () => NodeGlance
}

/** Reads backups from this node or from its peers. It needs no quorum of any kind. */
export class Sources {
  readonly #init: SourcesInit

  constructor(init: SourcesInit) {
    this.#init = init
  }

  /** The backups of this node and of the connected ones, the newest first. */
  async list(): Promise<readonly BackupItem[]> {
    const { holdings, view } = this.#init
    const own = holdings.own.map(({ id, manifest }) => ({ id, manifest, holder: view().membership.self }))
    const others = await Promise.all(
      this.#peers().map(async (peer) =>
        (await this.#listOf(peer)).map((one) => ({ ...one, holder: peer.nodeId })),
      ),
    )
    // A peer could pair a real id with another manifest. That must not change what the others say about this id.
    const copies = Map.groupBy(
      [...own, ...others.flat()],
      ({ id, manifest }) => id + manifest.sealedHash + manifest.signer,
    )
    return [...copies.values()]
      .toSorted(([a], [b]) => newestFirst(a!, b!))
      .map((same) => itemOf(same[0]!, sortedIds(same.map(({ holder }) => holder))))
  }

  /** Empty if the peer does not send a valid catalogue. */
  async #listOf(peer: MemberRecord): Promise<readonly KnownBackup[]> {
    const { crypto, view } = this.#init
    const catalogue = shownBackups(peer).store?.catalogue ?? ''
    if (catalogue === '') return []
    try {
      const fetcher = new ChunkFetcher({ ...this.#init, sources: () => [peer.nodeId] }, 'stored')
      const bytes = await fetcher.download(catalogue, this.#patienceWith(peer.nodeId))
      return (bytes === undefined ? [] : decodeCatalogue(bytes)).flatMap(({ id, signed }) => {
        const manifest = verifiedManifest(signed, crypto)
        return manifest !== undefined && isPlausible(manifest, view().chain, crypto) ? [{ id, manifest }] : []
      })
    } catch {
      return []
    }
  }

  /** Aborts when this peer is no longer worth waiting for. */
  #patienceWith(peer: NodeId): AbortSignal {
    const { time, view } = this.#init
    const gone = new AbortController()
    timeout(time, catalogueMs).addEventListener('abort', () => {
      if (membersById(view().membership).get(peer)?.liveness !== 'alive') gone.abort()
    })
    return AbortSignal.any([gone.signal, timeout(time, catalogueMsMax)])
  }

  /** The bytes of a backup. Each chunk comes from whichever node has a good copy. Throws ERR_BACKUP_NOT_FOUND. */
  async *read(id: Hash, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const rank = (peer: MemberRecord): number => {
      const { latest, store } = shownBackups(peer)
      return latest?.id === id ? 1 : store?.catalogue === '' ? 3 : 2
    }
    const sources = (): readonly NodeId[] =>
      this.#peers()
        .toSorted((a, b) => rank(a) - rank(b))
        .map(({ nodeId }) => nodeId)
    const origin = (chunk: Hash): Promise<Uint8Array | undefined> => this.#init.holdings.readChunk(chunk)
    const fetcher = new ChunkFetcher({ ...this.#init, sources, origin }, 'stored')
    yield* fetcher.file(id, signal, (detail) => notFound(id, detail))
  }

  /** The connected nodes whose version has backups. */
  #peers(): readonly MemberRecord[] {
    const connected = new Set(this.#init.connected())
    return this.#init
      .view()
      .membership.members.map(({ record }) => record)
      .filter((record) => connected.has(record.nodeId) && shownBackups(record).store !== undefined)
  }
}

export function itemOf({ id, manifest }: KnownBackup, holders: readonly NodeId[]): BackupItem {
  const { clusterId, epoch, revision, takenAt, bytes, isPinned, k3sVersion, signer } = manifest
  const history = historyOf(manifest)
  return { id, clusterId, epoch, history, revision, takenAt, bytes, holders, isPinned, k3sVersion, signer }
}

export function notFound(id: Hash, detail: string): MusterError {
  return new MusterError('ERR_BACKUP_NOT_FOUND', { id: id.slice(0, 12), detail })
}
