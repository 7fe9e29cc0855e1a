import { isReady, type KubeObject } from '../kube-objects.ts'

interface ContainerState {
  readonly waiting?: { readonly reason?: string; readonly message?: string }
  readonly terminated?: { readonly reason?: string; readonly exitCode: number; readonly finishedAt?: string }
}

interface ContainerStatus {
  readonly name: string
  readonly restartCount: number
  readonly state?: ContainerState
  readonly lastState?: ContainerState
}

export interface Pod extends KubeObject {
  readonly status?: Omit<NonNullable<KubeObject['status']>, 'containerStatuses'> &
    Partial<Record<'containerStatuses' | 'initContainerStatuses', readonly ContainerStatus[]>>
}

type Counts =
  | 'observedGeneration'
  | 'replicas'
  | 'readyReplicas'
  | 'updatedReplicas'
  | 'updatedNumberScheduled'
  | 'numberReady'
  | 'desiredNumberScheduled'

/** A Deployment, StatefulSet or DaemonSet. */
export interface Workload {
  readonly kind: string
  readonly metadata: KubeObject['metadata'] & {
    readonly generation: number
    readonly managedFields?: readonly {
      readonly manager: string
      readonly fieldsV1?: { readonly 'f:spec'?: { readonly 'f:paused'?: object } }
    }[]
  }
  readonly spec: {
    readonly replicas?: number
    readonly paused?: boolean
    readonly updateStrategy?: {
      readonly type?: string
      readonly rollingUpdate?: { readonly partition?: number }
    }
  }
  readonly status: Partial<Record<Counts, number>> & { readonly updateRevision?: string }
}

export function isAvailable({ kind, metadata, spec, status }: Workload): boolean {
  // Paused by hand, it would keep the release from taking effect.
  const pausers = metadata.managedFields?.filter(({ fieldsV1 }) => fieldsV1?.['f:spec']?.['f:paused'])
  if (spec.paused && pausers?.some(({ manager }) => manager === 'helm')) return true
  const wanted = spec.replicas ?? status.desiredNumberScheduled ?? 0
  const { type, rollingUpdate } = spec.updateStrategy ?? {}
  const updated = status.updatedReplicas ?? status.updatedNumberScheduled ?? 0
  const isUpdated = type === 'OnDelete' || updated >= wanted - (rollingUpdate?.partition ?? 0)
  return (
    status.observedGeneration === metadata.generation &&
    isUpdated &&
    // The ready ones may be the old pods.
    (kind !== 'Deployment' || (status.replicas ?? 0) <= updated) &&
    (status.readyReplicas ?? status.numberReady ?? 0) >= wanted
  )
}

/** Whether a StatefulSet or a DaemonSet lacks only its pods on absent nodes. A Deployment replaces those by itself. */
export function isAvailableWithout(absent: readonly string[], set: Workload, all: readonly Pod[]): boolean {
  const present = restOf(absent, set, all)
  return (
    present !== undefined &&
    (present.length > 0 || set.kind === 'DaemonSet') &&
    !present.some((pod) => isOutdated(pod, set))
  )
}

/** Whether all pods of a workload are on these nodes. Kubernetes calls a dead node's pods ready for most of a minute. */
export function isOnlyOn(nodes: readonly string[], set: Workload, all: readonly Pod[]): boolean {
  const own = all.filter((pod) => owns(set, pod))
  return (
    set.kind !== 'DaemonSet' && own.length > 0 && own.every((pod) => nodes.includes(pod.spec?.nodeName ?? ''))
  )
}

/** A pod on an absent node uses up a DaemonSet's allowance of unavailable pods. So its others are replaced one by one. */
export function nextToReplace(absent: readonly string[], set: Workload, all: readonly Pod[]): readonly Pod[] {
  const present = set.kind === 'DaemonSet' ? (restOf(absent, set, all) ?? []) : []
  return present.filter((pod) => isOutdated(pod, set)).slice(0, 1)
}

/** The pods on the other nodes, if some are on absent ones, and these others are complete and ready. */
function restOf(absent: readonly string[], set: Workload, all: readonly Pod[]): readonly Pod[] | undefined {
  const { kind, metadata, spec, status } = set
  const own = all.filter((pod) => owns(set, pod))
  const present = own.filter((pod) => !absent.includes(pod.spec?.nodeName ?? ''))
  const isComplete =
    kind !== 'Deployment' &&
    status.observedGeneration === metadata.generation &&
    own.length >= (spec.replicas ?? status.desiredNumberScheduled ?? 0)
  return isComplete && present.length < own.length && present.every(isReady) ? present : undefined
}

export function owns({ kind, metadata }: Workload, { metadata: pod }: Pod): boolean {
  const [ownerKind, name] =
    kind === 'Deployment'
      ? ['ReplicaSet', `${metadata.name}-${pod.labels?.['pod-template-hash']}`]
      : [kind, metadata.name]
  return (
    pod.namespace === metadata.namespace &&
    (pod.ownerReferences ?? []).some((owner) => owner.kind === ownerKind && owner.name === name)
  )
}

/** Whether this StatefulSet or DaemonSet means to replace the pod. */
export function isOutdated(pod: Pod, set: Workload): boolean {
  const { type, rollingUpdate } = set.spec.updateStrategy ?? {}
  const { name, labels } = pod.metadata
  return (
    owns(set, pod) &&
    type !== 'OnDelete' &&
    (set.kind === 'DaemonSet' || Number(name.split('-').at(-1)) >= (rollingUpdate?.partition ?? 0)) &&
    labels?.['controller-revision-hash'] !== set.status.updateRevision
  )
}

function containersOf({ status }: Pod): readonly ContainerStatus[] {
  return [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])]
}

export function restartsOf(pod: Pod): number {
  return containersOf(pod).reduce((sum, { restartCount }) => sum + restartCount, 0)
}

/** @param since a time as Kubernetes writes it */
export function hasRestartedSince(pod: Pod, since: string): boolean {
  return containersOf(pod).some(
    ({ restartCount, lastState }) =>
      restartCount > 0 && (lastState?.terminated?.finishedAt ?? since) >= since,
  )
}

/** Why a pod does not work, if its status tells. Never its termination message, which is the container's own output. */
export function faultOf(pod: Pod): string | undefined {
  for (const { name, state, lastState } of containersOf(pod)) {
    const { reason = '', message } = state?.waiting ?? {}
    const end = state?.terminated ?? lastState?.terminated
    if (end !== undefined && (end.exitCode !== 0 || lastState?.terminated !== undefined))
      return `container ${name} exited with code ${end.exitCode} (${[end.reason, reason].filter(Boolean).join(', ')})`
    if (message !== undefined) return `container ${name} is in ${reason}: ${message}`
  }
  return pod.status?.conditions?.find(({ type, status }) => type === 'PodScheduled' && status === 'False')
    ?.message
}

export function isFailing(pod: Pod): boolean {
  return !isReady(pod) && pod.status?.phase !== 'Succeeded'
}
