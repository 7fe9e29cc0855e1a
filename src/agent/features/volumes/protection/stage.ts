import { dirname } from 'node:path'
import { directoryOf, type S3Credentials } from '../../../../core/model/volumes.ts'
import { failure, faultOf, spaceAt, watched, type Work } from '../work.ts'
import { absentPacks } from './absent-packs.ts'
import { type Catalog, readCatalog, requireCatalog } from './catalog.ts'
import type { Copies } from './copies.ts'
import type { Messages } from './messages.ts'
import type { Parts } from './parts.ts'
import { isLostFile, type Repository } from './repository.ts'
import { isOutOfRoom, urgentFree } from './store.ts'

const roomCheckMs = 1_000
/** Each fetches only what the one before has not. */
const catchUpsMax = 5

/** On the target of a move or a restore: fetches a snapshot's repository, and restores it beside the volume's place. */
export async function stage(
  parts: Parts,
  copies: Copies,
  { path, isFinal, ...body }: Messages['stage'][0],
  work: Work,
): Promise<null> {
  const { peers, store, directories, unseal, time, crypto } = parts
  let catalog = requireCatalog(body.catalog, crypto)
  const snapshot = catalog.snapshots.find(({ id }) => id === body.snapshot)
  if (snapshot === undefined) throw failure('the catalog does not name the backup')
  requireEarlier(catalog, path)
  const password = await unseal(body.password)
  const credentials = body.credentials
    ? (JSON.parse(await unseal(body.credentials)) as S3Credentials)
    : undefined
  const restore = async (care: { isThorough?: boolean; isPartial?: boolean }): Promise<void> => {
    work.report(`copying ${catalog.claim} to ${peers.own?.name}`)
    const complete = (isSlim?: true): Promise<Repository> =>
      copies.complete(catalog, work, { need: 'urgent', credentials, isSlim, ...care })
    // Without room for both the backup and the data, the packs are fetched as restic reads them.
    // A complete copy stays one, so that its damage is not taken for packs that are elsewhere.
    const local = store.find(catalog.id)
    const maySlim = (local?.catalog?.serial ?? 0) < catalog.serial
    const needed = Math.max(0, snapshot.bytes - (local?.bytes ?? 0)) + snapshot.bytes
    const repository = await (maySlim && (await store.room('urgent')) < needed
      ? complete(true)
      : complete().catch((error: unknown) =>
          maySlim && isOutOfRoom(faultOf(error)) ? complete(true) : Promise.reject(error),
        ))
    const absent = repository.notes.isSlim
      ? absentPacks(repository, copies.sourcesOf(catalog, work, credentials), work.signal)
      : undefined
    work.report(`restoring ${catalog.claim} on ${peers.own?.name}`)
    await watched(
      { time, everyMs: roomCheckMs, signal: work.signal },
      () => requireRoom(parts, path),
      (signal) =>
        directories.stage(path, { path: repository.path, password, absent }, snapshot, isFinal, signal),
    )
  }
  // The owner goes on taking backups, and each deletes files that the previous catalog names.
  const restoreLatest = async (): Promise<void> => {
    for (let round = 0; ; round++)
      try {
        return await restore({})
      } catch (error) {
        const later = round < catchUpsMax ? await laterCatalog(parts, catalog, work) : undefined
        if (!later?.snapshots.some(({ id }) => id === snapshot.id)) throw error
        requireEarlier(later, path)
        catalog = later
      }
  }
  await restoreLatest()
    // This replaces damaged files from other copies.
    .catch(() => restore({ isThorough: true }))
    // The snapshot may not need those that no copy has.
    .catch(async (error: unknown) => {
      if (!isLostFile(faultOf(error))) throw error
      await restore({ isThorough: true, isPartial: true }).catch(() => Promise.reject(error))
    })
  return null
}

async function laterCatalog(
  { peers, crypto }: Parts,
  { owner, id, serial }: Catalog,
  work: Work,
): Promise<Catalog | undefined> {
  const found = readCatalog(await peers.ask(owner, 'catalog', { id }, work).catch(() => ''), crypto)
  return found?.id === id && found.serial > serial ? found : undefined
}

/** A copy on this node would be evidence of the catalog's generations. */
function requireEarlier(catalog: Catalog, path: string): void {
  const { volume, generation } = directoryOf(path)
  if (
    catalog.volume === volume &&
    catalog.snapshots.some(({ directory }) => directoryOf(directory).generation >= generation)
  )
    throw failure('the catalog names later data than the cluster knows', 'Retry.')
}

export async function requireRoom({ directories, settings }: Parts, path: string): Promise<void> {
  const space = await spaceAt(directories.onDisk('staged', path), urgentFree(settings.keepFree)).catch(
    () => undefined,
  )
  if (space && space.spare < 0)
    throw failure(`${dirname(path)} is almost full`, 'Free some space, or choose another node with --to.')
}
