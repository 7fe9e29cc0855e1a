import { invariant } from '../model/invariant.ts'
import { assignmentOf } from '../model/plan.ts'
import type { K3sDecision, EtcdMemberList, Outcome } from './decision.ts'
import { halt, isDirty, isSettledWorker, progress, unitAlive, wait } from './decision.ts'
import { promotion } from './promotion.ts'
import type { K3sRecord } from './record.ts'
import { waitForOverlay } from './team.ts'
import type { SeenInput, UnitChange } from './unit.ts'
import { chooseServer, noteMembership, serversOfPlan, toRole } from './unit.ts'

/** From `active` on, each node takes its role in the newest plan. Data stays until etcd has removed its member. */
export function runAssignment(input: SeenInput): K3sDecision {
  const { observation, plan } = input
  invariant(input.record !== undefined, 'an active node has a record')
  const record = noteMembership(input, input.record)
  const { caHash } = plan.body
  const foreign = [record.secrets?.caHash ?? '', observation.caHash].some(
    (hash) => hash !== '' && hash !== caHash,
  )
  if (foreign) return halt(record, 'CaMismatch', "the CA on this machine does not match the cluster's")
  const assignment = assignmentOf(plan.body, input.self)
  const isAtWork = observation.hasEtcdData || unitAlive(observation)
  if (record.initialised && !record.ready && isAtWork && !observation.tombstone)
    return leaveOwnCluster(input, record)
  if (assignment?.role === 'control-plane') return serve(input, record)
  const wasServer = record.role === 'server' || record.role === 'server-init'
  if (wasServer && isDirty(observation)) return leave(input, record)
  if (assignment === undefined) return retire(input, record)
  return work(input, record)
}

/** A server continues with the data on its disk without asking anybody, or joins as a new member. */
function serve(input: SeenInput, record: K3sRecord): K3sDecision {
  const { observation } = input
  const peers = alivePeers(input)
  if (record.secrets === null || record.secrets.serverPassword === '') {
    const message = 'requesting the k3s server token from the servers'
    return wait(record, 'k3s-starting', message, { needSecretsFrom: peers })
  }
  if (observation.tombstone) return afterRemoval(input, record)
  if (isRemoved(input, record)) return putAway(input, record, removedText)
  let current = record
  const running = unitAlive(observation) && !observation.runsAgent
  if (!observation.hasEtcdData && !running) {
    const turn = mayJoin(input, record)
    if (turn.blocked !== undefined) return turn.blocked
    current = turn.record
  }
  if (!input.overlayUp && !running) return waitForOverlay(record)
  const server = chooseServer(input, current, observation.hasEtcdData)
  if (server === '' && !observation.hasEtcdData) return waitForServers(current)
  const change = toRole(input, current, 'server', server)
  const step = change.step ?? promotion(input, server) ?? removeMember(input) ?? confirmRemoval(input, record)
  const steps = step === undefined ? [] : [step]
  const say = listOf(input)
  if (observation.ready && running && change.outdated !== undefined) {
    return outdated(input, change, { steps, say })
  }
  return observation.ready && running
    ? progress(change.record, 'k3s-ready', 'the control plane is ready', { steps, say })
    : progress(change.record, observation.hasEtcdData ? 'k3s-joining' : 'k3s-starting', describe(input), {
        steps,
        say,
      })
}

/**
 * The initialiser of an active cluster has recorded that it was ready. A node without that record made another cluster,
 * from an older disk: it is stopped, so that nobody reaches it. If the active cluster still lists this node in etcd,
 * the node states that this member is lost.
 */
function leaveOwnCluster(input: SeenInput, record: K3sRecord): K3sDecision {
  const text =
    input.plan.header.epoch === 0
      ? 'this disk has data from a failed bootstrap attempt: another cluster is active'
      : 'this disk was rolled back during a restore. If no other server is ready, run `muster recover`'
  if (unitAlive(input.observation)) return progress(record, 'stopped', text, { steps: [{ kind: 'stop' }] })
  const halted = halt(record, 'ForeignData', text)
  const { plan } = input
  const own = assignmentOf(plan.body, input.self)?.address4
  const listed = freshLists(input)
    .flatMap((list) => list.members)
    .find((member) => member.address === own && member.name !== '')
  if (listed === undefined) return halted
  return { ...halted, say: { lost: { generation: plan.header.generation, memberId: listed.id } } }
}

/**
 * Whether a server without data may join now: it is its turn, and etcd does not list it yet. If etcd lists it, it has
 * lost its data, even if an older disk does not remember that it joined.
 */
function mayJoin(
  input: SeenInput,
  record: K3sRecord,
): { readonly record: K3sRecord; readonly blocked?: K3sDecision } {
  const { openChange } = input.plan.header
  const own = assignmentOf(input.plan.body, input.self)?.address4
  const lists = freshLists(input).flatMap((list) => list.members)
  const listed = lists.find((member) => member.address === own && member.name !== '')
  const memberId = listed?.id ?? record.memberId
  const member = absence(input, record)
  if ((memberId !== '' || record.stated) && member !== 'absent') {
    const halted = halt(record, 'EtcdDataLost', `etcd lists this node as ${memberId}, but its data is gone`)
    const lost = { generation: input.plan.header.generation, memberId }
    // A member that no list shows may be gone already, and needs no removal.
    return {
      record,
      blocked: memberId !== '' && member === 'present' ? { ...halted, say: { lost } } : halted,
    }
  }
  const learner = lists.find((member) => member.learner && member.address !== own)
  // A removal that leaves an even number of members stays open until the next one joins.
  const isRemovalOver =
    openChange?.kind === 'remove' &&
    lists.length > 0 &&
    lists.every(({ id }) => id !== openChange.etcdMemberId)
  const isOthersOpen = openChange !== null && openChange.node !== input.self && !isRemovalOver
  const other = isOthersOpen ? openChange.node : learner?.address
  if (other !== undefined) {
    const message = 'waiting for another control plane change to finish'
    return { record, blocked: wait(record, 'overlay', message) }
  }
  // An older disk may not remember that it joined: only a list proves that it did not.
  if (member === 'unknown')
    return { record, blocked: wait(record, 'k3s-joining', 'waiting for a current etcd member list') }
  const joined = record.memberId === '' && !record.stated && !record.initialised
  return { record: joined ? record : { ...record, memberId: '', stated: false, initialised: false } }
}

const removedText = 'etcd removed this member'

/** Whether the plans prove that the member whose data is here was removed. Its id is in the log of etcd. */
function isRemoved({ observation, removed }: SeenInput, record: K3sRecord): boolean {
  return observation.hasEtcdData && removed.has(observation.etcdMember ?? record.memberId)
}

/**
 * etcd removed this member. k3s would rejoin by itself: it stays down until a list under the newest plan lacks it, and as
 * a server until its k3s would not remove itself again.
 */
function afterRemoval(input: SeenInput, record: K3sRecord): K3sDecision {
  if (unitAlive(input.observation)) {
    return progress(record, 'stopped', `${removedText}: stopping k3s`, { steps: [{ kind: 'stop' }] })
  }
  const role = assignmentOf(input.plan.body, input.self)?.role
  // Unless admission is open, a node that is out of the plan gets no more member lists.
  if (role === undefined) return putAway(input, forget(input, record), removedText)
  const isServer = role === 'control-plane'
  if (isServer && !input.mayJoinAgain) {
    const note = `${removedText}: rejoining in a minute, after another server has finished the removal`
    return wait(record, 'k3s-joining', note)
  }
  if (absence(input, record) === 'absent') return putAway(input, forget(input, record), removedText)
  return wait(record, 'k3s-joining', `${removedText}: waiting for a current etcd member list`)
}

/**
 * Finds out whether etcd removed this member outside the plans, as a reset of the cluster does to all but one. k3s does
 * not always notice: its etcd then ends, and k3s runs on without a tombstone. The lists of others may be older than this
 * member, so they only say whom to ask.
 */
function confirmRemoval(input: SeenInput, record: K3sRecord): K3sDecision['steps'][number] | undefined {
  const { observation, plan } = input
  const memberId = observation.etcdMember ?? record.memberId
  const isAtWork = unitAlive(observation) && !observation.runsAgent && observation.hasEtcdData
  if (!isAtWork || memberId === '' || observation.members !== undefined) return undefined
  if (absence(input, record) !== 'absent') return undefined
  const servers = freshLists(input).flatMap(({ from }) => assignmentOf(plan.body, from)?.address4 ?? [])
  return { kind: 'confirm-removal', memberId, servers }
}

/**
 * Ends the role of a server. Its data stays until its own member is certainly removed (S13): k3s left a tombstone, or
 * the plans closed the removal. The latter is for a member that was off meanwhile, which may never get a tombstone.
 * Lists of others suffice only if the plan has no place for this node: one whose addition was given up may have joined
 * after they were read.
 */
function leave(input: SeenInput, record: K3sRecord): K3sDecision {
  const { observation } = input
  const reason = 'this node is no longer a server'
  if (observation.tombstone) return afterRemoval(input, record)
  if (!observation.hasEtcdData) {
    return unitAlive(observation)
      ? progress(record, 'stopped', `${reason}: stopping k3s before it joins etcd`, {
          steps: [{ kind: 'stop' }],
        })
      : putAway(input, forget(input, record), reason)
  }
  if (isRemoved(input, record)) return putAway(input, forget(input, record), removedText)
  const assigned = assignmentOf(input.plan.body, input.self) !== undefined
  if (!assigned && absence(input, record) === 'absent') return putAway(input, record, reason)
  const note = 'no longer a server in the plan: running until etcd has removed this member'
  const keep = assigned && record.secrets !== null
  if (keep && (input.overlayUp || unitAlive(observation))) {
    const change = toRole(input, record, 'server', chooseServer(input, record, true))
    const step = change.step ?? confirmRemoval(input, record)
    const steps = step === undefined ? [] : [step]
    return wait(change.record, 'k3s-joining', note, { steps, say: listOf(input) })
  }
  return wait(record, 'k3s-joining', note)
}

function putAway(input: SeenInput, record: K3sRecord, reason: string): K3sDecision {
  const { observation, plan, removed, self } = input
  const memberId = observation.etcdMember ?? record.memberId
  const change = plan.header.openChange
  const isLeaving =
    change?.kind === 'remove' && change.node === self && change.etcdMemberId === memberId && memberId !== ''
  return progress(record, 'k3s-starting', `${reason}: moving its data to a backup`, {
    steps: [{ kind: 'clear', reason, byPlan: isLeaving || removed.has(memberId) }],
  })
}

/**
 * The record without the passwords that this node's role does not need. A worker must not be a cluster administrator,
 * and a node that left must not be able to rejoin on its own. If it gets a role again, it requests them.
 */
function forget({ plan, self }: SeenInput, record: K3sRecord): K3sRecord {
  const role = assignmentOf(plan.body, self)?.role
  if (record.secrets === null || role === 'control-plane') return record
  return { ...record, secrets: role === undefined ? null : { ...record.secrets, serverPassword: '' } }
}

/** A worker gets the secret for agents, then starts the agent. */
function work(input: SeenInput, record: K3sRecord): K3sDecision {
  const { observation } = input
  const peers = alivePeers(input)
  if (record.secrets === null) {
    const message = 'requesting the k3s agent token from the servers'
    return wait(record, 'k3s-starting', message, { needSecretsFrom: peers })
  }
  const worker: K3sRecord =
    record.role === 'agent' && record.secrets.serverPassword === ''
      ? record
      : { ...forget(input, record), initialised: false, stated: false, memberId: '' }
  if (!input.overlayUp && !unitAlive(observation)) return waitForOverlay(worker)
  const server = chooseServer(input, worker, isSettledWorker(observation))
  if (server === '') return waitForServers(worker)
  const change = toRole(input, worker, 'agent', server)
  const { record: started, step } = change
  const steps = step === undefined ? [] : [step]
  if (observation.ready && unitAlive(observation) && change.outdated !== undefined) {
    return outdated(input, change, { steps })
  }
  return observation.ready && unitAlive(observation)
    ? progress(started, 'k3s-ready', 'registered with the control plane', { steps })
    : progress(started, 'k3s-joining', describe(input), { steps })
}

/** Most machines that a note names: it is part of a record that every node gets. */
const namedMax = 3

/** k3s is ready, with old flags or certificates that expire soon: it keeps running until its turn to restart. */
function outdated(input: SeenInput, change: UnitChange, outcome: Outcome): K3sDecision {
  const missing = (change.outdated ?? []).map((id) => assignmentOf(input.plan.body, id)?.name ?? id)
  const more = missing.length > namedMax ? ` and ${missing.length - namedMax} more` : ''
  const until = missing.length === 0 ? '' : ` after ${missing.slice(0, namedMax).join(', ')}${more}`
  const what =
    input.observation.certificatesEnd !== 'later' ? 'certificates that expire soon' : 'outdated flags'
  return wait(change.record, 'k3s-outdated', `ready with ${what}: restarts${until}`, outcome)
}

/** This node has no place in the plan: k3s stops, and nothing stays with which it could join again by itself. */
function retire(input: SeenInput, record: K3sRecord): K3sDecision {
  const { observation } = input
  const reason = 'this node is not in the plan'
  // Also for the record alone: the end of this step shows that the disk has the record without secrets.
  const hasSecrets = observation.configured !== '' || observation.caHash !== '' || record.secrets !== null
  const steps: K3sDecision['steps'] =
    hasSecrets && !observation.hasEtcdData
      ? [{ kind: 'clear', reason, byPlan: false }]
      : unitAlive(observation)
        ? [{ kind: 'stop' }]
        : []
  return progress(forget(input, record), 'stopped', reason, { steps })
}

/** Any other server applies the open removal. Twice or late does no harm, since ids are never reused. */
function removeMember(input: SeenInput): K3sDecision['steps'][number] | undefined {
  const change = input.plan.header.openChange
  if (change?.kind !== 'remove' || change.node === input.self || change.etcdMemberId === '') return undefined
  const listed = input.observation.members?.some((member) => member.id === change.etcdMemberId) ?? false
  return listed ? { kind: 'remove-member', memberId: change.etcdMemberId } : undefined
}

/**
 * Member lists from other servers that are etcd voters and had this plan or a newer one. Lists from unreachable servers
 * count only if there is no other. A sole server uses the lists of demoted servers that etcd still has.
 */
function freshLists(input: SeenInput): readonly EtcdMemberList[] {
  const all = serversOfPlan(input.plan)
  const isOnly = all.length === 1 && all[0]?.nodeId === input.self
  const servers = isOnly ? input.plan.body.assignments : all
  const fresh = input.lists.filter((list) => {
    const from = servers.find((server) => server.nodeId === list.from)
    return (
      from !== undefined &&
      list.from !== input.self &&
      list.generation >= input.plan.header.generation &&
      list.members.some((member) => member.address === from.address4 && !member.learner)
    )
  })
  const heard = fresh.filter((list) => list.isOld !== true)
  return heard.length > 0 ? heard : fresh
}

/**
 * Whether etcd still lists the member of this node. `unknown` also while another node holds a newer plan: this node
 * needs that plan first.
 */
function absence(input: SeenInput, record: K3sRecord): 'absent' | 'present' | 'unknown' {
  const generation = input.plan.header.generation
  const lists = freshLists(input)
  if (lists.length === 0 || input.lists.some((list) => list.generation > generation)) return 'unknown'
  const own = assignmentOf(input.plan.body, input.self)?.address4
  // On an older disk, this address may belong to a later member. The tombstone is for the member in the record.
  const isOver = input.observation.tombstone && record.memberId !== ''
  const listed = lists.some((list) =>
    list.members.some((member) => member.id === record.memberId || (member.address === own && !isOver)),
  )
  return listed ? 'present' : 'absent'
}

function alivePeers(input: SeenInput): readonly string[] {
  return serversOfPlan(input.plan)
    .map((server) => server.nodeId)
    .filter((node) => node !== input.self && input.aliveNodes.includes(node))
}

function waitForServers(record: K3sRecord): K3sDecision {
  return wait(record, 'overlay', 'waiting for a reachable server')
}

/** The statement of what etcd lists here, under the current plan. */
function listOf({ observation, plan }: SeenInput): K3sDecision['say'] {
  const { members } = observation
  return members === undefined ? {} : { members: { generation: plan.header.generation, members } }
}

function describe({ observation }: SeenInput): string {
  if (!unitAlive(observation))
    return observation.unit === 'failed' ? 'restarting k3s after a failure' : 'starting k3s'
  if (!observation.apiAnswers && observation.crashLooping)
    return 'k3s keeps crashing: `muster why` has the cause'
  if (!observation.apiAnswers) return `k3s is ${observation.unit}: waiting for its API`
  return 'waiting for the control plane'
}
