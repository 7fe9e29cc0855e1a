import type { NodeId } from '../model/ids.ts'
import { majorityOf } from '../model/majority.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { changeOf } from '../model/plan.ts'
import { hasHalted } from '../planner/context.ts'
import type { Wait } from '../planner/notes.ts'
import { waitSentence } from '../planner/sentences.ts'
import { admissionWait } from './admission.ts'
import { departed } from './agreement.ts'
import { bootstrapWaits, proposalWait } from './bootstrap-waits.ts'
import { waitFor, type WaitingDraft } from './condition-log.ts'
import { k3sHalt } from './conditions.ts'
import { isChangeMade, votingServers } from './etcd.ts'
import { rolloutWaits } from './rollout.ts'
import type { StatusInput } from './types.ts'
import { counted, listed, namesOf } from './phrases.ts'
import { unfinishedRequests } from './unfinished.ts'

/**
 * Planner waits that the status omits in an active cluster: they are normal, temporary, reported by another line, or
 * due to the site having no more machines.
 */
const calm: ReadonlySet<Wait['code']> = new Set([
  'all-is-well',
  'just-booted',
  'no-etcd-quorum',
  'no-list',
  'change-open',
  'few-servers',
  'not-let-in',
])

function isReported({ code }: Wait): boolean {
  return !calm.has(code)
}

/** What this node waits for, most important first; empty when it is ready and the cluster lacks nothing. */
export function waitsOf(input: StatusInput): readonly WaitingDraft[] {
  if (input.plan === undefined) return beforeCharter(input)
  const departure = departed(input)[0]
  const outside = admissionWait(input)
  if (departure === undefined)
    return outside.length > 0
      ? outside
      : [...decision(input), ...localWaits(input), ...rolloutWaits(input), ...unfinishedRequests(input)]
  if (departure.status === 'true') return []
  return [waitFor('departure', departure.message), ...decision(input)]
}

function beforeCharter(input: StatusInput): readonly WaitingDraft[] {
  const outside = admissionWait(input)
  if (outside.length > 0) return outside
  const waits = [...bootstrapWaits(input), ...oldDisk(input), ...votes(input, 'the initial plan')]
  return waits.length === 0 ? [proposalWait(input)] : waits
}

/** A restarted voter does not vote until others have confirmed that they know no newer votes from it. */
function oldDisk({ voteCheck, consensus }: StatusInput): readonly WaitingDraft[] {
  if (voteCheck === undefined) return []
  const { have, need } = voteCheck
  const message = `This node has restarted. It votes again once ${counted(need, 'other voter')} ${need === 1 ? 'has' : 'have'} confirmed that its disk was not restored from an old copy (${have} so far).`
  return [waitFor('vote check', message, { have, need, retryAt: consensus.retryAt })]
}

function votes(input: StatusInput, what: string): readonly WaitingDraft[] {
  const { have, need, missing, refusals, retryAt } = input.consensus
  if (need === 0 || have >= need) return []
  const name = namesOf(input)
  const refused = refusals.map((one) => `${name(one.voter)} refuses (${one.reason}: ${one.message})`)
  const silent = missing.map(name)
  const detail = [...refused, ...(silent.length === 0 ? [] : [`no answer from ${listed(silent)}`])]
  const message = `Waiting for votes on ${what}: ${have} of ${need}${detail.length === 0 ? '' : `; ${listed(detail, 3)}`}.`
  return [waitFor('votes', message, { have, need, missing: silent, retryAt })]
}

/** The wait for a majority of these nodes; empty if a majority is alive. */
function majority(
  input: StatusInput,
  what: 'voters' | 'servers',
  ids: readonly NodeId[],
): readonly WaitingDraft[] {
  const alive = new Set(
    input.view.members.filter(({ liveness }) => liveness === 'alive').map(({ record }) => record.nodeId),
  )
  const missing = ids.filter((id) => id !== input.self && !alive.has(id)).map(namesOf(input))
  const need = majorityOf(ids.length)
  const have = ids.length - missing.length
  if (have >= need) return []
  const message = `Waiting for a majority of the ${what}: ${have} of ${ids.length} reachable, ${need} needed; unreachable: ${listed(missing)}.`
  return [waitFor(what, message, { have, need, missing })]
}

/** What an active cluster still lacks. Only called with a majority of the voters: without it, nothing else matters. */
function shortcomings(input: StatusInput, plan: ClusterPlan): readonly WaitingDraft[] {
  const servers = votingServers(input, plan).map(({ nodeId }) => nodeId)
  const reported = input.planning.filter(isReported)
  const message = reported.map(waitSentence).join(' ')
  return [
    ...majority(input, 'servers', servers),
    ...haltedServers(input, servers),
    ...(message === '' ? [] : [waitFor('next plan', message)]),
  ]
}

/** Servers that are reachable and have halted, if etcd has no majority without them. A halted one reports itself. */
function haltedServers(input: StatusInput, servers: readonly NodeId[]): readonly WaitingDraft[] {
  const members = membersById(input.view)
  const halted = servers.filter((id) => input.connected.includes(id) && hasHalted(members.get(id)))
  if (halted.length === 0 || servers.length - halted.length >= majorityOf(servers.length)) return []
  const missing = halted.map(namesOf(input))
  const message = `Waiting for k3s on ${listed(missing)}: it has halted. Run \`muster why\` there.`
  return [waitFor('servers', message, { missing })]
}

/** What the cluster as a whole waits for. */
function decision(input: StatusInput): readonly WaitingDraft[] {
  const plan = input.plan?.plan
  if (plan === undefined) return []
  const { header } = plan
  const name = namesOf(input)
  const voters = majority(input, 'voters', header.voters)
  const waits: WaitingDraft[] = [...voters]
  waits.push(...oldDisk(input), ...votes(input, `plan generation ${header.generation + 1}`))
  const initialiser = header.grant?.team[0]
  if (header.phase === 'granted' && initialiser !== undefined && initialiser !== input.self) {
    const record = input.view.members.find((member) => member.record.nodeId === initialiser)?.record
    const progress =
      record === undefined ? '' : `: ${record.phase}${record.note === '' ? '' : `, ${record.note}`}`
    const task = header.epoch === 0 ? 'create the k3s cluster' : 'restore the k3s cluster'
    const message = `Waiting for ${name(initialiser)} to ${task}${progress}.`
    waits.push(waitFor('initialiser', message, { missing: [name(initialiser)] }))
  }
  if (header.phase === 'chartered') {
    const [first] = input.planning
    const message =
      first === undefined ? 'Waiting for the voters to choose the first server.' : waitSentence(first)
    waits.push(waitFor('grant', message, { retryAt: input.consensus.retryAt }))
  }
  const change = changeOf(header)
  const isMade = isChangeMade(input, plan)
  // A former server that has its role back is in etcd already.
  if (change !== null && change.kind !== 'return' && !isMade) {
    const message =
      change.kind === 'add'
        ? `Waiting for ${name(change.node)} to become a voting member of etcd.`
        : `Waiting for ${name(change.node)} to be removed from etcd.`
    waits.push(waitFor('etcd members', message, { missing: [name(change.node)] }))
  }
  if (header.phase === 'active' && voters.length === 0) waits.push(...shortcomings(input, plan))
  return waits
}

/** What this machine itself waits for until it is ready. */
function localWaits(input: StatusInput): readonly WaitingDraft[] {
  const { plan, overlay, k3s, self } = input
  const assignment = plan?.plan.body.assignments.find((one) => one.nodeId === self)
  if (assignment === undefined)
    return [waitFor('assignment', 'Waiting for the voters to assign this node a role and an address.')]
  if (overlay?.up !== true) {
    const why = overlay === undefined || overlay.detail === '' ? '' : `: ${overlay.detail}`
    return [waitFor('overlay', `Waiting for the overlay to come up with ${assignment.address4}${why}.`)]
  }
  if (k3s?.off !== undefined) return []
  if (k3s?.installed !== true) return [waitFor('install', 'Waiting for a k3s binary on this machine.')]
  if (k3sHalt(input) !== undefined)
    return [waitFor('k3s', `Waiting for k3s to be ready as ${assignment.role}: it has halted.`)]
  if (input.k3sCondition?.reason === 'Hung')
    return [waitFor('k3s', `Waiting for k3s to be ready as ${assignment.role}: it hangs.`)]
  const header = plan?.plan.header
  const waitsForTeam = header?.phase !== 'active' && header?.grant?.team.includes(self) !== true
  const own = input.view.members.find(({ record }) => record.nodeId === self)?.record
  if (own?.phase === 'k3s-outdated') return [waitFor('restart', `k3s is ${own.note}.`)]
  if (k3s.ready && header?.phase === 'granted' && !waitsForTeam)
    return [teamWait(input, header.grant?.team ?? [], own?.note ?? '')]
  if (k3s.ready || waitsForTeam)
    return (input.pods ?? []).flatMap(({ status, message }) =>
      status === 'false' ? waitFor('pods', message) : [],
    )
  if (k3s.tombstone && own !== undefined && own.note !== '')
    return [waitFor('k3s', `Waiting for k3s to be ready as ${assignment.role}: ${own.note}.`)]
  return [
    waitFor(
      'k3s',
      `Waiting for k3s to be ready as ${assignment.role}: it is ${k3s.unit}${k3s.detail === '' ? (k3s.unit === 'running' ? ', but not ready yet' : '') : `, ${k3s.detail}`}.`,
    ),
  ]
}

/** A first server that is ready waits for the k3s of the others, and then for the plan that certifies the team. */
function teamWait(input: StatusInput, team: readonly string[], note: string): WaitingDraft {
  const answers = new Set(
    input.view.members
      .filter(({ record }) => record.phase === 'k3s-joining' || record.phase === 'k3s-ready')
      .map(({ record }) => record.nodeId),
  )
  const missing = team.filter((id) => id !== input.self && !answers.has(id)).map(namesOf(input))
  const others =
    missing.length === 0 ? 'the voters to confirm the initial servers' : `k3s on ${listed(missing)}`
  const message = `k3s is ready here: waiting for ${others}${note === '' ? '' : `; ${note}`}.`
  return waitFor('first servers', message, { have: team.length - missing.length, need: team.length, missing })
}
