import type { KubeObject, Objects, Taint } from './objects.ts'
import { conditionOf, placeOf, withConditions } from './objects.ts'
import { scaled } from './process.ts'

/** How long a kubelet may be silent (Kubernetes pkg/controller/nodelifecycle, node-monitor-grace-period). */
const graceMs = 50_000

/** Kept up by the monitor alone. */
const unschedulable = 'node.kubernetes.io/unschedulable'
const notReady = 'node.kubernetes.io/not-ready'
const unreachable = 'node.kubernetes.io/unreachable'

/**
 * Says of silent kubelets that nothing is known of them. It counts from when it saw the last sign of life itself: after a
 * restart of all servers, each node looks as it did before for the whole grace time.
 */
export class NodeMonitor {
  readonly #objects: Objects
  readonly #clusterCidr: string
  readonly #signs = new Map<string, { readonly sign: string; readonly seenAt: number }>()

  constructor(objects: Objects, clusterCidr: string) {
    this.#objects = objects
    this.#clusterCidr = clusterCidr
  }

  async look(nodes: readonly KubeObject[]): Promise<void> {
    const leases = await this.#objects.list('leases', 'kube-node-lease')
    const taken = new Set(nodes.map(({ spec }) => spec?.podCIDR))
    for (const node of nodes) {
      const { name, uid = '' } = node.metadata
      const lease = leases.find(({ metadata }) => metadata.name === name)
      const heartbeat = conditionOf(node, 'Ready')?.lastHeartbeatTime ?? ''
      const isSilent = this.#isSilent(uid, `${lease?.spec?.renewTime ?? ''} ${heartbeat}`)
      const change = (old: KubeObject): KubeObject =>
        withTaints(this.#withNetwork(isSilent ? silenced(old) : old, taken))
      await this.#objects.update(placeOf('nodes', node), change, node)
    }
  }

  /** Forgets what it saw, as a new leader has seen nothing yet. */
  forget(): void {
    this.#signs.clear()
  }

  #isSilent(uid: string, sign: string): boolean {
    const last = this.#signs.get(uid)
    if (last?.sign === sign) return performance.now() - last.seenAt > scaled(graceMs, 3_000)
    this.#signs.set(uid, { sign, seenAt: performance.now() })
    return false
  }

  /** Gives a node its part of the network of the pods: a /24 of the first IPv4 network, which it adds to `taken`. */
  #withNetwork(node: KubeObject, taken: Set<string | undefined>): KubeObject {
    const [, prefix] = /^(\d+\.\d+)\./.exec(this.#clusterCidr) ?? []
    if (node.spec?.podCIDR !== undefined || prefix === undefined) return node
    const free = Array.from({ length: 256 }, (_, index) => `${prefix}.${index}.0/24`)
    const podCIDR = free.find((network) => !taken.has(network))
    taken.add(podCIDR)
    return podCIDR === undefined ? node : { ...node, spec: { ...node.spec, podCIDR, podCIDRs: [podCIDR] } }
  }
}

function silenced(node: KubeObject): KubeObject {
  const ready = conditionOf(node, 'Ready')
  if (ready === undefined || ready.status === 'Unknown') return node
  const message = 'Kubelet stopped posting node status.'
  return withConditions(node, [{ ...ready, status: 'Unknown', reason: 'NodeStatusUnknown', message }])
}

function withTaints(node: KubeObject): KubeObject {
  const status = conditionOf(node, 'Ready')?.status
  const wanted: readonly Taint[] = [
    ...(node.spec?.unschedulable === true ? [{ key: unschedulable, effect: 'NoSchedule' }] : []),
    ...(status === 'False' ? [{ key: notReady, effect: 'NoSchedule' }] : []),
    ...(status === 'Unknown' ? [{ key: unreachable, effect: 'NoSchedule' }] : []),
  ]
  const held = node.spec?.taints ?? []
  const others = held.filter(({ key }) => ![unschedulable, notReady, unreachable].includes(key))
  const taints = [...others, ...wanted]
  if (JSON.stringify(taints) === JSON.stringify(held)) return node
  const { taints: _, ...spec } = node.spec ?? {}
  return { ...node, spec: taints.length === 0 ? spec : { ...spec, taints } }
}
