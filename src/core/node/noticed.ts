import type { EtcdMemberList } from '../k3s/decision.ts'
import { serversOfPlan } from '../k3s/unit.ts'
import { accessOf } from '../model/access.ts'
import { historyOf } from '../model/epoch.ts'
import type { Instant, NodeId } from '../model/ids.ts'
import type { MemberView } from '../model/member.ts'
import { isWitness } from '../model/member.ts'
import { Memo } from '../model/memo.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { sameData } from '../model/same-data.ts'
import type { Place } from './newcomer.ts'

/** What the local k3s depends on, of the records of others and the connections to them. */
export interface Noticed {
  readonly aliveServers: readonly NodeId[]
  readonly haltedServers: readonly NodeId[]
  /** This node and the servers, if they are witnesses. */
  readonly witnesses: readonly NodeId[]
  /** Ready, and connected. */
  readonly serving: readonly NodeId[]
  /** Connected servers and voters: they can be asked. */
  readonly connected: readonly NodeId[]
  /** etcd's members as the records of other nodes list them, with the generation that each node held. */
  readonly lists: readonly EtcdMemberList[]
}

/** What a node knows of the others. */
export interface Seen extends Place {
  /** Connected peers, sorted. */
  readonly connected: readonly NodeId[]
}

/** Picks out of all that a node knows of the others what its own k3s depends on. */
export class Notices {
  readonly #noticed = new Memo<Noticed>()
  readonly #heeded = new Memo<Heeded>()
  readonly #near = new Memo<readonly NodeId[]>()

  /**
   * The same object as long as none of it changes.
   * @param isListening servers that nobody has heard of yet count as alive
   */
  of({ chain, view, self, connected }: Seen, isListening: boolean, now: Instant): Noticed {
    const before = this.#noticed.last
    return this.#noticed.of(now, [chain.newest, view, connected, isListening], () => {
      const plan = chain.newest?.plan
      const { servers, needed, trusted } = this.#heeded.of(now, [plan], () => heededUnder(plan))
      const aliveServers: NodeId[] = []
      const haltedServers: NodeId[] = []
      const serving: NodeId[] = []
      const lists: EtcdMemberList[] = []
      const heard: NodeId[] = []
      const concerned = ({ record }: MemberView): boolean =>
        (record.etcd.length > 0 && trusted.has(record.nodeId)) || servers.has(record.nodeId)
      for (const { record, liveness } of plan === undefined ? [] : view.members.filter(concerned)) {
        const { nodeId: from, etcd: members } = record
        if (
          members.length > 0 &&
          from !== self &&
          trusted.has(from) &&
          record.plan.clusterId === historyOf(plan!.header)
        )
          lists.push({ from, generation: record.plan.generation, members, isOld: liveness === 'dead' })
        if (!servers.has(from)) continue
        heard.push(from)
        // A leaving server serves until another one has its role.
        if (liveness === 'alive' || (liveness === 'left' && connected.includes(from))) aliveServers.push(from)
        if (record.phase === 'stopped') haltedServers.push(from)
        const isReady = record.phase === 'k3s-ready' || record.phase === 'k3s-outdated'
        if (isReady && connected.includes(from)) serving.push(from)
      }
      if (isListening) aliveServers.push(...[...servers].filter((id) => !heard.includes(id)))
      const known = this.#near.of(now, [connected, needed], () => connected.filter((id) => needed.has(id)))
      const witnesses = view.members
        .filter(({ record }) => (record.nodeId === self || servers.has(record.nodeId)) && isWitness(record))
        .map(({ record }) => record.nodeId)
      const noticed = { aliveServers, haltedServers, witnesses, serving, connected: known, lists }
      return before !== undefined && sameData(before, noticed) ? before : noticed
    })
  }
}

/** The nodes whose records matter under a plan: its servers and its voters. */
interface Heeded {
  readonly servers: ReadonlySet<NodeId>
  readonly needed: ReadonlySet<NodeId>
  /** Nodes whose list of etcd members counts: those of the plan that are not banned. */
  readonly trusted: ReadonlySet<NodeId>
}

function heededUnder(plan: ClusterPlan | undefined): Heeded {
  const servers = plan === undefined ? [] : serversOfPlan(plan).map(({ nodeId }) => nodeId)
  const banned = plan === undefined ? [] : accessOf(plan.body).banned
  const assigned = plan?.body.assignments.map(({ nodeId }) => nodeId) ?? []
  return {
    servers: new Set(servers),
    needed: new Set([...servers, ...(plan?.header.voters ?? [])]),
    trusted: new Set(assigned.filter((id) => !banned.includes(id))),
  }
}
