import type { ClaimMarks, LocalVolume, VolumeShape } from '../../core/model/volumes.ts'
import { MusterError } from '../../errors/index.ts'
import type { KubeAnswer, KubeApi, KubeRequest } from './kube-api.ts'
import { hasFinished, isReady, type KubeObject, listAll, type Taint } from './kube-objects.ts'
import {
  localVolumeOf,
  type PersistentVolume,
  provisioners,
  type Requirement,
  writersWith,
} from './volumes.ts'

/** A pod that has not finished, and names claims. */
export interface ClaimingPod {
  /** `namespace/name`, as are its claims. */
  readonly name: string
  readonly uid: string
  readonly claims: readonly string[]
  /** Empty until it is scheduled. */
  readonly node: string
  readonly hasController: boolean
  readonly isEnding: boolean
  /** Whether its selector, affinity and tolerations allow a node. Anti-affinity counts only within its namespace. */
  readonly fits: (node: TargetNode, all: readonly TargetNode[]) => boolean
}

export interface TargetNode {
  readonly name: string
  readonly isReady: boolean
  readonly labels: Readonly<Record<string, string>>
  /** Those that keep pods away. A cordon is one. */
  readonly taints: readonly Taint[]
}

interface PodTerm {
  readonly topologyKey: string
  readonly namespaces?: readonly string[]
  readonly labelSelector?: {
    readonly matchLabels?: Readonly<Record<string, string>>
    readonly matchExpressions?: readonly Requirement[]
  }
}

interface PodSpec {
  readonly nodeName?: string
  readonly volumes?: readonly { readonly persistentVolumeClaim?: { readonly claimName: string } }[]
  readonly nodeSelector?: Readonly<Record<string, string>>
  readonly tolerations?: readonly Partial<Taint & { readonly operator: string }>[]
  readonly affinity?: {
    readonly podAntiAffinity?: {
      readonly requiredDuringSchedulingIgnoredDuringExecution?: readonly PodTerm[]
    }
    readonly nodeAffinity?: {
      readonly requiredDuringSchedulingIgnoredDuringExecution?: NonNullable<
        PersistentVolume['spec']['nodeAffinity']
      >['required']
    }
  }
}

const volumes = '/api/v1/persistentvolumes'
const configMaps = '/api/v1/namespaces/kube-system/configmaps'
const journalName = 'muster-volume-operation'
const hostname = 'kubernetes.io/hostname'

/**
 * What a server reads and changes in Kubernetes to move a volume. Every change can be repeated. Throws ERR_NOT_READY if a
 * retry may help.
 */
export class VolumeObjects {
  readonly #api: Pick<KubeApi, 'ask' | 'askAsNode'>

  constructor(api: Pick<KubeApi, 'ask' | 'askAsNode'>) {
    this.#api = api
  }

  /** Both are empty before the first operation. */
  async journal(): Promise<{ readonly text: string; readonly version: string }> {
    const found = await this.#get<KubeObject & { data?: { operation?: string } }>(
      `${configMaps}/${journalName}`,
    )
    return { text: found?.data?.operation ?? '', version: found?.metadata.resourceVersion ?? '' }
  }

  /** Returns false if the journal has changed since this version. */
  async writeJournal(text: string, version: string): Promise<boolean> {
    const data = { operation: text }
    const request: KubeRequest =
      version === ''
        ? { path: configMaps, method: 'POST', body: { metadata: { name: journalName }, data } }
        : {
            path: `${configMaps}/${journalName}`,
            method: 'PATCH',
            body: { metadata: { resourceVersion: version }, data },
          }
    return (await this.#ask(request, 404, 409)).status < 300
  }

  /** A volume without what the API server adds, so that it can be created again. */
  async template(name: string): Promise<PersistentVolume | undefined> {
    const found = await this.#get<PersistentVolume>(`${volumes}/${name}`)
    const { labels = {}, annotations = {} } = found?.metadata ?? {}
    return found && { metadata: { name, labels, annotations }, spec: found.spec }
  }

  /** That of a volume which local-path treats as one of its own. */
  newTemplate(
    volume: string,
    claim: string,
    { storageClass, capacity, accessModes = ['ReadWriteOnce'], reclaimPolicy = 'Delete' }: VolumeShape,
  ): PersistentVolume {
    const [namespace = '', name = ''] = claim.split('/')
    return {
      metadata: { name: volume, annotations: { [provisioners.key]: provisioners.guarded } },
      spec: {
        accessModes,
        capacity: { storage: capacity },
        claimRef: { namespace, name },
        persistentVolumeReclaimPolicy: reclaimPolicy,
        storageClassName: storageClass,
      },
    }
  }

  /**
   * Makes a volume name another node and path. Both are immutable, so it is deleted and created again; its claim binds
   * to it as before. It is retained meanwhile, or the provisioner would delete its data.
   */
  async point(
    { metadata, spec }: PersistentVolume,
    to: { readonly node: string; readonly path: string; readonly writer?: string },
    isRetained: boolean,
  ): Promise<void> {
    const path = `${volumes}/${metadata.name}`
    const policy = {
      persistentVolumeReclaimPolicy: isRetained ? 'Retain' : spec.persistentVolumeReclaimPolicy,
    }
    const current = await this.#get<PersistentVolume>(path)
    if (current !== undefined) {
      const { uid, deletionTimestamp } = current.metadata
      const patch = (body: object): Promise<KubeAnswer> => this.#ask({ path, method: 'PATCH', body }, 404)
      const now = localVolumeOf(current)
      if (now?.node === to.node && now.path === to.path && deletionTimestamp === undefined)
        return void (await patch({ metadata: { uid }, spec: policy }))
      await patch({ metadata: { uid }, spec: { persistentVolumeReclaimPolicy: 'Retain' } })
      await this.#ask({ path, method: 'DELETE', body: { preconditions: { uid } } }, 404)
      await patch({ metadata: { uid, finalizers: null } })
    }
    const annotations = {
      ...metadata.annotations,
      'local.path.provisioner/selected-node': to.node,
      ...(to.writer && writersWith(metadata.annotations, to.path, to.writer)),
    }
    const nodeSelectorTerms = [{ matchExpressions: [{ key: hostname, operator: 'In', values: [to.node] }] }]
    const place = { local: { path: to.path }, nodeAffinity: { required: { nodeSelectorTerms } } }
    const body = { metadata: { ...metadata, annotations }, spec: { ...spec, ...policy, ...place } }
    await this.#ask({ path: volumes, method: 'POST', body })
  }

  /** For a volume that the provisioner has created. */
  async recordWriter({ name, path: directory }: LocalVolume, writer: string): Promise<void> {
    const path = `${volumes}/${name}`
    const found = await this.#get<PersistentVolume>(path)
    if (found?.spec.local?.path !== directory) return
    const { resourceVersion, annotations } = found.metadata
    const metadata = { resourceVersion, annotations: writersWith(annotations, directory, writer) }
    await this.#ask({ path, method: 'PATCH', body: { metadata } }, 404, 409)
  }

  /** The volume of a claim: empty if it has none or is being deleted, and undefined if there is no such claim. */
  async volumeOf(claim: string): Promise<string | undefined> {
    const found = await this.#get<KubeObject & { spec: { volumeName?: string } }>(
      pathOf('persistentvolumeclaims', claim),
    )
    return found && (found.metadata.deletionTimestamp === undefined ? (found.spec.volumeName ?? '') : '')
  }

  async createClaim(
    { metadata, spec }: PersistentVolume,
    marks: ClaimMarks = {},
    isDryRun = false,
  ): Promise<void> {
    const { claimRef, accessModes, storageClassName, capacity: requests } = spec
    const path = `/api/v1/namespaces/${claimRef?.namespace}/persistentvolumeclaims${isDryRun ? '?dryRun=All' : ''}`
    const wanted = { accessModes, storageClassName, resources: { requests }, volumeName: metadata.name }
    const body = { metadata: { ...marks, name: claimRef?.name }, spec: wanted }
    if ((await this.#ask({ path, method: 'POST', body }, 404, 409)).status === 404)
      throw new MusterError('ERR_VOLUME', {
        detail: `the namespace ${claimRef?.namespace} does not exist`,
        remedy: `Run \`kubectl create namespace ${claimRef?.namespace}\`, and retry.`,
      })
  }

  /** The pods in the namespaces of these claims. */
  async pods(claims: readonly string[]): Promise<readonly ClaimingPod[]> {
    const found: KubeObject[] = []
    for (const namespace of new Set(claims.map((claim) => claim.split('/')[0])))
      found.push(...(await this.#list(`/api/v1/namespaces/${namespace}/pods`)))
    return found.filter((pod) => !hasFinished(pod)).map((pod, _, all) => claimingPod(pod, all))
  }

  /** Whether the disruption budgets allow it. It evicts nothing. */
  async mayEvict(pod: ClaimingPod): Promise<boolean> {
    const [namespace, name] = pod.name.split('/')
    const body = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { namespace, name } }
    const path = `${pathOf('pods', pod.name)}/eviction?dryRun=All`
    const { status } = (await this.#api.ask('server', { path, method: 'POST', body })) ?? unavailable()
    return status < 300 || status === 404
  }

  /** Changes a volume once for each of its directories, and with no other effect. */
  async touch(name: string, directory: string): Promise<void> {
    const body = { metadata: { annotations: { 'muster/placed': directory } } }
    await this.#ask({ path: `${volumes}/${name}`, method: 'PATCH', body }, 404)
  }

  async deletePod({ name, uid }: ClaimingPod, isForced: boolean): Promise<void> {
    const body = { preconditions: { uid }, ...(isForced && { gracePeriodSeconds: 0 }) }
    await this.#ask({ path: pathOf('pods', name), method: 'DELETE', body }, 404, 409)
  }

  async nodes(): Promise<readonly TargetNode[]> {
    return (await this.#list('/api/v1/nodes')).map((node) => {
      const taints = (node.spec?.taints ?? []).filter(({ effect }) => effect !== 'PreferNoSchedule')
      const isLost = taints.some(({ key }) => key === 'node.kubernetes.io/out-of-service')
      return {
        name: node.metadata.name,
        isReady: isReady(node) && !isLost,
        labels: node.metadata.labels ?? {},
        taints,
      }
    })
  }

  /** The runtime's id of a container in one of these pods. This also works on a worker. */
  async containerId(node: string, uids: readonly string[], container: string): Promise<string | undefined> {
    const pods = await listAll((path) => this.#api.askAsNode({ path }), '/api/v1/pods', {
      fieldSelector: `spec.nodeName=${node}`,
    })
    return (pods ?? unavailable())
      .filter(({ metadata }) => uids.includes(metadata.uid))
      .flatMap(({ status }) => status?.containerStatuses ?? [])
      .find(({ name }) => name === container)
      ?.containerID?.replace(/^.*\//, '')
  }

  async #list(path: string): Promise<readonly KubeObject[]> {
    return (await listAll((page) => this.#api.ask('server', { path: page }), path)) ?? unavailable()
  }

  async #get<Found>(path: string): Promise<Found | undefined> {
    const { status, body } = await this.#ask({ path }, 404)
    return status === 404 ? undefined : (body as Found)
  }

  async #ask(request: KubeRequest, ...tolerated: readonly number[]): Promise<KubeAnswer> {
    const answer = (await this.#api.ask('server', request)) ?? unavailable()
    const { status, body } = answer
    if (status < 300 || tolerated.includes(status)) return answer
    const { message = `status ${status}` } = (body ?? {}) as { readonly message?: string }
    if (status >= 500 || [401, 409, 429].includes(status)) unavailable(`responded: ${message}`)
    throw new Error(`Kubernetes refused: ${message}`)
  }
}

function unavailable(what = 'is not responding'): never {
  throw new MusterError('ERR_NOT_READY', { detail: `The Kubernetes API ${what}.` })
}

function pathOf(kind: string, name: string): string {
  return `/api/v1/namespaces/${name.replace('/', `/${kind}/`)}`
}

/** The node labels in which a pod's anti-affinity requires it to differ from another pod. */
function keysApart(
  pod: KubeObject,
  { metadata: { namespace = '', labels = {} } }: KubeObject,
): readonly string[] {
  const { affinity }: PodSpec = pod.spec ?? {}
  return (affinity?.podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? [])
    .filter(
      ({ labelSelector, namespaces = [pod.metadata.namespace ?? ''] }) =>
        labelSelector !== undefined &&
        namespaces.includes(namespace) &&
        Object.entries(labelSelector.matchLabels ?? {}).every(([key, value]) => labels[key] === value) &&
        (labelSelector.matchExpressions ?? []).every((one) => meets(one, labels[one.key])),
    )
    .map(({ topologyKey }) => topologyKey)
}

function claimingPod(pod: KubeObject, pods: readonly KubeObject[]): ClaimingPod {
  const { metadata, spec } = pod
  const repels = (other: KubeObject, labels: TargetNode['labels'], nodes: readonly TargetNode[]): boolean => {
    const { nodeName: place }: PodSpec = other.spec ?? {}
    return [...keysApart(pod, other), ...keysApart(other, pod)].some(
      (key) => key in labels && nodes.find(({ name }) => name === place)?.labels[key] === labels[key],
    )
  }
  const {
    nodeName = '',
    volumes: mounted = [],
    nodeSelector = {},
    tolerations = [],
    affinity,
  }: PodSpec = spec ?? {}
  const terms = affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? [
    {},
  ]
  const tolerates = (taint: Taint): boolean =>
    // Every pod tolerates an unready node for a while, but only with the effect NoExecute.
    tolerations.some(
      ({ key = taint.key, effect = taint.effect, operator, value }) =>
        key === taint.key && effect === taint.effect && (operator === 'Exists' || value === taint.value),
    )
  return {
    name: `${metadata.namespace}/${metadata.name}`,
    uid: metadata.uid,
    claims: mounted.flatMap(({ persistentVolumeClaim: one }) =>
      one ? `${metadata.namespace}/${one.claimName}` : [],
    ),
    node: nodeName,
    hasController: metadata.ownerReferences?.some(({ controller }) => controller) === true,
    isEnding: metadata.deletionTimestamp !== undefined,
    fits: ({ name, labels, taints }, nodes) =>
      !pods.some((other) => other !== pod && repels(other, labels, nodes)) &&
      taints.every(tolerates) &&
      Object.entries(nodeSelector).every(([key, value]) => labels[key] === value) &&
      terms.some(
        ({ matchExpressions = [], matchFields = [] }) =>
          matchExpressions.every((one) => meets(one, labels[one.key])) &&
          matchFields.every((one) => meets(one, name)),
      ),
  }
}

function meets({ operator, values = [] }: Requirement, value: string | undefined): boolean {
  const isIn = value !== undefined && values.includes(value)
  const results: Readonly<Record<string, boolean>> = {
    In: isIn,
    NotIn: !isIn,
    Exists: value !== undefined,
    DoesNotExist: value === undefined,
    Gt: Number(value) > Number(values[0]),
    Lt: Number(value) < Number(values[0]),
  }
  return results[operator] === true
}
