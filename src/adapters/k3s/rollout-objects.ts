import { fieldsOf } from '../../core/model/json.ts'
import type { KubeAnswer, KubeApi, KubeRequest } from './kube-api.ts'
import type { KubeObject } from './kube-objects.ts'

export const holdAnnotation = 'muster/hold'

/** The Secret of `muster config apply --export`. */
export const configSecret = {
  namespace: 'kube-system',
  name: 'muster-config',
  type: 'muster.internal/config-request',
  versionKey: 'muster/configuration',
} as const

// rollout-definition.ts describes the fields of these types.

export interface RolloutSpec {
  readonly image?: string
  readonly suspend?: boolean
}

export interface ObjectCondition {
  readonly type: 'Ready' | 'Reconciling' | 'Stalled'
  readonly status: 'True' | 'False' | 'Unknown'
  readonly reason: string
  readonly message: string
  readonly observedGeneration: number
  readonly lastTransitionTime: string
}

export interface RolloutStatus {
  readonly observedGeneration: number
  readonly lastSpec?: RolloutSpec
  readonly repository?: string
  readonly resolved?: { readonly image: string; readonly digest: string; readonly id: string }
  readonly version?: string
  readonly configuration?: string
  readonly nodes?: number
  readonly updatedNodes?: number
  readonly pendingNodes?: readonly { readonly name: string; readonly status: string }[]
  readonly conditions?: readonly ObjectCondition[]
}

export interface RolloutObject {
  readonly metadata: { readonly generation: number }
  readonly spec?: RolloutSpec
  readonly status?: RolloutStatus
}

const objectPath = '/apis/muster.internal/v1/rollouts/os'
const secretsPath = `/api/v1/namespaces/${configSecret.namespace}/secrets`

/** What Kubernetes has to say about rollouts. A read returns null for what is absent, and undefined if the API does not tell. */
export class RolloutObjects {
  readonly #api: Pick<KubeApi, 'askAsNode'>

  constructor(api: Pick<KubeApi, 'askAsNode'>) {
    this.#api = api
  }

  read(mayLag = false): Promise<RolloutObject | null | undefined> {
    return this.#get(objectPath, { mayLag })
  }

  /** The value of a Node's annotation. */
  async holdOf(node: string): Promise<string | null | undefined> {
    const found = await this.#get<KubeObject>(`/api/v1/nodes/${encodeURIComponent(node)}`)
    return found && (found.metadata.annotations?.[holdAnnotation] ?? null)
  }

  /** Without its data, which can be large. */
  async findConfigSecret(): Promise<KubeObject['metadata'] | null | undefined> {
    const path = `${secretsPath}?fieldSelector=metadata.name%3D${configSecret.name}`
    const list = await this.#get<{ readonly items: readonly KubeObject[] | null }>(path, {
      isMetadataOnly: true,
      mayLag: true,
    })
    return list && (list.items?.[0]?.metadata ?? null)
  }

  async readConfigSecret(): Promise<Buffer | null | undefined> {
    const found = await this.#get<{ readonly data?: Readonly<Record<string, string>> }>(
      `${secretsPath}/${configSecret.name}`,
    )
    return found && Buffer.from(found.data?.['request.age'] ?? '', 'base64')
  }

  /** Does nothing if the object has changed since it was read. Throws what the API refuses otherwise. */
  async writeStatus(object: RolloutObject, status: RolloutStatus): Promise<void> {
    isAccepted(
      await this.#api.askAsNode({ path: `${objectPath}/status`, method: 'PUT', body: { ...object, status } }),
    )
  }

  /** Creates what is missing, and updates an older definition. It never changes the object. Returns whether all is there. */
  async install(): Promise<boolean> {
    const { installed, revisionOf } = await import('./rollout-definition.ts')
    for (const { collection, body } of installed) {
      const path = `${collection}/${body.metadata.name}`
      const found = await this.#get<KubeObject>(path)
      if (found === undefined) return false
      if (found !== null && revisionOf(found) >= revisionOf(body)) continue
      const request = found
        ? ({ path, method: 'PATCH' } as const)
        : ({ path: collection, method: 'POST' } as const)
      if (
        !isAccepted(
          await this.#api.askAsNode({ ...request, path: `${request.path}?fieldManager=muster`, body }),
        )
      )
        return false
    }
    return true
  }

  async #get<Found>(
    path: string,
    options: Omit<KubeRequest, 'path'> = {},
  ): Promise<Found | null | undefined> {
    const answer = await this.#api.askAsNode({ ...options, path })
    if (answer?.status === 404) return null
    return answer?.status === 200 ? (answer.body as Found) : undefined
  }
}

/** Throws if the same request would be refused again, for example by an admission policy. */
function isAccepted(answer: KubeAnswer | undefined): boolean {
  if (answer !== undefined && [400, 403, 422].includes(answer.status))
    throw new Error(String(fieldsOf(answer.body)['message']))
  return answer !== undefined && answer.status < 300
}
