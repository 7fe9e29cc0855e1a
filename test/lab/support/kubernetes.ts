import { fileURLToPath } from 'node:url'
import type { StatusResource } from '../../../src/api/resources.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { type Said, statuses } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'

const probe = fileURLToPath(new URL('../fixtures/kube-request.ts', import.meta.url))

/** What tests read of an object of Kubernetes. */
export interface KubeObject {
  readonly metadata: {
    readonly name: string
    readonly labels?: Readonly<Record<string, string>>
    readonly annotations?: Readonly<Record<string, string>>
    readonly deletionTimestamp?: string
  }
  readonly spec?: {
    readonly nodeName?: string
    readonly unschedulable?: boolean
    readonly taints?: readonly { readonly key: string; readonly effect: string }[]
    readonly clusterIP?: string
    readonly clusterIPs?: readonly string[]
  }
  readonly status?: {
    readonly phase?: string
    readonly podIP?: string
    readonly podIPs?: readonly { readonly ip: string }[]
    readonly conditions?: readonly { readonly type: string; readonly status: string }[]
    readonly addresses?: readonly { readonly type: string; readonly address: string }[]
    readonly images?: readonly { readonly names: readonly string[] }[]
  }
}

/** Asks the API of any server that answers, as its administrator. Status 0: none does. */
export async function kube(
  lab: Lab,
  method: string,
  path: string,
  body?: object,
): Promise<{ readonly status: number; readonly body: unknown }> {
  const said = await statuses(lab)
  for (const host of hostsOf(said, 'control-plane')) {
    if (said.get(host)?.assignment?.witness === true) continue
    const { root } = lab.hosts.find(({ name }) => name === host)!
    const sent = body === undefined ? '' : JSON.stringify(body)
    const { code, stdout } = await lab.exec(host, [process.execPath, probe, root, method, path, sent])
    if (code === 0) return JSON.parse(stdout) as { status: number; body: unknown }
  }
  return { status: 0, body: {} }
}

/** Waits until the API of some server reads from etcd. */
export async function apiAnswers(lab: Lab, seconds: number): Promise<void> {
  await eventually(
    lab,
    () => 'no API answers',
    seconds,
    async () => ((await kube(lab, 'GET', '/api/v1/nodes')).status === 200 ? true : undefined),
  )
}

/** The objects at a path; none if no API answers. */
export async function listOf(lab: Lab, path: string): Promise<readonly KubeObject[]> {
  const { body } = await kube(lab, 'GET', path)
  return (body as { readonly items?: readonly KubeObject[] }).items ?? []
}

/** Undefined: the API says that there is none. */
export async function nodeOf(lab: Lab, name: string): Promise<KubeObject | undefined> {
  const { status, body } = await kube(lab, 'GET', `/api/v1/nodes/${name}`)
  return status === 404 ? undefined : (body as KubeObject)
}

/** Waits until Kubernetes has exactly the nodes of the plan, each ready at its address in the overlay. */
export async function nodesReady(lab: Lab, said: Said, seconds = 180): Promise<readonly KubeObject[]> {
  const wanted = [...said.values()]
    .flatMap(({ assignment }) => assignment ?? [])
    .map(({ name, address4 }) => `${name} ${address4} True`)
    .toSorted()
  let found: readonly string[] = []
  return eventually(
    lab,
    () => `nodes are ${found.join()}, not ${wanted.join()}`,
    seconds,
    async () => {
      const nodes = await listOf(lab, '/api/v1/nodes')
      found = nodes
        .map(({ metadata, status }) => {
          const address = status?.addresses?.find(({ type }) => type === 'InternalIP')?.address
          const ready = status?.conditions?.find(({ type }) => type === 'Ready')?.status
          return `${metadata.name} ${address} ${ready}`
        })
        .toSorted()
      return `${found}` === `${wanted}` ? nodes : undefined
    },
  )
}

/** Whether a host runs its role in an active cluster. */
export function isReady({ plan, assignment, conditions }: StatusResource): boolean {
  const k3s = conditions.find(({ type }) => type === 'K3sReady')
  return plan?.phase === 'active' && assignment !== null && k3s?.status === 'true'
}

/** Hosts with this role, in the order of the lab. */
export function hostsOf(said: Said, role: string): readonly string[] {
  return [...said].flatMap(([host, { assignment }]) => (assignment?.role === role ? [host] : []))
}

/** Looks until there is something, and rests at least a second between two looks. If there never is, throws with the logs of all hosts. */
export async function eventually<T>(
  lab: Lab,
  lacking: () => string,
  seconds: number,
  look: () => Promise<T | undefined>,
): Promise<T> {
  const end = performance.now() + seconds * 1_000 * timeFactor
  for (;;) {
    const startedAt = performance.now()
    const found = await look()
    if (found !== undefined) return found
    if (performance.now() > end) {
      const logs = lab.hosts.map(({ name }) => `-- the last of ${name}'s log\n${lab.log(name, 8)}`)
      throw new Error(`not after ${seconds} s: ${lacking()}\n${logs.join('\n')}`)
    }
    // Most looks start programs, which must not take the processors from the lab.
    const restMs = Math.min(Math.max(1_000, 2 * (performance.now() - startedAt)), 3_000)
    await new Promise((resolve) => setTimeout(resolve, restMs))
  }
}
