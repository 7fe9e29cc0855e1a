import { createHash } from 'node:crypto'
import { mkdir, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { callRoute } from '../api/call.ts'
import type { VolumeList } from '../api/site-resources.ts'
import type { VolumeBackup } from '../api/volume-resources.ts'
import { fileParts, writeAtomically } from '../components/backup-reading.ts'
import { byLineage, lastBackup, repositoryFile } from '../core/backups/volume-choice.ts'
import type { BackupManifest } from '../core/backups/manifest.ts'
import { fieldsOf, itemsOf, parseJson, textOf } from '../core/model/json.ts'
import { listed } from '../core/status/phrases.ts'
import { describeErrno } from '../errors/errno.ts'
import { hasCode, messageOf, MusterError } from '../errors/index.ts'
import { namesIn, readIfThere } from '../system/files.ts'
import { sha256 } from '../system/sha256.ts'
import type { Session } from './session.ts'
import { request } from './volume-data.ts'
import { copyPath, runErrands, uploadSilenceMs } from './volume-errands.ts'

// The encrypted backups of volumes on an operator's computer. They lie beside a backup file as they do at an off-site target:
// in volumes/NAMESPACE_CLAIM/REPOSITORY.

/** A backup that ends meanwhile replaces some files. Each attempt fetches only what is still missing. */
const attemptsMax = 3
/** So many fit into a request, and stand for 800 GB. Any further files are fetched again. */
const haveMax = 50_000

/** A backup in the repository at `path`, whose catalog is `signed`. */
interface SavedBackup extends Pick<VolumeBackup, 'claim' | 'volume' | 'directory' | 'takenAt' | 'order'> {
  readonly network: string
  readonly path: string
  readonly signed: string
}

export function volumesBeside(file: string): string {
  return join(dirname(file), 'volumes')
}

/**
 * Fetches the last backup of every volume, with its history, and returns those. Throws ERR_VOLUME once the others are
 * there if one cannot be fetched, and ERR_BACKUP_WRITE.
 * @param isFresh takes new backups first
 */
export async function fetchVolumes(
  session: Session,
  file: string,
  isFresh: boolean,
): Promise<readonly VolumeBackup[]> {
  const list = await session.call('GET /v1/volumes')
  const { items, hasBackups } = list
  const left = items.filter(
    ({ state, protection }) => state === 'available' && (!hasBackups || protection === 'unsupported'),
  )
  if (left.length > 0)
    session.warn(
      'volume-not-saved',
      `muster has no backups of ${listed(left.map(({ claim, name }) => claim || name))} to save: see \`muster status\``,
    )
  if (!hasBackups || items.length === left.length) return []
  const fetched: VolumeBackup[] = []
  const faults = new Map<string, string>()
  const complete = copier(session)
  using _ = await runErrands(session, list, {
    directory: volumesBeside(file),
    complete: async (path, id) => (await complete(path, id)).at(-1) ?? '',
  })
  // The earlier backups are still worth saving.
  if (isFresh)
    await request(session, 'POST /v1/volumes/backups', {}).catch((error: unknown) => {
      if (!hasCode(error, 'ERR_VOLUME')) throw error
      faults.set('every volume as it is now', messageOf(error).replace(/\.$/, ''))
    })
  const wanted = (await session.call('GET /v1/volumes')).items.filter(
    ({ state, protection }) =>
      state !== 'set-aside' && state !== 'orphaned' && protection !== 'off' && protection !== 'unsupported',
  )
  for (const { claim, backup, isReleased } of wanted)
    try {
      if (backup) fetched.push(await fetchWithRetries(session, volumesBeside(file), backup, complete))
      else if (!isReleased) faults.set(claim, 'no reachable node has a backup')
    } catch (error) {
      if (hasCode(error, 'ERR_USAGE')) {
        session.warn('volume-not-saved', 'the volumes are not saved on this computer: upgrade the site first')
        return []
      }
      if (!hasCode(error, 'ERR_VOLUME')) throw error
      faults.set(claim, messageOf(error).replace(/\.$/, ''))
    }
  if (faults.size === 0) return fetched
  throw new MusterError('ERR_VOLUME', {
    detail: `${file} is saved, but not the data of ${listed([...faults.keys()])}: ${[...faults.values()][0]}`,
    remedy: 'See `muster volume list`, and run the command again. --no-volumes saves only the cluster.',
  })
}

type Copier = (path: string, id: string) => Promise<readonly string[]>

/** One copy at a time: a scheduled backup may ask for one at any moment. */
function copier(session: Session): Copier {
  const intact = new Set<string>()
  let last: Promise<unknown> = Promise.resolve()
  return (path, id) => {
    const names = last.then(() => fetchRepository(session, path, id, intact))
    last = names.catch(() => undefined)
    return names
  }
}

async function fetchWithRetries(
  session: Session,
  top: string,
  backup: VolumeBackup,
  complete: Copier,
): Promise<VolumeBackup> {
  const { claim, repository: id, snapshot } = backup
  const path = copyPath(top, claim, id)
  if (path === undefined) throw invalid('name')
  session.emit({ type: 'backup-progress', message: `downloading the backups of ${claim}` })
  for (let attempt = 1; ; attempt++)
    try {
      if (!(await complete(path, id)).includes(`snapshots/${snapshot}`)) throw invalid('list')
      break
    } catch (error) {
      if (attempt === attemptsMax || !hasCode(error, 'ERR_VOLUME')) throw error
    }
  // Without its node, the copy is as good, but the site cannot know of it.
  await session.call('POST /v1/volumes/receipt', { id, snapshot, path }).catch((error: unknown) => {
    if (!hasCode(error, 'ERR_VOLUME')) throw error
  })
  return backup
}

/**
 * Nothing is deleted before the new catalog is there, so an interrupted copy still has its earlier backups.
 * @param intact the paths that this command has checked already
 */
async function fetchRepository(
  session: Session,
  path: string,
  id: string,
  intact: Set<string>,
): Promise<readonly string[]> {
  const before = await filesIn(path)
  const have: string[] = []
  for (const name of before.slice(0, haveMax))
    if (intact.has(join(path, name)) || (await isIntact(join(path, name), session.signal))) {
      intact.add(join(path, name))
      have.push(basename(name).slice(0, 16))
    }
  await write(join(path, '.gitignore'), Buffer.from('*\n'))
  let open: { readonly name: string; readonly parts: Buffer[] } | undefined
  const close = async (): Promise<void> => {
    if (open === undefined) return
    const { name } = open
    const content = Buffer.concat(open.parts)
    const isNamedByHash = !['config', 'password.age', 'catalog.json'].includes(name)
    if (isNamedByHash && !(repositoryFile.test(name) && sha256(content) === basename(name)))
      throw invalid('file')
    await write(join(path, name), content)
  }
  const names = await request(session, 'POST /v1/volumes/export', { id, have }, async (name, data) => {
    if (name !== open?.name) {
      await close()
      open = { name, parts: [] }
    }
    open.parts.push(Buffer.from(data, 'base64'))
  })
  await close()
  const wanted = new Set(names)
  for (const name of before.toReversed()) if (!wanted.has(name)) await rm(join(path, name), { force: true })
  return names
}

/** Those that are named by their hash. Each refers only to those before it. */
async function filesIn(path: string): Promise<readonly string[]> {
  const packs = (await namesIn(join(path, 'data'))).map((name) => `data/${name}`)
  const found: string[] = []
  for (const folder of ['keys', ...packs, 'index', 'snapshots', 'lists'])
    found.push(...(await namesIn(join(path, folder))).map((name) => `${folder}/${name}`))
  return found.filter((name) => repositoryFile.test(name))
}

async function isIntact(path: string, signal: AbortSignal): Promise<boolean> {
  const hash = createHash('sha256')
  try {
    for await (const part of fileParts(path, signal)) hash.update(part)
  } catch {
    signal.throwIfAborted()
  }
  return hash.digest('hex') === basename(path)
}

async function write(path: string, content: Buffer): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o700 }).catch((error: unknown) => {
    throw new MusterError('ERR_BACKUP_WRITE', { path: dirname(path), detail: describeErrno(error) })
  })
  await writeAtomically(path, (append) => append(content), `${path}.part`)
}

function invalid(what: string): MusterError {
  return new MusterError('ERR_VOLUME', {
    detail: `the node sent an invalid ${what}`,
    remedy: 'Ask another node.',
  })
}

/**
 * After etcd was restored from a file: uploads the last repository of each volume whose data no reachable node has, unless
 * a node has as late a backup. One that fails is a warning.
 */
export async function supplyVolumes(
  session: Session,
  { path: file, manifest }: { readonly path: string; readonly manifest: BackupManifest },
  { items }: VolumeList,
): Promise<void> {
  const found = await copiesIn(volumesBeside(file)).catch((error: unknown) => {
    session.warn('volumes-unknown', `cannot read ${volumesBeside(file)}: ${describeErrno(error)}`)
    return []
  })
  if (found.length === 0) return
  const held = (await session.call('GET /v1/volumes/backups')).items
  for (const [volume, same] of Map.groupBy(found, (one) => one.volume)) {
    const last = lastBackup(same)!
    const item = items.find(
      ({ name, state }) => name === volume && state !== 'set-aside' && state !== 'orphaned',
    )
    // Only a directory that its node has reported has `isFilling`. A claim may be newer than the file.
    const isWanted = item
      ? item.isFilling === undefined
      : last.network === manifest.networkId && last.takenAt >= manifest.takenAt
    if (!isWanted || held.some((one) => one.volume === volume && byLineage(one, last) <= 0)) continue
    session.emit({ type: 'recovering', message: `uploading the backups of ${last.claim} from ${last.path}` })
    await upload(session, last).catch((error: unknown) => {
      session.signal.throwIfAborted()
      session.warn('volumes-stranded', `cannot upload the backups of ${last.claim}. ${messageOf(error)}`)
    })
  }
}

/** Each backup in each repository below a directory. */
async function copiesIn(top: string): Promise<readonly SavedBackup[]> {
  const found: SavedBackup[] = []
  for (const folder of await namesIn(top))
    for (const id of await namesIn(join(top, folder))) {
      const path = join(top, folder, id)
      const signed = (await readIfThere(join(path, 'catalog.json')).catch(() => '')) ?? ''
      found.push(...backupsIn(signed).map((backup) => ({ ...backup, path, signed })))
    }
  return found
}

/** Only to choose what to upload. The node checks the catalog and its signature. */
function backupsIn(signed: string): readonly Omit<SavedBackup, 'path' | 'signed'>[] {
  const catalog = fieldsOf(parseJson(textOf(fieldsOf(parseJson(signed))['text']) ?? ''))
  const [volume = '', claim = '', network = ''] = ['volume', 'claim', 'network'].map((key) =>
    textOf(catalog[key]),
  )
  return itemsOf(catalog['snapshots'])
    .map(fieldsOf)
    .flatMap(({ kind, directory, takenAt, order }) =>
      kind === 'transit' || typeof directory !== 'string' || typeof takenAt !== 'number'
        ? []
        : {
            volume,
            claim,
            network,
            directory,
            takenAt,
            order: typeof order === 'number' ? order : undefined,
          },
    )
}

async function upload({ socket, signal }: Session, { path, signed }: SavedBackup): Promise<void> {
  const options = { signal, timeoutMs: uploadSilenceMs }
  // The node asks for the list of files, then for those, and then for none.
  for (let round = 0; round < 3; round++) {
    const { id, missing } = await callRoute(socket, 'POST /v1/volumes/import', { catalog: signed }, options)
    if (missing.length === 0) return
    for (const name of missing) {
      if (!repositoryFile.test(name)) throw invalid('name')
      const parts = fileParts(join(path, name), signal)
      await callRoute(socket, 'POST /v1/volumes/import/file', { id, name, parts }, options)
    }
  }
  throw invalid('list')
}
