import type { NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import { invariant } from '../model/invariant.ts'
import type { ClusterPlan, NodeAssignment } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import type { K3sInput } from './decision.ts'
import { isSettledWorker, unitAlive } from './decision.ts'
import { accessKeyOf, fingerprintOf, k3sFiles } from './files.ts'
import { flagsKeyOf, restartWaitsFor } from './restart.ts'
import type { K3sRecord } from './record.ts'
import type { AccessRule, ApiAccess, FileIntent, K3sObservation, K3sRole, K3sStep } from './types.ts'

/** An input that has an observation: the later stages need one. */
export type SeenInput = K3sInput & { readonly observation: K3sObservation }

/** What brings the unit to a role: a record to persist, and a step if one is needed. */
export interface UnitChange {
  readonly record: K3sRecord
  readonly step: K3sStep | undefined
  /** Set while the unit runs with old flags, or certificates that expire soon: the nodes that its restart waits for. */
  readonly outdated?: readonly NodeId[]
}

const serverLists = new WeakMap<ClusterPlan, readonly NodeAssignment[]>()

/** The control plane of a plan, sorted by node id; made once for each plan. */
export function serversOfPlan(plan: ClusterPlan): readonly NodeAssignment[] {
  let list = serverLists.get(plan)
  if (list === undefined) {
    list = plan.body.assignments
      .filter((assignment) => assignment.role === 'control-plane')
      .toSorted((a, b) => compareIds(a.nodeId, b.nodeId))
    serverLists.set(plan, list)
  }
  return list
}

/** Overlay addresses of the team, in its order. */
export function teamAddresses(plan: ClusterPlan): readonly string[] {
  return (plan.header.grant?.team ?? []).map((node) => assignmentOf(plan.body, node)?.address4 ?? '')
}

const accessByPlan = new WeakMap<ClusterPlan, ApiAccess>()

/** Who may reach the API under this plan (S14); made once for each plan. */
function accessUnder(plan: ClusterPlan): ApiAccess {
  if (plan.header.phase === 'active') return 'all'
  let access = accessByPlan.get(plan)
  if (access === undefined) accessByPlan.set(plan, (access = teamAccess(plan)))
  return access
}

function teamAccess(plan: ClusterPlan): ApiAccess {
  const team = (plan.header.grant?.team ?? []).map((node) => assignmentOf(plan.body, node))
  return team
    .flatMap((assignment) =>
      assignment === undefined ? [] : [assignment.address4, assignment.address6].filter(Boolean),
    )
    .toSorted()
}

/**
 * Chooses the server that `server:` names, never this node itself. The previous one stays while it is in the plan and is
 * either alive or no longer needed: a change costs an agent its saved list of servers (k3s, loadbalancer/config.go).
 * Otherwise a living server is chosen by the place of this node in the plan, so that nodes spread over the servers.
 * Servers that are ready and connected come first. Halted ones come last, since they may wait for an operator forever.
 * Readiness and connections come and go, so another server is tried only after a long wait (`givesUp`). The same holds
 * if this node cannot join through a ready server, which may lack a path to a third one. A witness has no API, and
 * is named only if the plan has no other server.
 */
export function chooseServer(input: K3sInput, record: K3sRecord, settled: boolean): NodeId {
  const all = serversOfPlan(input.plan)
    .map((assignment) => assignment.nodeId)
    .filter((node) => node !== input.self)
  const full = all.filter((node) => input.witnesses?.includes(node) !== true)
  const others = full.length > 0 ? full : all
  const present = others.filter((node) => input.aliveNodes.includes(node))
  const standing = present.filter((node) => !input.haltedServers.includes(node))
  const alive = standing.length > 0 ? standing : present
  const serving = alive.filter((node) => input.serving.includes(node))
  const givesUp = input.givesUp && serving.length > 0
  if (others.includes(record.server) && (settled || (alive.includes(record.server) && !givesUp)))
    return record.server
  const rank = input.plan.body.assignments.findIndex((assignment) => assignment.nodeId === input.self)
  const best = serving.length > 0 ? serving : alive
  const previous = others.indexOf(record.server)
  // When a cluster becomes active, no record shows a ready server yet, and only the first is known to have an API.
  const [first = ''] = input.plan.header.grant?.team ?? []
  if (previous < 0 && serving.length === 0 && alive.includes(first)) return first
  if (previous < 0) return best[Math.max(rank, 0) % Math.max(best.length, 1)] ?? ''
  // In a round, even if the previous one is silent now: else two unstable servers alternate, and a third is never tried.
  const round = [...others.slice(previous + 1), ...others.slice(0, previous + 1)]
  return round.find((node) => best.includes(node)) ?? ''
}

/** The files of this node in a role. The first one is the configuration. */
export function filesOf(
  input: SeenInput,
  record: K3sRecord,
  role: K3sRole,
  server: NodeId,
): readonly FileIntent[] {
  const { plan } = input
  const assignment = assignmentOf(plan.body, input.self)
  invariant(assignment !== undefined && record.secrets !== null, 'a role needs an assignment and secrets')
  return k3sFiles({
    role,
    assignment,
    spec: plan.body.spec.k3s,
    flannelBackend: input.flannelBackend,
    secrets: record.secrets,
    encryptsSecrets: input.encryptsSecrets,
    clusterToken: `${record.clusterId}-${record.epoch}-${record.grant}`,
    serverAddress: server === '' ? '' : (assignmentOf(plan.body, server)?.address4 ?? ''),
    isWitness: runsAsWitness(input, record, role),
  })
}

/** Brings the unit to `role`: starts it, restarts it if it must, or only rewrites its files. */
export function toRole(input: SeenInput, before: K3sRecord, role: K3sRole, server: NodeId): UnitChange {
  const { observation, plan } = input
  const isWitness = runsAsWitness(input, before, role)
  const record = withApi(before, role === 'agent' || !isWitness)
  const files = filesOf(input, before, role, server)
  const access: AccessRule = { allow: accessUnder(plan), barred: input.barred }
  const { addresses, k3s } = plan.body.spec
  const direct = [addresses.ipv4, plan.body.prefix6, k3s.clusterCidr, k3s.serviceCidr]
  const flags = flagsKeyOf(role, plan.body.spec.k3s, record.withoutApi)
  const start = (restart: boolean): UnitChange => {
    // If the agent ends before the restart, nothing else shows that k3s still runs with the old flags.
    const known = restart ? '' : flags
    return {
      record: sameRun(record, role, server, known) ? record : { ...record, role, server, flags: known },
      step: { kind: 'start', role, files, ...access, restart, direct },
    }
  }
  const changed = sameRun(record, role, server, record.flags) ? record : { ...record, role, server }
  // The record may be ahead of the unit: it is written first, and the agent may stop in between.
  const sameUnit = record.role !== null && observation.runsAgent === (role === 'agent')
  const sameFiles = observation.configured === fingerprintOf(files)
  // A server that has its data, or an agent that is registered, needs no restart for new files.
  const settled = role === 'agent' ? isSettledWorker(observation) : observation.hasEtcdData
  if (!unitAlive(observation) || !sameUnit || (!sameFiles && !settled) || input.startFailed) {
    return start(false)
  }
  const hasOldFlags = record.flags !== flags
  // Also during bootstrap: a clock that is corrected then invalidates the certificates that k3s has just made.
  const isUrgent = observation.certificatesEnd === 'now'
  const isDue = hasOldFlags || observation.certificatesEnd === 'soon'
  const isOld = isUrgent || (plan.header.phase === 'active' && isDue)
  const servers = serversOfPlan(plan).map((one) => one.nodeId)
  const outdated = isOld && !isUrgent ? restartWaitsFor(input, servers, observation.ready) : []
  const old = isOld ? { outdated } : {}
  if (!sameFiles || observation.access !== accessKeyOf(access)) {
    return { record: changed, step: { kind: 'configure', role, files, ...access }, ...old }
  }
  // The new files are on the disk by now: only the process is old.
  const isCutOff = observation.kubeletRuns === true && !observation.apiAnswers
  const mayRestart = (hasOldFlags || isUrgent || input.renewalAnnounced) && !isCutOff
  // If the restart fails, k3s runs on with the old flags until it is retried.
  if (isOld && outdated.length === 0 && mayRestart) return { ...start(true), ...old }
  return { record: changed, step: undefined, ...old }
}

/**
 * Whether k3s gets the flags of a witness. A node may be made a server just before its record shows the role: then an
 * initial server runs an API all the same, and a server that has run one keeps it.
 */
function runsAsWitness(input: SeenInput, record: K3sRecord, role: K3sRole): boolean {
  if (input.witnesses?.includes(input.self) !== true || input.plan.header.phase !== 'active') return false
  return role === 'agent' || record.withoutApi === true || !input.observation.hasEtcdData
}

function withApi(record: K3sRecord, hasApi: boolean): K3sRecord {
  if (hasApi === (record.withoutApi !== true)) return record
  const { withoutApi: _, ...rest } = record
  return hasApi ? rest : { ...rest, withoutApi: true }
}

function sameRun(record: K3sRecord, role: K3sRole, server: NodeId, flags: string): boolean {
  return record.role === role && record.server === server && record.flags === flags
}

/** The record with the id under which etcd lists this node now; unchanged if it does not. */
export function noteMembership(input: SeenInput, record: K3sRecord): K3sRecord {
  const own = assignmentOf(input.plan.body, input.self)?.address4
  const entry = input.observation.members?.find((member) => member.address === own)
  return entry === undefined || entry.id === record.memberId ? record : { ...record, memberId: entry.id }
}
