import { ballotKey, compareBallots } from '../../src/core/consensus/ballot.ts'
import type { Register } from '../../src/core/consensus/register.ts'
import type { Message, ProposeMessage } from '../../src/core/model/message.ts'
import type { Ballot, CertifiedHeader, CertifiedPlan } from '../../src/core/model/plan.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import { premiseOf } from '../run/premise.ts'
import { doubleVotes } from '../world/liar.ts'
import type { Machine } from '../world/machine.ts'
import type { World } from '../world/world.ts'
import type { Watcher } from '../world/watcher.ts'
import { planOn } from './histories.ts'
import type { Violations } from './violations.ts'

/**
 * S1, S12: every vote of a certificate was cast in its ballot; a promise is for a ballot of its own generation; no
 * higher ballot proposes another plan than the chosen one; a restarted voter asks enough others before it votes. Even a
 * core that breaks these rules seldom forks, so the rules themselves are checked.
 */
export function voteChecker(world: () => World, violations: Violations): Watcher {
  const cast = new Set<string>()
  /** Certificates that were found to be true, and of what: all machines write them down. */
  const genuine = new WeakMap<object, object>()
  const asked = new Set<string>()
  /** Identities that voted twice on purpose. */
  const liars = new Set<string>()
  /** Liars that also begin ballots which their own core does not know. */
  const smotherers = new Set<string>()
  /** By machine: who answered its vote check since its start; only for machines that started with a register. */
  const answers = new Map<number, Set<string>>()

  /** Who accepted, by ballot and plan; the quorum, by ballot; the chosen plan and its lowest ballot, by parent. */
  const accepts = new Map<string, Set<string>>()
  const quorums = new Map<string, number>()
  const chosen = new Map<string, { readonly hash: string; readonly ballot: Ballot }>()

  const decided = (generation: number, parentHash: string): string => `${generation} ${parentHash}`

  const count = (
    voter: string,
    generation: number,
    parentHash: string,
    ballot: Ballot,
    hash: string,
  ): void => {
    cast.add(voteOf(voter, ballot, hash))
    const key = `${decided(generation, parentHash)} ${ballotKey(ballot)}`
    const voters = accepts.get(`${key} ${hash}`) ?? new Set<string>()
    accepts.set(`${key} ${hash}`, voters.add(voter))
    const place = decided(generation, parentHash)
    const before = chosen.get(place)
    if (voters.size < (quorums.get(key) ?? Number.POSITIVE_INFINITY)) return
    if (before === undefined || compareBallots(ballot, before.ballot) < 0) chosen.set(place, { hash, ballot })
  }

  /** A machine that votes twice counts in w: a charter may allow for it, a majority of the voters does not. */
  const isBound = (electors: readonly string[] | undefined): boolean =>
    electors === undefined ? premiseOf(world()) : !electors.some((voter) => world().amnesiacs.has(voter))

  const checkProposal = (machine: Machine, { ballot, plan, terms }: ProposeMessage): void => {
    const crypto = machine.identity?.crypto
    if (crypto === undefined) return
    const { generation, parentHash } = plan.header
    const held = machine.disk.document?.values.plan as CertifiedPlan | undefined
    const electors = held?.plan.header.generation === generation - 1 ? held.plan.header.voters : undefined
    const quorum = terms?.quorum ?? (electors && Math.floor(electors.length / 2) + 1)
    if (quorum !== undefined) quorums.set(`${decided(generation, parentHash)} ${ballotKey(ballot)}`, quorum)
    const settled = chosen.get(decided(generation, parentHash))
    if (settled === undefined || compareBallots(ballot, settled.ballot) <= 0) return
    if (settled.hash === planHash(plan.header, crypto) || !isBound(electors)) return
    const text = `ballot ${ballot.number} of generation ${generation} is for another plan than the chosen one`
    violations.add('S1', world().timeline.now, machine.index, text)
  }

  const voteOf = (voter: string, ballot: Ballot, hash: string): string =>
    `${voter} ${ballotKey(ballot)} ${hash}`

  const checkCertificate = (machine: Machine, { header, certificate }: CertifiedHeader): void => {
    const crypto = machine.identity?.crypto
    if (crypto === undefined || genuine.get(certificate) === header) return
    const hash = planHash(header, crypto)
    let isGenuine = true
    for (const { voter } of certificate.votes) {
      const key = voteOf(voter, certificate.ballot, hash)
      if (voter === machine.identity?.id) cast.add(key)
      if (cast.has(key) || liars.has(voter)) continue
      isGenuine = false
      const text = `generation ${header.generation} is certified by a vote that was never cast in its ballot`
      violations.add('S1', world().timeline.now, machine.index, text)
    }
    if (isGenuine) genuine.set(certificate, header)
  }

  const checkSend = (machine: Machine, message: Message): void => {
    const { now } = world().timeline
    if (message.kind === 'prepare') asked.add(`${message.generation} ${ballotKey(message.ballot)}`)
    // Of two votes in one turn only the second reaches the disk; the first one counts as well.
    if (message.kind === 'accept') cast.add(voteOf(message.vote.voter, message.ballot, message.planHash))
    if (message.kind === 'propose') checkProposal(machine, message)
    if (message.kind !== 'prepare' && message.kind !== 'promise' && message.kind !== 'accept') return
    const isAsked = (ballot: Ballot): boolean =>
      asked.has(`${message.generation} ${ballotKey(ballot)}`) || smotherers.has(ballot.proposer)
    if (message.kind === 'promise' && !isAsked(message.ballot)) {
      violations.add('S1', now, machine.index, 'promises a ballot of another generation')
    }
    const self = machine.identity?.id ?? ''
    // A node that accepts and sees the certificate in one turn writes only the result: the message itself is the vote.
    if (message.kind === 'accept')
      count(self, message.generation, message.parentHash, message.ballot, message.planHash)
    const heard = answers.get(machine.index)
    const header = planOn(machine)?.header
    if (heard === undefined || header === undefined || message.generation !== header.generation + 1) return
    const { voters } = header
    const have = voters.filter((voter) => voter !== self && heard.has(voter)).length
    if (voters.includes(self) && have < Math.floor(voters.length / 2)) {
      violations.add('S12', now, machine.index, 'votes after a restart before the others told what they know')
    }
  }

  return {
    booting: (machine) => {
      const restarted = machine.disk.document?.values.register !== undefined
      if (restarted) answers.set(machine.index, new Set())
      else answers.delete(machine.index)
    },
    fault: (fault) => {
      const id = 'node' in fault ? world().machines[fault.node]?.identity?.id : undefined
      if (fault.kind === 'lie' && doubleVotes.has(fault.how) && id !== undefined) liars.add(id)
      if (fault.kind === 'lie' && fault.how === 'smother' && id !== undefined) smotherers.add(id)
    },
    delivered: (_serial, from, to, message) => {
      if (message.kind === 'vote-check-reply') answers.get(to.index)?.add(from.identity?.id ?? '')
    },
    effect: (machine, effect) => {
      if (effect.kind === 'send') checkSend(machine, effect.message)
    },
    persisting: (machine, writes) => {
      for (const write of writes) {
        if (write.op === 'append') checkCertificate(machine, write.value as CertifiedHeader)
      }
    },
    // Not earlier: a vote that never reaches the disk, because of a power loss or a full disk, was never cast.
    persisted: ({ identity }, writes) => {
      if (identity === undefined) return
      for (const write of writes) {
        const accepted =
          write.op === 'put' && write.key === 'register' ? (write.value as Register).accepted : null
        if (accepted === null) continue
        const { ballot, plan } = accepted
        const { generation, parentHash } = plan.header
        count(identity.id, generation, parentHash, ballot, planHash(plan.header, identity.crypto))
      }
    },
  }
}
