import type { Logger } from '../../components/index.ts'
import { parseAddress } from '../../core/addresses/ip.ts'
import { contains, parsePrefix } from '../../core/addresses/prefix.ts'
import type { K3sObservation } from '../../core/k3s/types.ts'
import { majorityOf } from '../../core/model/majority.ts'
import type { MembershipView } from '../../core/model/member.ts'
import { membersById } from '../../core/model/member.ts'
import type { ClusterPlan } from '../../core/model/plan.ts'
import { assignmentOf } from '../../core/model/plan.ts'
import type { NodeView } from '../../core/node.ts'
import { isNewestKnown } from '../../core/planner/newest.ts'
import type { KubeNode, KubeNodes } from '../../core/ports.ts'

/** Pause between two looks. A look at a large cluster takes longer, and so does the pause after it. */
const lookIntervalMs = 15_000
const restFactor = 50

/** What is out of date about a Node object. */
export type NodeFault =
  /** Its machine has left, was removed, or was installed again and has another address. */
  | 'gone'
  /** Its machine was a server, and is a worker now. */
  | 'server-marks'
  /** It was drained because it lost its role, and runs again. */
  | 'drained'

/** What a server knows when it looks at the Node objects. */
export interface CareInput {
  readonly plan: ClusterPlan
  readonly view: MembershipView
  readonly etcd: K3sObservation['members']
}

/**
 * Whether this server may judge Node objects by its plan: an older plan could lack a machine that has just joined. It
 * must hear a majority of the voters, and nobody with a newer plan.
 */
export function isUpToDate(plan: ClusterPlan, view: MembershipView): boolean {
  const { header } = plan
  const members = membersById(view)
  const heard = header.voters.filter(
    (voter) => voter === view.self || members.get(voter)?.liveness === 'alive',
  )
  const isNewest = isNewestKnown(plan, view)
  return header.phase === 'active' && isNewest && heard.length >= majorityOf(header.voters.length)
}

/** What is out of date about a Node object of muster. Others are left alone: their addresses are not of the overlay. */
export function faultsOf(node: KubeNode, { plan, view, etcd }: CareInput): readonly NodeFault[] {
  const { body, header } = plan
  const overlay = parsePrefix(body.spec.addresses.ipv4)
  const isOurs = node.addresses.some((text) => {
    const address = parseAddress(text)
    return overlay !== undefined && address !== undefined && contains(overlay, address)
  })
  if (!isOurs) return []
  const owner = body.assignments.find(
    ({ name, address4 }) => name === node.name && node.addresses.includes(address4),
  )
  // k3s removes the etcd member of a server whose Node is deleted.
  const isInEtcd = etcd === undefined || etcd.some(({ address }) => node.addresses.includes(address))
  if (owner === undefined) return node.kubelet === 'silent' && !isInEtcd ? ['gone'] : []
  const member = membersById(view).get(owner.nodeId)
  const isReady = member?.record.phase === 'k3s-ready' || member?.record.phase === 'k3s-outdated'
  const runsItsRole =
    isReady &&
    member.liveness === 'alive' &&
    member.record.plan.generation === header.generation &&
    header.openChange?.node !== owner.nodeId
  if (!runsItsRole || node.kubelet !== 'ready') return []
  return [
    ...(owner.role === 'worker' && node.hasServerMarks && !isInEtcd ? (['server-marks'] as const) : []),
    ...(node.drainedFor === 'demotion' ? (['drained'] as const) : []),
  ]
}

/** What `NodeReconciler` needs. */
export interface NodeCareInit {
  readonly nodes: KubeNodes
  readonly view: () => NodeView
  readonly logger: Logger
  /** Milliseconds of a monotonic clock. */
  readonly now: () => number
}

/** Keeps the Node objects of Kubernetes like the plan. Every server does this; what one has done, the next finds done. */
export class NodeReconciler {
  readonly #init: NodeCareInit
  #lookAt = 0

  constructor(init: NodeCareInit) {
    this.#init = init
  }

  /** Does what is due. Call it every few seconds, and not again before it resolves. */
  async tick(): Promise<void> {
    const { now, nodes } = this.#init
    const startedAt = now()
    if (startedAt < this.#lookAt || this.#input() === undefined) return
    for (const node of (await nodes.all()) ?? []) {
      // Each time anew: a plan may have come since.
      const input = this.#input()
      for (const fault of input === undefined ? [] : faultsOf(node, input)) await this.#mend(node, fault)
    }
    this.#lookAt = now() + Math.max(lookIntervalMs, restFactor * (now() - startedAt))
  }

  /** Undefined if this machine is no server that may judge. */
  #input(): CareInput | undefined {
    const { self, chain, membership, k3sObservation } = this.#init.view()
    const plan = chain.newest?.plan
    const isServing = k3sObservation?.ready === true && !k3sObservation.runsAgent
    if (plan === undefined || !isServing || assignmentOf(plan.body, self)?.role !== 'control-plane')
      return undefined
    return isUpToDate(plan, membership) ? { plan, view: membership, etcd: k3sObservation.members } : undefined
  }

  async #mend(node: KubeNode, fault: NodeFault): Promise<void> {
    const { nodes, logger } = this.#init
    const { name } = node
    if (fault === 'gone' && (await nodes.delete(node)))
      logger.info({ reason: 'NodeDeleted' }, `deleted the Node ${name} of a machine that is gone`)
    if (fault === 'server-marks' && (await nodes.removeServerMarks(name)))
      logger.info({ reason: 'NodeRole' }, `${name} is a worker: removed its labels of a server`)
    if (fault === 'drained' && (await nodes.release(name)))
      logger.info({ reason: 'TakesPods' }, `${name} takes pods again`)
  }
}
