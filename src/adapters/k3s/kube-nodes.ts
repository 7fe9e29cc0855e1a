import { witnessTaint } from '../../core/k3s/files.ts'
import type { DrainReason, KubeNode, KubeNodes, KubePod } from '../../core/ports.ts'
import type { KubeAnswer } from './kube-api.ts'
import { KubeApi } from './kube-api.ts'
import type { KubeObject, Taint } from './kube-objects.ts'
import { hasFinished, isReady, listAll } from './kube-objects.ts'
import { layoutUnder } from './layout.ts'

/** Annotation of a Node that muster cordoned, with the reason. A Node cordoned by an operator has none. */
const drainedKey = 'muster/drained'
const reasons: readonly DrainReason[] = ['leaving', 'restart', 'demotion']

/** Labels of servers, the beginning of the annotations that describe their etcd member, and its state (k3s pkg/etcd). */
const serverLabels = ['control-plane', 'etcd', 'master'].map((role) => `node-role.kubernetes.io/${role}`)
const etcdAnnotation = 'etcd.k3s.cattle.io/'
const etcdCondition = 'EtcdIsVoter'

/** Tells Kubernetes that a node is off, so that its volumes are detached. The value marks the taint as muster's. */
const lostTaint = { key: 'node.kubernetes.io/out-of-service', value: 'muster', effect: 'NoExecute' } as const

/** @param root prefix of all paths; empty on a machine */
export function createKubeNodes(root: string, loopback = '127.0.0.1'): KubeNodes {
  return new KubeNodesOfK3s(root, loopback)
}

class KubeNodesOfK3s implements KubeNodes {
  readonly #api: KubeApi

  constructor(root: string, loopback: string) {
    this.#api = new KubeApi(layoutUnder(root), loopback)
  }

  async all(): Promise<readonly KubeNode[] | undefined> {
    return (await this.#observe('/api/v1/nodes'))?.map(nodeOf)
  }

  async find(name: string): Promise<KubeNode | 'absent' | undefined> {
    const answer = await this.#ask(nodePath(name))
    if (answer?.status === 404) return 'absent'
    return answer?.status === 200 ? nodeOf(answer.body as KubeObject) : undefined
  }

  async pods(node: string): Promise<readonly KubePod[] | undefined> {
    return (await this.#podsOn(node))?.filter(isEvictable).map(({ metadata }) => ({
      namespace: metadata.namespace ?? '',
      name: metadata.name,
      isEnding: metadata.deletionTimestamp !== undefined,
      isReplaced: metadata.ownerReferences?.some(({ controller }) => controller === true) ?? false,
    }))
  }

  async isLastReplica({ namespace, name }: KubePod): Promise<boolean> {
    const path = `/api/v1/namespaces/${namespace}/pods`
    const answer = await this.#ask(`${path}/${name}`)
    const pod = answer?.status === 200 ? (answer.body as KubeObject) : undefined
    const workload = pod && isReady(pod) ? workloadOf(pod) : undefined
    if (workload === undefined) return false
    const others = ((await this.#observe(path)) ?? []).filter(
      (other) => other.metadata.name !== name && workloadOf(other) === workload && !hasFinished(other),
    )
    return others.length > 0 && !others.some(isReady)
  }

  cordon(node: string, reason: DrainReason): Promise<boolean> {
    return this.#patch(node, {
      metadata: { annotations: { [drainedKey]: reason } },
      spec: { unschedulable: true },
    })
  }

  release(node: string): Promise<boolean> {
    return this.#patch(node, {
      metadata: { annotations: { [drainedKey]: null } },
      spec: { unschedulable: null },
    })
  }

  async evict({ namespace, name }: Pick<KubePod, 'namespace' | 'name'>): Promise<string | undefined> {
    const body = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { namespace, name } }
    const answer = await this.#ask(`/api/v1/namespaces/${namespace}/pods/${name}/eviction`, 'POST', body)
    if (answer === undefined) return undefined
    return isDone(answer) ? '' : refusalOf(answer)
  }

  async removeServerMarks(node: string): Promise<boolean> {
    const answer = await this.#ask(nodePath(node))
    if (answer?.status !== 200) return false
    const { metadata, status = {} } = answer.body as KubeObject
    const { annotations = {}, resourceVersion } = metadata
    const conditions = (status.conditions ?? []).filter(({ type }) => type !== etcdCondition)
    // A list can only be replaced as a whole: the version makes sure that its kubelet has not changed it meanwhile.
    const report = { metadata: { resourceVersion }, status: { conditions } }
    if (conditions.length !== status.conditions?.length && !(await this.#patch(node, report, '/status')))
      return false
    const ofEtcd = Object.keys(annotations).filter((key) => key.startsWith(etcdAnnotation))
    return this.#patch(node, { metadata: { labels: noneOf(serverLabels), annotations: noneOf(ofEtcd) } })
  }

  setWitnessTaint(node: string, isTainted: boolean): Promise<boolean> {
    return this.#setTaint(node, witnessTaint, isTainted)
  }

  async setLost(node: string, isLost: boolean): Promise<boolean> {
    if (!(await this.#setTaint(node, lostTaint, isLost))) return false
    if (isLost) await this.#deleteAtOnce(await this.#podsOn(node))
    return true
  }

  async #setTaint(node: string, taint: Taint, isTainted: boolean): Promise<boolean> {
    const answer = await this.#ask(nodePath(node))
    if (answer?.status !== 200) return false
    const { metadata, spec } = answer.body as KubeObject
    const others = (spec?.taints ?? []).filter(({ key }) => key !== taint.key)
    // The list is replaced as a whole, so only if no controller has changed it meanwhile.
    return this.#patch(node, {
      metadata: { resourceVersion: metadata.resourceVersion },
      spec: { taints: isTainted ? [...others, taint] : others },
    })
  }

  /**
   * k3s' own secret with the password of the machine belongs to the Node, and goes when that is really gone. To delete it
   * here could let a new machine register on an object that a finalizer still holds, and vanish with it.
   */
  async delete({ name, uid, hasServerMarks }: KubeNode): Promise<boolean> {
    // k3s would look for the etcd member of a node with the marks of a server, and remove it.
    if (hasServerMarks && !(await this.removeServerMarks(name))) return false
    const body = { apiVersion: 'v1', kind: 'DeleteOptions', preconditions: { uid } }
    const pods = await this.#podsOn(name)
    const answer = await this.#ask(nodePath(name), 'DELETE', body)
    if (answer === undefined || !isDone(answer)) return false
    await this.#deleteAtOnce(pods)
    return true
  }

  /** For pods that no kubelet will confirm as ended. Kubernetes collects what is left of them, a minute later. */
  async #deleteAtOnce(pods: readonly KubeObject[] = []): Promise<void> {
    for (const { namespace, name, uid } of pods.map(({ metadata }) => metadata)) {
      const body = { apiVersion: 'v1', kind: 'DeleteOptions', gracePeriodSeconds: 0, preconditions: { uid } }
      await this.#ask(`/api/v1/namespaces/${namespace}/pods/${name}`, 'DELETE', body)
    }
  }

  #podsOn(node: string): Promise<readonly KubeObject[] | undefined> {
    return listAll((path) => this.#ask(path), '/api/v1/pods', { fieldSelector: `spec.nodeName=${node}` })
  }

  /** Lists what a kubelet may not. */
  #observe(list: string): Promise<readonly KubeObject[] | undefined> {
    return listAll((path) => this.#api.askAsNode({ path }, 'observer'), list)
  }

  async #patch(node: string, body: object, part = ''): Promise<boolean> {
    const answer = await this.#ask(nodePath(node, part), 'PATCH', body)
    return answer?.status === 200
  }

  #ask(
    path: string,
    method: 'GET' | 'POST' | 'PATCH' | 'DELETE' = 'GET',
    body?: object,
  ): Promise<KubeAnswer | undefined> {
    return this.#api.askAsNode({ path, method, ...(body === undefined ? {} : { body }) })
  }
}

/** @param name as a plan or the API says it */
export function nodePath(name: string, part = ''): string {
  return `/api/v1/nodes/${encodeURIComponent(name)}${part}`
}

function noneOf(keys: readonly string[]): Readonly<Record<string, null>> {
  return Object.fromEntries(keys.map((key) => [key, null]))
}

/** Whether a deletion was accepted, or there was nothing to delete. */
function isDone({ status }: KubeAnswer): boolean {
  return (status >= 200 && status < 300) || status === 404
}

function nodeOf({ metadata, spec, status }: KubeObject): KubeNode {
  const { name, uid, labels = {}, annotations = {} } = metadata
  const ready = status?.conditions?.find(({ type }) => type === 'Ready')?.status
  return {
    name,
    uid,
    kubelet: ready === 'True' ? 'ready' : ready === 'Unknown' ? 'silent' : 'unready',
    addresses: (status?.addresses ?? [])
      .filter(({ type }) => type === 'InternalIP')
      .map(({ address }) => address),
    takesPods: spec?.unschedulable !== true,
    drainedFor: reasons.find((reason) => reason === annotations[drainedKey]) ?? '',
    hasServerMarks:
      serverLabels.some((label) => labels[label] !== undefined) ||
      Object.keys(annotations).some((key) => key.startsWith(etcdAnnotation)),
    ...(spec?.taints?.some(({ key }) => key === witnessTaint.key) === true ? { hasWitnessTaint: true } : {}),
    ...(spec?.taints?.some(({ key, value }) => key === lostTaint.key && value === lostTaint.value) === true
      ? { isLost: true }
      : {}),
  }
}

/** Whether a drain evicts this pod. DaemonSet pods would be recreated, and static or finished ones need no eviction. */
function isEvictable(pod: KubeObject): boolean {
  const { metadata } = pod
  const isOfDaemonSet = metadata.ownerReferences?.some(({ kind }) => kind === 'DaemonSet') ?? false
  const isStatic = metadata.annotations?.['kubernetes.io/config.mirror'] !== undefined
  return !isOfDaemonSet && !isStatic && !hasFinished(pod)
}

/** Names the Deployment or StatefulSet of a pod. A ReplicaSet has the name of its Deployment, and a hash. */
function workloadOf({ metadata }: KubeObject): string | undefined {
  const { kind, name = '' } = metadata.ownerReferences?.find(({ controller }) => controller === true) ?? {}
  if (kind !== 'ReplicaSet' && kind !== 'StatefulSet') return undefined
  return `${kind}/${name.replace(`-${metadata.labels?.['pod-template-hash']}`, '')}`
}

/** Why the API refused an eviction: its details name the disruption budget. */
function refusalOf({ status, body }: KubeAnswer): string {
  const { message, details } = (body ?? {}) as {
    readonly message?: string
    readonly details?: { readonly causes?: readonly { readonly message?: string }[] }
  }
  const reason = details?.causes?.[0]?.message ?? message ?? `status ${status}`
  return reason.trim().replace(/\.$/, '')
}
