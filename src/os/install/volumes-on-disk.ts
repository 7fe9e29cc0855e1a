import { basename, dirname, join } from 'node:path'
import { fieldsOf, parseJson } from '../../core/model/json.ts'
import {
  defaultStorage,
  directoryOf,
  type LocalVolume,
  type StoredVolume,
  storeDirectory,
} from '../../core/model/volumes.ts'
import { exists, isFile, namesIn, readIfThere } from '../../system/files.ts'
import { sha256 } from '../../system/sha256.ts'
import { dataPartitionPrefix } from '../model/data-disks.ts'
import {
  configPaths,
  partitionNames,
  persistentNames,
  persistentPaths,
  systemPaths,
} from '../model/layout.ts'
import type { ResetLevel } from '../model/reset-level.ts'
import { isBelow } from '../model/wanted-mounts.ts'
import type { DiskRegion } from '../ports.ts'
import { createInstaller } from '../wiring/installer.ts'
import { hostPathsFile, readHostPaths } from './host-paths.ts'
import { readTable, regionOf } from './read-table.ts'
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
  const files: Files = {
    names: (path) => namesIn(join(top, path)),
    read: (path) => readIfThere(join(top, path)),
    kindOf: async (path) =>
      (await isFile(join(top, path))) ? 'file' : (await exists(join(top, path))) ? 'other' : undefined,
  }
  return volumesIn(
    files,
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

/** On a disk that is not mounted. If it is muster's and cannot be inspected, the disk itself is listed. */
export async function volumesOnDisk(device: string): Promise<readonly StoredVolume[]> {
  const installer = createInstaller()
  const [config, system, data] = await withDisk(installer, device, 'read', async (disk) => {
    // A disk without a readable table must still be installable.
    const table = await readTable(disk).catch(() => undefined)
    if (table === undefined) return []
    const { name = dataPartitionPrefix } =
      table.partitions.find((one) => one.name.startsWith(dataPartitionPrefix)) ?? {}
    return [partitionNames.config, partitionNames.persistent, name].map((one) => regionOf(table, one, disk))
  })
  const whole: StoredVolume = { claim: device, kind: 'disk', path: device }
  if (data) return [whole]
  if (system === undefined) return []
  let isDamaged = false
  const ask = async ({ offset }: DiskRegion, verb: string, path: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await installer.run(
      ['debugfs', '-c', '-R', `${verb} "${path}"`, `${device}?offset=${offset}`],
      { environment: { LC_ALL: 'C' } },
    )
    // debugfs exits with 0 after most errors.
    isDamaged ||=
      exitCode !== 0 ||
      stderr
        .split('\n')
        .some((line) => !/^$|^debugfs \d|catastrophic mode|File not found|not a directory/.test(line))
    return stdout
  }
  const askAbout = async (verb: string, path: string): Promise<string> =>
    isBelow(path, systemPaths.persistent)
      ? ask(system, verb, join('/', path.slice(systemPaths.persistent.length)))
      : (await ask(system, verb, path)).trim() || ask(system, verb, join('/', persistentNames.binds, path))
  const files: Files = {
    // A line is /INODE/MODE/USER/GROUP/NAME/SIZE/, and a deleted entry has the inode 0.
    names: async (path) =>
      (await askAbout('ls -p', path))
        .split('\n')
        .flatMap((line) => (line.startsWith('/0/') ? [] : (line.split('/')[5] ?? []))),
    read: (path) => askAbout('cat', path),
    kindOf: async (path) => {
      const type = /Type: (\w+)/.exec(await askAbout('stat', path))?.[1]
      return type === 'regular' ? 'file' : type === undefined ? undefined : 'other'
    },
  }
  const found = await volumesIn(
    files,
    listIn(config && (await ask(config, 'cat', listFile))),
    listIn(config && (await ask(config, 'cat', hostPathsFile))),
  )
  return isDamaged ? [...found, whole] : found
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
