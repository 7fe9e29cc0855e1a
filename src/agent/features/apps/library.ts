import type { AppItem, AppVersion } from '../../../api/app-resources.ts'
import type { AppPorts } from '../../../apps/ports.ts'
import { type AppBlob, type AppRelease, blobsOf, type ReadChunk, readRelease } from '../../../apps/release.ts'
import type { AppStore, Download } from '../../../apps/store.ts'
import type { Hash } from '../../../core/model/ids.ts'
import type { S3Credentials } from '../../../core/model/volumes.ts'
import { hasCode, MusterError } from '../../../errors/index.ts'
import { sha256 } from '../../../system/sha256.ts'
import { ChunkFetcher } from '../../chunk-fetcher.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { Memory } from './memory.ts'
import type { Situated } from './situation.ts'

/** How long a release outlives its last use. Its request may be on the way, or a second restore may bring it back. */
const graceMs = 3_600_000

interface LibraryInit
  extends Situated, Pick<AppPorts, 'offsite'>, Uses<'chunks' | 'time' | 'crypto' | 'self' | 'signal'> {
  readonly appStore: AppStore
  readonly memory: Memory
}

/** What finds a release in a bucket: the applications that name it, and a key that may read. */
interface OffsiteCopy {
  readonly items: readonly AppItem[]
  readonly credentials?: S3Credentials
}

export function offsiteName(app: string, { version, release }: AppVersion): string {
  return `${app}-${version}${offsiteEnding(release)}`
}

function offsiteEnding(release: Hash): string {
  return `-${release.slice(0, 16)}.app`
}

/** The releases on this node: gets them from an entrance or from peers, and deletes those that are not needed. */
export class Library {
  readonly #init: LibraryInit
  readonly #used = new Map<Hash, { readonly release: AppRelease; readonly at: number }>()
  readonly #startedAt: number
  /** The index of a release that an entrance offers, which the coordinator reads before anything is stored. */
  #offered: { readonly id: Hash; readonly bytes: Uint8Array } | undefined
  #writing: Promise<unknown> = Promise.resolve()
  #writers = 0

  constructor(init: LibraryInit) {
    this.#init = init
    this.#startedAt = init.time.now()
  }

  readonly pathOf = (blob: AppBlob): string => this.#init.appStore.pathOf(blob)

  async readChunk(id: Hash): Promise<Uint8Array | undefined> {
    return id === this.#offered?.id ? this.#offered.bytes : this.#init.appStore.find(id)
  }

  /** Reads the index of a release at an entrance, and shows it to peers. */
  async offer(id: Hash, read: ReadChunk): Promise<AppRelease> {
    const bytes = await read(id)
    this.#offered = { id: sha256(bytes), bytes }
    return this.index(id)
  }

  /** Stores nothing. */
  async index(id: Hash, fetch: ReadChunk = this.#fromSite(id)): Promise<AppRelease> {
    return (
      this.#used.get(id)?.release ??
      readRelease(id, async () => (await this.readChunk(id)) ?? fetch(id), this.#init.crypto)
    )
  }

  /** Takes a release into the site, for all its architectures. */
  async receive(id: Hash, download: Download): Promise<void> {
    await this.get(id, blobsOf, download)
  }

  /** The same from peers, or else from the off-site copy. */
  async retrieve(id: Hash, copy: OffsiteCopy, download: Omit<Download, 'fetch'>): Promise<void> {
    await this.receive(id, { ...download, fetch: this.#fromSite(id, copy, download.signal) })
  }

  /** Makes sure that these blobs of a release are on the disk. Throws ERR_APP_MISSING, ERR_APP_DISK. */
  async get(
    id: Hash,
    select: (release: AppRelease) => readonly AppBlob[],
    given: Partial<Download> = {},
  ): Promise<AppRelease> {
    const { appStore, time, signal } = this.#init
    const download = { signal, fetch: this.#fromSite(id), ...given }
    const stored = await appStore.find(id)
    const bytes = stored ?? (await download.fetch(id))
    const release = await this.index(id, async () => bytes)
    const blobs = select(release)
    this.#used.set(id, { release, at: time.now() })
    if (stored !== undefined && blobs.every((blob) => appStore.has(blob))) return release
    await this.#write(async () => {
      await appStore.addMeta(bytes)
      await appStore.download(blobs, download).catch(async (error: unknown) => {
        if (!hasCode(error, 'ERR_APP_DISK')) throw error
        await this.#keepOnly([id])
        await appStore.download(blobs, download)
      })
      this.#used.set(id, { release, at: time.now() })
    })
    return release
  }

  /** Deletes those of these blobs that are damaged, so that they are fetched again. */
  async verify(blobs: readonly AppBlob[]): Promise<void> {
    const { appStore } = this.#init
    for (const blob of blobs)
      if (await appStore.isDamaged(blob)) await this.#write(() => appStore.discard(blob))
  }

  /** Does not queue behind an upload, which may take hours. */
  async prune(): Promise<void> {
    const since = this.#init.time.now() - graceMs
    if (this.#startedAt < since && this.#writers === 0)
      await this.#write(() =>
        this.#keepOnly([...this.#used].flatMap(([id, { at }]) => (at > since ? id : []))),
      )
  }

  /** Besides what the servers have announced. */
  async #keepOnly(others: readonly Hash[]): Promise<void> {
    const { appStore, memory } = this.#init
    if (!memory.isCurrent) return
    const { held, items } = memory.announcement
    const ids = [
      ...others,
      ...held,
      ...items.flatMap(({ step, wanted }) => (step === 'checking' && wanted ? wanted.release : [])),
    ]
    const kept = new Set(ids)
    for (const id of ids)
      if (await appStore.find(id)) for (const { list } of blobsOf(await this.index(id))) kept.add(list)
    for (const id of this.#used.keys()) if (!kept.has(id)) this.#used.delete(id)
    await appStore.keepOnly(kept)
  }

  #write(work: () => Promise<void>): Promise<void> {
    this.#writers++
    const done = this.#writing.then(work).finally(() => this.#writers--)
    this.#writing = done.catch(() => undefined)
    return done
  }

  /** From peers, servers first, or else from the off-site copy. */
  #fromSite(release: Hash, given?: OffsiteCopy, signal = this.#init.signal): ReadChunk {
    const { chunks, time, situation, self, offsite, memory } = this.#init
    const peers = (situation()?.nodes ?? [])
      .filter(({ id }) => id !== self)
      .toSorted((a, b) => Number(b.isServer) - Number(a.isServer))
    const fetcher = new ChunkFetcher({ chunks, time, sources: () => peers.map(({ id }) => id) }, 'stored')
    const { items, credentials } = given ?? { items: memory.announcement.items }
    const [name] = items.flatMap((item) =>
      [item.running, item.previous].flatMap((each) =>
        each?.release === release ? offsiteName(item.name, each) : [],
      ),
    )
    let copy: ReturnType<NonNullable<typeof offsite>['find']> | undefined
    return async (id) => {
      const bytes =
        (copy ? undefined : await fetcher.download(id, signal)) ??
        (await (await (copy ??= offsite?.find(offsiteEnding(release), name, signal, credentials)))?.read(id))
      if (bytes === undefined) throw new MusterError('ERR_APP_MISSING', { release: release.slice(0, 16) })
      return bytes
    }
  }
}
