import { isWitness } from '../../../core/model/member.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import type { UpstreamFinding } from '../../../core/model/pod-ports.ts'
import { isMachine } from '../../own-config.ts'
import { holdersOfAddresses, isOfOthers, reachableFirst } from '../../node-addresses.ts'
import type { NextPass } from '../../runtime/controller.ts'
import type { Context, Feature } from '../../runtime/feature.ts'
import { kubernetesPace, type NodesFeature } from '../nodes/index.ts'
import { AddonSpreader } from './addons.ts'
import { PodHealth, readyNodeOf } from './health.ts'
import { upstreamDnsUsable } from './upstream-dns.ts'

/**
 * Checks that pods work on this node, keeps DNS and ingress on two nodes, publishes its external IP and name servers, and
 * keeps pods from writing into its memory.
 */
export function podsFeature(
  context: Context,
  { reconciler }: NodesFeature,
): Feature & { readonly health: PodHealth } {
  const { kubernetes, config, view } = context
  const health = new PodHealth({ ...context, ...kubernetes, isEnabled: config.k3s.checksPods !== false })
  const spreader = new AddonSpreader({ ...context, ...kubernetes, isActing: () => reconciler.isServing })
  const publish = async (): Promise<NextPass> => {
    const node = readyNodeOf(view())
    if (node === undefined) return { afterMs: kubernetesPace.everyMs }
    const holders = holdersOfAddresses(view())
    return kubernetes.externalIp.publish(node.name, node.spec, (addresses) =>
      reachableFirst(addresses, (address) => isOfOthers(holders, address, context.self)),
    )
  }
  let upstream: UpstreamFinding | undefined
  const syncDns = async (): Promise<NextPass> => {
    const node = readyNodeOf(view())
    upstream = node && (await kubernetes.syncUpstreamDns(node))
    return node === undefined ? { afterMs: kubernetesPace.everyMs } : undefined
  }
  const tidy = async (): Promise<void> => {
    if (reconciler.isServing) await kubernetes.deleteShutdownPods()
  }
  // It does not wait for k3s to be ready, because a new cluster gets its first pods as soon as its API responds.
  const guardHostPaths = async (): Promise<NextPass> => {
    const { chain, self, own, k3sObservation } = view()
    const assignment = chain.newest && assignmentOf(chain.newest.plan.body, self)
    const isStarted = k3sObservation?.unit === 'starting' || k3sObservation?.unit === 'running'
    const isServer = assignment?.role === 'control-plane' && !isWitness(own)
    const isDone = assignment && isStarted && (await kubernetes.guardHostPaths(assignment.name, isServer))
    return isDone ? undefined : { afterMs: kubernetesPace.everyMs }
  }
  const hostPaths = {
    name: 'host-paths',
    everyMs: 15_000,
    failure: { reason: 'HostPaths', what: 'cannot guard the host paths' },
    reconcile: guardHostPaths,
  }
  return {
    health,
    controllers: [
      { name: 'pod-checks', ...kubernetesPace, reconcile: () => health.tick() },
      { name: 'addons', ...kubernetesPace, reconcile: () => spreader.tick() },
      { name: 'shutdown-pods', ...kubernetesPace, everyMs: 120_000, reconcile: tidy },
      { name: 'external-ip', ...kubernetesPace, everyMs: 15_000, reconcile: publish },
      { name: 'upstream-dns', ...kubernetesPace, everyMs: 15_000, reconcile: syncDns },
      ...(isMachine(context.root) ? [hostPaths] : []),
    ],
    conditions: (current) => [...health.conditions(current), upstreamDnsUsable(upstream)],
  }
}
