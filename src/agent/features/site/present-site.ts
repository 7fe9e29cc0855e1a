import { apiVersion } from '../../../api/resources.ts'
import type {
  NodeReport,
  SiteBackups,
  SiteNode,
  SiteResource,
  SiteRollout,
} from '../../../api/site-resources.ts'
import { shownBackups } from '../../../core/backups/shown.ts'
import type { Instant, NodeId } from '../../../core/model/ids.ts'
import { compareIds } from '../../../core/model/ids.ts'
import { announced } from '../../../core/model/level.ts'
import { majorityOf } from '../../../core/model/majority.ts'
import type { MemberView } from '../../../core/model/member.ts'
import { isWitness, membersById } from '../../../core/model/member.ts'
import { hasTarget, rolloutOf, shownSystem } from '../../../core/model/rollout.ts'
import type { NodeView } from '../../../core/node.ts'
import { targetText } from '../../../core/status/rollout-machine.ts'
import { rolloutSummary } from '../../../core/status/rollout.ts'
import type { NodeStatus } from '../../../core/status/types.ts'
import { nodeHealthOf, overallOf } from '../../../site-view/health.ts'
import {
  type AddressHolders,
  holdersOfAddresses,
  hostsOf,
  isOfOthers,
  reachableFirst,
} from '../../node-addresses.ts'
import { summaryOf } from '../../api/present.ts'
import { clipped, clippedWord, listMax } from '../../../api/report-limits.ts'
import { compareNames, nodeNames } from './report.ts'

/** What came of asking one node. */
export interface Heard {
  /** The outcome of the last request. */
  readonly outcome: 'answered' | 'silent' | 'unsupported' | 'refused'
  /** Its last report, and when that arrived on the asking node's clock. */
  readonly last?: { readonly report: NodeReport; readonly at: Instant } | undefined
}

/** Everything that a site is built from. */
export interface SiteInput {
  /** Of the node through which one looks. */
  readonly view: NodeView
  readonly status: NodeStatus
  /** Undefined: the node has not been asked. It is also called for the node itself. */
  readonly heard: (id: NodeId) => Heard | undefined
  /** Milliseconds since 1970 at `view.now`. */
  readonly timeMs: number
  /** Takes secrets out of the texts in records. */
  readonly scrub?: (text: string) => string
  readonly describe?: ((id: NodeId) => string) | undefined
}

/** How often each node is asked while anyone looks: at most 2 requests a second, in a site of any size. */
export function roundMs(nodes: number): number {
  return Math.max(2_000, 500 * nodes)
}

/** A report that is older than this, and than two rounds, says nothing about the present. */
const reportCurrentMs = 60_000

/** The site as one node sees it. Pure. */
export function presentSite(input: SiteInput): SiteResource {
  const { view, timeMs } = input
  const name = nodeNames(view)
  const holders = holdersOfAddresses(view)
  const nodes = siteNodeIds(view)
    .map((id) => nodeOf(input, id, name(id), holders))
    .toSorted((a, b) => compareNames(a.name, b.name) || compareIds(a.nodeId, b.nodeId))
  const voters = view.chain.newest?.plan.header.voters
  const quorum = voters && {
    voters: voters.length,
    alive: nodes.filter(({ voter, liveness }) => voter && liveness === 'alive').length,
    need: majorityOf(voters.length),
  }
  const via = { nodeId: view.self, name: name(view.self) }
  const volumes = input.status.conditions.find(({ type }) => type === 'VolumesProtected')
  return {
    apiVersion,
    kind: 'Site',
    now: view.now,
    time: new Date(timeMs).toISOString(),
    via,
    networkId: view.networkId,
    plan: summaryOf(view),
    quorum: quorum ?? null,
    ...overallOf({ nodes, quorum: quorum ?? null, via }),
    nodes,
    rollout: rolloutIn(input, name),
    backups: backupsIn(input),
    ...(volumes && { volumes: { status: volumes.status, message: (input.scrub ?? same)(volumes.message) } }),
    admission: view.door.admission,
    pending: view.door.guests.map(({ nodeId, hostname, fingerprint, since, fault }) => ({
      nodeId,
      hostname: clippedWord(hostname),
      fingerprint,
      since,
      fault,
    })),
  }
}

/** This node, the nodes of the plan, and those that are online and about to join it. */
export function siteNodeIds({ self, chain, membership, door }: NodeView): readonly NodeId[] {
  const assigned = chain.newest?.plan.body.assignments.map(({ nodeId }) => nodeId)
  const outside = new Set([...door.banned, ...door.guests.map(({ nodeId }) => nodeId)])
  const joining = membership.members.flatMap(({ record, liveness }) =>
    liveness === 'alive' || (assigned === undefined && liveness !== 'left') ? record.nodeId : [],
  )
  return [...new Set([self, ...[...(assigned ?? []), ...joining].filter((id) => !outside.has(id))])]
}

/** Why there is, or is not, a current report of a node. */
export function knowledgeOf(view: NodeView, id: NodeId, heard: Heard | undefined): SiteNode['knowledge'] {
  const isAlive = memberOf(view, id)?.liveness === 'alive'
  if (!isAlive && !(mayReport(view, id) && heard?.outcome === 'answered' && diskProblemsIn(heard).length > 0))
    return 'silent'
  if (id !== view.self && !arePlanned(view, id)) return 'refused'
  if (heard === undefined) return 'pending'
  if (heard.outcome !== 'answered') return heard.outcome
  const currentMs = Math.max(reportCurrentMs, 2 * roundMs(view.membership.members.length))
  if (heard.last !== undefined && view.now - heard.last.at <= currentMs) return 'current'
  return isAlive ? 'pending' : 'silent'
}

/** A node that cannot write answers no probe, so it counts as dead. But it keeps its connections, and can say why. */
export function mayReport(view: NodeView, id: NodeId): boolean {
  return arePlanned(view, id) && (memberOf(view, id)?.liveness === 'alive' || view.connected.includes(id))
}

function diskProblemsIn(heard: Heard | undefined): NodeReport['problems'] {
  return heard?.last?.report.problems.filter(({ type }) => type === 'StateWritable') ?? []
}

function arePlanned(view: NodeView, id: NodeId): boolean {
  return [id, view.self].every((one) => plannedIn(view).has(one))
}

const planned = new WeakMap<object, ReadonlySet<NodeId>>()

function plannedIn({ chain }: NodeView): ReadonlySet<NodeId> {
  if (!planned.has(chain))
    planned.set(chain, new Set(chain.newest?.plan.body.assignments.map(({ nodeId }) => nodeId)))
  return planned.get(chain)!
}

const same = (text: string): string => text

function memberOf(view: NodeView, id: NodeId): MemberView | undefined {
  return id === view.self
    ? { record: view.own, liveness: 'alive', since: view.startedAt }
    : membersById(view.membership).get(id)
}

function nodeOf(
  { view, heard, scrub = same, describe }: SiteInput,
  nodeId: NodeId,
  name: string,
  holders: AddressHolders,
): SiteNode {
  const member = memberOf(view, nodeId)
  const record = member?.record
  const plan = view.chain.newest?.plan
  const assignment = plan?.body.assignments.find((one) => one.nodeId === nodeId)
  const answer = heard(nodeId)
  const knowledge = knowledgeOf(view, nodeId, answer)
  const whole = answer?.last?.report ?? null
  // All else that a stalled node says is outdated.
  const isStalled = knowledge === 'current' && member?.liveness !== 'alive'
  const report =
    whole && isStalled ? { ...whole, problems: diskProblemsIn(answer), waiting: [], paths: [] } : whole
  const heardAt = answer?.last?.at ?? (member && (view.lastHeard(nodeId) ?? member.since))
  const hosts = reachableFirst(hostsOf(record), (address) => isOfOthers(holders, address, nodeId))
  const machine = describe?.(nodeId)
  const node = {
    nodeId,
    name: clippedWord(name),
    hostname: clippedWord(record?.facts.hostname ?? ''),
    self: nodeId === view.self,
    role: assignment?.role ?? '',
    witness: record !== undefined && isWitness(record),
    voter: plan?.header.voters.includes(nodeId) ?? false,
    zone: clippedWord(record?.facts.zone ?? ''),
    address4: assignment?.address4 ?? '',
    address6: assignment?.address6 ?? '',
    ...(machine && { machine }),
    addresses: hosts.slice(0, listMax).map(clippedWord),
    version: clippedWord(announced(record?.facts.version ?? '').version),
    k3sVersion: clippedWord(record?.facts.k3sVersion ?? ''),
    imageVersion: clippedWord((record && shownSystem(record)?.version) ?? ''),
    liveness: member?.liveness ?? 'unknown',
    since: member?.since ?? view.startedAt,
    phase: record?.phase ?? '',
    note: clipped(scrub(record?.note ?? '')),
    generation: record?.plan.generation ?? -1,
    health: knowledge === 'current' && report !== null ? nodeHealthOf(report) : 'unknown',
    knowledge,
    ageMs: heardAt === undefined ? null : Math.max(0, Math.round(view.now - heardAt)),
    report,
  } as const
  return { ...node, summary: summaryText(node) }
}

function summaryText({ knowledge, liveness, version, phase, report }: Omit<SiteNode, 'summary'>): string {
  switch (knowledge) {
    case 'pending':
      return 'Waiting for its report.'
    case 'unsupported':
      return `Online (${phase}). muster ${version} does not report its conditions.`
    case 'refused':
      return 'Online. Nodes report to each other only once both are in the plan.'
    case 'silent':
      if (liveness === 'alive') return 'Online, but it did not respond to the request for its report.'
      if (liveness === 'suspect') return 'Not responding.'
      return liveness === 'left'
        ? 'It is leaving the cluster.'
        : 'Unreachable: powered off or cut off from the network.'
    case 'current': {
      const first = report?.ready === true ? report.problems[0] : (report?.waiting[0] ?? report?.problems[0])
      return first?.message ?? (report?.ready === true ? 'Ready.' : 'Starting.')
    }
  }
}

function rolloutIn(
  { view, timeMs, scrub = same }: SiteInput,
  name: (id: NodeId) => string,
): SiteRollout | null {
  const plan = view.chain.newest
  const rollout = rolloutOf(plan?.plan.body ?? {})
  if (!hasTarget(rollout)) return null
  const { machines, ...state } = rolloutSummary({
    ...view,
    plan,
    view: view.membership,
    clock: timeMs / 1_000,
  })
  const nodes = machines.map((one) => ({
    ...one,
    name: name(one.nodeId),
    detail: clipped(scrub(one.detail)),
  }))
  return {
    ...state,
    message: scrub(state.message),
    hint: scrub(state.hint),
    target: targetText(rollout),
    nodes,
  }
}

function backupsIn({ view, status, scrub = same }: SiteInput): SiteBackups | null {
  const condition = status.conditions.find(({ type }) => type === 'BackedUp')
  if (condition === undefined) return null
  const held = (view.chain.newest?.plan.body.assignments ?? []).flatMap(({ nodeId }) => {
    const member = memberOf(view, nodeId)
    const latest = member?.liveness === 'alive' ? shownBackups(member.record).latest : undefined
    return latest === undefined ? [] : [{ ...latest, nodeId }]
  })
  const [newest] = held.toSorted((a, b) => b.epoch - a.epoch || b.serial - a.serial)
  const holders = held.flatMap(({ id, nodeId }) => (id === newest?.id ? nodeId : []))
  const { reason, message, hint } = condition
  const latest = newest === undefined ? null : { id: newest.id, takenAt: newest.takenAt, holders }
  return { status: condition.status, reason, message: scrub(message), hint, latest }
}
