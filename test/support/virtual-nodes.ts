import { assignmentOf } from '../../src/core/model/plan.ts'
import type { DrainReason, KubeNode, KubeNodes, KubePod } from '../../src/core/ports.ts'
import type { VirtualCluster } from './virtual-cluster.ts'

/** A pod of a virtual site. */
export interface VirtualPod extends KubePod {
  readonly on: string
  /** Why its disruption budget keeps it; empty: it may be evicted. */
  readonly kept: string
}

/** The Node objects and pods of a virtual site. An evicted pod ends at once, and comes back on another node. */
export class VirtualNodes implements KubeNodes {
  readonly nodes: Map<string, KubeNode> = new Map()
  pods_: VirtualPod[] = []
  /** Names of the pods whose other replicas are not ready. */
  readonly lastReplicas: Set<string> = new Set()
  /** Whether the API answers. */
  answers = true
  /** What was changed, in order. */
  readonly log: string[] = []
  #uids = 0

  /** Kubelets report: each machine with a ready k3s registers under its name, and the others fall silent. */
  report(cluster: VirtualCluster): void {
    const heard = new Set<string>()
    for (const { index, id, node } of cluster.hosts) {
      const view = node === undefined ? undefined : cluster.view(index)
      const own = view?.chain.newest && assignmentOf(view.chain.newest.plan.body, id)
      if (own === undefined || view?.k3sObservation?.ready !== true) continue
      heard.add(own.name)
      this.set(own.name, {
        addresses: [own.address4],
        kubelet: 'ready',
        ...(view.k3sObservation.runsAgent ? {} : { hasServerMarks: true }),
      })
    }
    for (const name of this.nodes.keys()) if (!heard.has(name)) this.set(name, { kubelet: 'silent' })
  }

  set(name: string, change: Partial<KubeNode>): void {
    const fresh: KubeNode = {
      name,
      uid: `${this.#uids++}`,
      kubelet: 'ready',
      addresses: [],
      takesPods: true,
      drainedFor: '',
      hasServerMarks: false,
    }
    this.nodes.set(name, { ...(this.nodes.get(name) ?? fresh), ...change })
  }

  /** Adds a pod that a controller replaces. */
  place(name: string, on: string, more: Partial<VirtualPod> = {}): void {
    this.pods_.push({ namespace: 'default', name, on, isEnding: false, isReplaced: true, kept: '', ...more })
  }

  /** Names of the pods on a node. */
  on(node: string): readonly string[] {
    return this.pods_.filter(({ on }) => on === node).map(({ name }) => name)
  }

  async all(): Promise<readonly KubeNode[] | undefined> {
    return this.answers ? [...this.nodes.values()] : undefined
  }

  async find(name: string): Promise<KubeNode | 'absent' | undefined> {
    return this.answers ? (this.nodes.get(name) ?? 'absent') : undefined
  }

  async pods(node: string): Promise<readonly KubePod[] | undefined> {
    return this.answers ? this.pods_.filter(({ on }) => on === node) : undefined
  }

  async isLastReplica({ name }: KubePod): Promise<boolean> {
    return this.lastReplicas.has(name)
  }

  async setLost(node: string, isLost: boolean): Promise<boolean> {
    const { isLost: _, ...rest } = this.nodes.get(node)!
    if (this.answers) this.nodes.set(node, rest)
    return this.#change(`${isLost ? 'lose' : 'regain'} ${node}`, node, isLost ? { isLost } : {})
  }

  cordon(node: string, reason: DrainReason): Promise<boolean> {
    return this.#change(`cordon ${node}: ${reason}`, node, { takesPods: false, drainedFor: reason })
  }

  release(node: string): Promise<boolean> {
    return this.#change(`release ${node}`, node, { takesPods: true, drainedFor: '' })
  }

  removeServerMarks(node: string): Promise<boolean> {
    return this.#change(`remove marks ${node}`, node, { hasServerMarks: false })
  }

  async setWitnessTaint(node: string, isTainted: boolean): Promise<boolean> {
    const { hasWitnessTaint: _, ...rest } = this.nodes.get(node)!
    if (this.answers) this.nodes.set(node, rest)
    return this.#change(
      `${isTainted ? 'taint' : 'untaint'} ${node}`,
      node,
      isTainted ? { hasWitnessTaint: true } : {},
    )
  }

  async delete({ name, uid }: KubeNode): Promise<boolean> {
    if (!this.answers || this.nodes.get(name)?.uid !== uid) return false
    this.log.push(`delete ${name}`)
    return this.nodes.delete(name)
  }

  async evict({ name }: Pick<KubePod, 'name'>): Promise<string | undefined> {
    const pod = this.pods_.find((one) => one.name === name)
    if (!this.answers) return undefined
    if (pod === undefined || pod.kept !== '') return pod?.kept ?? ''
    const heir = [...this.nodes.values()].find((node) => node.takesPods && node.kubelet === 'ready')
    this.pods_ = this.pods_.filter((one) => one !== pod)
    if (heir !== undefined && pod.isReplaced) this.pods_.push({ ...pod, on: heir.name })
    return ''
  }

  async #change(what: string, node: string, change: Partial<KubeNode>): Promise<boolean> {
    if (!this.answers) return false
    this.log.push(what)
    this.set(node, change)
    return true
  }
}
