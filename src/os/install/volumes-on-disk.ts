import { mkdtemp, rmdir, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { fieldsOf, parseJson } from '../../core/model/json.ts'
import {
  defaultStorage,
  directoryOf,
  type LocalVolume,
  type StoredVolume,
  storeDirectory,
} from '../../core/model/volumes.ts'
import type { RunProgram } from '../../core/ports.ts'
import { namesIn, readIfThere, unlessMissing } from '../../system/files.ts'
import { sha256 } from '../../system/sha256.ts'
import { dataPartitionPrefix } from '../model/data-disks.ts'
import {
  configPaths,
  partitionNames,
  persistentNames,
  persistentPaths,
  systemPaths,
} from '../model/layout.ts'
import { edgeBytes } from '../model/partitions.ts'
import type { ResetLevel } from '../model/reset-level.ts'
import { isBelow } from '../model/wanted-mounts.ts'
import { isXfs } from '../model/xfs.ts'
import type { DiskRegion, DiskTarget, InstallerComponents } from '../ports.ts'
import { createInstaller } from '../wiring/installer.ts'
import { hostPathsFile, readHostPaths } from './host-paths.ts'
import { hasLostTable, readTable, regionOf } from './read-table.ts'
import { withDisk } from './survey-disks.ts'

// Finds the data of volumes without an agent, before something erases it.

interface Files {
  readonly names: (path: string) => Promise<readonly string[]>
  readonly read: (path: string) => Promise<string | undefined>
  readonly kindOf: (path: string) => Promise<'file' | 'other' | undefined>
}

const usualParents = [defaultStorage, '/opt/local-path-provisioner']
const folders = { '': 'volume', '.muster/held': 'volume', '.muster/aside': 'set-aside' } as const

/** On the config partition: the agent's last list, which names the volumes in unusual places. */
const listFile = join('/', configPaths.state, 'volumes.json')

export function isErasedBy(level: ResetLevel, path: string): boolean {
  if (level !== 'data') return level !== 'soft'
  const { persistent } = systemPaths
  return (
    [persistent, ...persistentPaths].some((top) => isBelow(path, top)) &&
    !isBelow(path, join(persistent, persistentNames.binds))
  )
}

/** On the running system. */
export async function volumesOnMachine(root: string, top: string = root): Promise<readonly StoredVolume[]> {
  return volumesIn(
    filesBelow(top),
    listIn(await readIfThere(join(root, systemPaths.config, listFile))),
    await readHostPaths(root),
  )
}

/** Identifies what is on this machine now, including what a data disk hides while it is mounted. */
export async function markVolumes(root: string): Promise<readonly string[]> {
  const hidden = await volumesOnMachine(root, join(root, systemPaths.persistent))
  return [...new Set([...(await volumesOnMachine(root)), ...hidden].map(markOf))]
}

/** What a reset would erase, and was not there for `markVolumes`. */
export async function volumesSince(
  root: string,
  level: ResetLevel,
  marks: readonly string[],
): Promise<readonly StoredVolume[]> {
  return (await volumesOnMachine(root)).filter(
    (one) => one.kind !== 'backups' && isErasedBy(level, one.path) && !marks.includes(markOf(one)),
  )
}

/** It is short, because the initrd takes whatever looks like a UUID in a reset's request for a data disk. */
function markOf({ claim, path }: StoredVolume): string {
  return sha256(`${claim} ${basename(path)}`).slice(0, 16)
}

/** On a disk that is not mounted. If it may be muster's and cannot be inspected, the disk itself is listed. */
export async function volumesOnDisk(
  device: string,
  installer: InstallerComponents = createInstaller(),
): Promise<readonly StoredVolume[]> {
  const whole: StoredVolume = { claim: device, kind: 'disk', path: device }
  const layout = await withDisk(installer, device, 'read', (disk) =>
    layoutOf(disk).catch(() => 'unknown' as const),
  )
  if (layout === 'none') return []
  if (layout === 'unknown') return [whole]
  const { run } = installer
  const { config, system, hasXfs } = layout
  let isDamaged = false
  const onDamage = (): void => void (isDamaged = true)
  const configFiles = config && ext4Files(run, device, config, onDamage)
  const listed = listIn<LocalVolume>(await configFiles?.read(listFile))
  const hostPaths = listIn<string>(await configFiles?.read(hostPathsFile))
  const search = (files: Files): Promise<readonly StoredVolume[]> =>
    volumesIn(asMounted(files), listed, hostPaths)
  const found = hasXfs
    ? await withXfs(run, device, system, search).catch(() => (onDamage(), []))
    : await search(ext4Files(run, device, system, onDamage))
  return isDamaged ? [...found, whole] : found
}

interface Layout {
  readonly config: DiskRegion | undefined
  readonly system: DiskRegion
  readonly hasXfs: boolean
}

/** Where a disk may have volumes. A data disk does not say where it was mounted, so it is unknown. Throws ERR_DISK. */
async function layoutOf(disk: DiskTarget): Promise<Layout | 'none' | 'unknown'> {
  // No partition of muster begins earlier.
  if (disk.sizeBytes <= edgeBytes) return 'none'
  const table = await readTable(disk)
  if (table === undefined) return (await hasLostTable(disk)) ? 'unknown' : 'none'
  if (table.partitions.some(({ name }) => name.startsWith(dataPartitionPrefix))) return 'unknown'
  const system = regionOf(table, partitionNames.persistent, disk)
  if (system === undefined) return 'none'
  const hasXfs = isXfs(await disk.read(system.offset, disk.sectorBytes))
  return { config: regionOf(table, partitionNames.config, disk), system, hasXfs }
}

/** The files of the persistent partition, by the paths that they have on a running machine. */
function asMounted(files: Files): Files {
  const locate = async (path: string): Promise<string> => {
    if (isBelow(path, systemPaths.persistent)) return join('/', path.slice(systemPaths.persistent.length))
    return (await files.kindOf(path)) ? path : join('/', persistentNames.binds, path)
  }
  return {
    names: async (path) => files.names(await locate(path)),
    read: async (path) => files.read(await locate(path)),
    kindOf: async (path) => files.kindOf(await locate(path)),
  }
}

function filesBelow(top: string): Files {
  return {
    names: (path) => namesIn(join(top, path)),
    read: (path) => readIfThere(join(top, path)),
    kindOf: async (path) => {
      const status = await unlessMissing(stat(join(top, path)))
      return status && (status.isFile() ? 'file' : 'other')
    },
  }
}

/** Only the kernel reads files on XFS. It writes nothing, and does not replay the log. Throws if anything is unreadable. */
async function withXfs<T>(
  run: RunProgram,
  device: string,
  { offset, bytes }: DiskRegion,
  work: (files: Files) => Promise<T>,
): Promise<T> {
  await using undo = new AsyncDisposableStack()
  const top = undo.adopt(await mkdtemp(join(tmpdir(), 'muster-xfs-')), rmdir)
  const options = `ro,norecovery,nouuid,nodev,nosuid,noexec,loop,offset=${offset},sizelimit=${bytes}`
  const { exitCode, stderr } = await run(['mount', '-t', 'xfs', '-o', options, device, top])
  if (exitCode !== 0) throw new Error(stderr)
  undo.defer(async () => void (await run(['umount', top])))
  return await work(filesBelow(top))
}

function ext4Files(run: RunProgram, device: string, { offset }: DiskRegion, onDamage: () => void): Files {
  const ask = async (verb: string, path: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await run(
      ['debugfs', '-c', '-R', `${verb} "${path}"`, `${device}?offset=${offset}`],
      { environment: { LC_ALL: 'C' } },
    )
    // debugfs exits with 0 after most errors.
    const isHarmless = (line: string): boolean =>
      /^$|^debugfs \d|catastrophic mode|File not found|not a directory/.test(line)
    if (exitCode !== 0 || !stderr.split('\n').every(isHarmless)) onDamage()
    return stdout
  }
  return {
    // A line is /INODE/MODE/USER/GROUP/NAME/SIZE/, and a deleted entry has the inode 0.
    names: async (path) =>
      (await ask('ls -p', path))
        .split('\n')
        .flatMap((line) => (line.startsWith('/0/') ? [] : (line.split('/')[5] ?? []))),
    read: (path) => ask('cat', path),
    kindOf: async (path) => {
      const type = /Type: (\w+)/.exec(await ask('stat', path))?.[1]
      return type === 'regular' ? 'file' : type === undefined ? undefined : 'other'
    },
  }
}

function listIn<Item>(text = ''): readonly Item[] {
  const list = parseJson(text)
  return Array.isArray(list) ? (list as Item[]) : []
}

async function volumesIn(
  { names, read, kindOf }: Files,
  listed: readonly LocalVolume[],
  hostPaths: readonly string[],
): Promise<readonly StoredVolume[]> {
  const found: StoredVolume[] = []
  const parents = [...usualParents, ...hostPaths]
  for (const { name, claim, path } of listed)
    if (directoryOf(path).volume !== '') parents.push(dirname(path))
    else if (path !== '' && !isBelow(path, '/dev') && (await kindOf(path)))
      found.push({ claim: claim || name, kind: 'volume', path })
  // The provisioner's own pods mount the parent of the volumes.
  const isData = (name: string): boolean =>
    !['.', '..', '.muster', 'lost+found'].includes(name) && directoryOf(name).volume === ''
  for (const path of hostPaths.toSorted())
    if (
      !found.some((one) => isBelow(path, one.path)) &&
      ((await kindOf(path)) === 'file' || (await names(path)).some(isData))
    )
      found.push({ claim: path, kind: 'hostPath', path })
  for (const parent of new Set(parents))
    for (const [folder, kind] of Object.entries(folders))
      for (const { name, volume, claim } of (await names(join(parent, folder))).map(directoryOf))
        if (volume !== '') found.push({ claim, kind, path: join(parent, folder, name) })
  for (const id of (await names(storeDirectory)).filter((name) => /^[0-9a-f]{32}$/.test(name))) {
    const path = join(storeDirectory, id)
    const { text } = fieldsOf(parseJson((await read(join(path, 'catalog.json'))) ?? ''))
    const { claim, snapshots } = fieldsOf(parseJson(String(text)))
    if (Array.isArray(snapshots) && snapshots.some((one) => fieldsOf(one)['kind'] !== 'transit'))
      found.push({ claim: String(claim), kind: 'backups', path })
  }
  return found
}
