import type { KubeAnswer, KubeApi } from './kube-api.ts'
import type { KubeObject } from './kube-objects.ts'

export interface NodeCondition {
  readonly type: string
  readonly status: string
  readonly reason: string
  readonly message: string
}

export interface NodeEvent {
  /** Unique on its node. */
  readonly id: string
  readonly reason: string
  readonly message: string
  readonly isWarning: boolean
  readonly timeMs: number
}

type Stored = NodeCondition & { readonly lastTransitionTime?: string }

/** Null removes a key. */
type Changes = Readonly<Record<string, string | null>>
type Metadata = { readonly [Kind in 'labels' | 'annotations']?: Changes }

const prefix = 'Muster'

/** Lists the labels from the configuration, so that only those are ever removed. */
const configuredKey = 'muster/labels'

/** What muster shows on Node objects. Each method returns false if it should be retried. */
export class NodeStatus {
  readonly #api: Pick<KubeApi, 'askAsNode'>

  constructor(api: Pick<KubeApi, 'askAsNode'>) {
    this.#api = api
  }

  /** Writes only if something differs. */
  publish(
    node: string,
    labels: Readonly<Record<string, string>>,
    conditions: readonly NodeCondition[],
    configured: Readonly<Record<string, string>> = {},
  ): Promise<boolean> {
    const wanted = (annotations: Changes | undefined): Metadata => {
      const earlier = annotations?.[configuredKey]?.split(',') ?? []
      return {
        labels: { ...Object.fromEntries(earlier.map((key) => [key, null])), ...configured, ...labels },
        annotations: { [configuredKey]: Object.keys(configured).join(',') || null },
      }
    }
    return this.#update(node, wanted, () =>
      conditions.map((each) => ({ ...each, type: `${prefix}${each.type}` })),
    )
  }

  markUnknown(node: string): Promise<boolean> {
    return this.#update(
      node,
      () => ({}),
      (stored) =>
        stored.map(({ type }) => ({
          type,
          status: 'Unknown',
          reason: 'AgentOffline',
          message: 'The muster agent is not responding.',
        })),
    )
  }

  async record(node: string, { id, reason, message, isWarning, timeMs }: NodeEvent): Promise<boolean> {
    const time = new Date(timeMs).toISOString()
    const body = {
      metadata: { name: `${node}.muster-${id}` },
      // As the kubelet does: `kubectl describe node` looks for the name in place of the uid.
      involvedObject: { kind: 'Node', name: node, uid: node },
      source: { component: 'muster', host: node },
      type: isWarning ? 'Warning' : 'Normal',
      reason,
      message,
      firstTimestamp: time,
      lastTimestamp: time,
      count: 1,
    }
    const answer = await this.#api.askAsNode({
      path: '/api/v1/namespaces/default/events',
      method: 'POST',
      body,
    })
    return answer !== undefined && answer.status < 500
  }

  async #update(
    node: string,
    metadataFor: (annotations: Changes | undefined) => Metadata,
    next: (stored: readonly Stored[]) => readonly NodeCondition[],
  ): Promise<boolean> {
    const path = `/api/v1/nodes/${node}`
    const found = await this.#api.askAsNode({ path })
    if (found?.status !== 200) return found?.status === 404
    const { metadata, status } = found.body as KubeObject
    const stored = ((status?.conditions ?? []) as readonly Stored[]).filter(({ type }) =>
      type.startsWith(prefix),
    )
    const [wanted, now] = [next(stored), new Date().toISOString()]
    const changed = wanted.flatMap((condition) => {
      const same = stored.find(({ type, status }) => type === condition.type && status === condition.status)
      if (same?.reason === condition.reason && same.message === condition.message) return []
      return { ...condition, lastHeartbeatTime: now, lastTransitionTime: same?.lastTransitionTime ?? now }
    })
    const dropped = stored
      .filter(({ type }) => !wanted.some((each) => each.type === type))
      .map(({ type }) => ({ type, $patch: 'delete' }))
    const conditions = [...changed, ...dropped]
    const all = metadataFor(metadata.annotations)
    const changes = (['labels', 'annotations'] as const).flatMap((kind) => {
      const differing = Object.entries(all[kind] ?? {}).filter(
        ([key, value]) => (metadata[kind]?.[key] ?? null) !== value,
      )
      return differing.length === 0 ? [] : [[kind, Object.fromEntries(differing)] as const]
    })
    const isDone = (answer: KubeAnswer | undefined): boolean => answer !== undefined && answer.status < 500
    const body = { metadata: Object.fromEntries(changes) }
    if (changes.length > 0 && !isDone(await this.#api.askAsNode({ path, method: 'PATCH', body })))
      return false
    if (conditions.length === 0) return true
    // A plain merge patch would replace the kubelet's conditions.
    return isDone(
      await this.#api.askAsNode({
        path: `${path}/status`,
        method: 'PATCH',
        patch: 'strategic-merge-patch+json',
        body: { status: { conditions } },
      }),
    )
  }
}
