import type { NodeId } from '../../src/core/model/ids.ts'
import { assignmentOf } from '../../src/core/model/plan.ts'
import type { ClusterSpec } from '../../src/core/model/spec.ts'
import type { Timeline } from '../kernel/timeline.ts'
import type { Fault } from '../plan/plan.ts'
import type { Identity } from './identity.ts'
import type { Machine } from './machine.ts'
import type { OperatorKeys } from './operator-keys.ts'
import type { SignedRequest } from './wishes.ts'
import { signedWithout } from './wishes.ts'

/** How often the operator asks again, and looks whether a leaver is out of the plan. */
const pollMs = 2_000
/** How long the operator insists that a machine is removed. */
const insistsMs = 30_000
/** Number of the request to leave. */
const leaveRequest = 1_000_000
/** Number of the order to remove a machine. */
const removeRequest = 1_000_001
/** Number of the request to stay after all. */
const stayRequest = 1_000_002
/** Number of the order to found without some machines. */
const startRequest = 1_000_003

/** The power switch of every machine. */
interface Power {
  readonly on: (machine: Machine) => void
  readonly off: (machine: Machine) => void
}

/** All machines, and all identities that they ever had. */
interface Site {
  readonly machines: readonly Machine[]
  readonly identities: ReadonlyMap<NodeId, number>
}

/** What a machine was asked, under which identity, and has not answered. */
interface Asked {
  readonly requestId: typeof leaveRequest | typeof stayRequest
  readonly identity: Identity
}

/** The operator of a site: holds the operator key, and is root on every machine. */
export class Operator {
  readonly #keys: OperatorKeys
  readonly #timeline: Timeline
  readonly #power: Power
  /** Machines that were allowed to leave: nothing is expected of the cluster for them any more. */
  readonly leaving = new Set<number>()
  /** Nodes without which the cluster may be founded. */
  readonly excluded = new Set<NodeId>()
  /** Who was asked to leave or to stay. */
  readonly #asked = new Map<Machine, Asked>()
  /** Who was asked to stay after all. */
  readonly #staying = new Set<Machine>()
  /** Numbers of orders that no machine has answered. */
  readonly #ordered = new Set<number>()
  /** Orders of another spec that a machine has accepted: their numbers, and under which identity it did. */
  readonly accepted = new Map<number, NodeId>()

  constructor(keys: OperatorKeys, timeline: Timeline, power: Power) {
    this.#keys = keys
    this.#timeline = timeline
    this.#power = power
  }

  /** Orders what the plan says on this machine, repeatedly until the machine has a plan and answers. */
  order(machine: Machine, { serial, controlPlane, flags }: Extract<Fault, { kind: 'order' }>): void {
    this.#ordered.add(serial)
    const ask = (): void => {
      if (!this.#ordered.has(serial)) return
      const spec = machine.core?.glance().chain.newest?.plan.body.spec
      const disable = flags === true ? ['traefik'] : (spec?.k3s.disable ?? [])
      if (spec !== undefined)
        this.orderSpec(machine, { serial, spec: { ...spec, controlPlane, k3s: { ...spec.k3s, disable } } })
      this.#timeline.after(pollMs, ask)
    }
    ask()
  }

  /** Orders another spec, on this machine. */
  orderSpec(machine: Machine, order: { readonly serial: number; readonly spec: ClusterSpec }): void {
    this.#give(machine, order.serial, { kind: 'spec', ...order })
  }

  /**
   * Orders on this machine that another one is removed, in the incarnation that was last heard. Repeats the order until
   * it is accepted, which takes until the other machine has been silent for long enough.
   */
  orderRemoval(machine: Machine, subject: NodeId): void {
    this.#ordered.add(removeRequest)
    const ask = (): void => {
      if (!this.#ordered.has(removeRequest)) return
      const members = machine.core?.glance().membership.members ?? []
      const { incarnation = 0 } = members.find(({ record }) => record.nodeId === subject)?.record ?? {}
      this.#give(machine, removeRequest, { kind: 'remove', subject, incarnation })
      this.#timeline.after(pollMs, ask)
    }
    ask()
  }

  /** Orders on this machine to remove the first one that is off, and gives up after a while: it may be back. */
  removeAbsent(machine: Machine, { machines }: Site): void {
    const subject = machines.find(({ isOn, disk }) => !isOn && disk.document !== undefined)
    if (subject === undefined || subject === machine) return
    this.orderRemoval(machine, subject.disk.document?.identity.id ?? '')
    this.#timeline.after(insistsMs, () => this.#ordered.delete(removeRequest))
  }

  /**
   * Orders on this machine, until it follows a plan, to found the cluster without the nodes whose disks are gone.
   * @param offToo also without those that are off: they may come back
   */
  startWithout(machine: Machine, site: Site, offToo: boolean): void {
    const ask = (): void => {
      if (machine.core?.glance().chain.newest !== undefined) return
      const without = absentNodes(site, offToo)
      for (const id of without) this.excluded.add(id)
      const signed = signedWithout(this.#keys.under(undefined), Math.floor(this.#timeline.now), without)
      if (without.length > 0)
        machine.push({ kind: 'request', requestId: startRequest, request: { kind: 'order', signed } })
      this.#timeline.after(pollMs, ask)
    }
    ask()
  }

  #give(machine: Machine, requestId: number, order: SignedRequest): void {
    const plan = machine.core?.glance().chain.newest?.plan
    if (plan === undefined) return
    const { networkId, epoch, clusterId } = plan.header
    const signed = this.#keys.sign(plan, { ...order, networkId, epoch, clusterId })
    machine.push({ kind: 'request', requestId, request: { kind: 'order', signed } })
  }

  /**
   * Asks a machine that is on to leave.
   * @param staysAfterMs when it is asked to stay after all; it is switched on for that if it has left
   */
  askToLeave(machine: Machine, staysAfterMs?: number): void {
    if (!machine.isOn) return
    this.#staying.delete(machine)
    this.#ask(machine, leaveRequest)
    if (staysAfterMs === undefined) return
    this.#timeline.after(staysAfterMs, () => {
      if (this.leaving.has(machine.index)) this.#power.on(machine)
      this.#staying.add(machine)
      this.#ask(machine, stayRequest)
    })
  }

  /** The machine's disk was put back to an older state, and may remember only the goodbye. */
  remind(machine: Machine): void {
    if (this.#staying.has(machine)) this.#ask(machine, stayRequest)
  }

  /** Asks repeatedly, since a crash may lose the answer. */
  #ask(machine: Machine, requestId: Asked['requestId']): void {
    const { identity } = machine
    if (identity === undefined) return
    const asked: Asked = { requestId, identity }
    this.#asked.set(machine, asked)
    const ask = (): void => {
      if (this.#asked.get(machine) !== asked || machine.identity !== identity) return
      machine.push({
        kind: 'request',
        requestId,
        request: { kind: 'leave', cancel: requestId === stayRequest },
      })
      this.#timeline.after(pollMs, ask)
    }
    ask()
  }

  /** Takes the answer of a machine to a request or an order. */
  answered(machine: Machine, requestId: number, accepted: boolean): void {
    if (accepted || requestId !== removeRequest) this.#ordered.delete(requestId)
    const id = machine.identity?.id
    if (accepted && id !== undefined && requestId < leaveRequest) this.accepted.set(requestId, id)
    if (this.#asked.get(machine)?.requestId === requestId) this.#asked.delete(machine)
    if (requestId === stayRequest) this.leaving.delete(machine.index)
    if (requestId !== leaveRequest || !accepted || this.leaving.has(machine.index)) return
    this.leaving.add(machine.index)
    this.#seeOff(machine)
  }

  /** The machine's disk was wiped: the node that was leaving is gone, and the machine is a new one. */
  forget(machine: Machine): void {
    this.leaving.delete(machine.index)
    this.#asked.delete(machine)
    this.#staying.delete(machine)
  }

  /** Waits until the machine reports that it has left, and switches it off for good. */
  #seeOff(machine: Machine): void {
    const look = (): void => {
      if (!this.leaving.has(machine.index)) return
      const plan = machine.core?.glance().chain.newest?.plan
      const id = machine.identity?.id
      if (plan === undefined || id === undefined || assignmentOf(plan.body, id) !== undefined)
        return this.#timeline.after(pollMs, look)
      if (machine.core?.view().isOnlyHolder === true) return this.#timeline.after(pollMs, look)
      this.#power.off(machine)
    }
    this.#timeline.after(pollMs, look)
  }
}

function absentNodes({ machines, identities }: Site, offToo: boolean): readonly NodeId[] {
  const there = machines.filter(({ isOn }) => isOn || !offToo)
  const held = new Set(there.map(({ disk }) => disk.document?.identity.id))
  return [...identities.keys()].filter((id) => !held.has(id)).toSorted()
}
