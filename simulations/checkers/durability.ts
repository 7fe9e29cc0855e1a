import { compareBallots } from '../../src/core/consensus/ballot.ts'
import type { Register } from '../../src/core/consensus/register.ts'
import type { Effect } from '../../src/core/effect.ts'
import type { K3sRecord } from '../../src/core/k3s/record.ts'
import type { Message } from '../../src/core/model/message.ts'
import type { Ballot } from '../../src/core/model/plan.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import type { Machine } from '../world/machine.ts'
import type { World } from '../world/world.ts'
import type { Watcher } from '../world/watcher.ts'
import { planOn } from './histories.ts'
import type { Violations } from './violations.ts'

/**
 * S12: votes, ballots and statements are on disk before they are sent, and no ballot carries two plans. Compares each
 * message with the disk at the moment when it is sent.
 */
export function durabilityChecker(world: () => World, violations: Violations): Watcher {
  const acted: boolean[] = []
  const values = new Map<string, string>()
  /** Statements that were on a disk, by kind, signer and grant: they may still be sent when the role is gone. */
  const written = new Set<string>()
  const broken = (machine: Machine, text: string): void =>
    violations.add('S12', world().timeline.now, machine.index, text)

  const note = (id: string | undefined, value: unknown): void => {
    if (id === undefined || value === undefined) return
    const { clusterId, grant, stated, ready } = value as K3sRecord
    if (stated) written.add(`initialised ${id} ${clusterId} ${grant}`)
    if (ready) written.add(`ready ${id} ${clusterId} ${grant}`)
  }

  const checkSend = (machine: Machine, message: Message): void => {
    const { document } = machine.disk
    const register = document?.values.register as Register | undefined
    switch (message.kind) {
      case 'prepare':
        if (isPast(message, register) || hasLeft(machine, message)) return
        if ((register?.proposedNumber ?? -1) < message.ballot.number)
          broken(machine, 'asks with a ballot that is not on its disk')
        return
      case 'promise':
        if (isPast(message, register) || hasLeft(machine, message)) return
        if (!covers(register?.promised, message.ballot)) broken(machine, 'promises what is not on its disk')
        return
      case 'accept':
        if (isPast(message, register) || hasLeft(machine, message)) return
        if (!covers(register?.accepted?.ballot, message.ballot))
          broken(machine, 'accepts what is not on its disk')
        return
      case 'propose': {
        const { plan, ballot } = message
        if (ballot.proposer !== machine.identity?.id) return
        const { generation, parentHash } = plan.header
        const key = `${generation} ${parentHash} ${ballot.number} ${ballot.proposer}`
        const hash = planHash(plan.header, machine.identity.crypto)
        const before = values.get(key)
        values.set(key, hash)
        // A restored disk has forgotten its ballots; w accounts for that.
        if (before !== undefined && before !== hash && !world().amnesiacs.has(ballot.proposer)) {
          broken(machine, `ballot ${ballot.number} of generation ${generation} carries two plans`)
        }
        return
      }
      case 'statement': {
        const { statement, signer } = message.signed
        if (signer !== machine.identity?.id) return
        if (statement.kind === 'turn-over') {
          const { turn = -1 } = (document?.values.turn ?? {}) as { readonly turn?: number }
          // Others may have told a disk that was put back what it said later.
          if (turn >= statement.turn || machine.disk.wasPutBack) return
          return broken(machine, 'gives a turn back, and has not written it down')
        }
        if (statement.kind !== 'initialised' && statement.kind !== 'ready') return
        if (written.has(`${statement.kind} ${signer} ${statement.clusterId} ${statement.grant}`)) return
        return broken(machine, `says that it is ${statement.kind}, and has not written it down`)
      }
      default:
    }
  }

  return {
    effect: (machine: Machine, effect: Effect) => {
      acted[machine.index] = true
      if (effect.kind === 'send') checkSend(machine, effect.message)
    },
    persisting: (machine) => {
      if (acted[machine.index] === true) broken(machine, 'acts before it persists')
    },
    // A power loss may have completed a write: this shows at the next start.
    booting: ({ disk }) => note(disk.document?.identity.id, disk.document?.values.k3s),
    persisted: ({ identity }, writes) => {
      for (const write of writes)
        if (write.op === 'put' && write.key === 'k3s') note(identity?.id, write.value)
    },
    settled: (machine) => void (acted[machine.index] = false),
    stopping: (machine) => void (acted[machine.index] = false),
  }
}

/** Whether the generation of a message is decided by now: the register on the disk is that of a later one. */
function isPast({ generation }: { readonly generation: number }, register: Register | undefined): boolean {
  return register !== undefined && register.generation > generation
}

/** Whether a heal has taken the node off the chain that a message is about. R2 allows that only in the same turn. */
function hasLeft(machine: Machine, { parentHash }: { readonly parentHash: string }): boolean {
  const header = planOn(machine)?.header
  const isHealed = header !== undefined && (machine.disk.document?.chain.length ?? 0) > header.generation + 1
  return isHealed && parentHash !== planHash(header, machine.identity!.crypto)
}

function covers(held: Ballot | null | undefined, ballot: Ballot): boolean {
  return held !== null && held !== undefined && compareBallots(held, ballot) >= 0
}
