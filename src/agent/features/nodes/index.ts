import type { Logger } from '../../../components/index.ts'
import type { Kubernetes } from '../../../components/kubernetes.ts'
import type { NodeView } from '../../../core/node.ts'
import type { KubeNodes } from '../../../core/ports.ts'
import { errorText } from '../../../errors/index.ts'
import type { Agent } from '../../agent.ts'
import { AddonSpreader } from '../pods/addons.ts'
import { PodHealth, readyNodeOf } from '../pods/health.ts'
import { NodeReconciler } from './reconciler.ts'
import type { Demotions } from './demotion.ts'
import type { Drain } from './drain.ts'
import { OwnNode } from './own-node.ts'

const tickIntervalMs = 2_000
const externalIpIntervalMs = 15_000

/** What `NodeController` needs. */
export interface NodeControllerInit {
  readonly nodes: KubeNodes
  readonly pods: Kubernetes
  /** `muster.k3s.pod_checks` */
  readonly checksPods: boolean
  readonly agent: Agent
  readonly demotions: Demotions
  readonly logger: Logger
  /** Milliseconds of a monotonic clock. */
  readonly now: () => number
}

/** Runs everything that this agent does with Kubernetes Node objects and pods. Nothing in the plan depends on it. */
export class NodeController {
  readonly own: OwnNode
  readonly podHealth: PodHealth
  readonly #spreader: AddonSpreader
  readonly #init: NodeControllerInit
  readonly #reconciler: NodeReconciler
  readonly #timers = new Set<NodeJS.Timeout>()
  #publishAt = 0
  #isStopped = false

  constructor(init: NodeControllerInit) {
    const { nodes, pods, checksPods, agent, logger, now } = init
    const view = (): NodeView => agent.view()
    this.#init = init
    this.own = new OwnNode({ nodes, agent, logger, now })
    this.#reconciler = new NodeReconciler({ nodes, view, logger, now })
    this.podHealth = new PodHealth({ probe: pods.probe, isEnabled: checksPods, view, now })
    const isActing = (): boolean => this.#reconciler.isServing
    this.#spreader = new AddonSpreader({ addons: pods.addons, nodes, isActing, logger, now })
  }

  /** The drains that this node is currently running. */
  get drains(): readonly Drain[] {
    return [this.own.drain, this.#init.demotions.drain].filter((drain) => drain !== undefined)
  }

  start(): void {
    void this.#repeat(() => this.own.tick())
    void this.#repeat(() => this.#reconciler.tick())
    void this.#repeat(() => this.podHealth.tick())
    void this.#repeat(() => this.#spreader.tick())
    void this.#repeat(() => this.#publishExternalIp())
  }

  stop(): void {
    this.#isStopped = true
    for (const timer of this.#timers) clearTimeout(timer)
  }

  async #publishExternalIp(): Promise<void> {
    const { agent, pods, now } = this.#init
    const node = now() < this.#publishAt ? undefined : readyNodeOf(agent.view())
    if (node === undefined) return
    this.#publishAt = now() + externalIpIntervalMs
    await pods.externalIp.publish(node.name, node.spec)
  }

  async #repeat(tick: () => Promise<void>): Promise<void> {
    await tick().catch((error: unknown) =>
      this.#init.logger.debug({ reason: 'NodesUnseen' }, errorText(error)),
    )
    if (this.#isStopped) return
    const timer = setTimeout(() => {
      this.#timers.delete(timer)
      void this.#repeat(tick)
    }, tickIntervalMs)
    this.#timers.add(timer)
  }
}
