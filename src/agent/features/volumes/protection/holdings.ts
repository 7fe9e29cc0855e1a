import { join } from 'node:path'
import type { VolumeHolding } from '../../../../api/volume-resources.ts'
import { byLineage, lastBackup } from '../../../../core/backups/volume-choice.ts'
import type { NodeId } from '../../../../core/model/ids.ts'
import { directoryOf, storeDirectory } from '../../../../core/model/volumes.ts'
import { exists } from '../../../../system/files.ts'
import { backupsIn } from './catalog.ts'
import { pathAt } from './directories.ts'
import type { Parts } from './parts.ts'
import { backupsOf, type Survey } from './survey.ts'

/** How long a node that has left trusts another's last report: time for a reset to finish leaving. */
const trustedMs = { linked: 900_000, unlinked: 120_000 }
/** A directory is later than all of its backups. */
const latest = Number.MAX_SAFE_INTEGER

/** A state of a volume: one of its backups, or the directory itself. */
type Version = Parameters<typeof byLineage>[0]

/** Tells which of this node's data other nodes have. They answer no node that has left, so their last word counts for a while. */
export class Holdings {
  readonly #parts: Parts
  readonly #heard = new Map<NodeId, { readonly at: number; readonly versions: readonly Version[] }>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  note(survey: Survey): void {
    const { peers, time } = this.#parts
    for (const id of this.#heard.keys())
      if (peers.own?.isLeaving === false && !peers.find(id)?.isConnected) this.#heard.delete(id)
    for (const { id } of survey.nodes)
      this.#heard.set(id, { at: time.now(), versions: versionsOn(id, survey) })
  }

  /** @param drained the ephemeral volumes that this node had when it began to leave */
  async list(survey: Survey, drained?: ReadonlySet<string>): Promise<readonly VolumeHolding[]> {
    const { peers, self, time, directories, store, inventory } = this.#parts
    this.note(survey)
    const hasLeft = peers.own?.isLeaving !== false
    const others = (
      hasLeft
        ? peers.all.filter(
            ({ id, isConnected }) =>
              time.now() - (this.#heard.get(id)?.at ?? -Infinity) <
              trustedMs[isConnected ? 'linked' : 'unlinked'],
          )
        : survey.nodes
    ).filter(({ id, isLeaving }) => id !== self && !isLeaving)
    const elsewhere = others.flatMap(({ id }) => this.#heard.get(id)?.versions ?? [])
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
    const endsWithPod = (volume: string): boolean =>
      (hasLeft && drained?.has(volume)) ||
      (inventory.known ?? []).some(({ name, isEphemeral }) => name === volume && isEphemeral)
    const items: VolumeHolding[] = []
    for (const { path, stage } of await directories.list()) {
      const { claim, name, volume } = directoryOf(path)
      if (stage === 'live' || stage === 'held')
        items.push({
          claim,
          kind: 'volume',
          path: pathAt(stage, path),
          state: endsWithPod(volume)
            ? 'ephemeral'
            : movable.some((one) => one.path === path)
              ? 'movable'
              : 'unsaved',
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
          state: endsWithPod(catalog.volume) ? 'ephemeral' : stateOf(last),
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
  // Its node has the data, but none of its backups.
  const isSlim = (volume: string): boolean =>
    copies.some((one) => one.holder === node && one.isSlim && one.catalog.volume === volume)
  return [
    ...directories.flatMap(({ peer, stage, name, volume }) =>
      peer.id === node && stage === 'live' && !isSlim(volume) ? wholly(name) : [],
    ),
    ...[...Map.groupBy(backups, ({ volume }) => volume).values()].map((same) => {
      const { directory, takenAt, order } = lastBackup(same)!
      return { directory, takenAt, order }
    }),
  ]
}
