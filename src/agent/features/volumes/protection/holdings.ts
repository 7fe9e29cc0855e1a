import { join } from 'node:path'
import type { VolumeHolding } from '../../../../api/volume-resources.ts'
import { byLineage, lastBackup } from '../../../../core/backups/volume-choice.ts'
import type { NodeId } from '../../../../core/model/ids.ts'
import { directoryOf, storeDirectory } from '../../../../core/model/volumes.ts'
import { exists } from '../../../../system/files.ts'
import { JsonCache } from '../../../../system/json-cache.ts'
import { Locks } from '../work.ts'
import { backupsIn } from './catalog.ts'
import { pathAt } from './directories.ts'
import type { Parts } from './parts.ts'
import { backupsOf, type Survey } from './survey.ts'

/** For so long after it has left, a node trusts what it heard last even without a link. */
const freshMs = 120_000
/** A directory is later than all of its backups. */
const latest = Number.MAX_SAFE_INTEGER

/** A state of a volume: one of its backups, or the directory itself. */
type Version = Parameters<typeof byLineage>[0]

/** Tells which of this node's data other nodes have. They answer no node that has left, so their last word is kept. */
export class Holdings {
  readonly #parts: Parts
  readonly #cache: JsonCache<Readonly<Record<NodeId, readonly Version[]>>>
  readonly #saving = new Locks()
  readonly #heardAt = new Map<NodeId, number>()
  #heard: Readonly<Record<NodeId, readonly Version[]>> | undefined

  constructor(parts: Parts) {
    this.#parts = parts
    this.#cache = new JsonCache(join(parts.store.path, 'elsewhere.json'))
  }

  note(survey: Survey): Promise<void> {
    const { peers, time, signal } = this.#parts
    return this.#saving.hold([''], signal, async () => {
      const before = Object.entries(this.#heard ?? (await this.#cache.load()) ?? {})
      this.#heard = Object.fromEntries([
        ...before.filter(([id]) => peers.find(id)),
        ...survey.nodes.map(({ id }) => [id, versionsOn(id, survey)] as const),
      ])
      if (peers.own?.isLeaving === false) this.#heardAt.clear()
      for (const { id } of survey.nodes) this.#heardAt.set(id, time.now())
      await this.#cache.save(this.#heard)
    })
  }

  async list(survey: Survey): Promise<readonly VolumeHolding[]> {
    const { peers, self, time, directories, store, inventory } = this.#parts
    await this.note(survey)
    const hasLeft = peers.own?.isLeaving !== false
    const others = (
      hasLeft
        ? peers.all.filter(
            ({ id, isConnected }) =>
              isConnected || time.now() - (this.#heardAt.get(id) ?? -Infinity) < freshMs,
          )
        : survey.nodes
    ).filter(({ id, isLeaving }) => id !== self && !isLeaving)
    const elsewhere = others.flatMap(({ id }) => this.#heard?.[id] ?? [])
    const isSaved = (own: Version): boolean =>
      elsewhere.some(
        (one) =>
          directoryOf(one.directory).volume === directoryOf(own.directory).volume && byLineage(one, own) <= 0,
      )
    const movable =
      hasLeft || others.length === 0
        ? []
        : (inventory.known ?? []).filter(({ node, shape }) => shape && node === peers.own?.name)
    const stateOf = (own: Version): VolumeHolding['state'] =>
      isSaved(own)
        ? 'saved'
        : movable.some(({ name }) => name === directoryOf(own.directory).volume)
          ? 'movable'
          : 'unsaved'
    const items: VolumeHolding[] = []
    for (const { path, stage } of await directories.list()) {
      const { claim, name } = directoryOf(path)
      if (stage === 'live' || stage === 'held')
        items.push({
          claim,
          kind: 'volume',
          path: pathAt(stage, path),
          state: movable.some((one) => one.path === path) ? 'movable' : 'unsaved',
        })
      // What a restore has replaced, or a dead node has kept, has writes that no later generation has.
      if (stage === 'aside')
        items.push({
          claim,
          kind: 'set-aside',
          path: pathAt(stage, path),
          state: (await exists(directories.onDisk('moved', path))) ? stateOf(wholly(name)) : 'unsaved',
        })
    }
    for (const { id, catalog } of store.all) {
      const last = catalog && backupsIn(catalog).at(-1)
      if (catalog && last)
        items.push({
          claim: catalog.claim,
          kind: 'backups',
          path: join(storeDirectory, id),
          state: stateOf(last),
        })
    }
    return items
  }
}

function wholly(directory: string): Version {
  return { directory, takenAt: 0, order: latest }
}

function versionsOn(node: NodeId, { directories, copies }: Survey): readonly Version[] {
  const backups = backupsOf(copies.filter(({ holder, isDamaged }) => holder === node && !isDamaged))
  return [
    ...directories.flatMap(({ peer, stage, name }) =>
      peer.id === node && stage === 'live' ? wholly(name) : [],
    ),
    ...[...Map.groupBy(backups, ({ volume }) => volume).values()].map((same) => {
      const { directory, takenAt, order } = lastBackup(same)!
      return { directory, takenAt, order }
    }),
  ]
}
