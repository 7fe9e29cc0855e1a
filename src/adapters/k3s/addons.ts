import type { Addon, AddonPod } from '../../core/model/pod-ports.ts'
import type { KubeAnswer, KubeApi } from './kube-api.ts'
import type { KubeObject, Taint } from './kube-objects.ts'
import { hasFinished, isReady, listAll, waitingReason } from './kube-objects.ts'

const namespace = 'kube-system'
const deployments = `/apis/apps/v1/namespaces/${namespace}/deployments`

/** With the value `false` on its Deployment, muster leaves a component alone. */
const spreadKey = 'muster/spread'

type Api = Pick<KubeApi, 'ask'>

interface Deployment {
  readonly metadata: KubeObject['metadata']
  readonly spec: {
    readonly replicas: number
    readonly selector: { readonly matchLabels?: Readonly<Record<string, string>> }
    readonly template: {
      readonly spec: {
        readonly containers: readonly { readonly args?: readonly string[] }[]
        readonly volumes?: readonly object[]
        readonly nodeSelector?: Readonly<Record<string, string>>
        readonly tolerations?: readonly Partial<Taint>[]
        readonly topologySpreadConstraints?: readonly object[]
      }
    }
  }
}

/** Reads these packaged components, as far as they exist and the site leaves their replicas to muster. */
export async function readAddons(api: Api, names: readonly string[]): Promise<readonly Addon[]> {
  const get = (path: string): Promise<KubeAnswer | undefined> => api.ask('server', { path })
  const addons: Addon[] = []
  let nodes: readonly KubeObject[] | undefined
  for (const name of names) {
    const answer = await get(`${deployments}/${name}`)
    const deployment = answer?.status === 200 ? (answer.body as Deployment) : undefined
    if (deployment === undefined || !(await maySpread(api, deployment))) continue
    const { replicas, selector } = deployment.spec
    const labelSelector = Object.entries(selector.matchLabels ?? {})
      .map((label) => label.join('='))
      .join()
    const pods = await listAll(get, `/api/v1/namespaces/${namespace}/pods`, { labelSelector })
    nodes ??= await listAll(get, '/api/v1/nodes')
    if (labelSelector === '' || pods === undefined || nodes === undefined) continue
    addons.push({
      name,
      replicas,
      pods: pods.filter((pod) => !hasFinished(pod) && !pod.metadata.deletionTimestamp).map(podOf),
      nodes: nodes.filter((node) => fits(deployment, node)).map(({ metadata }) => metadata.name),
      scale: (count) => scale(api, deployment, count),
    })
  }
  return addons
}

async function maySpread(api: Api, { metadata, spec }: Deployment): Promise<boolean> {
  const { containers, volumes = [] } = spec.template.spec
  // Two Traefiks cannot share a volume, or answer each other's ACME challenges.
  const hasState =
    volumes.some((volume) => 'persistentVolumeClaim' in volume || 'hostPath' in volume) ||
    containers.some(({ args = [] }) => args.some((arg) => /^--certificatesresolvers\./i.test(arg)))
  if (hasState || metadata.annotations?.[spreadKey] === 'false') return false
  if (spec.replicas !== 1) return true
  const path = `/apis/helm.cattle.io/v1/namespaces/${namespace}/helmchartconfigs/${metadata.name}`
  const config = await api.ask('server', { path })
  if (config?.status !== 200) return config?.status === 404
  return !/replicas|autoscaling/.test(JSON.stringify((config.body as KubeObject).spec ?? {}))
}

/** k3s' manifest of CoreDNS has no `replicas`, so this lasts. Helm resets those of Traefik when it upgrades the chart. */
async function scale(api: Api, { metadata, spec }: Deployment, replicas: number): Promise<boolean> {
  const overNodes = {
    maxSkew: 1,
    topologyKey: 'kubernetes.io/hostname',
    whenUnsatisfiable: 'ScheduleAnyway',
    labelSelector: spec.selector,
  }
  const { topologySpreadConstraints = [overNodes] } = spec.template.spec
  const answer = await api.ask('server', {
    path: `${deployments}/${metadata.name}`,
    method: 'PATCH',
    body: {
      metadata: { resourceVersion: metadata.resourceVersion },
      spec: { replicas, template: { spec: { topologySpreadConstraints } } },
    },
  })
  return answer?.status === 200
}

function fits({ spec }: Deployment, node: KubeObject): boolean {
  const { nodeSelector = {}, tolerations = [] } = spec.template.spec
  const isTolerated = (taint: Taint): boolean =>
    taint.effect === 'PreferNoSchedule' ||
    tolerations.some((toleration) =>
      (['key', 'value', 'effect'] as const).every(
        (part) => !toleration[part] || toleration[part] === taint[part],
      ),
    )
  return (
    isReady(node) &&
    node.spec?.unschedulable !== true &&
    (node.spec?.taints ?? []).every(isTolerated) &&
    Object.entries(nodeSelector).every(([key, value]) => node.metadata.labels?.[key] === value)
  )
}

function podOf(pod: KubeObject): AddonPod {
  const lacksImage = ['ErrImagePull', 'ImagePullBackOff'].includes(waitingReason(pod) ?? '')
  const state = isReady(pod) ? 'ready' : lacksImage ? 'no-image' : 'starting'
  return { namespace, name: pod.metadata.name, node: pod.spec?.nodeName ?? '', state }
}
