import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir, open, readdir, readFile, rm, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { z } from 'zod'
import { repositoryFile } from '../../../../core/backups/volume-choice.ts'
import { weekSeconds } from '../../../../core/backups/volume-policy.ts'
import type { Crypto } from '../../../../core/model/crypto.ts'
import type { NodeId } from '../../../../core/model/ids.ts'
import { parseJson } from '../../../../core/model/json.ts'
import { ahead } from '../../../../system/ahead.ts'
import { readIfThere, replaceFile, syncPath, unlessMissing, writeDurably } from '../../../../system/files.ts'
import { sha256 } from '../../../../system/sha256.ts'
import { freeInTransit } from '../../../../system/transit-buffers.ts'
import { failure, type Fault, faultOf } from '../work.ts'
import {
  type Catalog,
  type CatalogContent,
  readCatalog,
  type RepositoryFile,
  signCatalog,
} from './catalog.ts'

/** What a node remembers about its copy. Times are seconds that it has run. */
export interface Notes {
  /** The other nodes that know the password. Left out: this node adds no backups. */
  readonly readers?: readonly NodeId[] | undefined
  /** The nodes that were banned before its password was made. */
  readonly banned?: readonly NodeId[]
  /** A suspect copy is read completely before its next use. A damaged one could not be repaired, and protects nothing. */
  readonly isSuspect?: boolean
  readonly isDamaged?: boolean
  /** Its volume's backups go to another repository. */
  readonly isReplaced?: boolean
  /** When the last backup that an operator's computer has was taken, in seconds since 1970. */
  readonly fetchedAt?: number
  /** An operator has uploaded it, so no node has checked with the cluster who wrote it. */
  readonly isImported?: boolean
  /** Packs that the catalog names may be only elsewhere, so this is no copy. */
  readonly isSlim?: boolean
  /** The directory on an operator's computer that has those packs. */
  readonly onComputer?: string
  /** restic may have replaced files that the catalog names. */
  readonly isPruning?: boolean
  readonly prunedAt?: number
  readonly checkedAt?: number
  /** Since when its volume has been deleted, or backed up elsewhere. */
  readonly unusedSince?: number | undefined
  /** Since when the owner's catalogs have not named a file. */
  readonly retired?: Readonly<Record<string, number>>
}

/** Where files come from: a peer, or an off-site target. */
export type FileSource = (name: string) => AsyncIterable<Uint8Array>

/** Each refers only to those before it. Files are added in this order, and deleted in reverse. */
const layers = ['config', 'keys', 'data', 'index', 'snapshots', 'lists']
const filesAtOnce = 3
/** A restore does without so many. Each costs a request to every copy. */
export const lostPacksMax = 32
const fileList = z.array(z.tuple([z.string().regex(repositoryFile), z.int().min(0)]))

/** A restic repository on this node's disk: its own, or a copy. Its catalog is written last, so what that names is there. */
export class Repository {
  readonly path: string
  catalog: Catalog | undefined
  notes: Notes = {}
  bytes = 0
  /** Of the files that have their final names. Only damage changes those, and `fill` looks for that. */
  #sizes = new Map<string, number>()
  /** The packs that restic has deleted since the last catalog. */
  readonly forgotten: Set<string> = new Set()

  constructor(path: string) {
    this.path = path
  }

  get id(): string {
    return basename(this.path)
  }

  async load(crypto: Crypto): Promise<void> {
    const read = async (name: string): Promise<string> => (await readIfThere(join(this.path, name))) ?? ''
    this.catalog = readCatalog(await read('catalog.json'), crypto)
    this.notes = parseJson(await read('notes.json')) ?? {}
    await this.present()
  }

  async note(change: Notes): Promise<void> {
    await writeDurably(join(this.path, 'notes.json'), JSON.stringify({ ...this.notes, ...change }), 0o600)
    this.notes = { ...this.notes, ...change }
  }

  /** The files on the disk, with those that a killed restic has left. It updates `bytes`. */
  async present(): Promise<readonly RepositoryFile[]> {
    const found: RepositoryFile[] = []
    const visit = async (folder: string): Promise<void> => {
      const entries = (await unlessMissing(readdir(join(this.path, folder), { withFileTypes: true }))) ?? []
      const unknown: Promise<void>[] = []
      for (const entry of entries) {
        const name = `${folder}/${entry.name}`
        const bytes = this.#sizes.get(name)
        if (bytes !== undefined) found.push([name, bytes])
        else unknown.push(entry.isDirectory() ? visit(name) : measure(name))
      }
      await Promise.all(unknown)
    }
    const measure = async (name: string): Promise<void> => {
      const status = await unlessMissing(stat(join(this.path, name)))
      if (status?.isDirectory()) await visit(name)
      else if (status) found.push([name, status.size])
    }
    for (const layer of layers) await measure(layer)
    this.#sizes = new Map(found.filter(([name]) => repositoryFile.test(name)))
    this.bytes = bytesOf(found)
    return found
  }

  /** The files that a catalog names, its list last. */
  async listed({ list }: Catalog): Promise<readonly RepositoryFile[]> {
    return [...readFileList(await readFile(join(this.path, list[0]))), list]
  }

  async isIntact(name: string, catalog: Catalog): Promise<boolean> {
    const hash = createHash('sha256')
    try {
      for await (const part of createReadStream(join(this.path, name))) hash.update(part as Buffer)
    } catch {
      return false
    }
    return hash.digest('hex') === hashOf(name, catalog)
  }

  /** On the owner: signs what restic has written, and forgets all other snapshots. */
  async publish(content: Omit<CatalogContent, 'serial' | 'list'>, crypto: Crypto): Promise<Catalog> {
    const snapshots = new Set(content.snapshots.map(({ id }) => `snapshots/${id}`))
    const files = (await this.present()).filter(
      ([name]) => repositoryFile.test(name) && (snapshots.has(name) || !/^(snapshots|lists)/.test(name)),
    )
    const catalog = await this.#sign(content, [...files, ...(await this.absent())], crypto)
    this.forgotten.clear()
    await this.removeUnlisted()
    return catalog
  }

  /** On the owner, while restic writes: adds its packs so far to the catalog, so that others can take them. */
  async publishPacks(crypto: Crypto): Promise<Catalog> {
    // An index is written after its packs, so those of these are found next.
    const indexes = (await this.present()).filter(([name]) => name.startsWith('index/'))
    const packs = (await this.present()).filter(([name]) => isPack(name))
    const added = [...packs, ...indexes].filter(([name]) => repositoryFile.test(name))
    return this.#sign(this.catalog!, [...(await this.listed(this.catalog!)).slice(0, -1), ...added], crypto)
  }

  async #sign(
    content: Omit<CatalogContent, 'serial' | 'list'>,
    files: readonly RepositoryFile[],
    crypto: Crypto,
  ): Promise<Catalog> {
    const unique = [...new Map(files)]
    const text = JSON.stringify(layers.flatMap((layer) => unique.filter(([name]) => name.startsWith(layer))))
    const list = [`lists/${sha256(text)}`, text.length] as const
    await writeDurably(join(this.path, list[0]), text, 0o400)
    const catalog = signCatalog({ ...content, serial: (this.catalog?.serial ?? 0) + 1, list }, crypto)
    await this.#adopt(catalog)
    return catalog
  }

  /** The packs of a slim repository that may be elsewhere. The disk cannot tell: an upload brings and drops them at any time. */
  async absent(): Promise<readonly RepositoryFile[]> {
    if (!this.notes.isSlim || this.catalog === undefined) return []
    const listed = await this.listed(this.catalog)
    return listed.filter(([name]) => isPack(name) && !this.forgotten.has(name))
  }

  /** Deletes packs that are known to be elsewhere. */
  async drop(names: readonly string[]): Promise<void> {
    if (!this.notes.isSlim) await this.note({ isSlim: true })
    for (const name of names) await rm(join(this.path, name), { force: true })
    await this.present()
  }

  /**
   * Fetches what is missing of a catalog, and adopts it.
   * @param isThorough also reads the files that are there
   * @param isPartial goes on without packs that no source has, and then adopts nothing
   * @param isSlim fetches no packs
   * @param reserve throws unless so many bytes may be written
   */
  async fill(
    catalog: Catalog,
    sources: readonly FileSource[],
    {
      isThorough,
      isPartial = false,
      isSlim = false,
      reserve,
      signal,
    }: {
      isThorough: boolean
      isPartial?: boolean
      isSlim?: boolean
      reserve: (bytes: number) => Promise<void>
      signal: AbortSignal
    },
  ): Promise<void> {
    await rm(join(this.path, 'incoming'), { recursive: true, force: true })
    if (!(await this.isIntact(catalog.list[0], catalog))) {
      await reserve(catalog.list[1])
      await this.#fetch(catalog.list, catalog, sources, signal)
    }
    const missing: RepositoryFile[] = []
    const left: string[] = []
    const listed = (await this.listed(catalog)).slice(0, -1)
    for (const [name] of listed) this.#sizes.delete(name)
    const sizes = new Map(await this.present())
    for (const [name, bytes] of listed) {
      signal.throwIfAborted()
      if (sizes.get(name) === bytes && (!isThorough || (await this.isIntact(name, catalog)))) continue
      if (isSlim && isPack(name)) left.push(name)
      else missing.push([name, bytes])
    }
    if (missing.length > 0) await reserve(bytesOf(missing))
    const errors: unknown[] = []
    let lost = 0
    const fetch = async (file: RepositoryFile): Promise<void> => {
      if (errors.length > 0) return
      // Pods and other copies take space meanwhile.
      await reserve(file[1])
        .then(() => this.#fetch(file, catalog, sources, signal))
        .catch((error: unknown) => {
          const isLostPack = isPack(file[0]) && isLostFile(faultOf(error))
          if (!isPartial || !isLostPack || ++lost > lostPacksMax) errors.push(error)
        })
    }
    for (const layer of layers)
      for await (const _ of ahead(filesAtOnce, fetch)(missing.filter(([name]) => name.startsWith(layer))));
    if (errors.length > 0) throw errors[0]
    if (lost > 0) return
    if (left.length > 0) await this.drop(left.filter((name) => sizes.has(name)))
    if (isThorough || catalog.signed !== this.catalog?.signed) await this.#adopt(catalog)
    if (!isSlim && this.notes.isSlim) await this.note({ isSlim: false })
    if (isThorough) await this.note({ isSuspect: false, isDamaged: false })
  }

  /** Stores one file of a catalog that is still to be adopted, or an absent pack. */
  add(
    file: RepositoryFile,
    catalog: Catalog,
    sources: readonly FileSource[],
    signal: AbortSignal,
  ): Promise<void> {
    return this.#fetch(file, catalog, sources, signal)
  }

  /** On a holder: a file stays for a week after the owner has dropped it, so that an owner cannot erase its history quickly. */
  async retire(clock: number): Promise<void> {
    const unlisted = await this.#unlisted()
    const since = (name: string): number => this.notes.retired?.[name] ?? clock
    const isOver = (name: string): boolean => name.startsWith('lists') || clock - since(name) >= weekSeconds
    await this.#remove(unlisted.filter(isOver))
    if (unlisted.length > 0)
      await this.note({
        retired: Object.fromEntries(
          unlisted.filter((name) => !isOver(name)).map((name) => [name, since(name)]),
        ),
      })
  }

  /** Only while no restic runs. */
  async removeUnlisted(): Promise<void> {
    await this.#remove(await this.#unlisted())
  }

  async #unlisted(): Promise<readonly string[]> {
    if (this.catalog === undefined || !(await this.isIntact(this.catalog.list[0], this.catalog))) return []
    const listed = new Map(await this.listed(this.catalog))
    return (await this.present()).flatMap(([name]) => (listed.has(name) ? [] : name))
  }

  async #remove(names: readonly string[]): Promise<void> {
    for (const name of names.toReversed()) {
      const path = join(this.path, name)
      this.bytes -= (await stat(path)).size
      await rm(path)
      // An index that outlived its packs would make restic leave their data out of later backups.
      if (name.startsWith('index')) await syncPath(dirname(path))
    }
  }

  async #adopt(catalog: Catalog): Promise<void> {
    await writeDurably(join(this.path, 'password.age'), Buffer.from(catalog.sealed, 'hex'), 0o600)
    await writeDurably(join(this.path, 'catalog.json'), catalog.signed, 0o600)
    this.catalog = catalog
  }

  async #fetch(
    [name, bytes]: RepositoryFile,
    catalog: Catalog,
    sources: readonly FileSource[],
    signal: AbortSignal,
  ): Promise<void> {
    const [path, temporary] = [join(this.path, name), join(this.path, 'incoming', basename(name))]
    const write = async (source: FileSource): Promise<void> => {
      for (const each of [path, temporary]) await mkdir(dirname(each), { recursive: true, mode: 0o700 })
      await using file = await open(temporary, 'w', 0o600)
      const hash = createHash('sha256')
      let left = bytes
      for await (const part of source(name)) {
        if ((left -= part.length) < 0) break
        hash.update(part)
        await file.appendFile(part)
        freeInTransit(part)
      }
      if (hash.digest('hex') !== hashOf(name, catalog)) throw new Error('its checksum is wrong')
      await file.sync()
    }
    let reason: string | undefined
    // Twice: a node with a busy disk reports a chunk as absent.
    for (const source of [...sources, ...sources]) {
      try {
        await replaceFile(path, () => write(source), temporary)
        this.bytes += bytes
        this.#sizes.delete(name)
        return await syncPath(dirname(path))
      } catch (error) {
        signal.throwIfAborted()
        reason ??= faultOf(error).detail
      }
    }
    throw lostFile(name, catalog, reason ?? 'there is no other copy')
  }
}

const lostText = 'found no intact copy of'

export function lostFile(name: string, { claim }: Catalog, reason: string): Error {
  return failure(
    `${lostText} ${name.slice(0, 20)} in the backups of ${claim} (${reason})`,
    'Bring back the other nodes that hold them, and retry. Plain restic reads what is left.',
  )
}

/** Also if another node has passed it on. */
export function isLostFile({ detail }: Fault): boolean {
  return detail.includes(lostText)
}

export function readFileList(content: Buffer): readonly RepositoryFile[] {
  return fileList.parse(JSON.parse(content.toString()))
}

export function hashOf(name: string, { config }: Catalog): string {
  return name === 'config' ? config : basename(name)
}

export function isPack(name: string): boolean {
  return name.startsWith('data/')
}

export function bytesOf(files: readonly RepositoryFile[]): number {
  return files.reduce((sum, [, bytes]) => sum + bytes, 0)
}
