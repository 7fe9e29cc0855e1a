import type { SignedStatement } from '../../src/core/model/statement.ts'
import type { Machine } from '../world/machine.ts'
import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import type { Violations } from './violations.ts'

/** A sender is heard while its messages are at most this far apart. Taking back a refuted death takes as long. */
const heardMs = 3_000
/** The least silence before a death is attested, as a share of `deadAfterMs`: a last message may arrive late. */
const leastShare = 0.6

/** When two machines heard each other: since when without a gap, when last, and when last for long enough. */
interface Contact {
  since: number
  last: number
  longAt: number
}

/**
 * S6: an honest voter does not attest the death of a machine while the two hear each other, or before they have not for
 * `dead_after`. Exceptions are nodes that said goodbye, whose death is attested at once, and voters that lie or whose
 * clock jumped.
 */
export function deathChecker(world: () => World, violations: Violations): Watcher {
  /** When a machine last heard another one: by receiver, then by sender. */
  const heardAt: number[][] = []
  /** By the higher index, then by the lower one. */
  const contacts: Contact[][] = []
  const said = new Set<string>()
  const excused = new Set<number>()
  /** Old messages that the network repeats. They do not show that their sender is alive. */
  const echoes = new Set<number>()

  const judge = (machine: Machine, { statement, signer }: SignedStatement): void => {
    if (statement.kind !== 'dead' || signer !== machine.identity?.id || excused.has(machine.index)) return
    const key = `${signer} ${statement.subject} ${statement.incarnation}`
    if (said.has(key)) return
    said.add(key)
    const { machines, timeline, amnesiacs, accessOperator } = world()
    // It is out by order, whatever is heard of it.
    if (accessOperator.ordered.has(statement.subject)) return
    const subject = machines.find(({ identity }) => identity?.id === statement.subject)
    // If two disks hold one key, nobody can say which one is meant.
    if (subject === undefined || amnesiacs.has(statement.subject)) return
    const { membership, chain } = machine.core?.view() ?? {}
    const record = membership?.members.find((member) => member.record.nodeId === statement.subject)?.record
    // Whoever took its goodbye back lives another life than the one that ended.
    if (record?.left === true || (record?.incarnation ?? 0) > statement.incarnation) return
    const { now } = timeline
    const pair = [machine.index, subject.index]
    const contact = contacts[Math.max(...pair)]?.[Math.min(...pair)]
    if (contact === undefined) return
    const silentMs = now - contact.longAt
    const { deadAfterMs = 0 } = chain?.newest?.plan.body.spec.timers ?? {}
    if (silentMs >= leastShare * deadAfterMs) return
    const text = `attests the death of machine ${subject.index}, ${(silentMs / 1_000).toFixed(1)} s after they heard each other`
    violations.add('S6', now, machine.index, text)
  }

  /** S12: a disk in another machine keeps its key only if a majority attests that it hears no other start of it. */
  const judgeKept = (machine: Machine): void => {
    const view = machine.core?.view()
    const voters = view?.chain.newest?.plan.header.voters ?? []
    const vouching = new Set(
      (view?.statements ?? []).flatMap(({ statement, signer }) =>
        statement.kind === 'silent' && statement.subject === view?.self && statement.boot === view.boot
          ? signer
          : [],
      ),
    )
    const vouchers = voters.filter((voter) => vouching.has(voter)).length
    if (2 * vouchers > voters.length) return
    const text = `keeps its key in another machine on the word of ${vouchers} of ${voters.length} voters`
    violations.add('S12', world().timeline.now, machine.index, text)
  }

  return {
    sent: (serial) => {
      if (serial === world().network.lastEcho) echoes.add(serial)
    },
    delivered: (serial, from, to) => {
      if (echoes.delete(serial)) return
      const { now } = world().timeline
      ;(heardAt[to.index] ??= [])[from.index] = now
      const back = heardAt[from.index]?.[to.index] ?? Number.NEGATIVE_INFINITY
      if (now > back + heardMs) return
      const row = (contacts[Math.max(from.index, to.index)] ??= [])
      const contact = (row[Math.min(from.index, to.index)] ??= {
        since: now,
        last: now,
        longAt: Number.NEGATIVE_INFINITY,
      })
      if (now > contact.last + heardMs) contact.since = now
      contact.last = now
      // A machine that is not told that it is taken for dead cannot deny it, and needs a moment for that.
      if (now >= contact.since + heardMs) contact.longAt = now
    },
    effect: (machine, effect) => {
      if (effect.kind === 'send' && effect.message.kind === 'statement') judge(machine, effect.message.signed)
      if (effect.kind === 'identity' && effect.verdict === 'keep') judgeKept(machine)
    },
    fault: (fault) => {
      if (fault.kind === 'clock-jump' || fault.kind === 'lie') excused.add(fault.node)
    },
  }
}
