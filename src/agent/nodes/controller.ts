import type { Logger } from '../../components/index.ts'
import type { KubeNodes } from '../../core/ports.ts'
import { errorText } from '../../errors/index.ts'
import type { Agent } from '../agent.ts'
import { NodeReconciler } from './reconciler.ts'
import type { Demotions } from './demotion.ts'
import type { Drain } from './drain.ts'
import { OwnNode } from './own-node.ts'

const tickIntervalMs = 2_000

/** What `NodeController` needs. */
export interface NodeControllerInit {
  readonly nodes: KubeNodes
  readonly agent: Agent
  readonly demotions: Demotions
  readonly logger: Logger
  /** Milliseconds of a monotonic clock. */
  readonly now: () => number
}

/** Runs everything that this agent does with Kubernetes Node objects. Nothing in the plan depends on it. */
export class NodeController {
  readonly own: OwnNode
  readonly #init: NodeControllerInit
  readonly #reconciler: NodeReconciler
  readonly #timers = new Set<NodeJS.Timeout>()
  #isStopped = false

  constructor(init: NodeControllerInit) {
    const { nodes, agent, logger, now } = init
    this.#init = init
    this.own = new OwnNode({ nodes, agent, logger, now })
    this.#reconciler = new NodeReconciler({ nodes, view: () => agent.view(), logger, now })
  }

  /** The drains that this node is currently running. */
  get drains(): readonly Drain[] {
    return [this.own.drain, this.#init.demotions.drain].filter((drain) => drain !== undefined)
  }

  start(): void {
    void this.#repeat(() => this.own.tick())
    void this.#repeat(() => this.#reconciler.tick())
  }

  stop(): void {
    this.#isStopped = true
    for (const timer of this.#timers) clearTimeout(timer)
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
