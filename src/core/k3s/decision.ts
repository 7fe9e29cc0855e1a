import type { Condition } from '../model/condition.ts'
import type { Hash, NodeId } from '../model/ids.ts'
import type { EtcdMember, MemberPhase } from '../model/member.ts'
import type { ClusterPlan } from '../model/plan.ts'
import type {
  CannotJoinStatement,
  EpochStatement,
  InitialisedStatement,
  LostStatement,
  MembersStatement,
  ReadyStatement,
} from '../model/statement.ts'
import type { K3sRecord } from './record.ts'
import type { K3sObservation, K3sSecrets, K3sStep, OffReason } from './types.ts'
import { offTexts } from './types.ts'

/** etcd's member list as another node's record showed it, and the plan that node held then. */
export interface EtcdMemberList {
  readonly from: NodeId
  /** Newest certified generation of that node: a list under an older plan does not prove that a member is absent. */
  readonly generation: number
  readonly members: readonly EtcdMember[]
  /** That node is silent now, so that etcd may have changed since. */
  readonly isOld?: boolean
}

/** Everything that a decision about k3s depends on. */
export interface K3sInput {
  readonly self: NodeId
  /** The newest certified plan. */
  readonly plan: ClusterPlan
  /** The flannel backend, fixed at bootstrap (`choicesOfCharter`). */
  readonly flannelBackend: string
  /** Grants that became `active` on the chain of this plan (`activeGrants`). */
  readonly activeGrants: readonly number[]
  /** Former etcd members of this node that are gone, as the plans of this chain prove (`removedMembers`). */
  readonly removed: ReadonlySet<string>
  /** The request that gave the plan's grant; left out if that dates from the bootstrap. */
  readonly restore?: EpochStatement | undefined
  /** The last grant that was to replace k3s' keys: data of an earlier one has the old keys. Left out: none. */
  readonly rekeyedGrant?: number
  /** Why the last step failed, if it did. */
  readonly failure?: string
  readonly record: K3sRecord | undefined
  readonly observation: K3sObservation | undefined
  /** The signed statement of the newest initialiser. */
  readonly initialised: InitialisedStatement | undefined
  /** The secrets that `make-authority` made or another server sent, and the grant that they are for. */
  readonly secrets: { readonly grant: number; readonly secrets: K3sSecrets } | undefined
  /** etcd's members as the records of other nodes list them. */
  readonly lists: readonly EtcdMemberList[]
  /** Answers to this start of the node: whether others have joined the cluster that it is to create. */
  readonly joined: ReadonlyMap<NodeId, boolean>
  readonly overlayUp: boolean
  /** Whether servers encrypt Secrets in etcd unless the spec says otherwise: if the cluster was bootstrapped at level 2 or later. */
  readonly encryptsSecrets: boolean
  /** Addresses outside the overlay of machines that the operator banned, sorted. */
  readonly barred: readonly string[]
  /** This node also runs on another machine, and the disk here is the older one. */
  readonly replaced: boolean
  /** Nodes that seem alive now: servers, and all others only while k3s is due for a restart. */
  readonly aliveNodes: readonly NodeId[]
  /** Servers with a ready k3s and a connection to this node: without one, k3s may not reach them either. */
  readonly serving: readonly NodeId[]
  /** This node has waited too long for the server that `record` names: it does not serve, or joining fails. */
  readonly givesUp: boolean
  /** This node is to become a server, has tried to join etcd for too long, and another machine can take its place. */
  readonly isHopeless: boolean
  /**
   * etcd removed this member long enough ago. If somebody deletes the Node object of a server that leads k3s' own
   * controllers (lease `kube-system/k3s-etcd`, 45 s), its k3s removes itself, and does so again at each start until
   * another server leads them.
   */
  readonly mayJoinAgain: boolean
  /** Servers of the plan whose own record says that k3s has halted, although they may be alive. */
  readonly haltedServers: readonly NodeId[]
  /** This node and the servers of the plan, if their records show the role `witness`. Left out: none. */
  readonly witnesses?: readonly NodeId[]
  /** The phase and the generation in the records of all nodes; empty unless k3s is due for a restart. */
  readonly peers: readonly { readonly id: NodeId; readonly phase: MemberPhase; readonly generation: number }[]
  /**
   * The others have had time to learn that certificates of this node expire soon. No plan tells them, as it does for
   * new flags: two nodes that notice it at the same moment would restart together.
   */
  readonly renewalAnnounced: boolean
  /** The last start failed, perhaps after it wrote the files: the unit may still run in its previous role. */
  readonly startFailed: boolean
  /** A step is in progress. */
  readonly busy: boolean
}

/** Statements to sign and send. The node makes each of them only once. */
export interface K3sStatements {
  readonly initialised?: Pick<InitialisedStatement, 'grant' | 'caHash'>
  readonly ready?: Pick<ReadyStatement, 'grant' | 'caHash' | 'members'>
  readonly members?: Pick<MembersStatement, 'generation' | 'members'>
  readonly lost?: Pick<LostStatement, 'generation' | 'memberId' | 'hangs'>
  readonly cannotJoin?: Pick<CannotJoinStatement, 'generation'>
}

/** What to do now. If `record` has changed, it must be persisted before anything else. */
export interface K3sDecision {
  readonly record: K3sRecord | undefined
  /** At most one. */
  readonly steps: readonly K3sStep[]
  readonly say: K3sStatements
  /** Nodes to ask for secrets, one after another, until one answers. */
  readonly needSecretsFrom: readonly NodeId[]
  /** Nodes to ask, one after another, whether they have joined the cluster that this node is to create. */
  readonly needWordFrom: readonly NodeId[]
  readonly phase: MemberPhase
  /** Progress in one line. Under one grant, a note that the initialiser has not shown before counts as progress. */
  readonly note: string
  readonly condition: Omit<Condition, 'since'>
}

/** Why k3s has halted on this machine. */
export type HaltReason =
  | OffReason
  | 'K3sMissing'
  | 'ForeignData'
  | 'ForeignConfiguration'
  | 'CaMismatch'
  | 'InitialiserLostData'
  | 'EtcdDataLost'
  | 'Replaced'

const hints: Readonly<Record<HaltReason, string>> = {
  K3sMissing:
    'Install `k3s` from https://github.com/k3s-io/k3s/releases as /usr/local/bin/k3s and make it executable, or set `muster.k3s.path`.',
  K3sOff: offTexts.K3sOff.hint,
  DataUnreachable: offTexts.DataUnreachable.hint,
  DataDiskUnavailable: offTexts.DataDiskUnavailable.hint,
  ForeignData: 'Back up what you need from /var/lib/rancher/k3s, then move the directory away.',
  ForeignConfiguration:
    "Remove the key from that file: k3s reads it in addition to muster's configuration. muster then starts k3s automatically.",
  CaMismatch:
    'Another cluster is responding or has left files here: run `muster status` on the servers. `k3s certificate rotate-ca` also causes this; muster does not support it.',
  InitialiserLostData:
    'At bootstrap, the voters choose another first server automatically. After `muster restore`, `recover` or `rekey`, run that command again.',
  EtcdDataLost: 'If etcd has quorum, the servers remove the old member automatically, and this node rejoins.',
  Replaced:
    'To join this machine as a new node, run `systemctl stop muster`, then `muster machine reset --level factory --force --reboot`.',
}

/** The optional parts of a decision. */
export type Outcome = Partial<Omit<K3sDecision, 'record' | 'condition' | 'phase'>>

/** The decision of a machine that is ready, or on its way. */
export function progress(
  record: K3sRecord | undefined,
  phase: MemberPhase,
  note: string,
  outcome: Outcome = {},
): K3sDecision {
  const ready = phase === 'k3s-ready'
  return {
    record,
    steps: [],
    say: {},
    needSecretsFrom: [],
    needWordFrom: [],
    phase,
    note,
    ...outcome,
    condition: {
      type: 'K3sReady',
      status: ready ? 'true' : 'false',
      reason: ready ? 'Ready' : 'InProgress',
      message: note,
      hint: '',
    },
  }
}

/** The decision of a machine that waits for something. */
export function wait(
  record: K3sRecord | undefined,
  phase: MemberPhase,
  note: string,
  outcome: Outcome = {},
): K3sDecision {
  const decision = progress(record, phase, note, outcome)
  return { ...decision, condition: { ...decision.condition, reason: 'Waiting' } }
}

/** Whether a machine that decides this has halted. */
export function isHalt({ condition }: Pick<K3sDecision, 'condition'>): boolean {
  return Object.hasOwn(hints, condition.reason)
}

/** The decision of a machine that has halted: it starts nothing and deletes nothing. */
export function halt(record: K3sRecord | undefined, reason: HaltReason, message: string): K3sDecision {
  const decision = progress(record, 'stopped', message)
  return { ...decision, condition: { ...decision.condition, reason, hint: hints[reason] } }
}

/** Whether this machine has data of k3s, or runs it. */
export function isDirty(observation: K3sObservation): boolean {
  return (
    observation.hasEtcdData || observation.tombstone || observation.caHash !== '' || unitAlive(observation)
  )
}

/** Whether the unit is starting or running. */
export function unitAlive(observation: K3sObservation): boolean {
  return observation.unit === 'starting' || observation.unit === 'running'
}

/**
 * Whether a worker needs no other server: it knows them all, and looks after its pods. A restart while no server answers
 * would leave them alone, since an agent starts its kubelet only once it has asked one.
 */
export function isSettledWorker({ ready, kubeletRuns }: K3sObservation): boolean {
  return ready || kubeletRuns === true
}

/** Whether a member list has exactly these addresses, all of them voters that have started. */
export function areStartedVoters(
  members: readonly EtcdMember[] | undefined,
  addresses: readonly string[],
): boolean {
  if (members === undefined || members.length !== addresses.length) return false
  return addresses.every((address) =>
    members.some((member) => member.address === address && !member.learner && member.name !== ''),
  )
}

/** The CA that this node may trust now, if any is certified or stated yet. */
export function expectedCa(input: K3sInput): Hash | undefined {
  const { phase, grant } = input.plan.header
  if (phase === 'active') return input.plan.body.caHash === '' ? undefined : input.plan.body.caHash
  return input.initialised?.grant === grant?.number ? input.initialised?.caHash : undefined
}
