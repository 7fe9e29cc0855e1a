import type { AdminApi } from '../../src/adapters/k3s/apps/admin-api.ts'
import type { KubeObject } from '../../src/adapters/k3s/kube-objects.ts'
import { type Fields, objectOf, type Rendered } from '../../src/apps/objects.ts'

interface Resource {
  readonly name: string
  readonly verbs: readonly string[]
}

/** What the API writes by itself. */
const ownResources = [
  'events',
  'leases',
  'ipaddresses',
  'componentstatuses',
  'flowschemas',
  'prioritylevelconfigurations',
]

/** The path of every object. It asks the API, so it also finds what neither side means to make. */
export async function storedPaths(api: AdminApi): Promise<readonly string[]> {
  const { groups } = await api.send<{ groups: { preferredVersion: { groupVersion: string } }[] }>({
    path: '/apis',
  })
  const paths: string[] = []
  for (const group of ['/api/v1', ...groups.map((each) => `/apis/${each.preferredVersion.groupVersion}`)]) {
    // An aggregated API has no pod here.
    const known = await api.find<{ resources: Resource[] }>({ path: group }).catch(() => undefined)
    for (const { name: resource, verbs } of known?.resources ?? []) {
      if (!verbs.includes('list') || ownResources.includes(resource)) continue
      for (const { metadata } of await api.list<KubeObject>(`${group}/${resource}`, {}, true)) {
        const { name, namespace, labels = {} } = metadata
        if (!('kube-aggregator.kubernetes.io/automanaged' in labels))
          paths.push(
            `${group}${namespace ? `/namespaces/${namespace}` : ''}/${resource}/${encodeURIComponent(name)}`,
          )
      }
    }
  }
  return paths
}

/** By path, without Helm's own records. */
export async function storedSince(
  api: AdminApi,
  before: ReadonlySet<string>,
): Promise<ReadonlyMap<string, Rendered>> {
  const found = new Map<string, Rendered>()
  for (const path of await storedPaths(api)) {
    const fields =
      before.has(path) || path.includes('/sh.helm.release.') ? undefined : await api.find<Fields>({ path })
    if (fields) found.set(path, objectOf(fields, ''))
  }
  return found
}

/** Also what waits for a controller, since there is none. */
export async function deleteSince(api: AdminApi, before: ReadonlySet<string>): Promise<void> {
  const isNamespace = (path: string): number => Number(/^\/api\/v1\/namespaces\/[^/]+$/.test(path))
  for (let round = 0; ; round++) {
    const paths = (await storedPaths(api)).filter((path) => !before.has(path))
    if (paths.length === 0) return
    if (round === 50) throw new Error(`cannot delete ${paths.join(', ')}`)
    for (const path of paths.toSorted((a, b) => isNamespace(a) - isNamespace(b))) {
      await api.ask({
        path,
        method: 'DELETE',
        body: { propagationPolicy: 'Background', gracePeriodSeconds: 0 },
      })
      if (round > 0) await api.ask({ path, method: 'PATCH', body: { metadata: { finalizers: null } } })
      if (isNamespace(path))
        await api.ask({
          path: `${path}/finalize`,
          method: 'PUT',
          body: { metadata: { name: path.split('/').at(-1) } },
        })
      if (isNamespace(path)) await api.ask({ path, method: 'DELETE' })
    }
  }
}
