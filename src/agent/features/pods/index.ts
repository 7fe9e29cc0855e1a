import type { NextPass } from '../../runtime/controller.ts'
import type { Context, Feature } from '../../runtime/feature.ts'
import { kubernetesPace, type NodesFeature } from '../nodes/index.ts'
import { AddonSpreader } from './addons.ts'
import { PodHealth, readyNodeOf } from './health.ts'

/** Checks that pods work on this node, keeps DNS and ingress on two nodes, and publishes this node's external IP. */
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
    return kubernetes.externalIp.publish(node.name, node.spec)
  }
  return {
    health,
    controllers: [
      { name: 'pod-checks', ...kubernetesPace, reconcile: () => health.tick() },
      { name: 'addons', ...kubernetesPace, reconcile: () => spreader.tick() },
      { name: 'external-ip', ...kubernetesPace, everyMs: 15_000, reconcile: publish },
    ],
    conditions: (current) => health.conditions(current),
  }
}
