import { isMarkedKept, keepAnnotation } from '../../../apps/edits.ts'
import { idOf, type ObjectName, type Rendered } from '../../../apps/objects.ts'
import { fieldsOf, itemsOf } from '../../../core/model/json.ts'
import type { KubeObject } from '../kube-objects.ts'
import type { AdminApi } from './admin-api.ts'

export interface Claim {
  readonly metadata: KubeObject['metadata']
  readonly spec: { readonly volumeName?: string }
  readonly status: { readonly phase?: string }
}

export interface Claims {
  readonly claims: readonly Claim[]
  /** Deleting any of these would delete a claim: its owners, their owners, and so on. */
  readonly owners: readonly Rendered[]
}

export async function claimsIn(api: AdminApi, namespaces: readonly string[]): Promise<Claims> {
  const lists = namespaces.map((each) => api.list<Claim>(`/api/v1/namespaces/${each}/persistentvolumeclaims`))
  const claims = (await Promise.all(lists)).flat()
  const owners = new Map<string, Rendered | undefined>()
  const due = claims.flatMap(({ metadata }) => ownersIn(metadata))
  for (const name of due) {
    if (owners.has(idOf(name, ''))) continue
    // A reference keeps its version of the API when the cluster drops that.
    const apiVersion = await api.servedVersionOf(name)
    const owner = apiVersion === undefined ? undefined : await api.get({ ...name, apiVersion }, '')
    owners.set(idOf(name, ''), owner)
    due.push(...ownersIn(owner?.fields['metadata']))
  }
  return { claims, owners: [...owners.values()].filter((each) => each !== undefined) }
}

/** Marks these objects and the owners of claims, so that Helm does not prune them. */
export async function protect(
  api: AdminApi,
  { claims, owners }: Claims,
  objects: readonly ObjectName[],
  namespace: string,
): Promise<void> {
  for (const each of [...objects, ...owners.filter((owner) => !isMarkedKept(owner))])
    await api.patch(each, namespace, { metadata: { annotations: { [keepAnnotation]: 'keep' } } })
  // An owner's controller may delete the claim in spite of that.
  for (const { metadata, spec } of claims)
    if (spec.volumeName && ownersIn(metadata).length > 0)
      await api.patch(
        { apiVersion: 'v1', kind: 'PersistentVolume', name: spec.volumeName, namespace: '' },
        '',
        {
          spec: { persistentVolumeReclaimPolicy: 'Retain' },
        },
      )
}

/** The claim of a pod is ephemeral. */
function ownersIn(metadata: unknown): readonly ObjectName[] {
  const { ownerReferences, namespace = '' } = fieldsOf(metadata)
  return itemsOf(ownerReferences)
    .map((each) => ({ ...(each as ObjectName), namespace: String(namespace) }))
    .filter(({ kind }) => kind !== 'Pod')
}
