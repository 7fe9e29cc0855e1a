import { lstat, mkdir, rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { isInMemory } from '../../../../components/volumes.ts'
import { parseJson } from '../../../../core/model/json.ts'
import {
  defaultStorage,
  directoryOf,
  type LocalVolume,
  type OpenRepository,
  type VolumeTools,
} from '../../../../core/model/volumes.ts'
import { bytesText } from '../../../../core/status/phrases.ts'
import { exists, namesIn, readIfThere, syncPath, writeDurably } from '../../../../system/files.ts'
import { failure, spaceAt } from '../work.ts'
import type { Snapshot } from './catalog.ts'
import { urgentFree } from './store.ts'

/**
 * Where a volume's directory is. A pod can mount only a `live` one, and each arrow is one rename.
 *
 * ```
 *   staged ──▶ live ◀──▶ held ──▶ aside ──▶ trash
 *                └──────────────────▲
 * ```
 * `held`: a move has taken it from its pods, and may give it back. `aside`: other data has replaced it.
 */
export const stages = ['live', 'staged', 'held', 'aside', 'trash'] as const
export type Stage = (typeof stages)[number]

/**
 * `clone`: a reflink copy that a backup reads. `moved`: an empty mark that a move has taken all of the directory's data.
 * `withdrawn`: one that it was set aside for later data that nobody had confirmed. `unsaved`: one that it was replaced while
 * its node was away, so that no operation has taken its last writes.
 */
type Place = Stage | 'clone' | (typeof marks)[number]
const marks = ['moved', 'withdrawn', 'unsaved'] as const

interface Staged {
  readonly snapshot: string
  readonly repository: string
  readonly directory: string
  /** No writes are missing that the operator expects. */
  readonly isFinal: boolean
}

interface DirectoriesInit {
  readonly root: string
  readonly tools: VolumeTools
  readonly keepFree: number
  /** A directory that is known to be on a disk. */
  readonly durable: string
  readonly volumes: () => readonly LocalVolume[] | undefined
}

/** Where the directory that a PersistentVolume calls `path` is at a stage. */
export function pathAt(stage: Place, path: string): string {
  return stage === 'live' ? path : join(dirname(path), '.muster', stage, basename(path))
}

/** The directories of volumes on this node. Every step can be repeated, also after a power cut. */
export class Directories {
  readonly #init: DirectoriesInit
  readonly #seen = new Set([defaultStorage])

  constructor(init: DirectoriesInit) {
    this.#init = init
  }

  onDisk(stage: Place, path: string): string {
    return join(this.#init.root, pathAt(stage, path))
  }

  async list(): Promise<readonly { readonly path: string; readonly stage: Stage }[]> {
    const found = []
    for (const parent of this.#parents())
      for (const stage of stages)
        for (const name of await namesIn(dirname(this.onDisk(stage, join(parent, '*')))))
          if (directoryOf(name).volume !== '') found.push({ path: join(parent, name), stage })
    return found
  }

  /** Those that an earlier agent has left. */
  async removeClones(): Promise<void> {
    for (const parent of this.#parents())
      await this.#init.tools.remove(dirname(this.onDisk('clone', join(parent, '*')))).catch(() => undefined)
  }

  /** Without the mark, a reset only asks more than it has to. */
  async markMoved(path: string): Promise<void> {
    await mkdir(this.onDisk('moved', path), { recursive: true, mode: 0o700 }).catch(() => undefined)
  }

  async mark(kind: 'withdrawn' | 'unsaved', path: string): Promise<void> {
    const mark = this.onDisk(kind, path)
    await mkdir(mark, { recursive: true, mode: 0o700 })
    await syncPath(dirname(mark))
  }

  async unmark(path: string): Promise<void> {
    for (const mark of marks.map((kind) => this.onDisk(kind, path))) {
      if (!(await exists(mark))) continue
      await rm(mark, { recursive: true })
      await syncPath(dirname(mark))
    }
  }

  /** Restores a snapshot beside its place. After an earlier one, only the difference is written. */
  async stage(
    path: string,
    repository: OpenRepository,
    snapshot: Snapshot,
    isFinal: boolean,
    signal: AbortSignal,
  ): Promise<void> {
    const { id, directory, bytes } = snapshot
    await this.#fill(
      path,
      bytes,
      { snapshot: id, repository: repository.path, directory, isFinal },
      (target, before) => {
        const base = before?.repository === repository.path ? before.snapshot : undefined
        return this.#init.tools.restore(repository, { snapshot: id, target, base }, signal)
      },
    )
  }

  /** Stages all of a volume's data without a repository. `write` creates `directory` in an empty one. */
  async receive(
    path: string,
    { directory, bytes }: Pick<Snapshot, 'directory' | 'bytes'>,
    write: (target: string) => Promise<void>,
  ): Promise<void> {
    await this.#fill(
      path,
      bytes,
      { snapshot: '', repository: '', directory, isFinal: true },
      async (target) => {
        await this.#init.tools.remove(target)
        await mkdir(target, { mode: 0o700 })
        await write(target)
      },
    )
  }

  /** Throws unless a directory of this size can be staged. */
  async reserve(path: string, bytes: number): Promise<void> {
    const { tools, keepFree, durable } = this.#init
    const home = this.onDisk('staged', path)
    await mkdir(home, { recursive: true, mode: 0o700 })
    if (await isInMemory(home, durable))
      throw failure(`${dirname(path)} is not on a disk`, 'Choose another node with --to.')
    const lack = bytes - (await tools.sizeOf(home)) - (await spaceAt(home, urgentFree(keepFree))).spare
    if (lack > 0)
      throw failure(
        `${dirname(path)} lacks ${bytesText(lack)}`,
        'Free some space, or choose another node with --to.',
      )
  }

  async #fill(
    path: string,
    bytes: number,
    staged: Staged,
    write: (target: string, before: Staged | undefined) => Promise<void>,
  ): Promise<void> {
    const home = this.onDisk('staged', path)
    const before = await this.#staged(path)
    if (before?.isFinal === true) return
    await this.reserve(path, bytes)
    await rm(join(home, 'staged.json'), { force: true })
    await syncPath(home)
    await write(join(home, 'files'), before)
    if (!(await lstat(join(home, 'files', staged.directory))).isDirectory())
      throw failure('the backup holds no directory')
    await writeDurably(join(home, 'staged.json'), JSON.stringify(staged), 0o600)
  }

  /** Makes a held directory live, or one that is staged completely, or the `earlier` one. */
  async place(path: string, earlier?: string): Promise<void> {
    const [live, home] = [this.onDisk('live', path), this.onDisk('staged', path)]
    const staged = await this.#staged(path)
    await this.unmark(path)
    for (const stage of ['held', 'aside'] as const)
      if (earlier && !(await exists(live))) await move(this.onDisk(stage, earlier), live)
    if (!(await exists(live)))
      await move(staged?.isFinal ? join(home, 'files', staged.directory) : this.onDisk('held', path), live)
    if (!(await exists(live))) throw failure(`the data of ${directoryOf(path).claim} is not on this disk`)
    await this.unstage(path)
  }

  /** Returns whether it was at the first stage. */
  shift(path: string, from: Stage, to: Stage): Promise<boolean> {
    return move(this.onDisk(from, path), this.onDisk(to, path))
  }

  async unstage(path: string): Promise<void> {
    await this.shift(path, 'staged', 'trash')
    await this.emptyTrash(path)
  }

  emptyTrash(path: string): Promise<void> {
    return this.#init.tools.remove(this.onDisk('trash', path))
  }

  /** A node that has left has no list of volumes any more. */
  #parents(): ReadonlySet<string> {
    for (const { path, shape } of this.#init.volumes() ?? []) if (shape) this.#seen.add(dirname(path))
    return this.#seen
  }

  async #staged(path: string): Promise<Staged | undefined> {
    return parseJson((await readIfThere(join(this.onDisk('staged', path), 'staged.json'))) ?? '') as
      | Staged
      | undefined
  }
}

async function move(from: string, to: string): Promise<boolean> {
  if (!(await exists(from))) return false
  await mkdir(dirname(to), { recursive: true, mode: 0o700 })
  await rename(from, to)
  for (const path of [to, from]) await syncPath(dirname(path))
  return true
}
