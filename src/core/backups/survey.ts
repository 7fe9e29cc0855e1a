import { historyOf } from '../model/epoch.ts'
import type { NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import type { MembershipView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import type { ShownBackup, ShownBackups, ShownTrial } from './shown.ts'
import { shownBackups } from './shown.ts'

/** A node of the plan, as far as backups are concerned. */
export interface SurveyedNode {
  readonly id: NodeId
  readonly name: string
  readonly zone: string
  readonly isServer: boolean
  readonly isAlive: boolean
  /** A live server whose k3s is ready, and whose version takes backups. */
  readonly canTake: boolean
  readonly shown: ShownBackups
}

/** What one node knows about the backups of the current epoch. */
export interface Survey {
  readonly self: NodeId
  /** Servers first, then by id. */
  readonly nodes: readonly SurveyedNode[]
  readonly servers: readonly SurveyedNode[]
  readonly latest: ShownBackup | undefined
  /** The live nodes that hold `latest`, in the order of `nodes`. */
  readonly holders: readonly SurveyedNode[]
  readonly trial: ShownTrial | undefined
}

/** @param own what this node shows, which its record may not have yet */
export function surveyOf({ header, body }: ClusterPlan, view: MembershipView, own: ShownBackups): Survey {
  const members = membersById(view)
  const nodes = body.assignments
    .map(({ nodeId: id, name, role }): SurveyedNode => {
      const { record, liveness } = members.get(id) ?? {}
      const isHere = record !== undefined && record.plan.clusterId === historyOf(header)
      const shown = id === view.self ? own : isHere ? shownBackups(record) : {}
      const isServer = role === 'control-plane'
      const isAlive = id === view.self || liveness === 'alive'
      const isReady = record?.phase === 'k3s-ready' || record?.phase === 'k3s-outdated'
      const canTake = isServer && isAlive && isReady && shown.store !== undefined
      return { id, name, zone: record?.facts.zone ?? '', isServer, isAlive, canTake, shown }
    })
    .toSorted((a, b) => Number(b.isServer) - Number(a.isServer) || compareIds(a.id, b.id))
  const servers = nodes.filter(({ isServer }) => isServer)
  const latestAmong = (some: readonly SurveyedNode[]): ShownBackup | undefined =>
    some
      .flatMap(({ shown }) => (shown.latest?.epoch === header.epoch ? [shown.latest] : []))
      .toSorted((a, b) => b.serial - a.serial || compareIds(a.id, b.id))[0]
  // A server believes no worker, which could otherwise stop all backups by claiming to hold a fresh one.
  const isServer = servers.some(({ id }) => id === view.self)
  const believed = nodes.filter((node) => node.isServer || node.id === view.self)
  const latest = latestAmong(believed) ?? (isServer ? undefined : latestAmong(nodes))
  const holders = nodes.filter(({ isAlive, shown }) => isAlive && latest && shown.latest?.id === latest.id)
  const [trial] = servers
    .flatMap(({ shown }) => (shown.trial?.epoch === header.epoch ? [shown.trial] : []))
    .toSorted((a, b) => b.elapsedSeconds - a.elapsedSeconds)
  return { self: view.self, nodes, servers, latest, holders, trial }
}
