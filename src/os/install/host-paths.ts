import { join, resolve } from 'node:path'
import { fieldsOf, parseJson } from '../../core/model/json.ts'
import { defaultStorage, directoryOf, systemDirectory } from '../../core/model/volumes.ts'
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
const ofKubernetes = ['/var/lib/kubelet', '/var/lib/cni', '/var/lib/rancher/k3s']

export async function readHostPaths(
  root: string,
  cache: JsonCache<readonly string[]> = cacheOf(root),
): Promise<readonly string[]> {
  const paths = new Set(await cache.load())
  for (const path of await writableMounts(root))
    if (!paths.has(path) && mayHoldData(path) && (await persists(root, path))) paths.add(path)
  return [...paths]
}

export async function noteHostPaths(root: string): Promise<void> {
  const cache = cacheOf(root)
  const kept: string[] = []
  // A data disk may not be mounted yet.
  for (const path of await readHostPaths(root, cache))
    if ((await exists(join(root, path))) || (await isOnDataDisk(root, path))) kept.push(path)
  if (kept.length > 0) await cache.save(kept)
}

function cacheOf(root: string): JsonCache<readonly string[]> {
  return new JsonCache(join(root, systemPaths.config, hostPathsFile))
}

async function writableMounts(root: string): Promise<ReadonlySet<string>> {
  const sources = new Set<string>()
  for (const id of await namesIn(join(root, bundles))) {
    const { mounts } = fieldsOf(parseJson((await readIfThere(join(root, bundles, id, 'config.json'))) ?? ''))
    for (const { type, source, options } of Array.isArray(mounts) ? mounts.map(fieldsOf) : [])
      if (type === 'bind' && !(Array.isArray(options) && options.includes('ro')))
        sources.add(resolve('/', String(source)))
  }
  return sources
}

/** Not what Kubernetes itself mounts, a volume, or a view of the whole system. */
function mayHoldData(path: string): boolean {
  if (path === '/' || systemDirectory.test(path)) return false
  if (path.split('/').some((name) => directoryOf(name).volume !== '')) return false
  return (
    isBelow(path, defaultStorage) || !ofKubernetes.some((own) => isBelow(path, own) || isBelow(own, path))
  )
}

async function persists(root: string, path: string): Promise<boolean> {
  return (
    [systemPaths.persistent, ...persistentPaths].some((top) => isBelow(path, top)) ||
    (await exists(join(root, systemPaths.persistent, persistentNames.binds, path))) ||
    isOnDataDisk(root, path)
  )
}

async function isOnDataDisk(root: string, path: string): Promise<boolean> {
  return (await readDataDiskRecords(root)).some(({ mount }) => isBelow(path, mount) || isBelow(mount, path))
}
