import { dirname, join, resolve } from 'node:path'
import { fieldsOf, parseJson } from '../../core/model/json.ts'
import { containsSystemState, defaultStorage, directoryOf, isSystemState } from '../../core/model/volumes.ts'
import { exists, namesIn, readIfThere } from '../../system/files.ts'
import { JsonCache } from '../../system/json-cache.ts'
import { configPaths, persistentNames, persistentPaths, systemPaths } from '../model/layout.ts'
import { isBelow } from '../model/wanted-mounts.ts'
import { readDataDiskRecords } from './data-disk-store.ts'

// The places on this machine's disks that pods have mounted writably. They are remembered, because data outlives its pod.

/** On the config partition. */
export const hostPathsFile: string = join('/', configPaths.state, 'host-paths.json')

/** containerd keeps the runtime specification of each container here. */
const bundles = '/run/k3s/containerd/io.containerd.runtime.v2.task/k8s.io'

/** Those that are remembered, and those of the running containers. @param mounted more, as the Kubernetes API has shown them */
export async function readHostPaths(
  root: string,
  mounted: readonly string[] = [],
  cache: JsonCache<readonly string[]> = cacheOf(root),
): Promise<readonly string[]> {
  const [paths, disks] = [new Set(await cache.load()), await dataDisks(root)]
  for (const path of [...mounted, ...(await writableMounts(root))])
    for (const data of paths.has(path) ? [] : await dataIn(root, path, disks)) paths.add(data)
  return [...paths]
}

export async function noteHostPaths(root: string, mounted: readonly string[]): Promise<void> {
  const [cache, disks] = [cacheOf(root), await dataDisks(root)]
  const kept: string[] = []
  // A data disk may not be mounted yet, and a new pod's directory not be created.
  const mayAppear = (path: string): boolean =>
    mounted.includes(path) || disks.some((mount) => isBelow(path, mount) || isBelow(mount, path))
  for (const path of await readHostPaths(root, mounted, cache))
    if (mayAppear(path) || (await exists(join(root, path)))) kept.push(path)
  if (kept.length > 0) await cache.save(kept)
}

function cacheOf(root: string): JsonCache<readonly string[]> {
  return new JsonCache(join(root, systemPaths.config, hostPathsFile))
}

/** By the path of a specification, which never changes. A full node has hundreds. */
let mountsRead: ReadonlyMap<string, readonly string[]> = new Map()

async function writableMounts(root: string): Promise<ReadonlySet<string>> {
  const found = new Map<string, readonly string[]>()
  for (const id of await namesIn(join(root, bundles))) {
    const path = join(root, bundles, id, 'config.json')
    const sources = mountsRead.get(path) ?? (await writableIn(path))
    if (sources !== undefined) found.set(path, sources)
  }
  mountsRead = found
  return new Set([...found.values()].flat())
}

/** Undefined while containerd is writing it. */
async function writableIn(path: string): Promise<readonly string[] | undefined> {
  const { mounts } = fieldsOf(parseJson((await readIfThere(path)) ?? ''))
  if (!Array.isArray(mounts)) return undefined
  return mounts
    .map(fieldsOf)
    .filter(({ type, options }) => type === 'bind' && !(Array.isArray(options) && options.includes('ro')))
    .map(({ source }) => resolve('/', String(source)))
}

/** The parts of a mounted path that persist, and are neither a volume nor the system's own state. */
async function dataIn(root: string, path: string, disks: readonly string[]): Promise<readonly string[]> {
  if (isSystemState(path) || path.split('/').some((name) => directoryOf(name).volume !== '')) return []
  // The files beside the volumes are those of k3s.
  if (path === dirname(defaultStorage)) return dataIn(root, defaultStorage, disks)
  if (containsSystemState(path)) {
    const names = await namesIn(join(root, path))
    return (await Promise.all(names.map((name) => dataIn(root, join(path, name), disks)))).flat()
  }
  const { persistent } = systemPaths
  const persists =
    [persistent, ...persistentPaths, ...disks].some((top) => isBelow(path, top)) ||
    (await exists(join(root, persistent, persistentNames.binds, path)))
  return persists ? [path] : [...persistentPaths, ...disks].filter((top) => isBelow(top, path))
}

async function dataDisks(root: string): Promise<readonly string[]> {
  return (await readDataDiskRecords(root)).map(({ mount }) => mount)
}
