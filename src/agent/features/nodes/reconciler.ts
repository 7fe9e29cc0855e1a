import { parseAddress } from '../../../core/addresses/ip.ts'
import { contains, parsePrefix } from '../../../core/addresses/prefix.ts'
import type { K3sObservation } from '../../../core/k3s/types.ts'
import { accessOf } from '../../../core/model/access.ts'
import { majorityOf } from '../../../core/model/majority.ts'
import type { MembershipView } from '../../../core/model/member.ts'
import { isWitness, membersById } from '../../../core/model/member.ts'
import type { ClusterPlan } from '../../../core/model/plan.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import { isNewestKnown } from '../../../core/planner/newest.ts'
import type { KubeNode, KubeNodes } from '../../../core/ports.ts'
import type { Uses } from '../../runtime/feature.ts'

/**
 * Delay between two passes. It grows with the cluster, and not with the time that a pass took: the API is slowest after
 * a restore, just when the nodes that rejoin wait for their taints to go.
 */
const intervalMs = { min: 15_000, perNode: 50 }

/** What is out of date about a Node object. */
export type NodeFault =
  /** Its node has left, was removed or banned, or was reinstalled and has a new address. */
  | 'gone'
  /** Its node was demoted from server to worker. */
  | 'server-marks'
  /** It was drained for a demotion and is running again. */
  | 'drained'
  /** Its node has become a witness, or is no longer one. k3s applies taints only when a node first registers. */
  | 'taint'
  /** Its node was declared lost, and has rejoined. */
  | 'lost'

/** What a server knows when it reconciles the Node objects. */
export interface ReconcileInput {
  readonly plan: ClusterPlan
  readonly view: MembershipView
  readonly etcd: K3sObservation['members']
}

/**
 * Whether this server's plan is recent enough to reconcile Node objects: a stale plan could lack a node that has just
 * joined. The server must reach a majority of the voters, and no node may have a newer plan.
 */
export function isUpToDate(plan: ClusterPlan, view: MembershipView): boolean {
  const { header } = plan
  const members = membersById(view)
  const reachable = header.voters.filter(
    (voter) => voter === view.self || members.get(voter)?.liveness === 'alive',
  )
  return isNewestKnown(plan, view) && reachable.length >= majorityOf(header.voters.length)
}

/** What is out of date about a Node object of muster. Others are left alone: their addresses are not of the overlay. */
export function faultsOf(node: KubeNode, { plan, view, etcd }: ReconcileInput): readonly NodeFault[] {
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
  // Without a spare, a banned server stays in the plan.
  if (owner === undefined || accessOf(body).banned.includes(owner.nodeId))
    return node.kubelet === 'silent' && !isInEtcd ? ['gone'] : []
  const member = membersById(view).get(owner.nodeId)
  const isReady = member?.record.phase === 'k3s-ready' || member?.record.phase === 'k3s-outdated'
  const runsItsRole =
    isReady &&
    member.liveness === 'alive' &&
    member.record.plan.generation === header.generation &&
    header.openChange?.node !== owner.nodeId
  // A CNI of the user cannot make the Node ready while it has this taint.
  const lost = runsItsRole && node.isLost === true ? (['lost'] as const) : []
  if (!runsItsRole || node.kubelet !== 'ready') return lost
  return [
    ...lost,
    ...(owner.role === 'worker' && node.hasServerMarks && !isInEtcd ? (['server-marks'] as const) : []),
    ...(node.drainedFor === 'demotion' ? (['drained'] as const) : []),
    ...(isWitness(member.record) === (node.hasWitnessTaint === true) ? [] : (['taint'] as const)),
  ]
}

export interface NodeReconcilerInit extends Uses<'logger' | 'now' | 'view'> {
  readonly nodes: KubeNodes
}

/** Keeps the Kubernetes Node objects in line with the plan. Every server with an API runs it; all changes are idempotent. */
export class NodeReconciler {
  readonly #init: NodeReconcilerInit
  #reconcileAt = 0

  constructor(init: NodeReconcilerInit) {
    this.#init = init
  }

  /** Whether this node is a ready server with a current plan. */
  get isServing(): boolean {
    return this.#input() !== undefined
  }

  /** Does what is due. Call it every few seconds, and not again before it resolves. */
  async tick(): Promise<void> {
    const { now, nodes } = this.#init
    if (now() < this.#reconcileAt) return
    const size = this.#input()?.plan.body.assignments.length
    if (size === undefined) return
    for (const node of (await nodes.all()) ?? []) {
      // Read again for each node, since a newer plan may have arrived.
      const input = this.#input()
      for (const fault of input === undefined ? [] : faultsOf(node, input)) await this.#repair(node, fault)
    }
    this.#reconcileAt = now() + Math.max(intervalMs.min, size * intervalMs.perNode)
  }

  /** Undefined unless this node is a ready server with a current plan. */
  #input(): ReconcileInput | undefined {
    const { self, chain, membership, k3sObservation, own } = this.#init.view()
    const plan = chain.newest?.plan
    const isServing = k3sObservation?.ready === true && !k3sObservation.runsAgent && !isWitness(own)
    if (
      plan?.header.phase !== 'active' ||
      !isServing ||
      assignmentOf(plan.body, self)?.role !== 'control-plane'
    )
      return undefined
    return isUpToDate(plan, membership) ? { plan, view: membership, etcd: k3sObservation.members } : undefined
  }

  async #repair(node: KubeNode, fault: NodeFault): Promise<void> {
    const { nodes, logger } = this.#init
    const { name } = node
    if (fault === 'gone' && (await nodes.delete(node)))
      logger.info({ reason: 'NodeDeleted' }, `deleted Node ${name}, which is no longer in the cluster`)
    if (fault === 'server-marks' && (await nodes.removeServerMarks(name)))
      logger.info({ reason: 'NodeRole' }, `removed the server labels from ${name}, which is now a worker`)
    if (fault === 'drained' && (await nodes.release(name)))
      logger.info({ reason: 'TakesPods' }, `uncordoned ${name}`)
    if (fault === 'lost' && (await nodes.setLost(name, false)))
      logger.info({ reason: 'TakesPods' }, `removed the out-of-service taint of ${name}, which has rejoined`)
    const isTainted = node.hasWitnessTaint !== true
    if (fault === 'taint' && (await nodes.setWitnessTaint(name, isTainted)))
      logger.info({ reason: 'NodeRole' }, `${isTainted ? 'added' : 'removed'} the witness taint of ${name}`)
  }
}
