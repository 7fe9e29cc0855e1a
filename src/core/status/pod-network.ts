import { podCapacity, podNetworkFor } from '../k3s/pod-capacity.ts'
import { type ConditionDraft, draft } from './condition-log.ts'
import { counted } from './phrases.ts'
import type { StatusInput } from './types.ts'

/** The pod network is nearly full when less than this share of it is free. A very small one was chosen to fit. */
const nearlyFullShare = 1 / 16

/** Warns before the pod network runs out: it cannot be changed after bootstrap. */
export function podNetworkFree({ plan, spec, bootstrap, view, k3s }: StatusInput): readonly ConditionDraft[] {
  const capacity = spec && podCapacity(spec.k3s)
  if (spec === undefined || capacity === undefined || k3s?.off === 'K3sOff') return []
  const nodes =
    plan?.plan.body.assignments.length ??
    Math.max(view.members.length, 'expect' in bootstrap ? bootstrap.expect : 0)
  if (nodes <= capacity - Math.floor(capacity * nearlyFullShare)) return []
  const room = `The pod network ${spec.k3s.clusterCidr} has room for ${counted(capacity, 'node')}, and the cluster ${plan === undefined ? 'will have' : 'has'} ${nodes}`
  const hint =
    plan === undefined
      ? `Set \`muster.k3s.cluster_cidr: ${podNetworkFor(nodes)}\` on all nodes now: it cannot be changed after bootstrap.`
      : 'It cannot be changed. Free the share of a node that is gone with `muster node remove`, or bootstrap another cluster with a larger `muster.k3s.cluster_cidr`.'
  return [
    nodes > capacity
      ? draft('PodNetworkFree', 'false', 'Exhausted', `${room}: ${nodes - capacity} cannot run pods.`, hint)
      : draft('PodNetworkFree', 'false', 'NearlyFull', `${room}.`, hint),
  ]
}
