import type { RolloutResource } from '../../../api/resources.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { backoffMs } from '../../../system/backoff.ts'
import { presentRollout } from '../../api/present-rollout.ts'
import type { Context } from '../../runtime/feature.ts'
import type { EventsFeature } from '../events/index.ts'
import type { ReleaseController } from '../rollouts/release-controller.ts'
import { ConfigRequests } from './config-requests.ts'
import { statusOf } from './status.ts'
import type { RolloutWatch } from './watch.ts'

export interface Neighbours {
  readonly watch: RolloutWatch
  readonly events: Pick<EventsFeature, 'scrub' | 'record'>
  readonly system: Pick<ReleaseController, 'receive'>
  readonly isServing: () => boolean
}

/** How often the definition and the roles are checked while the object exists. */
const checkMs = 600_000

/** Keeps the Rollout object in existence and its status true. It writes only what differs. */
export class Publisher {
  readonly #context: Context
  readonly #neighbours: Neighbours
  readonly #requests: ConfigRequests
  #install = { at: 0, failures: 0 }

  constructor(context: Context, neighbours: Neighbours) {
    this.#context = context
    this.#neighbours = neighbours
    this.#requests = new ConfigRequests({ ...context, ...neighbours, progress: () => this.#progress() })
  }

  async publish(): Promise<void> {
    const { kubernetes, time } = this.#context
    const { watch, events } = this.#neighbours
    const config = await this.#requests.check()
    const object = await watch.readObject({ mayLag: true })
    if (object === undefined) return
    if (object !== null && config !== undefined) {
      const now = new Date(time.wallMs()).toISOString().replace(/\.\d+/, '')
      const view = this.#context.view()
      const status = statusOf({
        object,
        asked: watch.asked,
        rollout: this.#progress(),
        config,
        now,
        silentMs: (nodeId) => view.now - (view.lastHeard(nodeId) ?? view.startedAt),
        scrub: events.scrub,
      })
      if (!sameData(status, object.status)) await kubernetes.rollouts.writeStatus(object, status)
    }
    const { at, failures } = this.#install
    if (time.now() < at && (object !== null || failures > 0)) return
    this.#install = {
      at: time.now() + backoffMs({ firstMs: 2_000, maxMs: checkMs }, failures),
      failures: failures + 1,
    }
    if (await kubernetes.rollouts.install()) this.#install = { at: time.now() + checkMs, failures: 0 }
  }

  #progress(): RolloutResource {
    const { view, token, time } = this.#context
    return presentRollout(view(), token.operatorKey, time.wallMs() / 1_000)
  }
}
