import type { NodeView } from '../../core/node.ts'
import { accessOf } from '../../core/model/access.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { shortId } from '../../core/model/ids.ts'
import { announced, levelOf } from '../../core/model/level.ts'
import { majorityOf } from '../../core/model/majority.ts'
import { isWitness } from '../../core/model/member.ts'
import { assignmentOf, changeOf } from '../../core/model/plan.ts'
import type { OverlayPath, OverlayPeerState } from '../../core/overlay/intent.ts'
import type { PeerStatus } from '../../core/ports.ts'
import { anyLife } from '../../core/planner/deaths.ts'
import { explain, explainMachine, explainPlace } from '../../core/planner/explain.ts'
import { causeText } from '../../core/planner/sentences.ts'
import { ownRollout } from '../../core/status/rollout-machine.ts'
import type { NodeStatus } from '../../core/status/types.ts'
import { version } from '../../version.ts'
import type {
  AddressList,
  ConditionList,
  ExplainResource,
  IdentityResource,
  MemberItem,
  MemberList,
  PeerItem,
  PeerList,
  PlanResource,
  PlanSummary,
  SpecResource,
  StatusResource,
} from '../../api/resources.ts'
import { pendingRequest } from './pending.ts'
import { apiVersion } from '../../api/resources.ts'

// Pure functions that turn NodeView and NodeStatus into the resources of the API.

export function summaryOf(view: NodeView): PlanSummary | null {
  const header = view.chain.newest?.plan.header
  if (header === undefined) return null
  const { clusterId, generation, phase, epoch } = header
  return { clusterId, generation, hash: view.chain.hash, phase, epoch, level: levelOf(header) }
}

export function hostnames(view: NodeView): ReadonlyMap<NodeId, string> {
  return new Map([
    ...view.membership.members.map(({ record }) => [record.nodeId, record.facts.hostname] as const),
    [view.self, view.own.facts.hostname] as const,
  ])
}

/** The host name of a node, or a short form of its id if the name is unknown. */
function named(view: NodeView, id: NodeId): string {
  return hostnames(view).get(id) ?? (id.length > 32 ? shortId(id) : id)
}

export function presentStatus(
  view: NodeView,
  status: NodeStatus,
  apiAddress?: StatusResource['apiAddress'],
  applications?: StatusResource['applications'],
): StatusResource {
  const { assignment } = status
  const rollout = ownRollout({ plan: view.chain.newest, view: view.membership })
  const alive = new Set(
    view.membership.members.filter((one) => one.liveness === 'alive').map((one) => one.record.nodeId),
  )
  return {
    apiVersion,
    kind: 'Status',
    now: view.now,
    nodeId: view.self,
    hostname: view.own.facts.hostname,
    version,
    phase: status.phase,
    note: view.own.note,
    assignment:
      assignment === undefined
        ? null
        : {
            role: assignment.role,
            ...(isWitness(view.own) ? { witness: true } : {}),
            name: assignment.name,
            address4: assignment.address4,
            address6: assignment.address6,
            reason: causeText(assignment.reason),
          },
    plan: summaryOf(view),
    members: status.members,
    // The connection to an unreachable node stays open until the node is declared dead.
    peers: { connected: view.connected.filter((id) => alive.has(id)).length },
    waiting: status.waiting.map((wait) => ({ ...wait, missing: wait.missing.map((id) => named(view, id)) })),
    conditions: status.conditions,
    ...(apiAddress === undefined ? {} : { apiAddress }),
    ...(applications === undefined ? {} : { applications }),
    ...(rollout === undefined ? {} : { rollout }),
  }
}

export function presentMembers(view: NodeView): MemberList {
  const body = view.chain.newest?.plan.body
  const placeOf = (id: NodeId): Pick<MemberItem, 'role' | 'name' | 'address4' | 'address6'> => {
    const { role, name, address4, address6 } = (body && assignmentOf(body, id)) ?? nowhere
    return { role, name, address4, address6 }
  }
  const others = view.membership.members.filter((member) => member.record.nodeId !== view.self)
  const self = { record: view.own, liveness: 'alive' as const, since: view.startedAt }
  const heard = [self, ...others].map(({ record, liveness, since }): MemberItem => ({
    nodeId: record.nodeId,
    hostname: record.facts.hostname,
    self: record.nodeId === view.self,
    liveness,
    phase: record.phase,
    note: record.note,
    // No record of a banned node is accepted, so its last one would say ready forever.
    ...(view.door.banned.includes(record.nodeId) ? ({ phase: '', note: 'banned' } as const) : {}),
    ...placeOf(record.nodeId),
    ...(isWitness(record) ? { witness: true } : {}),
    ...announced(record.facts.version),
    k3sVersion: record.facts.k3sVersion,
    generation: record.plan.generation,
    incarnation: record.incarnation,
    endpoints: record.endpoints,
    since,
    lastHeard: record.nodeId === view.self ? view.now : (view.lastHeard(record.nodeId) ?? since),
  }))
  const known = new Set(heard.map(({ nodeId }) => nodeId))
  const unheard = (body?.assignments ?? [])
    .filter(({ nodeId }) => !known.has(nodeId))
    .map(({ nodeId }): MemberItem => ({ ...silent, ...placeOf(nodeId), nodeId, since: view.startedAt }))
  return {
    apiVersion,
    kind: 'MemberList',
    now: view.now,
    items: [...heard, ...unheard].toSorted((a, b) => (a.nodeId < b.nodeId ? -1 : 1)),
  }
}

const nowhere = { role: '', name: '', address4: '', address6: '' } as const

/** What is known about a node that is in the plan, but has not been heard from since this node started. */
const silent = {
  hostname: '',
  self: false,
  liveness: 'unknown',
  phase: '',
  note: 'not heard from since this node started',
  version: '',
  level: 1,
  k3sVersion: '',
  generation: -1,
  incarnation: anyLife,
  endpoints: [],
  lastHeard: null,
} as const

export function presentPeers(view: NodeView, peers: readonly PeerStatus[]): PeerList {
  const traffic = new Map(view.overlay?.peers.map((peer) => [peer.id, trafficOf(peer)]))
  const names = hostnames(view)
  const paths = new Map(view.overlay?.peers.map(({ id, path }) => [id, path]))
  const items = peers.map(
    ({ id, connected, via, endpoint, rttMs, lastError, sinceMs, retryInMs, ...link }) => ({
      nodeId: id,
      hostname: names.get(id) ?? '',
      connected,
      ...pathsOf(connected ? link : undefined, paths.get(id), names),
      via,
      endpoint,
      ...(rttMs === undefined ? {} : { rttMs }),
      lastError,
      sinceMs,
      ...(retryInMs === undefined ? {} : { retryInMs }),
      ...(traffic.has(id) ? { overlay: traffic.get(id)! } : {}),
    }),
  )
  return { apiVersion, kind: 'PeerList', now: view.now, items, overlayDrops: view.overlay?.drops ?? {} }
}

/** The paths of a peer's link and of the overlay, with relaying members by name. */
function pathsOf(
  link: Pick<PeerStatus, 'path' | 'relay'> | undefined,
  overlay: OverlayPath | undefined,
  names: ReadonlyMap<NodeId, string>,
): Pick<PeerItem, 'linkPath' | 'overlayPath'> {
  const named = (relay: string | undefined): { relay?: string } =>
    relay === undefined ? {} : { relay: names.get(relay) ?? relay }
  const linkPath = link && { kind: link.path ?? 'lan', ...named(link.relay) }
  // A LAN may have public addresses, and a NAT private ones: the link knows whether they are translated.
  const isAlike = overlay?.endpoint !== undefined && linkPath !== undefined && linkPath.kind !== 'relayed'
  const overlayPath = overlay && {
    ...overlay,
    ...named(overlay.relay),
    kind: isAlike ? linkPath.kind : overlay.kind,
  }
  return { ...(linkPath && { linkPath }), ...(overlayPath && { overlayPath }) }
}

function trafficOf(peer: OverlayPeerState): NonNullable<PeerItem['overlay']> {
  const { sentPackets, receivedPackets, sentBytes, receivedBytes, mtu, drops } = peer
  return { sentPackets, receivedPackets, sentBytes, receivedBytes, mtu, drops }
}

export function presentConditions(view: NodeView, status: NodeStatus): ConditionList {
  return { apiVersion, kind: 'ConditionList', now: view.now, items: status.conditions }
}

export function presentAddresses(view: NodeView): AddressList {
  const body = view.chain.newest?.plan.body
  const assigned = (body?.assignments ?? []).map((one) => ({
    ...one,
    reason: causeText(one.reason),
    state: 'assigned' as const,
  }))
  const retired = (body?.retired ?? []).map((one) => ({
    ...one,
    reason: causeText(one.reason),
    address6: '',
    role: '' as const,
    state: 'retired' as const,
  }))
  return { apiVersion, kind: 'AddressList', now: view.now, items: [...assigned, ...retired] }
}

/** The newest certified plan; undefined if there is none yet. */
export function presentPlan(view: NodeView): PlanResource | undefined {
  const newest = view.chain.newest
  const summary = summaryOf(view)
  if (newest === undefined || summary === null) return undefined
  const { header, body } = newest.plan
  const { certificate } = newest
  const openChange = changeOf(header)
  return {
    apiVersion,
    kind: 'Plan',
    summary,
    parentHash: header.parentHash,
    voters: header.voters,
    grant: header.grant,
    openChange: openChange && { ...openChange, kind: openChange.kind === 'remove' ? 'remove' : 'add' },
    caHash: body.caHash,
    operatorKey: body.operatorKey,
    operatorSerial: body.operatorSerial,
    certificate: {
      ballot: certificate.ballot.number,
      proposer: certificate.ballot.proposer,
      votes: certificate.votes.map((vote) => vote.voter),
    },
    items: body.assignments.map((one) => ({ ...one, reason: causeText(one.reason) })),
  }
}

/** Why a node (by id, the end of its id, name or hostname) has its role and addresses; undefined: no such node. */
export function presentExplanation(view: NodeView, wanted: string): ExplainResource | undefined {
  const plan = view.chain.newest?.plan
  if (plan === undefined) return undefined
  const names = hostnames(view)
  const ids = [
    ...plan.body.assignments.map((one) => one.nodeId),
    ...plan.body.retired.map((one) => one.nodeId),
  ]
  // Names in the plan are unique, but several nodes can have the same hostname.
  const nodeId =
    ids.find((id) => id === wanted || assignmentOf(plan.body, id)?.name === wanted) ??
    ids.find((id) => names.get(id) === wanted || (wanted.length >= 6 && id.endsWith(wanted)))
  if (nodeId === undefined) return undefined
  const assignment = assignmentOf(plan.body, nodeId)
  return {
    apiVersion,
    kind: 'Explanation',
    nodeId,
    name: assignment?.name ?? '',
    hostname: names.get(nodeId) ?? '',
    role: assignment?.role ?? '',
    address4: assignment?.address4 ?? '',
    address6: assignment?.address6 ?? '',
    reasons: [
      ...explain(plan, nodeId),
      ...explainMachine(view.membership, plan, nodeId),
      ...explainPlace(view.membership, plan, nodeId),
      ...removalOf(view, nodeId),
    ],
  }
}

/** Explains a requested removal while the node is still in the plan. */
function removalOf(view: NodeView, nodeId: string): readonly string[] {
  const isRequested = view.statements.some(
    ({ statement }) => statement.kind === 'remove' && statement.subject === nodeId,
  )
  const role = assignmentOf(view.chain.newest!.plan.body, nodeId)?.role
  if (!isRequested || role === undefined) return []
  const { voters } = view.chain.newest!.plan.header
  const heard = view.membership.members.filter(
    ({ record, liveness }) => liveness === 'alive' && voters.includes(record.nodeId),
  )
  if (heard.length < majorityOf(voters.length))
    return ['Its removal was requested, but cannot be applied until the voters have quorum.']
  return [
    role === 'worker'
      ? 'Its removal was requested. It is removed once a majority of the voters has not heard from it for `dead_after`.'
      : 'Its removal was requested. It is a server, so it is removed once another node has replaced it.',
  ]
}

export function presentIdentity(view: NodeView, operatorKey: string): IdentityResource {
  const newest = view.chain.newest?.plan
  return {
    apiVersion,
    kind: 'Identity',
    nodeId: view.self,
    boot: view.boot,
    quarantine: view.quarantine ?? null,
    networkId: view.networkId,
    epoch: newest?.header.epoch ?? 0,
    clusterId: newest?.header.clusterId ?? '',
    operatorKey: newest?.body.operatorKey ?? operatorKey,
    ...(newest === undefined ? {} : { operators: accessOf(newest.body).operators }),
  }
}

export function presentSpec(view: NodeView, operatorKey: string): SpecResource {
  const newest = view.chain.newest
  const operatorSerial = newest?.plan.body.operatorSerial ?? 0
  const pending = pendingRequest(view, 'spec', operatorSerial)
  const ordered = pending?.statement
  return {
    apiVersion,
    kind: 'Spec',
    source: newest === undefined ? 'configuration' : 'plan',
    networkId: view.networkId,
    epoch: newest?.plan.header.epoch ?? 0,
    clusterId: newest?.plan.header.clusterId ?? '',
    generation: newest?.plan.header.generation ?? -1,
    hash: view.chain.hash,
    operatorKey: newest?.plan.body.operatorKey ?? operatorKey,
    ...(newest === undefined ? {} : { operators: accessOf(newest.plan.body).operators }),
    operatorSerial,
    level: levelOf(newest?.plan.header),
    ...(pending && { pending: pending.signed }),
    spec: view.spec,
    ordered: ordered === undefined ? null : { serial: ordered.serial, spec: ordered.spec },
  }
}
