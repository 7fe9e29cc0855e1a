import type { NodeStatus } from '../../../core/status/types.ts'
import type { Agent } from '../../agent.ts'
import type { Observing } from '../events/index.ts'

const intervalMs = 1_000

/** The work for a status grows with the site, so there is one interval for every so many nodes. */
const nodesPerInterval = 25

/**
 * Builds the status even without a request, until the returned function is called. That records when a condition changes,
 * and tells the other nodes which peers this one cannot reach.
 */
export function startStatusTimer(
  agent: Pick<Agent, 'view' | 'showUnreached'>,
  status: () => NodeStatus,
  recording: Pick<Observing, 'onStatus'>,
): () => void {
  let intervalsLeft = 0
  const timer = setInterval(() => {
    if (--intervalsLeft > 0) return
    intervalsLeft = agent.view().membership.members.length / nodesPerInterval
    recording.onStatus(status())
    agent.showUnreached()
  }, intervalMs)
  return () => clearInterval(timer)
}
