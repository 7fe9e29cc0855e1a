import type { KubeApi } from './kube-api.ts'
import { hasFinished, type KubeObject, listAll } from './kube-objects.ts'

/** Whether the kubelet ended or rejected the pod because its machine was shutting down. */
export function hasEndedByShutdown(pod: Pick<KubeObject, 'metadata' | 'status'>): boolean {
  const messages = [pod.status, ...(pod.status?.conditions ?? [])].map((each) => each?.message ?? '')
  return (
    hasFinished(pod) && messages.some((text) => /imminent node shutdown|node is shutting down/.test(text))
  )
}

/**
 * Deletes such pods of ReplicaSets, which replace them but leave them behind. StatefulSets and DaemonSets delete theirs,
 * a Job counts them, and a pod without a controller is all that is left of it.
 */
export async function deleteShutdownPods(api: Pick<KubeApi, 'ask'>): Promise<void> {
  const pods = await listAll((path) => api.ask('server', { path }), '/api/v1/pods', {
    fieldSelector: 'status.phase!=Running,status.phase!=Pending',
  })
  for (const { metadata } of (pods ?? []).filter(hasEndedByShutdown)) {
    const { name, namespace, uid, ownerReferences = [] } = metadata
    if (ownerReferences.some(({ kind }) => kind === 'ReplicaSet'))
      await api.ask('server', {
        path: `/api/v1/namespaces/${namespace}/pods/${name}`,
        method: 'DELETE',
        body: { preconditions: { uid } },
      })
  }
}
