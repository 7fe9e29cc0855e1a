import type { KubeAnswer } from './kube-api.ts'

/** What is read of a Node or a Pod. */
export interface KubeObject {
  readonly metadata: {
    readonly name: string
    readonly namespace?: string
    readonly uid: string
    readonly resourceVersion?: string
    readonly labels?: Readonly<Record<string, string>>
    readonly annotations?: Readonly<Record<string, string>>
    readonly creationTimestamp?: string
    readonly deletionTimestamp?: string
    readonly ownerReferences?: readonly {
      readonly kind: string
      readonly name?: string
      readonly controller?: boolean
    }[]
  }
  readonly spec?: {
    readonly nodeName?: string
    readonly unschedulable?: boolean
    readonly taints?: readonly Taint[]
  }
  readonly status?: {
    readonly phase?: string
    readonly message?: string
    readonly podIP?: string
    readonly conditions?: readonly KubeCondition[]
    readonly addresses?: readonly { readonly type: string; readonly address: string }[]
    readonly containerStatuses?: readonly {
      readonly name?: string
      readonly containerID?: string
      readonly state?: { readonly running?: object; readonly waiting?: { readonly reason?: string } }
    }[]
  }
}

export interface Taint {
  readonly key: string
  readonly value?: string
  readonly effect?: string
}

interface KubeCondition {
  readonly type: string
  readonly status: string
  readonly message?: string
}

/** Objects in one answer. A Node has up to 20 KB, most of it names of images. */
const pageSize = 100

/** All objects of a list, page by page. Undefined if the API does not answer, or refuses. */
export async function listAll(
  get: (path: string) => Promise<KubeAnswer | undefined>,
  path: string,
  selectors: { readonly fieldSelector?: string; readonly labelSelector?: string } = {},
): Promise<readonly KubeObject[] | undefined> {
  const found: KubeObject[] = []
  const query = new URLSearchParams({ ...selectors, limit: String(pageSize) })
  for (;;) {
    const answer = await get(`${path}?${query}`)
    if (answer?.status !== 200) return undefined
    const { items, metadata } = answer.body as {
      readonly items?: readonly KubeObject[] | null
      readonly metadata?: { readonly continue?: string }
    }
    found.push(...(items ?? []))
    if (!metadata?.continue) return found
    query.set('continue', metadata.continue)
  }
}

export function readyCondition({ status }: KubeObject): KubeCondition | undefined {
  return status?.conditions?.find(({ type }) => type === 'Ready')
}

/** Whether a Node or a Pod is ready, and is not being deleted. */
export function isReady(object: KubeObject): boolean {
  return readyCondition(object)?.status === 'True' && object.metadata.deletionTimestamp === undefined
}

export function hasFinished({ status }: KubeObject): boolean {
  return status?.phase === 'Succeeded' || status?.phase === 'Failed'
}

/** Why a container of the pod does not run, such as `ImagePullBackOff`. */
export function waitingReason({ status }: KubeObject): string | undefined {
  return status?.containerStatuses?.flatMap(({ state }) => state?.waiting?.reason ?? [])[0]
}
