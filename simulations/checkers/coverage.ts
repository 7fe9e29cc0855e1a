import { ballotKey, sameBallot } from '../../src/core/consensus/ballot.ts'
import type { Register } from '../../src/core/consensus/register.ts'
import type { K3sRecord } from '../../src/core/k3s/record.ts'
import { serversOf } from '../../src/core/planner/evidence.ts'
import { levelOf } from '../../src/core/model/level.ts'
import type { AcceptedValue } from '../../src/core/model/message.ts'
import type { Ballot, CertifiedHeader, CertifiedPlan, ClusterPlan } from '../../src/core/model/plan.ts'
import type { SignedStatement } from '../../src/core/model/statement.ts'
import type { Watcher } from '../world/watcher.ts'

/** What is counted only at sites with disasters. */
export const disasterNames = [
  'epoch begun by the voters',
  'epoch begun by an arbiter',
  'epoch begun without any voter',
  'epoch begun during a restore',
  'epoch from running',
  'epoch from database',
  'epoch from backup',
  'two epochs on one plan',
  'forged epoch refused',
  'lost node returned',
  'ban of an earlier epoch applied',
  'database sealed',
  'stolen server locked out',
  'epoch given up',
  'cluster given up',
  'heals crossed',
  'recover after the faults',
  'restore after the faults',
  'heal after the faults',
] as const

/** What is counted only at sites with wrong wall clocks. */
export const clockNames = ['clock set by its agent', 'invalid certificate replaced'] as const

/** Everything that is counted. Which of them a bulk run must have met is in `required.ts`. */
export const coverageNames = [
  'charter certified',
  'founded without a lost machine',
  'grant certified',
  'active certified',
  'grant revoked',
  'revocation beat a ready team',
  'accepted value adopted by a higher ballot',
  'promise refused for a higher one',
  'crash between promise and accept',
  'wiped between promise and certificate',
  'restarted voter asked the others',
  'rolled-back disk found out',
  'rolled-back disk voted',
  'clone found out',
  'crash while a persist was under way',
  'persist on a full disk',
  'message lost',
  'message to a machine that restarted',
  'partition while nothing was certified',
  'partition of a running cluster',
  'forged message refused',
  'peer cut off',
  'garbage named',
  'corrupt frame that reads as a message',
  'other version named',
  'level raised',
  'newest level reached from the previous release',
  'two votes in one ballot found out',
  'bad plan refused',
  'too many identities refused a birth',
  'followed a plan as a stranger',
  'plan heard of before it was held',
  'etcd cluster made',
  'etcd member joined',
  'etcd learner promoted',
  'etcd learner promoted by k3s',
  'learner stopped',
  'team joins in another order',
  'etcd join refused',
  'etcd member removed',
  'etcd removal refused',
  'k3s data put aside',
  'initialiser died before its statement',
  'initialiser died after its statement',
  'leaver retired',
  'goodbye taken back',
  'k3s data lost by hand',
  'k3s ran on without its agent',
  'control plane replaced',
  'voters changed',
  'operator order carried out',
  'machine removed before the trials',
  'certificates renewed',
  'orderly stop',
  'healed and formed',
  'plans stopped changing',
  'leader died and another took over',
  'dead server replaced',
  'two dead servers given up',
  'halted successor replaced',
  'hung k3s restarted',
  'hung server replaced',
  'hung server kept without a spare',
  'site lost its power and came back',
  'leaver out of the plan',
  'two leavers replaced',
  'dead worker removed',
  'API outlived each server beside a witness',
  'dead server removed',
  'dead server removed without a spare',
  'deleted server joined again',
  'reset cluster is whole again',
  'new flags everywhere',
  'new flags beside a halted server',
  'let in by a voucher',
  'let in by hand',
  'node banned',
  'admission changed',
  'secret replaced',
  'former secret ended',
  'operator key replaced',
  'guest refused a plan',
  'used up voucher refused',
  'expired voucher refused',
  'false plan refused',
  'banned node out of the plan',
  'banned server replaced without a spare',
  'new secret everywhere',
  'request built on a pending one',
  'both requests applied',
  'image proved itself',
  'image taken back',
  'configuration proved itself',
  'configuration taken back',
  'image and configuration in one restart',
  'roll-out came to everybody',
  'roll-out halted',
  'roll-out waits for a machine',
  'roll-out stopped by order',
  'image came from a channel',
  'image came from Kubernetes',
  'machine rebooted for a restart',
  ...disasterNames,
  ...clockNames,
  'real keys and bytes',
  'fork by surplus machines',
  'fork by a put-back disk',
  'fork by a copied disk',
  'fork by a two-faced voter',
] as const
export type CoverageName = (typeof coverageNames)[number]

/** Counts what happened. */
export class Coverage {
  readonly #counts = new Map<string, number>()

  get counts(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#counts)
  }

  count(name: CoverageName): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1)
  }

  has(name: CoverageName): boolean {
    return this.#counts.has(name)
  }
}

/** Counts by watching the world. */
export function coverageWatcher(coverage: Coverage): Watcher {
  const promisedAt = new Map<number, boolean>()
  const writing = new Set<number>()
  const learners = new Set<number>()
  /** Machines that are the third of a team. */
  const thirds = new Set<number>()
  let charters = 0
  const seen = new Set<string>()
  const held = new Map<string, CertifiedHeader['header']>()
  /** Grants for which a member of the team has stored that it is ready. */
  const ready = new Set<string>()
  const adoptions = new Adoptions()
  const isReplaced = replacements()
  /** Machines that run on a disk that was put back. */
  const putBack = new Set<number>()
  return {
    stepping: ({ core, index, identity, disk }, step) => {
      const { phase, grant } = (disk.document?.chain.at(-1) as CertifiedHeader | undefined)?.header ?? {}
      if (phase === 'granted' && grant?.team[2] === identity?.id) thirds.add(index)
      else thirds.delete(index)
      const isDue = core?.view().k3sObservation?.certificatesEnd === 'soon'
      if (isDue && step.kind === 'start' && step.restart) coverage.count('certificates renewed')
    },
    booted: (machine) => {
      if (machine.disk.wasPutBack) putBack.add(machine.index)
      else putBack.delete(machine.index)
    },
    persisting: (machine, writes) => {
      writing.add(machine.index)
      for (const write of writes) {
        if (write.op === 'append') {
          const { header, certificate } = write.value as CertifiedHeader
          promisedAt.delete(machine.index)
          const { chain = [] } = machine.disk.document ?? {}
          const isFirst = header.generation === 0 && chain.length === 0
          if (isFirst && !header.voters.includes(machine.identity?.id ?? ''))
            coverage.count('followed a plan as a stranger')
          const key = `${header.clusterId} ${header.generation} ${header.bodyHash}`
          const before = held.get(`${header.clusterId} ${header.generation - 1}`)
          held.set(`${header.clusterId} ${header.generation}`, header)
          if (seen.has(key)) continue
          seen.add(key)
          if (header.generation === 0) {
            charters += 1
            if ((certificate.terms?.without.length ?? 0) > 0) coverage.count('founded without a lost machine')
            coverage.count('charter certified')
          }
          if (
            header.phase === 'granted' &&
            header.grant?.number === header.generation &&
            header.epoch === 0
          ) {
            coverage.count(before?.grant === null ? 'grant certified' : 'grant revoked')
            if (ready.has(`${header.clusterId} ${before?.grant?.number}`))
              coverage.count('revocation beat a ready team')
          }
          if (header.phase === 'active' && before?.phase === 'granted') coverage.count('active certified')
          if (before !== undefined && levelOf(header) > levelOf(before)) coverage.count('level raised')
          if (before !== undefined && before.voters.join() !== header.voters.join())
            coverage.count('voters changed')
        } else if (write.key === 'register') {
          const { promised, accepted } = write.value as Register
          promisedAt.set(machine.index, promised !== null && accepted === null)
          const stored = machine.disk.document?.values.register as Register | undefined
          const isOwn = accepted !== null && accepted.ballot.proposer === machine.identity?.id
          if (isOwn && adoptions.isOne(accepted, stored?.accepted ?? null))
            coverage.count('accepted value adopted by a higher ballot')
        } else if (write.key === 'k3s') {
          const { clusterId, grant, ready: isReady } = write.value as K3sRecord
          if (isReady) ready.add(`${clusterId} ${grant}`)
        } else if (write.key === 'plan') {
          const { plan } = write.value as CertifiedPlan
          const { body } = plan
          if (isReplaced(plan)) coverage.count('control plane replaced')
          if (body.retired.length > 0) coverage.count('leaver retired')
          if (body.operatorSerial > 0) coverage.count('operator order carried out')
          countAccess(plan, coverage)
          if (!coverage.has('healed and formed') && body.evidence.some(isRemoval))
            coverage.count('machine removed before the trials')
        }
      }
    },
    diskFull: (machine) => {
      writing.delete(machine.index)
      coverage.count('persist on a full disk')
    },
    persisted: (machine) => writing.delete(machine.index),
    stopping: (machine, why) => {
      const stated =
        (machine.disk.document?.values.k3s as { initialised: boolean; stated: boolean } | undefined) ??
        undefined
      const newest = machine.disk.document?.chain.at(-1) as CertifiedHeader | undefined
      if (learners.delete(machine.index)) coverage.count('learner stopped')
      if (writing.delete(machine.index)) coverage.count('crash while a persist was under way')
      if (promisedAt.get(machine.index) === true) {
        coverage.count(
          why === 'wiped' ? 'wiped between promise and certificate' : 'crash between promise and accept',
        )
      }
      if (stated?.initialised === true && newest?.header.phase === 'granted') {
        coverage.count(
          stated.stated ? 'initialiser died after its statement' : 'initialiser died before its statement',
        )
      }
      if (why === 'k3s data deleted' && stated !== undefined) coverage.count('k3s data lost by hand')
      if (why === 'orderly') coverage.count('orderly stop')
      if (why === 'a clone starts anew') coverage.count('clone found out')
    },
    effect: (machine, effect) => {
      switch (effect.kind) {
        case 'cut-off':
          coverage.count('peer cut off')
          if (effect.detail.includes('forged')) coverage.count('forged message refused')
          return
        case 'secrets':
          return coverage.count(effect.secrets.length > 1 ? 'secret replaced' : 'former secret ended')
        case 'event':
          if (effect.reason === 'PlanRefused') coverage.count('false plan refused')
          if (effect.reason === 'Clone') coverage.count('clone found out')
          if (effect.reason === 'Staying') coverage.count('goodbye taken back')
          if (effect.reason === 'RolledBackDisk') coverage.count('rolled-back disk found out')
          if (effect.reason === 'Equivocation' && effect.message.includes('two different votes'))
            coverage.count('two votes in one ballot found out')
          return
        case 'send':
          if (putBack.has(machine.index) && ['promise', 'accept'].includes(effect.message.kind))
            coverage.count('rolled-back disk voted')
          return countSend(machine.disk.document?.chain.length ?? 0, effect.message, coverage)
        default:
      }
    },
    delivered: (_serial, _from, _to, message) => {
      if (message.kind === 'promise') adoptions.told(message.ballot, message.accepted)
    },
    dropped: (_serial, _from, _to, why) => {
      if (why === 'lost') coverage.count('message lost')
      if (why === 'off') coverage.count('message to a machine that restarted')
      if (why === 'garbage') coverage.count('garbage named')
      if (why === 'unsigned') coverage.count('corrupt frame that reads as a message')
    },
    refused: (_machine, _peer, code) => {
      if (code === 'ProtocolVersion') coverage.count('other version named')
    },
    fault: (fault) => {
      if (fault.kind === 'cut') {
        coverage.count(
          charters === 0 ? 'partition while nothing was certified' : 'partition of a running cluster',
        )
      }
    },
    k3s: ({ what, machine, detail, etcd }) => {
      if (what === 'joined') learners.add(machine)
      if (what === 'promoted') learners.delete(machine)
      if (what === 'promoted' && detail === 'k3s') coverage.count('etcd learner promoted by k3s')
      if (what === 'joined' && etcd?.members.length === 2 && thirds.has(machine))
        coverage.count('team joins in another order')
      if (what === 'cluster made') coverage.count('etcd cluster made')
      if (what === 'joined') coverage.count('etcd member joined')
      if (what === 'promoted') coverage.count('etcd learner promoted')
      if (what === 'join refused') coverage.count('etcd join refused')
      if (what === 'removed') coverage.count('etcd member removed')
      if (what === 'removal refused') coverage.count('etcd removal refused')
      if (what === 'cleared') coverage.count('k3s data put aside')
    },
  }
}

function countAccess({ body }: ClusterPlan, coverage: Coverage): void {
  const { access, passes = [] } = body
  if (access === undefined) return
  for (const { signer } of passes)
    coverage.count(access.operators.includes(signer) ? 'let in by hand' : 'let in by a voucher')
  const bans = body.evidence.flatMap(({ statement }) => (statement.kind === 'ban' ? statement.subjects : []))
  if (bans.length > 0) coverage.count('node banned')
  if (access.serial > 0 && access.secret === '' && access.operators.includes(body.operatorKey))
    coverage.count('admission changed')
  if (!access.operators.includes(body.operatorKey) && access.serial > 0)
    coverage.count('operator key replaced')
}

function isRemoval({ statement }: SignedStatement): boolean {
  return statement.kind === 'remove'
}

/** Recognises ballots that go on with a plan that was accepted in the ballot of another proposer. */
class Adoptions {
  /** Ballots, each with a plan that must be proposed in it again. */
  readonly #due = new Set<string>()

  /** A voter tells a proposer what it had accepted before this ballot. */
  told(ballot: Ballot, accepted: AcceptedValue | null): void {
    if (accepted !== null && accepted.ballot.proposer !== ballot.proposer)
      this.#due.add(keyOf(ballot, accepted.plan))
  }

  /** Whether a proposer's first vote in its own ballot is for such a plan; `stored`: what it had accepted before. */
  isOne({ ballot, plan }: AcceptedValue, stored: AcceptedValue | null): boolean {
    if (stored !== null && sameBallot(stored.ballot, ballot)) return false
    this.told(ballot, stored)
    return this.#due.has(keyOf(ballot, plan))
  }
}

function keyOf(ballot: Ballot, { header }: ClusterPlan): string {
  return `${ballotKey(ballot)} ${header.clusterId} ${header.generation} ${header.bodyHash}`
}

/**
 * Returns a function that tells, plan by plan, whether the control plane lost a server and gained another one since it
 * was last without an open change. One that only shrinks or grows is not replaced.
 */
function replacements(): (plan: ClusterPlan) => boolean {
  const settled = new Map<string, { readonly generation: number; readonly servers: readonly string[] }>()
  return ({ header, body }) => {
    const { clusterId, generation, phase, openChange } = header
    const before = settled.get(clusterId)
    if (phase !== 'active' || openChange !== null || generation <= (before?.generation ?? -1)) return false
    const servers = serversOf(body.assignments).map(({ nodeId }) => nodeId)
    settled.set(clusterId, { generation, servers })
    if (before === undefined) return false
    return (
      before.servers.some((id) => !servers.includes(id)) && servers.some((id) => !before.servers.includes(id))
    )
  }
}

/** Reasons for which judges refuse the plans of the simulator's liars. */
const badPlans: ReadonlySet<string> = new Set(['AddressTwice', 'NodeLost', 'RoleWithoutChange', 'TeamRoles'])

function countSend(length: number, message: { kind: string; reason?: string }, coverage: Coverage): void {
  if (message.kind === 'refuse' && message.reason === 'HigherPromise')
    coverage.count('promise refused for a higher one')
  if (message.kind === 'refuse' && message.reason === 'TooManyIdentities')
    coverage.count('too many identities refused a birth')
  if (message.kind === 'refuse' && badPlans.has(message.reason ?? '')) coverage.count('bad plan refused')
  if (message.kind === 'refuse' && message.reason === 'NotLetIn') coverage.count('guest refused a plan')
  if (message.kind === 'vote-check') coverage.count('restarted voter asked the others')
  if (message.kind === 'plan-request' && length === 0) coverage.count('plan heard of before it was held')
}
