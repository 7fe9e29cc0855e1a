import { directoryOf, type LocalVolume } from '../../../../core/model/volumes.ts'
import { exists } from '../../../../system/files.ts'
import { failure, type Work } from '../work.ts'
import { requireCatalog } from './catalog.ts'
import { openSettings } from './claim-settings.ts'
import type { Copies } from './copies.ts'
import { DirectCopies } from './direct.ts'
import { pathAt } from './directories.ts'
import type { Messages } from './messages.ts'
import type { Parts } from './parts.ts'
import type { Responders } from './peers.ts'
import { unsavedFault } from './provenance.ts'
import { stage } from './stage.ts'
import type { Taker } from './taker.ts'

type Step = 'draft' | 'release' | 'share' | 'stage' | 'send' | 'receive' | 'settings' | 'settle'

/** What a node does to its own disk for a move or a restore. Only a server may ask: it can reach any volume through a pod. */
export function localSteps(parts: Parts, taker: Taker, copies: Copies): Pick<Responders, Step | 'read'> {
  const { peers, locks, inventory, directories, tools, store, logger } = parts
  const nameOf = (path: string): string => directoryOf(path).volume
  const step =
    <K extends Step>(
      volumesOf: (body: Messages[K][0]) => readonly string[],
      run: (body: Messages[K][0], work: Work) => Promise<Messages[K][1]>,
    ) =>
    async (body: Messages[K][0], work: Work, from: string): Promise<Messages[K][1]> => {
      const asker = peers.find(from)
      if (!asker?.isServer || asker.isApart) throw failure('only a server may ask for that')
      const volumes = volumesOf(body)
      const noteMove = (): void => parts.precedence.noteMove(volumes)
      noteMove()
      return locks.hold(volumes, work.signal, () => run(body, work).finally(noteMove))
    }
  const volumesAt = async (paths: readonly string[]): Promise<readonly LocalVolume[]> => {
    const all = (await inventory.current()) ?? inventory.known
    return paths.map((path) => {
      const volume = all?.find(({ name, shape }) => name === nameOf(path) && shape)
      if (volume === undefined) throw failure(`the volume of ${directoryOf(path).claim} is gone`)
      return { ...volume, path }
    })
  }
  const setAside = async (path: string, isMoved: boolean | undefined): Promise<void> => {
    for (const from of ['held', 'live'] as const) {
      if (!(await exists(directories.onDisk(from, path)))) continue
      if (isMoved === undefined) await directories.mark('unsaved', path)
      await directories.shift(path, from, 'aside')
      logger.info(
        { reason: 'VolumeSetAside' },
        `set aside the replaced data of ${directoryOf(path).claim}, in ${pathAt('aside', path)}${isMoved === undefined ? `: ${unsavedFault.detail}` : ''}`,
      )
      break
    }
    if (isMoved) await directories.markMoved(path)
  }
  const direct = new DirectCopies(parts)
  return {
    read: (body, _, from) => direct.read(body, from),
    send: step<'send'>(
      ({ path }) => [nameOf(path)],
      (body) => direct.send(body),
    ),
    receive: step<'receive'>(
      ({ path }) => [nameOf(path)],
      (body, work) => direct.receive(body, work),
    ),
    draft: step<'draft'>(
      ({ path }) => [nameOf(path)],
      async ({ path }, work) => (await taker.take(await volumesAt([path]), 'draft', work))[0]!,
    ),
    release: step<'release'>(
      ({ paths }) => paths.map(nameOf),
      async ({ paths, isSaved }, work) => {
        const isUsed = async (): Promise<boolean> =>
          (await tools.users()).some(({ volumes }) => paths.some((path) => volumes.includes(nameOf(path))))
        if (await isUsed()) return null
        for (const path of paths) await directories.shift(path, 'live', 'held')
        // A pod may have mounted one just before. None can from here on.
        if (await isUsed()) return null
        return isSaved ? taker.take(await volumesAt(paths), 'final', work) : []
      },
    ),
    share: step<'share'>(
      ({ id }) => [store.find(id)?.catalog?.volume ?? ''],
      async ({ id, reader }) => {
        const repository = store.find(id)
        if (!repository?.catalog || peers.find(reader)?.id !== reader)
          throw failure('the backup or its target is gone')
        return taker.share(repository, reader)
      },
    ),
    stage: step<'stage'>(
      ({ path, catalog }) => [nameOf(path), requireCatalog(catalog, parts.crypto).volume],
      (body, work) => stage(parts, copies, body, work),
    ),
    settings: step<'settings'>(
      () => [],
      async ({ settings, password }) => openSettings(settings, await parts.unseal(password)),
    ),
    settle: step<'settle'>(
      ({ path }) => [nameOf(path)],
      async ({ path, earlier, step: wanted, isMoved }) => {
        const { claim } = directoryOf(path)
        direct.end(path)
        if (wanted === 'place') await directories.place(path, earlier)
        if (wanted === 'unstage') await directories.unstage(path)
        if (wanted === 'set-aside') await setAside(path, isMoved)
        if (wanted === 'discard' && (await directories.shift(path, 'aside', 'trash'))) {
          await directories.emptyTrash(path)
          await directories.unmark(path)
          logger.info({ reason: 'VolumeDiscarded' }, `deleted the data of ${claim} that was set aside`)
        }
        return null
      },
    ),
  }
}
