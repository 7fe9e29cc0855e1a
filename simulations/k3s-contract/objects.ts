import { randomUUID } from 'node:crypto'
import type { Store } from './store.ts'

export interface Metadata {
  readonly name: string
  readonly namespace?: string
  readonly uid?: string
  readonly creationTimestamp?: string
  readonly resourceVersion?: string
  readonly labels?: Readonly<Record<string, string>>
  readonly annotations?: Readonly<Record<string, string>>
  readonly finalizers?: readonly string[]
  readonly ownerReferences?: readonly Owner[]
  readonly deletionTimestamp?: string
  readonly deletionGracePeriodSeconds?: number
}

export interface Owner {
  readonly apiVersion?: string
  readonly kind: string
  readonly name: string
  readonly uid?: string
  readonly controller?: boolean
}

export interface Condition {
  readonly type: string
  readonly status: 'True' | 'False' | 'Unknown'
  readonly reason?: string
  readonly message?: string
  readonly lastHeartbeatTime?: string
  readonly lastTransitionTime?: string
}

export interface Taint {
  readonly key: string
  readonly value?: string
  readonly effect: string
}

/** An object of the API. Only fields that the double itself reads are named; it keeps all others as they are. */
export interface KubeObject {
  readonly apiVersion?: string
  readonly kind?: string
  readonly metadata: Metadata
  readonly spec?: {
    readonly nodeName?: string
    readonly terminationGracePeriodSeconds?: number
    readonly unschedulable?: boolean
    readonly taints?: readonly Taint[]
    readonly podCIDR?: string
    readonly podCIDRs?: readonly string[]
    readonly holderIdentity?: string
    readonly renewTime?: string
    readonly leaseDurationSeconds?: number
    readonly selector?: { readonly matchLabels?: Readonly<Record<string, string>> }
    readonly minAvailable?: number | string
    readonly maxUnavailable?: number | string
  }
  readonly status?: {
    readonly phase?: string
    readonly conditions?: readonly Condition[]
    readonly addresses?: readonly { readonly type: string; readonly address: string }[]
    readonly nodeInfo?: Readonly<Record<string, string>>
  }
  readonly data?: Readonly<Record<string, string>>
}

interface Kind {
  readonly apiVersion: string
  readonly kind: string
  /** Where etcd has them, below `/registry/`. */
  readonly key: string
  readonly namespaced: boolean
}

/** The kinds of the API that a bootstrapper meets. */
export const kinds = {
  nodes: { apiVersion: 'v1', kind: 'Node', key: 'minions', namespaced: false },
  pods: { apiVersion: 'v1', kind: 'Pod', key: 'pods', namespaced: true },
  configmaps: { apiVersion: 'v1', kind: 'ConfigMap', key: 'configmaps', namespaced: true },
  persistentvolumes: {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    key: 'persistentvolumes',
    namespaced: false,
  },
  roles: { apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'Role', key: 'roles', namespaced: true },
  rolebindings: {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'RoleBinding',
    key: 'rolebindings',
    namespaced: true,
  },
  secrets: { apiVersion: 'v1', kind: 'Secret', key: 'secrets', namespaced: true },
  leases: { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', key: 'leases', namespaced: true },
  poddisruptionbudgets: {
    apiVersion: 'policy/v1',
    kind: 'PodDisruptionBudget',
    key: 'poddisruptionbudgets',
    namespaced: true,
  },
} as const satisfies Record<string, Kind>
export type Resource = keyof typeof kinds

/** Where an object is. Nodes have no namespace. */
export interface Place {
  readonly resource: Resource
  readonly namespace?: string | undefined
  readonly name: string
}

/** An answer of the API server that is an error, as a Status object. */
export class ApiError extends Error {
  override readonly name = 'ApiError'
  readonly code: number
  readonly reason: string
  readonly details: object

  constructor(code: number, reason: string, message: string, details: object = {}) {
    super(message)
    this.code = code
    this.reason = reason
    this.details = details
  }

  get body(): string {
    const { code, reason, message, details } = this
    return JSON.stringify({
      kind: 'Status',
      apiVersion: 'v1',
      metadata: {},
      status: 'Failure',
      message,
      reason,
      details,
      code,
    })
  }
}

/** The objects of the API, wherever they are kept. */
export type Objects = Pick<StoredObjects, keyof StoredObjects>

/** The objects of the API, as JSON in etcd, with the rules that the API server has for all of them. */
export class StoredObjects {
  readonly #store: Store

  constructor(store: Store) {
    this.#store = store
  }

  async list(resource: Resource, namespace?: string): Promise<readonly KubeObject[]> {
    const entries = await this.#store.list(prefixOf(resource, namespace))
    return entries.map(({ value, revision }) => withRevision(JSON.parse(value) as KubeObject, revision))
  }

  async find(place: Place): Promise<KubeObject | undefined> {
    const entry = await this.#store.get(keyOf(place))
    return entry && withRevision(JSON.parse(entry.value) as KubeObject, entry.revision)
  }

  async get(place: Place): Promise<KubeObject> {
    const found = await this.find(place)
    if (found !== undefined) return found
    const { resource, name } = place
    throw new ApiError(404, 'NotFound', `${resource} "${name}" not found`, { name, kind: resource })
  }

  async create(place: Place, given: KubeObject): Promise<KubeObject> {
    const { resource, namespace, name } = place
    const { apiVersion, kind } = kinds[resource]
    const created: KubeObject = {
      ...given,
      apiVersion,
      kind,
      metadata: {
        ...given.metadata,
        name,
        ...(namespace === undefined ? {} : { namespace }),
        uid: randomUUID(),
        creationTimestamp: stamp(),
      },
    }
    const revision = await this.#store.replace(keyOf(place), '0', stored(created))
    if (revision !== undefined) return withRevision(created, revision)
    throw new ApiError(409, 'AlreadyExists', `${resource} "${name}" already exists`, { name, kind: resource })
  }

  /**
   * Changes an object, again if somebody else did so since it was `seen`. It disappears once it is marked as deleted and
   * neither a finalizer nor its grace period holds it.
   */
  async update(
    place: Place,
    change: (old: KubeObject) => KubeObject,
    seen?: KubeObject,
  ): Promise<KubeObject> {
    for (let old = seen ?? (await this.get(place)); ; old = await this.get(place)) {
      const changed = change(old)
      if (changed === old) return old
      const value = isOver(changed) ? undefined : stored(changed)
      const revision = await this.#store.replace(keyOf(place), old.metadata.resourceVersion ?? '', value)
      if (revision !== undefined) return withRevision(changed, revision)
    }
  }

  /** Marks an object as deleted, which removes it at once if nothing holds it. */
  delete(place: Place, graceSeconds = 0): Promise<KubeObject> {
    return this.update(place, (old) => {
      const { deletionTimestamp, deletionGracePeriodSeconds: grace = 0 } = old.metadata
      if (deletionTimestamp !== undefined && grace <= graceSeconds) return old
      const metadata = {
        ...old.metadata,
        deletionTimestamp: stamp(graceSeconds),
        deletionGracePeriodSeconds: graceSeconds,
      }
      return { ...old, metadata }
    })
  }
}

/** The place of an object that was read. */
export function placeOf(resource: Resource, { metadata }: KubeObject): Place {
  return { resource, namespace: metadata.namespace, name: metadata.name }
}

/** A time as the API writes it. */
export function stamp(inSeconds = 0): string {
  return new Date(Date.now() + inSeconds * 1_000).toISOString().replace(/\.\d+Z$/, 'Z')
}

export function addressesOf(node: KubeObject, type: string): readonly string[] {
  return (node.status?.addresses ?? []).flatMap((each) => (each.type === type ? each.address : []))
}

export function conditionOf(object: KubeObject, type: string): Condition | undefined {
  return object.status?.conditions?.find((condition) => condition.type === type)
}

/** Replaces conditions by type. The time of the transition stays for those whose status does. */
export function withConditions(object: KubeObject, conditions: readonly Condition[]): KubeObject {
  const changed = conditions.map((condition) => {
    const old = conditionOf(object, condition.type)
    const since = old?.status === condition.status ? old.lastTransitionTime : undefined
    return { ...condition, lastTransitionTime: since ?? stamp() }
  })
  const others = (object.status?.conditions ?? []).filter(
    ({ type }) => !conditions.some((condition) => condition.type === type),
  )
  return { ...object, status: { ...object.status, conditions: [...others, ...changed] } }
}

function isOver({ metadata }: KubeObject): boolean {
  const { deletionTimestamp, deletionGracePeriodSeconds = 0, finalizers = [] } = metadata
  return deletionTimestamp !== undefined && deletionGracePeriodSeconds === 0 && finalizers.length === 0
}

function prefixOf(resource: Resource, namespace?: string): string {
  return `/registry/${kinds[resource].key}/${namespace === undefined ? '' : `${namespace}/`}`
}

function keyOf({ resource, namespace, name }: Place): string {
  return prefixOf(resource, namespace) + name
}

/** Etcd knows the revision by itself. */
function stored(object: KubeObject): string {
  const { resourceVersion: _, ...metadata } = object.metadata
  return JSON.stringify({ ...object, metadata })
}

function withRevision(object: KubeObject, resourceVersion: string): KubeObject {
  return { ...object, metadata: { ...object.metadata, resourceVersion } }
}
