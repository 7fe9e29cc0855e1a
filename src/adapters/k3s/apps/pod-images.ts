import type { KubeApi } from '../kube-api.ts'
import { type KubeObject, listAll } from '../kube-objects.ts'

type PodSpec = Partial<Record<'containers' | 'initContainers', readonly { readonly image: string }[]>>

/** The images that the pods on this node may yet start. Undefined if the API does not respond. */
export async function imagesOfPods(
  api: Pick<KubeApi, 'askAsNode'>,
  node: string,
): Promise<readonly string[] | undefined> {
  const pods = await listAll((path) => api.askAsNode({ path }), '/api/v1/pods', {
    fieldSelector: `spec.nodeName=${node}`,
  })
  return pods && imagesOf(pods)
}

export function imagesOf(pods: readonly KubeObject[]): readonly string[] {
  return pods
    .filter(
      ({ metadata, status }) =>
        !metadata.deletionTimestamp && !['Succeeded', 'Failed'].includes(status?.phase ?? ''),
    )
    .flatMap(({ spec }) => {
      const { containers = [], initContainers = [] } = spec as PodSpec
      return [...containers, ...initContainers].map(({ image }) => image)
    })
}
