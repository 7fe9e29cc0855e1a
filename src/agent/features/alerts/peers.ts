import type { NodeId } from '../../../core/model/ids.ts'
import { majorityOf } from '../../../core/model/majority.ts'
import { membersById } from '../../../core/model/member.ts'
import type { NodeRole } from '../../../core/model/plan.ts'
import type { NodeGlance } from '../../../core/node/node-view.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { SiteObserver } from '../site/observer.ts'
import { type AlertState, alertStateCodec } from './wire.ts'

/** A node that stops answering keeps its duties for this long, unless it is known to be down. */
export const trustMs = 30_000

export interface Peer {
  readonly nodeId: NodeId
  readonly state: AlertState
  /** Add this to one of its times to get ours. */
  readonly offsetMs: number
}

/** The nodes that look after alerts, in their order of precedence. The workers are for the day when all servers are down. */
export function alertingNodes(glance: NodeGlance): readonly NodeId[] {
  return [...liveNodes(glance, 'control-plane').slice(0, 3), ...liveNodes(glance, 'worker').slice(0, 2)]
}

/** In the order of the plan. */
export function liveNodes({ chain, membership }: NodeGlance, wanted: NodeRole): readonly NodeId[] {
  const members = membersById(membership)
  const body = chain.newest?.plan.body
  return (body?.assignments ?? [])
    .flatMap(({ nodeId, role }) => (role === wanted ? nodeId : []))
    .filter((nodeId) => members.get(nodeId)?.liveness === 'alive' && !body?.access?.banned.includes(nodeId))
}

export function reachesMajority({ chain, membership }: NodeGlance): boolean {
  const [voters, members] = [chain.newest?.plan.header.voters ?? [], membersById(membership)]
  return voters.filter((id) => members.get(id)?.liveness === 'alive').length >= majorityOf(voters.length)
}

interface PeersInit extends Uses<'self' | 'glance' | 'time'> {
  readonly observer: Pick<SiteObserver, 'ask'>
}

/** What the alerting nodes have last said. */
export class Peers {
  readonly #init: PeersInit
  readonly #own: () => AlertState
  readonly #heard = new Map<NodeId, Peer>()

  constructor(init: PeersInit, own: () => AlertState) {
    this.#init = init
    this.#own = own
  }

  /** With this node, if it is one of them. */
  get all(): readonly Peer[] {
    const { glance, self } = this.#init
    return alertingNodes(glance()).flatMap((nodeId) =>
      nodeId === self ? { nodeId, state: this.#own(), offsetMs: 0 } : (this.#heard.get(nodeId) ?? []),
    )
  }

  get active(): readonly Peer[] {
    return this.all.filter(({ state }) => state.activeSinceMs !== null)
  }

  /** The one that has run longest, because a node that keeps restarting would never see a problem last. */
  get watcher(): NodeId | undefined {
    const lacksMajority = ({ state }: Peer): number => Number(state.majoritySinceMs === null)
    return this.active.toSorted(
      (a, b) => lacksMajority(a) - lacksMajority(b) || a.state.activeSinceMs! - b.state.activeSinceMs!,
    )[0]?.nodeId
  }

  async refresh(onState: (state: AlertState) => void): Promise<void> {
    const { glance, self, observer, time } = this.#init
    const ask = async (nodeId: NodeId): Promise<void> => {
      const state = nodeId === self ? 'self' : await observer.ask(nodeId, 'alerts', alertStateCodec)
      if (typeof state === 'string') return
      this.#heard.set(nodeId, { nodeId, state, offsetMs: time.now() - state.now })
      onState(state)
    }
    await Promise.all(alertingNodes(glance()).map(ask))
    for (const [nodeId, { state, offsetMs }] of this.#heard)
      if (time.now() - (state.now + offsetMs) > trustMs) this.#heard.delete(nodeId)
  }
}
