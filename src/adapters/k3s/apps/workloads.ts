import { gunzipSync, gzipSync } from 'node:zlib'
import { type Rendered, titleOf, yamlOf } from '../../../apps/objects.ts'
import type { Health, Workloads } from '../../../apps/ports.ts'
import { keepAnnotation } from '../../../apps/post-render.ts'
import { refused } from '../../../apps/release.ts'
import type { AppSecrets } from '../../../apps/secrets.ts'
import { hasFinished, type KubeObject } from '../kube-objects.ts'
import { hasEndedByShutdown } from '../shutdown-pods.ts'
import type { AdminApi, ObjectName } from './admin-api.ts'
import {
  faultOf,
  hasRestartedSince,
  isAvailable,
  isFailing,
  isOutdated,
  owns,
  type Pod,
  restartsOf,
  type Workload,
} from './health.ts'
import { unreachableServices } from './load-balancers.ts'

const imagesTaint = { key: 'muster/awaiting-images', effect: 'NoSchedule' }

/** The replicas of one workload usually fail alike. */
const faultsMax = 2

interface Claim {
  readonly metadata: Pick<KubeObject['metadata'], 'name' | 'namespace' | 'annotations'> & {
    readonly ownerReferences?: readonly ObjectName[]
  }
  readonly spec: { readonly volumeName?: string }
  readonly status: { readonly phase?: string }
}

/** The Secret in which Helm records a revision: JSON, gzipped, and twice in base64. */
interface HelmRevision extends KubeObject {
  readonly data: { readonly release: string }
}

function within(namespace: string | undefined, resource: string): string {
  return `/api/v1/namespaces/${namespace}/${resource}`
}

/** Tells whether one of these Helm releases has installed an object. */
function installedBy(
  namespace: string,
  parts: readonly string[],
): (object: Pick<KubeObject, 'metadata'>) => boolean {
  return ({ metadata: { annotations = {} } }) =>
    annotations['meta.helm.sh/release-namespace'] === namespace &&
    parts.includes(annotations['meta.helm.sh/release-name'] ?? '')
}

export class KubeWorkloads implements Workloads {
  readonly #api: AdminApi

  constructor(api: AdminApi) {
    this.#api = api
  }

  async kubeVersion(): Promise<string> {
    return (await this.#api.send<{ gitVersion: string }>({ path: '/version' })).gitVersion
  }

  async hasSecret(namespace: string, name: string): Promise<boolean> {
    return (
      (await this.#api.find({ path: within(namespace, `secrets/${encodeURIComponent(name)}`) })) !== undefined
    )
  }

  async writeSecrets(namespace: string, secrets: AppSecrets): Promise<void> {
    if ((await this.#api.find({ path: `/api/v1/namespaces/${namespace}` })) === undefined)
      await this.#api.send({
        path: '/api/v1/namespaces',
        method: 'POST',
        body: { metadata: { name: namespace } },
      })
    for (const [name, data] of Object.entries(secrets)) {
      const type = 'tls.crt' in data && 'tls.key' in data ? 'kubernetes.io/tls' : 'Opaque'
      await this.#api.apply(within(namespace, `secrets/${encodeURIComponent(name)}`), {
        apiVersion: 'v1',
        kind: 'Secret',
        // It may replace one that a part has dropped.
        metadata: { name, annotations: { [keepAnnotation]: 'keep' } },
        type,
        data,
      })
    }
  }

  async apply(objects: readonly Rendered[]): Promise<void> {
    for (const object of objects) {
      const path = await this.#api.pathOf(object, '')
      if (path === undefined)
        throw refused(`Kubernetes does not serve ${object.apiVersion}, which ${titleOf(object)} needs`)
      await this.#api.apply(path, Buffer.from(yamlOf([object])))
    }
  }

  async disown(namespace: string, objects: readonly Rendered[]): Promise<void> {
    for (const object of objects.filter(({ name }) => name !== ''))
      await this.#api.patch(object, object.namespace || namespace, {
        metadata: { labels: { 'objectset.rio.cattle.io/hash': null } },
      })
  }

  async protectClaims(namespaces: readonly string[]): ReturnType<Workloads['protectClaims']> {
    const lists = namespaces.map((each) => this.#api.list<Claim>(within(each, 'persistentvolumeclaims')))
    const claims = (await Promise.all(lists)).flat()
    const keep = { metadata: { annotations: { [keepAnnotation]: 'keep' } } }
    let hasOwners = false
    for (const { metadata, spec } of claims) {
      const { name, namespace = '', annotations = {}, ownerReferences = [] } = metadata
      // Of a Helm release that was installed without muster.
      if ('meta.helm.sh/release-name' in annotations && !(keepAnnotation in annotations))
        await this.#api.patch({ apiVersion: 'v1', kind: 'PersistentVolumeClaim', name }, namespace, keep)
      for (const owner of ownerReferences.filter(({ kind }) => kind !== 'Pod')) {
        hasOwners = true
        await this.#api.patch(owner, namespace, keep)
        if (spec.volumeName)
          await this.#api.patch({ apiVersion: 'v1', kind: 'PersistentVolume', name: spec.volumeName }, '', {
            spec: { persistentVolumeReclaimPolicy: 'Retain' },
          })
      }
    }
    return { claims: claims.map(({ metadata }) => metadata.name), hasOwners }
  }

  async health(
    namespace: string,
    parts: readonly string[],
    dropped: readonly string[] = [],
  ): Promise<Health> {
    const { workloads, own } = await this.#survey(namespace, parts)
    const services = (await unreachableServices(this.#api, installedBy(namespace, parts))).filter(
      ({ holder }) => !(holder && installedBy(namespace, dropped)(holder)),
    )
    return {
      unready: [
        ...workloads
          .filter((each) => !isAvailable(each))
          .map(({ kind, metadata }) => `${kind} ${metadata.name}`),
        ...services.map(({ name }) => `Service ${name}`),
      ],
      restarts: Object.fromEntries(own.map((pod) => [pod.metadata.name, restartsOf(pod)])),
      blocker: services[0]?.why,
    }
  }

  async diagnose(namespace: string, parts: readonly string[]): Promise<readonly string[]> {
    const survey = await this.#survey(namespace, parts)
    const since = await this.#changedAt(namespace, parts).catch(() => '')
    const isEvidence = (pod: Pod): boolean =>
      !hasFinished(pod) || (!hasEndedByShutdown(pod) && (pod.metadata.creationTimestamp ?? '') >= since)
    const [pods, own] = [survey.pods.filter(isEvidence), survey.own.filter(isEvidence)]
    // Hooks and tests carry no mark of their release.
    const hooks = pods.filter(({ metadata }) => (metadata.ownerReferences?.[0]?.kind ?? 'Job') === 'Job')
    const failing = [...own, ...hooks].filter(isFailing)
    const suspects = failing.length > 0 ? failing : own.filter((pod) => hasRestartedSince(pod, since))
    const faults = await Promise.all(suspects.slice(0, faultsMax).map((pod) => this.#describe(pod)))
    if (failing.length > 0) return faults
    const claims = await this.#api.list<Claim>(within(namespace, 'persistentvolumeclaims'))
    const pending = claims.filter(({ status }) => status.phase === 'Pending')
    return [
      ...pending.map(
        ({ metadata }) => `claim ${metadata.name} is Pending, as a local volume is until a pod uses it`,
      ),
      ...faults,
    ]
  }

  async unstick(namespace: string, parts: readonly string[]): Promise<void> {
    const { workloads, own } = await this.#survey(namespace, parts)
    const sets = workloads.filter(
      ({ kind, metadata, status }) =>
        kind === 'StatefulSet' && status.observedGeneration === metadata.generation,
    )
    for (const pod of own.filter(isFailing)) {
      const { name, namespace, uid } = pod.metadata
      if (sets.some((set) => isOutdated(pod, set)))
        await this.#api.find({
          path: within(namespace, `pods/${name}`),
          method: 'DELETE',
          body: { preconditions: { uid } },
        })
    }
  }

  /** Helm's own ways out, a rollback or an uninstall, would end pods that are serving. */
  async unblockHelm(namespace: string, part: string): Promise<void> {
    const pending = await this.#api.list<HelmRevision>(within(namespace, 'secrets'), {
      labelSelector: `owner=helm,name=${part},status in (pending-install,pending-upgrade,pending-rollback,uninstalling)`,
    })
    for (const { metadata, data } of pending) {
      const stored = JSON.parse(gunzipSync(Buffer.from(atob(data.release), 'base64')).toString()) as {
        info: object
      }
      const failed = { ...stored, info: { ...stored.info, status: 'failed', description: 'Interrupted' } }
      await this.#api.send({
        path: within(namespace, `secrets/${metadata.name}`),
        method: 'PATCH',
        body: {
          metadata: { resourceVersion: metadata.resourceVersion, labels: { status: 'failed' } },
          data: { release: btoa(gzipSync(JSON.stringify(failed)).toString('base64')) },
        },
      })
    }
  }

  async setTaint(node: string, isTainted: boolean): Promise<void> {
    const path = `/api/v1/nodes/${node}`
    const { metadata, spec } = await this.#api.send<KubeObject>({ path })
    const { taints = [] } = spec ?? {}
    const others = taints.filter(({ key }) => key !== imagesTaint.key)
    const hasTaint = others.length < taints.length
    if (hasTaint === isTainted) return
    const body = {
      metadata: { resourceVersion: metadata.resourceVersion },
      spec: { taints: isTainted ? [...others, imagesTaint] : others },
    }
    await this.#api.send({ path, method: 'PATCH', body })
  }

  /** When Helm began its last change of these releases, by the API's clock; empty if it has no record. */
  async #changedAt(namespace: string, parts: readonly string[]): Promise<string> {
    const times = parts.map(async (part) => {
      const revisions = await this.#api.list<KubeObject>(within(namespace, 'secrets'), {
        labelSelector: `owner=helm,name=${part},status!=superseded`,
      })
      return revisions
        .map(({ metadata }) => metadata.creationTimestamp ?? '')
        .toSorted()
        .slice(-1)
    })
    return (await Promise.all(times)).flat().toSorted()[0] ?? ''
  }

  async #describe(pod: Pod): Promise<string> {
    const { name, namespace, uid } = pod.metadata
    const warnings = (): Promise<readonly { message: string }[]> =>
      this.#api.list(within(namespace, 'events'), { fieldSelector: `involvedObject.uid=${uid},type=Warning` })
    const fault = faultOf(pod) ?? (await warnings()).at(-1)?.message ?? 'it is not ready'
    return `pod ${name}${pod.spec?.nodeName ? ` on ${pod.spec.nodeName}` : ''}: ${fault.trim().replace(/\.$/, '')}`
  }

  /** The workloads of these Helm releases in any namespace, the pods there, and those of them that are theirs. */
  async #survey(
    namespace: string,
    parts: readonly string[],
  ): Promise<{ workloads: readonly Workload[]; pods: readonly Pod[]; own: readonly Pod[] }> {
    const ofKind = async (kind: string): Promise<readonly Workload[]> => {
      const all = await this.#api.list<Workload>(`/apis/apps/v1/${kind.toLowerCase()}s`, {
        labelSelector: 'app.kubernetes.io/managed-by=Helm',
      })
      return all.filter(installedBy(namespace, parts)).map((each) => ({ ...each, kind }))
    }
    const workloads = (await Promise.all(['Deployment', 'StatefulSet', 'DaemonSet'].map(ofKind))).flat()
    const namespaces = new Set([namespace, ...workloads.map(({ metadata }) => metadata.namespace)])
    const listed = await Promise.all([...namespaces].map((each) => this.#api.list<Pod>(within(each, 'pods'))))
    const pods = listed.flat().filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    return { workloads, pods, own: pods.filter((pod) => workloads.some((each) => owns(each, pod))) }
  }
}
