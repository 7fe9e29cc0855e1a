import type { Logger } from '../../../components/index.ts'
import type { Addon, AddonPod, ReadAddons } from '../../../core/model/pod-ports.ts'
import type { KubeNodes } from '../../../core/ports.ts'
import { backoffMs } from '../../../system/backoff.ts'
import type { Uses } from '../../runtime/feature.ts'

/** Delay between two passes. A pass over a large cluster takes longer, and so does the delay after it. */
const intervalMs = { min: 10_000, max: 60_000 }
const backoffFactor = 50

/** The scheduler may put an evicted pod back where it was, for a reason that is not known here. */
const evictionBackoff = { firstMs: 30_000, maxMs: 3_600_000 }

export interface AddonSpreaderInit extends Uses<'now'> {
  readonly addons: ReadAddons
  readonly nodes: Pick<KubeNodes, 'evict'>
  /** Whether this node is a ready server. */
  readonly isActing: () => boolean
  readonly logger: Pick<Logger, 'info'>
}

/**
 * Keeps CoreDNS and Traefik on two nodes: k3s runs one replica of each, and Kubernetes never rebalances pods. Every server
 * runs this, and those that act at the same time choose the same pod.
 */
export class AddonSpreader {
  readonly #init: AddonSpreaderInit
  /** The last eviction of each component that has not helped yet, and the nodes that could take the pod then. */
  readonly #evictions = new Map<string, { nodes: string; count: number; retryAt: number }>()
  #reconcileAt = 0

  constructor(init: AddonSpreaderInit) {
    this.#init = init
  }

  /** Does what is due. Call it every few seconds, and not again before it resolves. */
  async tick(): Promise<void> {
    const { addons, isActing, logger, now } = this.#init
    const startedAt = now()
    if (startedAt < this.#reconcileAt || !isActing()) return
    const found = await addons()
    this.#reconcileAt =
      now() + Math.max(intervalMs.min, Math.min(backoffFactor * (now() - startedAt), intervalMs.max))
    for (const addon of found.filter(({ nodes }) => nodes.length > 1)) {
      if (addon.replicas > 1) await this.#spread(addon)
      else if (addon.replicas === 1 && (await addon.scale(2)))
        logger.info({ reason: 'AddonScaled' }, `scaled ${addon.name} to two replicas`)
    }
  }

  async #spread(addon: Addon): Promise<void> {
    const { nodes, logger, now } = this.#init
    const candidates = addon.nodes.join()
    if (isSpread(addon) || this.#evictions.get(addon.name)?.nodes !== candidates)
      this.#evictions.delete(addon.name)
    const last = this.#evictions.get(addon.name)
    const pod = misplacedPod(addon)
    if (pod === undefined || (last !== undefined && now() < last.retryAt)) return
    if ((await nodes.evict(pod)) !== '') return
    const count = last?.count ?? 0
    const retryAt = now() + backoffMs(evictionBackoff, count)
    this.#evictions.set(addon.name, { nodes: candidates, count: count + 1, retryAt })
    logger.info({ reason: 'AddonMoved' }, `evicted ${pod.name} from ${pod.node}, to run it on another node`)
  }
}

function isSpread({ pods }: Addon): boolean {
  return new Set(pods.filter(({ state }) => state === 'ready').map(({ node }) => node)).size > 1
}

/**
 * A pod that would be of more use on a node that has none, and never the last ready one. During an offline upgrade of
 * k3s, only the nodes that have rebooted have the images that the first of them asks for.
 */
function misplacedPod(addon: Addon): AddonPod | undefined {
  const { pods, nodes } = addon
  const isSettled = pods.every(({ state }) => state !== 'starting')
  const hasFreeNode = nodes.some((name) => pods.every(({ node }) => node !== name))
  if (!isSettled || !hasFreeNode || isSpread(addon)) return undefined
  const crowded = pods.filter((pod) => pods.some((other) => other !== pod && other.node === pod.node))
  const stuck = [...crowded, ...pods].find(({ state }) => state === 'no-image')
  // A node that is being drained loses its pods anyway.
  return stuck ?? crowded.find(({ node }) => nodes.includes(node))
}
