import type { NodeId } from '../../src/core/model/ids.ts'
import type { CertifiedHeader } from '../../src/core/model/plan.ts'
import type { AtStep } from '../plan/plan.ts'
import { Backups } from './backups.ts'
import type { Machine } from './machine.ts'
import { Rescuer, type RescuerWorld } from './rescuer.ts'
import type { Watcher } from './watcher.ts'

/** What disasters need of the world. */
export interface DisasterWorld extends RescuerWorld {
  boot(machine: Machine): void
  powerOff(machine: Machine, why: string, downMs: number | undefined): void
}

/** How often a client writes to every cluster that answers, and after how many writes a backup is taken. */
export const writeEveryMs = 1_000
const writesPerBackup = 7

/** What a site with disasters has besides: writes to etcd, backups, a rescuer, and faults that wait for a step. */
export class Disasters {
  readonly #world: DisasterWorld
  readonly #watch: () => Required<Watcher>
  #waiting: readonly AtStep[] = []
  #isNextSourceBroken = false
  readonly backups: Backups
  readonly rescuer: Rescuer
  /** Sources that k3s refuses: backups by their id, and databases by that of their member. */
  readonly broken = new Set<string>()
  /** Machines that never start again. */
  readonly dead = new Set<number>()
  /** By node: whom it has cut off as banned, and in which cluster. */
  readonly bans = new Map<NodeId, Map<NodeId, string | undefined>>()

  constructor(world: DisasterWorld, watch: () => Required<Watcher>) {
    this.#world = world
    this.#watch = watch
    this.backups = new Backups(world, (...what) => watch().pruned(...what))
    this.rescuer = new Rescuer(world)
    if (world.plan.hasData === true) world.timeline.after(writeEveryMs, () => this.#write())
  }

  await(fault: AtStep): void {
    this.#waiting = [...this.#waiting, fault]
  }

  breakNextSource(): void {
    this.#isNextSourceBroken = true
  }

  /** Whether k3s can restore this source. */
  restores(source: string): boolean {
    if (this.#isNextSourceBroken) this.broken.add(source)
    this.#isNextSourceBroken = false
    return !this.broken.has(source)
  }

  /** Sees the steps of a recovery that faults wait for. */
  get watcher(): Watcher {
    return {
      persisting: (machine, writes) => {
        const { header } = (writes.findLast(({ op }) => op === 'append')?.value ??
          {}) as Partial<CertifiedHeader>
        if (header?.request !== undefined) this.#reach('certified', machine)
        else if (header?.phase === 'active' && header.epoch > 0) this.#reach('active', machine)
      },
      stepping: (machine, step) => {
        if (step.kind === 'restore' || step.kind === 'prune-nodes') this.#reach(step.kind, machine)
        if (step.kind === 'clear' && step.sealAs !== undefined) this.#reach('put aside', machine)
      },
      effect: ({ id = '', core }, effect) => {
        if (effect.kind !== 'door') return
        const header = core?.glance().chain.newest?.plan.header
        this.bans.set(
          id,
          new Map([
            ...effect.door.banned.map((one) => [one, header?.clusterId] as const),
            ...(this.bans.get(id) ?? []),
          ]),
        )
      },
      healed: () => {
        this.#waiting = []
        this.#isNextSourceBroken = false
      },
    }
  }

  #reach(step: AtStep['step'], actor: Machine): void {
    const due = this.#waiting.filter((fault) => fault.step === step)
    this.#waiting = this.#waiting.filter((fault) => fault.step !== step)
    const world = this.#world
    for (const { what, node, afterMs, forMs } of due) {
      // Between the write and the first message.
      if (what === 'actor crashes') actor.setTrap({ effect: 'persist', after: true, downMs: forMs, count: 1 })
      world.timeline.after(afterMs, () => {
        if (world.timeline.now >= world.plan.horizonMs) return
        if (what === 'node returns') world.boot(world.machines[node]!)
        if (what === 'actor loses power') world.powerOff(actor, 'power cut', forMs)
        if (what === 'all lose power')
          for (const one of world.machines) world.powerOff(one, 'power cut', forMs)
        if (what !== 'actor dies') return
        this.dead.add(actor.index)
        world.powerOff(actor, 'dead for good', undefined)
      })
    }
  }

  #write(): void {
    const { k3s, machines, timeline } = this.#world
    const written = new Set<string>()
    for (const machine of machines) {
      const key = k3s.openCluster(machine.index)
      if (key !== undefined && !written.has(key)) {
        written.add(key)
        if (k3s.write(machine.index) % writesPerBackup === 1) this.backups.take(machine)
      }
      this.backups.prune(machine)
    }
    this.#watch().wrote()
    timeline.after(writeEveryMs, () => this.#write())
  }
}
