import { dirname, join } from 'node:path'
import { fieldsOf, parseJson } from '../../core/model/json.ts'
import { defaultStorage, directoryOf, type LocalVolume, storeDirectory } from '../../core/model/volumes.ts'
import { exists, namesIn, readIfThere } from '../../system/files.ts'
import { JsonCache } from '../../system/json-cache.ts'
import { configPaths, partitionNames, persistentPaths, systemPaths } from '../model/layout.ts'
import type { ResetLevel } from '../model/reset-level.ts'
import { isBelow } from '../model/wanted-mounts.ts'
import { createInstaller } from '../wiring/installer.ts'
import { readTable, regionOf } from './read-table.ts'
import { withDisk } from './survey-disks.ts'

// Finds the data of volumes without an agent, before something erases it.

export interface StoredVolume {
  readonly claim: string
  readonly kind: 'volume' | 'set-aside' | 'backups'
  readonly path: string
}

interface Files {
  readonly names: (path: string) => Promise<readonly string[]>
  readonly read: (path: string) => Promise<string | undefined>
}

const usualParents = [defaultStorage, '/opt/local-path-provisioner']
const folders = { '': 'volume', '.muster/held': 'volume', '.muster/aside': 'set-aside' } as const

export function isErasedBy(level: ResetLevel, path: string): boolean {
  return level === 'data' ? persistentPaths.some((top) => isBelow(path, top)) : level !== 'soft'
}

/** On the running system. The agent's last list names the volumes in unusual places. */
export async function volumesOnMachine(root: string): Promise<readonly StoredVolume[]> {
  const cache = new JsonCache<readonly LocalVolume[]>(
    join(root, systemPaths.config, configPaths.state, 'volumes.json'),
  )
  const files: Files = {
    names: (path) => namesIn(join(root, path)),
    read: (path) => readIfThere(join(root, path)),
  }
  const parents = [...usualParents]
  const handmade: StoredVolume[] = []
  for (const { name, claim, path } of (await cache.load()) ?? [])
    if (directoryOf(path).volume !== '') parents.push(dirname(path))
    else if (path !== '' && !isBelow(path, '/dev') && (await exists(join(root, path))))
      handmade.push({ claim: claim || name, kind: 'volume', path })
  return [...handmade, ...(await volumesIn(files, parents))]
}

/** On a disk that is not mounted. It finds none on an encrypted one. */
export async function volumesOnDisk(device: string): Promise<readonly StoredVolume[]> {
  const installer = createInstaller()
  const region = await withDisk(installer, device, 'read', async (disk) => {
    // A disk without a readable table must still be installable.
    const table = await readTable(disk).catch(() => undefined)
    return table && regionOf(table, partitionNames.persistent, disk)
  })
  if (region === undefined) return []
  const ask = async (request: string): Promise<string> =>
    (await installer.run(['debugfs', '-c', '-R', request, `${device}?offset=${region.offset}`])).stdout
  // A line is /INODE/MODE/USER/GROUP/NAME/SIZE/, and a deleted entry has the inode 0.
  const names: Files['names'] = async (path) =>
    (await ask(`ls -p ${path}`))
      .split('\n')
      .flatMap((line) => (line.startsWith('/0/') ? [] : (line.split('/')[5] ?? [])))
  return volumesIn({ names, read: (path) => ask(`cat ${path}`) }, usualParents)
}

async function volumesIn(
  { names, read }: Files,
  parents: readonly string[],
): Promise<readonly StoredVolume[]> {
  const found: StoredVolume[] = []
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
