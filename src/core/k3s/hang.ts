import type { NodeId } from '../model/ids.ts'
import { levelMin, levelOf } from '../model/level.ts'
import { majorityOf } from '../model/majority.ts'
import type { MembershipView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { rolloutOf } from '../model/rollout.ts'
import { isUntried, sparesIn } from '../planner/spares.ts'
import type { K3sDecision } from './decision.ts'
import type { HungPart, K3sObservation } from './types.ts'
import { serversOfPlan } from './unit.ts'

/** A k3s that runs but does not work. */
export interface Hang {
  /** `unready`: every part responds. `unseen`: the agent cannot check it. */
  readonly part: HungPart | 'unready' | 'unseen'
  readonly restarts: number
  readonly restart: 'never' | 'later' | 'soon' | 'due'
  /** It has lasted for `dead_after`, and a restart has not helped or cannot. */
  readonly isLasting: boolean
}

export interface HangInput {
  readonly self: NodeId
  readonly plan: ClusterPlan
  readonly view: MembershipView
  /** Servers with a ready k3s and a connection to this node. */
  readonly serving: readonly NodeId[]
  readonly connected: readonly NodeId[]
  readonly observation: K3sObservation | undefined
  /** A step is in progress. */
  readonly busy: boolean
}

const symptoms: Readonly<Record<Hang['part'], string>> = {
  k3s: 'k3s is not responding',
  etcd: 'etcd is not responding',
  api: 'the API server is not responding',
  kubelet: 'the kubelet is not responding',
  containerd: 'containerd is not responding',
  disk: 'writes to /var/lib/rancher/k3s do not complete',
  unready: 'k3s does not become ready',
  unseen: 'k3s cannot be checked',
}

/**
 * How the note of a hung server ends while its etcd member works. Other hung servers read these words to take turns, so
 * they are part of the protocol.
 */
const voterNotes = { stays: '; etcd works', queued: '; etcd works, restart pending' }

/** Adds the remedy for a hang to a decision: k3s is restarted, and a server that this does not help asks to be replaced. */
export function treatHang(decision: K3sDecision, hang: Hang | undefined, input: HangInput): K3sDecision {
  const { record } = decision
  // A k3s that muster has not started, or has halted for, may not be ours.
  if (hang === undefined || record === undefined || record.role === null || decision.phase === 'stopped')
    return decision
  const { observation, plan, busy } = input
  const isServer = record.role !== 'agent'
  const isEtcdDown = (hang.part === 'k3s' || hang.part === 'etcd') && observation?.members === undefined
  const mayRestart = !isServer || isEtcdDown || canMissThisServer(input)
  const kills = hang.restart === 'due' && mayRestart && !busy && decision.steps.length === 0
  const memberId = observation?.etcdMember ?? record.memberId
  const hasRole = serversOfPlan(plan).some(({ nodeId }) => nodeId === input.self)
  const isOver = hang.isLasting && hasRole && memberId !== '' && plan.header.phase === 'active'
  const blocker = isOver ? replacementBlocker(input) : undefined
  const resigns = isOver && blocker === undefined

  const after = hang.restarts === 0 ? '' : ` after ${hang.restarts} restart${hang.restarts === 1 ? '' : 's'}`
  const symptom = `${symptoms[hang.part]}${after}`
  const remedy = resigns ? 'a worker replaces this server' : restartText(hang, mayRestart)
  const isVague = hang.part === 'unready' || hang.part === 'unseen'
  const detail = isVague && observation?.detail ? ` (${observation.detail})` : ''
  const message = `${symptom}${detail}: ${remedy}${blocker === undefined ? '' : `. This server is not replaced, because ${blocker}`}`
  const journal = `\`journalctl -u ${isServer ? 'k3s' : 'k3s-agent'}\``
  const hint =
    hang.restart === 'never'
      ? 'Look for disk errors in `journalctl -k` and `journalctl -u muster`, then reboot this machine.'
      : `See ${journal}, and check the memory and the disk of this machine.`
  const treated: K3sDecision = {
    ...decision,
    steps: kills ? [{ kind: 'kill', reason: symptom }] : decision.steps,
    condition: { type: 'K3sReady', status: 'false', reason: 'Hung', message, hint },
  }
  // Before that, the voters would take a new note for progress.
  if (plan.header.phase !== 'active') return treated
  if (!resigns) {
    const isVoting = hasRole && observation?.members !== undefined && !busy && treated.steps.length === 0
    const isReady = decision.phase === 'k3s-ready' || decision.phase === 'k3s-outdated'
    const note = `${symptom}${isVoting ? voterNote(hang) : ''}`
    return { ...treated, note, phase: isReady ? 'k3s-joining' : decision.phase }
  }
  const lost = { generation: plan.header.generation, memberId, hangs: true } as const
  return { ...treated, note: symptom, phase: 'stopped', say: { lost } }
}

/** Whether enough other servers are ready for this node's k3s to become ready. */
export function hasServers({ self, plan, serving }: Pick<HangInput, 'self' | 'plan' | 'serving'>): boolean {
  const servers = serversOfPlan(plan)
  const needed = servers.some(({ nodeId }) => nodeId === self) ? majorityOf(servers.length) - 1 : 1
  return plan.header.phase === 'active' && serving.filter((id) => id !== self).length >= needed
}

function restartText({ restart }: Hang, mayRestart: boolean): string {
  if (restart === 'never') return 'restarting k3s would not help'
  return mayRestart
    ? 'muster restarts k3s if this lasts'
    : 'muster restarts k3s once etcd has quorum without this server'
}

function voterNote({ restart }: Hang): string {
  // A member on a frozen disk may answer reads, but it cannot vote.
  if (restart === 'never') return ''
  return restart === 'later' ? voterNotes.stays : voterNotes.queued
}

/** How many other servers have a working etcd member, and are not going to restart before this one. */
function steadyServers({ self, plan, view, serving, connected }: HangInput): number {
  const members = membersById(view)
  return serversOfPlan(plan).filter(({ nodeId: id }) => {
    const member = members.get(id)
    if (id === self || member === undefined || !connected.includes(id) || hasLease(plan, id)) return false
    if (member.liveness === 'dead' || member.liveness === 'suspect') return false
    const { note } = member.record
    // A server with outdated flags waits for a hung one, so it is never ahead.
    if (note.endsWith(voterNotes.queued)) return id > self
    return serving.includes(id) || note.endsWith(voterNotes.stays)
  }).length
}

/** One or two servers have no member to spare at any time, so waiting would gain nothing. */
function canMissThisServer(input: HangInput): boolean {
  const size = Math.max(serversOfPlan(input.plan).length, input.observation?.members?.length ?? 0)
  return steadyServers(input) >= Math.min(majorityOf(size), size - 1)
}

function replacementBlocker(input: HangInput): string | undefined {
  const { self, plan, view } = input
  if (steadyServers(input) < majorityOf(serversOfPlan(plan).length)) return 'etcd has no quorum without it'
  if (!sparesIn(view, plan, [self]).some((member) => isUntried(member, plan)))
    return 'no worker can take its place'
  if (hasLease(plan, self)) return 'it is applying a rollout'
  return levelOf(plan.header) < levelMin ? 'the cluster is too old for this muster' : undefined
}

function hasLease({ body }: ClusterPlan, id: NodeId): boolean {
  return rolloutOf(body).turns.some(({ nodeId }) => nodeId === id)
}
