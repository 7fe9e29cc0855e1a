import type { Logger } from '../../../components/index.ts'
import type { OpenPublished } from '../../../components/registry.ts'
import { rolloutOf } from '../../../core/model/rollout.ts'
import type { NodeGlance } from '../../../core/node.ts'
import { pollersOf } from '../../../core/planner/channel.ts'
import type { Agent } from '../../agent.ts'
import { presentRollout } from '../../api/present-rollout.ts'
import { ChannelPoller } from './channel-poller.ts'
import { realTime } from '../../../system/time.ts'

export interface FollowChannelInit {
  readonly agent: Pick<Agent, 'view' | 'reportChannel'>
  readonly glance: () => NodeGlance
  readonly open: OpenPublished
  readonly logger: Logger
}

/** Connects a `ChannelPoller` to the agent. */
export function channelPollerOf({ agent, glance, open, logger }: FollowChannelInit): ChannelPoller {
  return new ChannelPoller({
    situation() {
      const body = glance().chain.newest?.plan.body
      if (body?.rollout?.channel === undefined) return undefined
      const { membership, self } = agent.view()
      const isPoller = pollersOf(body, membership).some(({ nodeId }) => nodeId === self)
      return { rollout: rolloutOf(body), isPoller }
    },
    progress: () => presentRollout(agent.view(), 'none', Date.now() / 1_000),
    report: (report) => agent.reportChannel(report),
    open,
    logger,
    time: realTime,
  })
}
