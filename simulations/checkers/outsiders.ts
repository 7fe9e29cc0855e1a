import type { Hash, NodeId } from '../../src/core/model/ids.ts'
import type { Message } from '../../src/core/model/message.ts'
import type { CertifiedPlan } from '../../src/core/model/plan.ts'
import { awaitsPlan } from '../../src/core/model/statement.ts'
import type { OverlayIntent } from '../../src/core/overlay/intent.ts'
import type { Write } from '../../src/core/ports.ts'
import type { Machine } from '../world/machine.ts'
import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import { bannedIn, operatorsOf } from './evidence.ts'
import type { Violations } from './violations.ts'

/** Views are looked through once in this many turns of a machine. */
const everyTurns = 16

/** What a machine may say to one that nobody let in. */
export const forGuests: ReadonlySet<Message['kind']> = new Set<Message['kind']>([
  'hello',
  'ack',
  'refuse',
  'records-request',
  'plan-announce',
  'plan-request',
])

/** Stands for the signer of a ban that a plan includes. */
const byPlan = 'plan'

/** A ban that has reached a machine, and in which turn it did. */
interface Heard {
  readonly subjects: readonly NodeId[]
  readonly clusterId: string
  readonly signer: string
  readonly sender: NodeId | undefined
  readonly turn: number
}

/**
 * S19 to S22: what machines do with those that do not belong to the cluster. Strangers learn nothing and count for
 * nothing. Who has heard of a ban, from any member and in whichever start, says nothing to the banned node, and has no
 * route to it. A secret that the operator did not give out is not taken, and the plan gets a new one only from a machine
 * that has it.
 */
export function outsiderChecker(world: () => World, violations: Violations): Watcher {
  /** By `diskOf`: whom a node knows to be banned, and by which keys. Its disk remembers that, unless somebody changes it. */
  const known = new Map<string, Map<NodeId, readonly string[]>>()
  /** By machine: the peers that its core last asked of the overlay. */
  const overlays = new Map<number, OverlayIntent['peers']>()
  const heard = new Map<number, Heard[]>()
  /** Secrets that plans have named in a proposal, or in a certificate. */
  const named = new Set<Hash>()
  const broken = (invariant: 'S19' | 'S20' | 'S21' | 'S22', { index }: Machine, text: string): void =>
    violations.add(invariant, world().timeline.now, index, text)

  const isStranger = (machine: Machine): boolean => machine.index >= world().machines.length
  const planOf = ({ disk }: Machine): CertifiedPlan['plan'] | undefined =>
    (disk.document?.values.plan as CertifiedPlan | undefined)?.plan

  /** A node without a place in the plan is a member too, once the receiver has accepted its join ticket. */
  const isPendingAt = (receiver: Machine, sender: NodeId | undefined): boolean => {
    const isSender = ({ nodeId }: { readonly nodeId: NodeId }): boolean => nodeId === sender
    const { access, assignments = [] } = planOf(receiver)?.body ?? {}
    if ((access?.admission ?? 'open') === 'open' || assignments.some(isSender)) return false
    const { membership, door } = receiver.core?.view() ?? {}
    const member = membership?.members.find(({ record }) => isSender(record))
    return member?.liveness !== 'alive' || door?.guests.some(isSender) === true
  }

  /** A ban that no plan has included ends with the key that signed it. */
  const isBanned = (machine: Machine, id: NodeId | undefined): boolean => {
    const signers = known.get(diskOf(machine))?.get(id ?? '')
    const plan = signers && planOf(machine)
    if (plan === undefined) return signers !== undefined
    return [byPlan, ...operatorsOf(plan)].some((key) => signers?.includes(key))
  }

  /** Takes note of the bans that a machine has handled by now: by its plan, or by the order itself. */
  const learn = (machine: Machine): void => {
    if (world().accessOperator.ordered.size === 0) return
    const plan = planOf(machine)
    const waiting = heard.get(machine.index) ?? []
    const rest = waiting.filter(({ turn }) => machine.turns <= turn)
    heard.set(machine.index, rest)
    if (plan === undefined || machine.identity === undefined) return
    const taken = waiting.filter(
      (one) =>
        !rest.includes(one) &&
        one.clusterId === plan.header.clusterId &&
        operatorsOf(plan).includes(one.signer) &&
        // A plan that was read first may have ended its membership.
        !isPendingAt(machine, one.sender),
    )
    const all = known.get(diskOf(machine)) ?? new Map<NodeId, readonly string[]>()
    known.set(diskOf(machine), all)
    for (const id of all.keys()) if (!isBanned(machine, id)) all.delete(id)
    for (const { subjects, signer } of taken)
      for (const id of subjects) all.set(id, [...new Set([...(all.get(id) ?? []), signer])])
    for (const id of bannedIn(plan)) all.set(id, [byPlan])
  }

  const hasVoidBan = ({ core }: Machine): boolean => {
    const view = world().accessOperator.ordered.size > 0 ? core?.view() : undefined
    const plan = view?.chain.newest?.plan
    if (view === undefined || plan === undefined) return false
    return view.statements.some(
      ({ statement, signer }) => statement.kind === 'ban' && !operatorsOf(plan).includes(signer),
    )
  }

  const checkSecrets = (machine: Machine, secrets: readonly string[]): void => {
    const given = [...world().accessOperator.secrets.values()]
    if (secrets.some((secret) => !given.includes(secret)))
      broken('S21', machine, 'takes a secret that no operator gave to the network')
  }

  const checkWrite = (machine: Machine, write: Write): void => {
    if (write.op !== 'put') return
    if (write.key === 'secrets')
      checkSecrets(machine, (write.value as { readonly secrets: readonly string[] }).secrets)
    if (write.key !== 'plan') return
    const { assignments, access } = (write.value as CertifiedPlan).plan.body
    named.add(access?.secret ?? '')
    if (assignments.some(({ nodeId }) => world().strangers.has(nodeId)))
      broken('S22', machine, 'follows a plan that has machines which nobody let in')
  }

  /** Whoever proposes a secret first must have it: others may go on with that plan. */
  const checkProposal = (machine: Machine, message: Message): void => {
    if (message.kind !== 'propose') return
    const secret = message.plan.body.access?.secret ?? ''
    if (secret === '' || named.has(secret) || world().liars.includes(machine.index)) return
    named.add(secret)
    const held = machine.disk.document?.values.secrets as { readonly secrets: readonly string[] } | undefined
    const given = world().accessOperator.secrets.get(secret)
    if (given === undefined || !machine.secrets.includes(given) || held === undefined)
      broken('S21', machine, 'proposes a secret that it does not have')
  }

  return {
    booting: (machine) => {
      overlays.delete(machine.index)
      // What the last start had not read yet is lost.
      heard.delete(machine.index)
      if (machine.disk.wasPutBack) known.delete(diskOf(machine))
    },
    delivered: (_serial, from, to, message) => {
      if (message.kind !== 'statement' || message.signed.statement.kind !== 'ban') return
      const { statement, signer, signature } = message.signed
      const { subjects, clusterId } = statement
      if (awaitsPlan(statement, to.core?.glance().chain.newest?.plan.header.epoch)) return
      // Only what an operator did order counts. A liar may forge the same ban.
      if (!subjects.every((id) => world().accessOperator.ordered.has(id))) return
      if (to.identity?.crypto.verifyOperator(signer, 'muster/order/1', statement, signature) !== true) return
      // A node without a plan cannot verify it, even if the plan is the next message.
      if ((to.core?.generation ?? -1) < 0) return
      // A pending node changes nothing (S19), not even by forwarding a ban.
      const sender = from.identity?.id
      if (isPendingAt(to, sender)) return
      const all = heard.get(to.index) ?? []
      heard.set(to.index, [...all, { subjects, clusterId, signer, sender, turn: to.turns }])
    },
    sent: (serial, from, to, message, addressee) => {
      if (serial === world().network.lastEcho) return
      if (isBanned(from, addressee))
        broken('S20', from, `sends ${message.kind} to a node that it knows to be banned`)
      if (!isStranger(to) || forGuests.has(message.kind) || world().liars.includes(from.index)) return
      broken('S19', from, `sends ${message.kind} to a machine that nobody let in`)
    },
    persisting: (machine, writes) => {
      for (const write of writes) checkWrite(machine, write)
    },
    effect: (machine, effect) => {
      if (effect.kind === 'overlay') overlays.set(machine.index, effect.intent.peers)
      if (effect.kind === 'secrets') checkSecrets(machine, effect.secrets)
      if (effect.kind === 'send') checkProposal(machine, effect.message)
    },
    settled: (machine) => {
      learn(machine)
      const { strangers, accessOperator } = world()
      if (
        accessOperator.ordered.size > 0 &&
        overlays.get(machine.index)?.some(({ id }) => isBanned(machine, id)) === true
      )
        broken('S20', machine, 'keeps a node in its overlay that it knows to be banned')
      if (machine.turns % everyTurns !== 0 || strangers.endpoints.length + accessOperator.ordered.size === 0)
        return
      if (hasVoidBan(machine))
        broken('S21', machine, 'enforces a ban whose operator key was removed before a plan included it')
      // A node that hears of its own ban does not cut itself off.
      const members = (machine.core?.glance().membership.members ?? []).filter(
        ({ record }) => record.nodeId !== machine.identity?.id,
      )
      if (members.some(({ record, liveness }) => liveness !== 'left' && isBanned(machine, record.nodeId)))
        broken('S20', machine, 'counts a node that it knows to be banned')
      if (members.some(({ record }) => strangers.has(record.nodeId)))
        broken('S19', machine, 'counts a machine that nobody let in')
    },
  }
}

/** Names a node on one machine: a copy of its disk does not learn what the original hears. */
function diskOf({ index, identity }: Machine): string {
  return `${index} ${identity?.id}`
}
