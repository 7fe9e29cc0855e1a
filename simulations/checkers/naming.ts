import type { NodeId } from '../../src/core/model/ids.ts'
import { doubleVotes } from '../world/liar.ts'
import type { Machine } from '../world/machine.ts'
import type { World } from '../world/world.ts'
import type { Watcher } from '../world/watcher.ts'
import type { Violations } from './violations.ts'

/** A machine has this many turns to name a peer: if it is busy, it handles the refusal only in its next turn. */
const turnsToName = 2

/** Refusals that a node forgets when it admits the peer after all. */
const endWithAdmission: ReadonlySet<string> = new Set([
  'ProtocolVersion',
  'NotAdmitted',
  'TokenRotated',
  'ForeignNetwork',
])

/**
 * S9, S12: what machines say of others. A peer that sent garbage or speaks another version is named by the machine that
 * refused it. An honest node with one disk, which was never restored, is not accused of two votes, as long as only one
 * member votes twice: a false accusation would exclude it from every decision.
 */
export function namingChecker(world: () => World, violations: Violations): Watcher {
  const pending = new Map<number, { readonly peer: NodeId; readonly code: string; turns: number }[]>()
  const suspects = new Set<NodeId>()
  let liars = 0

  const checkNamed = (machine: Machine): void => {
    const waiting = pending.get(machine.index)
    if (waiting === undefined) return
    const view = machine.core?.view()
    if (view === undefined) return
    const { refusals, connected } = view
    const left = waiting.filter(
      ({ peer, code }) =>
        !refusals.some((one) => one.peer === peer && one.code === code) &&
        !(endWithAdmission.has(code) && connected.includes(peer)),
    )
    for (const one of left) {
      one.turns += 1
      if (one.turns <= turnsToName) continue
      const text = `does not name the peer that it turned away (${one.code})`
      violations.add('S9', world().timeline.now, machine.index, text)
    }
    if (left.length === 0) pending.delete(machine.index)
    else pending.set(machine.index, left)
  }

  return {
    refused: (machine, peer, code) => {
      // What it is refused for later shows that it was admitted in between.
      const others = (pending.get(machine.index) ?? []).filter((one) => one.peer !== peer)
      pending.set(machine.index, [...others, { peer, code, turns: 0 }])
    },
    // It was admitted since, and whoever is busy learns both in one turn.
    admitted: ({ index }, id) => {
      const waiting = pending.get(index)
      if (waiting === undefined) return
      pending.set(
        index,
        waiting.filter(({ peer, code }) => peer !== id || !endWithAdmission.has(code)),
      )
    },
    stopping: (machine) => pending.delete(machine.index),
    settled: (machine) => {
      if (pending.size > 0) checkNamed(machine)
    },
    fault: (fault) => {
      if (fault.kind !== 'lie' && fault.kind !== 'rollback' && fault.kind !== 'clone') return
      if (fault.kind === 'lie' && doubleVotes.has(fault.how)) liars += 1
      const id = world().machines[fault.node]?.identity?.id
      if (id !== undefined) suspects.add(id)
    },
    effect: (machine, effect) => {
      if (effect.kind !== 'event' || effect.reason !== 'Equivocation' || liars > 1) return
      const accused = (machine.core?.view().refusals ?? []).flatMap(({ code, peer }) =>
        code === 'Equivocation' && peer !== undefined ? peer : [],
      )
      if (accused.every((id) => suspects.has(id))) return
      violations.add('S12', world().timeline.now, machine.index, 'accuses an honest member of two votes')
    },
  }
}
