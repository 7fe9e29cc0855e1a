import type { Fault } from '../plan/plan.ts'
import { doubleVotes } from './liar.ts'
import type { Machine } from './machine.ts'
import type { LinkFault } from './network.ts'
import { Snapshots } from './snapshots.ts'
import { Spells, troubleOf } from './spells.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { Disasters, DisasterWorld } from './disasters.ts'
import type { Liars } from './liars.ts'
import type { Operator } from './operator.ts'
import type { Releaser } from './releaser.ts'
import type { Systems } from './systems.ts'

/** What faults act on. */
interface MishapWorld extends DisasterWorld {
  readonly disasters: Disasters
  readonly liars: Liars
  readonly operator: Operator
  readonly releaser: Releaser
  readonly systems: Systems
  readonly identities: ReadonlyMap<NodeId, number>
  readonly damaged: Set<number>
  bootAfter(machine: Machine, downMs: number): void
  countAmnesia(id: NodeId): void
}

/** Between an agent's goodbye and its end. */
const goodbyeMs = 10

/** What befalls the machines of a world: the faults of its plan, one at a time. */
export class Mishaps {
  readonly #world: MishapWorld
  readonly spells = new Spells()
  readonly #snapshots: Snapshots
  #nextCopy: number

  constructor(world: MishapWorld) {
    this.#world = world
    this.#snapshots = new Snapshots(world.k3s, world.systems)
    this.#nextCopy = world.plan.nodes
  }

  /** Before the run: a disk that is put back later needs a snapshot, of muster's state and the data of k3s at one moment. */
  foresee(fault: Fault): void {
    if (fault.kind !== 'rollback') return
    const { timeline, plan, machines } = this.#world
    const { node, at, backMs } = fault
    timeline.at(Math.max(at - backMs, plan.boots[node] ?? 0), () =>
      this.#snapshots.take(fault, machines[node] as Machine),
    )
  }

  /** This fault of the plan befalls the machine. */
  happen(machine: Machine, fault: Exclude<Fault, LinkFault>): void {
    const world = this.#world
    const { now } = world.timeline
    const { index } = machine
    switch (fault.kind) {
      case 'power-cut':
        // A persist that is under way is interrupted: it leaves the old state or the new one.
        machine.cutPersist(fault.keeps, fault.torn === true)
        return world.powerOff(machine, 'power cut', fault.forMs)
      case 'crash-at-write':
        return machine.setTrap({ effect: 'persist', after: fault.after, downMs: fault.forMs, count: 1 })
      case 'crash-at-effect':
        return machine.setTrap({ ...fault, downMs: fault.forMs })
      case 'stop':
        if (!machine.isOn) return
        machine.push({ kind: 'stopping' })
        world.timeline.after(goodbyeMs, () => world.powerOff(machine, 'orderly', fault.forMs))
        return
      case 'pause':
        return machine.pause(now + fault.forMs)
      case 'wipe':
        return this.#whileOff(machine, 'wiped', fault.forMs, () => {
          machine.disk.wipe()
          world.k3s.wipe(index)
          world.systems.replaceDisk(index)
          world.damaged.delete(index)
          world.operator.forget(machine)
          world.liars.distrusted.delete(index)
        })
      case 'k3s-wipe':
        return this.#whileOff(machine, 'k3s data deleted', fault.forMs, () => world.k3s.wipe(index))
      case 'upgrade':
        return this.upgrade(machine, fault.version, fault.forMs)
      case 'renew':
        return this.renew(machine, fault.forMs)
      case 'leave':
        return world.operator.askToLeave(machine, fault.staysAfterMs)
      case 'k3s-renewal':
        return world.k3s.endCertificates(index)
      case 'remove':
        return world.operator.removeAbsent(machine, world)
      case 'start-without':
        return world.operator.startWithout(machine, world, fault.offToo === true)
      case 'bit-rot':
        world.damaged.add(index)
        return this.#whileOff(machine, 'bit rot', fault.forMs, () => machine.disk.rot(fault.copies))
      case 'rollback':
        return this.#whileOff(machine, 'rolled back', fault.forMs, () => {
          world.damaged.add(index)
          const id = this.#snapshots.putBack(fault, machine)
          if (id !== undefined) world.countAmnesia(id)
          world.operator.remind(machine)
        })
      case 'clone':
        return this.#clone(machine)
      case 'move':
        machine.board += 1_000
        return world.powerOff(machine, 'its disk moves to another machine', fault.forMs)
      case 'slow-disk':
        return this.spells.begin('slow disk', index, now + fault.forMs, fault.syncMs)
      case 'full-disk':
      case 'k3s-hang':
      case 'k3s-unseen':
      case 'k3s-missing':
      case 'k3s-failure':
      case 'k3s-lost-reply':
        return this.spells.begin(troubleOf[fault.kind], index, now + fault.forMs)
      case 'clock-jump':
        machine.clock.offset += fault.byMs
        return machine.tick()
      case 'lie':
        if (machine.identity === undefined) return
        if (doubleVotes.has(fault.how)) world.countAmnesia(machine.identity.id)
        return world.liars.begin(machine, machine.identity, fault.how, fault.forMs)
      case 'order':
        return world.operator.order(machine, fault)
      case 'ban':
        return world.accessOperator.banWhom(fault.whom, machine)
      case 'admission':
        return world.accessOperator.admit(fault.admission, machine, fault.isHasty)
      case 'rotate':
        return world.accessOperator.rotate(machine, fault.isHasty)
      case 'roll-out':
        return world.releaser.order(machine, fault)
      case 'command':
        return world.disasters.rescuer.run(machine, fault)
      case 'at-step':
        return world.disasters.await(fault)
      case 'bad-source':
        return world.disasters.breakNextSource()
      case 'replace-key':
        return world.accessOperator.replaceKey(machine, fault.isHasty)
    }
  }

  /** Power off, something happens to the disk, power on. A machine that never ran has nothing to lose. */
  #whileOff(machine: Machine, why: string, downMs: number, work: () => void): void {
    if (machine.identity === undefined) return
    this.#world.powerOff(machine, why, undefined)
    work()
    this.#world.bootAfter(machine, downMs)
  }

  /** The agent goes down, and comes back with this version of the protocol. */
  upgrade(machine: Machine, version: number, downMs: number): void {
    machine.version = version
    this.#world.powerOff(machine, 'upgraded', downMs)
  }

  /** The previous release goes down, and this one comes back. */
  renew(machine: Machine, downMs: number): void {
    if (machine.release === 'current') return
    machine.release = 'current'
    this.#world.powerOff(machine, 'upgraded', downMs)
  }

  #clone(from: Machine): void {
    const to = this.#world.machines[this.#nextCopy]
    if (to === undefined || from.disk.document === undefined) return
    this.#nextCopy += 1
    this.#world.damaged.add(to.index)
    to.disk.copyFrom(from.disk)
    to.token = from.token
    this.#world.k3s.copy(from.index, to.index)
    this.#world.systems.replaceDisk(to.index, this.#world.systems.diskOf(from.index))
    this.#world.boot(to)
  }
}
