import { assignmentOf, newServerOf } from '../model/plan.ts'
import type { EpochStatement } from '../model/statement.ts'
import type { K3sDecision, K3sInput } from './decision.ts'
import { expectedCa, halt, isDirty, isHalt, progress, unitAlive, wait } from './decision.ts'
import { networksOf } from './networks.ts'
import type { K3sRecord } from './record.ts'
import { freshRecord } from './record.ts'
import { runAssignment } from './run.ts'
import { awaitRestore, putAside, restoreEtcd } from './restore.ts'
import { askWhetherMade, bootstrapTeam } from './team.ts'
import type { K3sObservation, OffReason } from './types.ts'
import { offTexts } from './types.ts'
import type { SeenInput } from './unit.ts'

/**
 * Decides what k3s on this node does next: a pure function of the certified plan, the record and the observed machine.
 * It is called again after every change and every step.
 *
 * ```
 *            no grant yet                        grant n (team)                         active
 *   ┌──────┐  ───────────  ┌─────────┐  initialiser: authority ─▶ init ─▶ stated ─┐   ┌────────────────┐
 *   │ none │ ────────────▶ │ waiting │  joiner: statement ─▶ secrets ─▶ earlier    ├─▶ │ server: resume │
 *   └──────┘               └─────────┘          members are voters ─▶ join ────────┘   │   join, leave  │
 *      ▲                        ▲                     │ etcd = team, API answers       │ worker: agent  │
 *      │                        │                     ▼                                └───────┬────────┘
 *      │                        │                  say ready                                   │
 *      │   clear (backup)       └── other team ── grant m > n, n never active                  │
 *      └─────────── etcd has removed the member: by a tombstone or the plans ◀─────────────────┘
 * ```
 *
 * A new epoch replaces the data of all earlier grants (`restore.ts`). Anything else on the disk (another cluster, another CA, an older grant that was active) halts k3s, and the node says
 * so. Data leaves a disk only by an epoch or the two arrows that clear (S13).
 */
export function decideK3s(input: K3sInput): K3sDecision {
  const decision = withNetworks(input, withdraw(input, refuseStart(input, decideIdle(input))))
  if (!input.busy || decision.steps.length === 0) return decision
  // One step at a time. A new record and new statements belong to a step, so they wait with it. Only secrets that have
  // arrived meanwhile are kept.
  return { ...decision, record: acceptSecrets(input).record, steps: [], say: {} }
}

/** Every step that sets the firewall names the networks that it protects. */
function withNetworks({ plan }: K3sInput, decision: K3sDecision): K3sDecision {
  const [step] = decision.steps
  if (step?.kind !== 'start' && step?.kind !== 'configure') return decision
  return { ...decision, steps: [{ ...step, networks: networksOf(plan.body) }] }
}

/** Blocks a start while another configuration file conflicts. A running k3s keeps running; only its restart waits. */
function refuseStart(input: K3sInput, decision: K3sDecision): K3sDecision {
  const { observation } = input
  const [step] = decision.steps
  const conflict = step?.kind === 'start' ? observation?.conflicts?.[step.role] : undefined
  if (observation === undefined || conflict === undefined) return decision
  // The new record belongs to the start.
  const { record } = acceptSecrets(input)
  return unitAlive(observation)
    ? { ...decision, record, steps: [] }
    : halt(record, 'ForeignConfiguration', `k3s cannot start with ${conflict}`)
}

/**
 * A worker that is being promoted but cannot join etcd states so. Otherwise it would block all control plane changes.
 */
function withdraw(input: K3sInput, decision: K3sDecision): K3sDecision {
  const { self, plan, record, observation, isHopeless } = input
  const { generation } = plan.header
  const isNew = newServerOf(plan.header) === self
  const isMember = record !== undefined && (record.memberId !== '' || record.stated)
  // Others list it in etcd, and it has said that the data of this member are gone.
  const hasLostData = decision.say.lost !== undefined
  if (!isNew || isMember || hasLostData || observation === undefined || observation.hasEtcdData)
    return decision
  // Its k3s may run on without a binary, and join at any moment.
  const runsServer = unitAlive(observation) && !observation.runsAgent
  const cannotJoin = { generation }
  if (isHalt(decision)) return runsServer ? decision : { ...decision, say: { ...decision.say, cannotJoin } }
  if (!isHopeless) return decision
  const note = 'this node cannot join the control plane: another node replaces it'
  return runsServer
    ? progress(record, 'stopped', note, { steps: [{ kind: 'stop' }] })
    : progress(record, 'stopped', note, { say: { cannotJoin } })
}

function decideIdle(input: K3sInput): K3sDecision {
  const { observation, record } = input
  const { header } = input.plan
  if (observation === undefined) {
    return wait(record, 'chartered', 'checking the state of k3s on this machine')
  }
  if (observation.off !== undefined) return standOff(record, observation, observation.off)
  if (!observation.installed) return halt(record, 'K3sMissing', 'this machine has no working k3s binary')
  if (input.replaced) return yieldToTwin(record, observation)
  if (header.grant === null) {
    return wait(record, 'chartered', 'waiting for the voters to choose the initial servers')
  }
  if (record === undefined) {
    if (isDirty(observation)) {
      return halt(record, 'ForeignData', 'this machine has k3s data that is not from this cluster')
    }
    return decideIdle({ ...input, record: freshRecord(header, header.grant.number) })
  }
  if (record.isAbandoned === true) {
    if (!isClean(input, observation))
      return putAside(record, 'the operator kept the other side of the cluster')
    return decideIdle({ ...input, record: freshRecord(header, header.grant.number) })
  }
  if (record.clusterId !== header.clusterId) {
    // The data of the previous cluster is gone from this machine: only the record is left.
    if (isClean(input, observation)) {
      return decideIdle({ ...input, record: freshRecord(header, header.grant.number) })
    }
    return halt(record, 'ForeignData', `the k3s data belongs to cluster ${record.clusterId}`)
  }
  if (input.restore !== undefined && record.grant < header.grant.number) {
    return enterEpoch({ ...input, observation }, record, input.restore, header.grant.number)
  }
  if (record.grant !== header.grant.number) {
    return supersede(input, record, observation, header.grant.number)
  }
  const known = { ...acceptSecrets(input), observation }
  return header.phase === 'active' ? runAssignment(known) : bootstrapTeam(known)
}

/** Keeps k3s off. A k3s without a record is not ours, and keeps running. */
function standOff(record: K3sRecord | undefined, observation: K3sObservation, off: OffReason): K3sDecision {
  const halted = halt(record, off, offTexts[off].message)
  return record !== undefined && unitAlive(observation) ? { ...halted, steps: [{ kind: 'stop' }] } : halted
}

/** One etcd member or kubelet must not run on two machines: this one has the older disk, and gives way. */
function yieldToTwin(record: K3sRecord | undefined, observation: K3sObservation): K3sDecision {
  const message = 'this node also runs on another machine, which has a newer disk'
  const halted = halt(record, 'Replaced', message)
  return unitAlive(observation) ? { ...halted, steps: [{ kind: 'stop' }] } : halted
}

/** Whether this machine has nothing of k3s. False during a step: it may start what the disk does not show yet. */
function isClean({ busy }: K3sInput, observation: K3sObservation): boolean {
  return !busy && !isDirty(observation) && observation.configured === ''
}

/** Replaces the data of an earlier epoch: the first server restores etcd, and the others start afresh once that is active. */
function enterEpoch(
  input: SeenInput,
  record: K3sRecord,
  request: EpochStatement,
  grant: number,
): K3sDecision {
  const { header } = input.plan
  const fresh = { ...input, record: freshRecord(header, grant) }
  if (header.phase === 'active')
    return isClean(input, input.observation) ? decideIdle(fresh) : putAside(record, 'etcd was restored')
  if (request.first !== input.self) return awaitRestore(input, record)
  if (input.secrets?.grant === grant) return decideIdle(fresh)
  return askWhetherMade(input, record) ?? restoreEtcd(input, record, request)
}

/** Clears the data of an older grant if that grant never became active (S4, S13), and halts otherwise. */
function supersede(
  input: K3sInput,
  record: K3sRecord,
  observation: K3sObservation,
  grant: number,
): K3sDecision {
  if (record.grant > grant || input.activeGrants.includes(record.grant)) {
    const message = `the k3s data belongs to another bootstrap attempt (generation ${record.grant}; the plan has ${grant})`
    return halt(record, 'ForeignData', message)
  }
  if (!isClean(input, observation)) {
    const reason = `the bootstrap attempt of generation ${record.grant} was cancelled`
    return progress(record, 'k3s-starting', `${reason}: moving its data to a backup`, {
      steps: [{ kind: 'clear', reason, byPlan: false }],
    })
  }
  return decideIdle({ ...input, record: freshRecord(input.plan.header, grant) })
}

/**
 * Takes secrets into the record, only for this grant and for the CA that is certified or stated (S5). Those of the
 * initialiser come from `make-authority`, before there is a statement. Until it has stated its CA, newer secrets
 * replace the first ones, which may be lost with the disk. A node takes only what its role needs: others may have come
 * before the role ended.
 */
function acceptSecrets(input: K3sInput): K3sInput & { readonly record: K3sRecord | undefined } {
  const { record, secrets, self } = input
  const { grant, phase } = input.plan.header
  if (record === undefined || secrets === undefined || secrets.grant !== record.grant) return input
  if (record.grant !== grant?.number || record.isAbandoned === true) return input
  const role = phase === 'active' ? assignmentOf(input.plan.body, self)?.role : 'control-plane'
  if (role === undefined) return input
  const offered = role === 'worker' ? { ...secrets.secrets, serverPassword: '' } : secrets.secrets
  const held = record.secrets
  const taken: typeof input = { ...input, record: { ...record, secrets: offered } }
  if (phase === 'granted' && grant.team[0] === self) {
    return held === null || (!record.stated && held.caHash !== offered.caHash) ? taken : input
  }
  if (expectedCa(input) !== offered.caHash) return input
  if (held === null) return taken
  const promoted = held.serverPassword === '' && offered.serverPassword !== ''
  return promoted ? taken : input
}
