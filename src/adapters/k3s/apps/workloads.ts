import type { Rendered } from '../../../apps/objects.ts'
import type { Health, Workloads } from '../../../apps/ports.ts'
import { hasFinished, isReady, type KubeObject } from '../kube-objects.ts'
import { hasEndedByShutdown } from '../shutdown-pods.ts'
import type { AdminApi } from './admin-api.ts'
import { type Claim, claimsIn } from './claims.ts'
import {
  faultOf,
  hasRestartedSince,
  isAvailable,
  isAvailableWithout,
  isFailing,
  isOnlyOn,
  isOutdated,
  nextToReplace,
  owns,
  type Pod,
  restartsOf,
  type Workload,
} from './health.ts'
import { unreachableServices } from './load-balancers.ts'
import { imagesOf } from './pod-images.ts'
import { KubeSecrets } from './secrets.ts'

const imagesTaint = { key: 'muster/awaiting-images', effect: 'NoSchedule' }

/** The replicas of one workload usually fail alike. */
const faultsMax = 2

function nameOf({ kind, metadata }: Workload): string {
  return `${kind} ${metadata.name}`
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
  readonly secrets: KubeSecrets
  readonly #api: AdminApi

  constructor(api: AdminApi) {
    this.#api = api
    this.secrets = new KubeSecrets(api)
  }

  async disown(namespace: string, objects: readonly Rendered[]): Promise<void> {
    for (const object of objects.filter(({ name }) => name !== ''))
      await this.#api.patch(object, namespace, {
        metadata: { labels: { 'objectset.rio.cattle.io/hash': null } },
      })
  }

  async claims(namespaces: readonly string[]): ReturnType<Workloads['claims']> {
    const { claims, owners } = await claimsIn(this.#api, namespaces)
    return {
      claims: claims.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`),
      hasOwners: owners.length > 0,
    }
  }

  async imagesIn(namespace: string): Promise<readonly string[]> {
    return imagesOf(await this.#api.list<KubeObject>(within(namespace, 'pods')))
  }

  /** The names of the nodes that are off, or cut off. */
  async absentNodes(): Promise<readonly string[]> {
    const nodes = await this.#api.list<KubeObject>('/api/v1/nodes')
    return nodes.filter((node) => !isReady(node)).map(({ metadata }) => metadata.name)
  }

  async health(
    namespace: string,
    parts: readonly string[],
    dropped: readonly string[] = [],
    off: readonly string[] = [],
  ): Promise<Health> {
    const { workloads, own, all } = await this.#survey(namespace, parts)
    const waiting = workloads.filter((each) => !isAvailable(each))
    const absent = waiting.length === 0 ? [] : await this.absentNodes()
    const services = (await unreachableServices(this.#api, installedBy(namespace, parts))).filter(
      ({ holder }) => !(holder && installedBy(namespace, dropped)(holder)),
    )
    return {
      unready: [
        ...workloads
          .filter(
            (each) =>
              (waiting.includes(each) && !isAvailableWithout(absent, each, all)) || isOnlyOn(off, each, own),
          )
          .map(nameOf),
        ...services.map(({ name }) => `Service ${name}`),
      ],
      present: workloads.map(nameOf),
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
    const { workloads, own, all } = await this.#survey(namespace, parts)
    const current = workloads.filter(
      ({ metadata, status }) => status.observedGeneration === metadata.generation,
    )
    const sets = current.filter(({ kind }) => kind === 'StatefulSet')
    const stuck = own.filter((pod) => isFailing(pod) && sets.some((set) => isOutdated(pod, set)))
    const waiting = current.filter((each) => !isAvailable(each))
    const absent = waiting.length === 0 ? [] : await this.absentNodes()
    for (const set of waiting) stuck.push(...nextToReplace(absent, set, all))
    for (const { metadata } of stuck)
      await this.#api.find({
        path: within(metadata.namespace, `pods/${metadata.name}`),
        method: 'DELETE',
        body: { preconditions: { uid: metadata.uid } },
      })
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

  /** The workloads of these Helm releases in any namespace, all pods there, those that stay, and those of them that are theirs. */
  async #survey(
    namespace: string,
    parts: readonly string[],
  ): Promise<{ workloads: readonly Workload[] } & Record<'all' | 'pods' | 'own', readonly Pod[]>> {
    const ofKind = async (kind: string): Promise<readonly Workload[]> => {
      const all = await this.#api.list<Workload>(`/apis/apps/v1/${kind.toLowerCase()}s`, {
        labelSelector: 'app.kubernetes.io/managed-by=Helm',
      })
      const own = all.filter(installedBy(namespace, parts)).map((each) => ({ ...each, kind }))
      return kind === 'DaemonSet' ? Promise.all(own.map((each) => this.#withRevision(each))) : own
    }
    const workloads = (await Promise.all(['Deployment', 'StatefulSet', 'DaemonSet'].map(ofKind))).flat()
    const namespaces = new Set([namespace, ...workloads.map(({ metadata }) => metadata.namespace)])
    const listed = await Promise.all([...namespaces].map((each) => this.#api.list<Pod>(within(each, 'pods'))))
    const pods = listed.flat().filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    return {
      workloads,
      all: listed.flat(),
      pods,
      own: pods.filter((pod) => workloads.some((each) => owns(each, pod))),
    }
  }

  /** Unlike a StatefulSet, a DaemonSet does not name the revision that its pods should have. */
  async #withRevision(set: Workload): Promise<Workload> {
    if (isAvailable(set)) return set
    const all = await this.#api.list<Pick<KubeObject, 'metadata'> & { revision: number }>(
      `/apis/apps/v1/namespaces/${set.metadata.namespace}/controllerrevisions`,
    )
    const newest = all.filter((each) => owns(set, each)).toSorted((a, b) => b.revision - a.revision)[0]
    return {
      ...set,
      status: { ...set.status, updateRevision: newest?.metadata.labels?.['controller-revision-hash'] ?? '' },
    }
  }
}
