import type { HelmProgram } from '../../../apps/helm.ts'
import { objectOf, type Rendered, without, yamlOf } from '../../../apps/objects.ts'
import type { AdminApi } from './admin-api.ts'
import type { HelmHistory } from './helm-history.ts'

// Helm does nothing with a release whose records name a version of an API that the cluster no longer serves.

/** Each object in a version that is served, without those whose kind is gone. The same list if all are served. */
export async function asServed(api: AdminApi, objects: readonly Rendered[]): Promise<readonly Rendered[]> {
  const kindOf = ({ apiVersion, kind }: Rendered): string => `${apiVersion} ${kind}`
  const versions = new Map<string, string | undefined>()
  for (const [kind, object] of new Map(objects.map((each) => [kindOf(each), each])))
    versions.set(kind, await api.servedVersionOf(object))
  if (objects.every((each) => versions.get(kindOf(each)) === each.apiVersion)) return objects
  return objects.flatMap((object) => {
    const apiVersion = versions.get(kindOf(object))
    if (apiVersion === undefined) return []
    return apiVersion === object.apiVersion ? object : objectOf({ ...object.fields, apiVersion })
  })
}

/** Rewrites the objects and the hooks of a revision. Returns those whose kind is gone. */
export async function mendRevision(
  {
    api,
    helm,
    history,
  }: { readonly api: AdminApi; readonly helm: HelmProgram; readonly history: HelmHistory },
  {
    name,
    revision,
    objects,
  }: { readonly name: string; readonly revision: number; readonly objects: readonly Rendered[] },
): Promise<readonly Rendered[]> {
  const hooks = await helm.readEach((await history.read(name, revision)).hooks, () => name)
  const served = await asServed(api, objects)
  const servedHooks: (readonly Rendered[])[] = []
  for (const hook of hooks) servedHooks.push(await asServed(api, hook))
  if (served !== objects) await history.setManifest(name, revision, yamlOf(served))
  if (servedHooks.some((each, at) => each !== hooks[at]))
    await history.setHooks(name, revision, servedHooks.map(yamlOf))
  return without([objects, ...hooks].flat(), [served, ...servedHooks].flat(), '')
}
