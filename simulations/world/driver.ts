import type { K3sObservation, K3sStep, K3sUnseen } from '../../src/core/k3s/types.ts'
import type { Random } from '../../src/core/model/random.ts'
import type { Timeline } from '../kernel/timeline.ts'
import { previousCore } from '../releases/versions.ts'
import { restoreStages } from './k3s-data.ts'
import type { K3sSite } from './k3s.ts'
import type { Machine } from './machine.ts'
import type { WallClocks } from './wall-clocks.ts'

/** How long a step of k3s takes. */
const stepMs = 300
/** How long a look at k3s takes. */
const pollMs = 20

/** What a driver needs from the world. */
export interface DriverSurroundings {
  readonly timeline: Timeline
  readonly random: Random
  readonly wallClocks: WallClocks | undefined
  /** Shares of steps that fail, and of answers that are lost, on this machine now. */
  trouble(machine: number): { readonly failure: number; readonly lostReply: number }
  /** Whether looks at k3s fail on this machine now. */
  isUnseen(machine: number): boolean
  /** Whether the k3s binary is missing on this machine now. */
  isMissing(machine: number): boolean
  stepping(machine: Machine, step: K3sStep): void
}

/** Connects an agent with its k3s. Steps and observations take time; steps can fail, or lose their answers. */
export class Driver {
  readonly #k3s: K3sSite
  readonly #around: DriverSurroundings
  /** The unfinished step of each machine. */
  readonly #underWay = new Map<number, K3sStep>()

  constructor(k3s: K3sSite, around: DriverSurroundings) {
    this.#k3s = k3s
    this.#around = around
  }

  step(machine: Machine, asked: K3sStep): void {
    const { wallClocks } = this.#around
    if (asked.kind !== 'start' || wallClocks === undefined) return this.#run(machine, asked)
    wallClocks.beforeK3s(machine, asked, (isOutdated) => {
      if (!isOutdated) return this.#run(machine, asked)
      machine.stepDone()
      machine.push({
        kind: 'k3s-result',
        result: { kind: 'failed', step: 'start', detail: 'the plan changed' },
      })
      this.#pollOnce(machine, machine.boots)
    })
  }

  #run(machine: Machine, asked: K3sStep): void {
    const { core, index, release } = machine
    const step = release === 'current' ? asked : { ...asked, rulesVersion: previousCore.rulesVersion }
    const { timeline, random } = this.#around
    this.#around.stepping(machine, step)
    this.#underWay.set(index, step)
    timeline.after(stepMs, () => {
      if (machine.core !== core) return
      this.#underWay.delete(index)
      const { failure, lostReply } = this.#around.trouble(index)
      const [first, second] = [random.unit(), random.unit()]
      const cannotStart = step.kind === 'start' && this.#around.isMissing(index)
      const result =
        first < failure || cannotStart
          ? { kind: 'failed' as const, step: step.kind, detail: 'failed on purpose' }
          : this.#k3s.run(index, step)
      const isLost = second < lostReply
      const told = isLost ? { kind: 'failed' as const, step: step.kind, detail: 'no answer came' } : result
      machine.stepDone()
      machine.push({ kind: 'k3s-result', result: told })
      this.#pollOnce(machine, machine.boots)
    })
  }

  /** The agent ends. An unfinished step is carried out in half of the cases, and a restore up to any stage. */
  stopped(machine: Machine): void {
    const step = this.#underWay.get(machine.index)
    this.#underWay.delete(machine.index)
    const { random } = this.#around
    if (step?.kind === 'restore') this.#k3s.run(machine.index, step, random.sample(restoreStages, 1)[0])
    else if (step !== undefined && random.unit() < 0.5) this.#k3s.run(machine.index, step)
  }

  /** Observes k3s repeatedly until the machine stops or restarts. */
  watch(machine: Machine, boots = machine.boots): void {
    if (machine.boots !== boots) return
    const seen = machine.look()
    if (seen === undefined) return
    const { timeline } = this.#around
    timeline.after(pollMs, () => {
      if (machine.boots !== boots) return
      const againMs = seen(this.#observe(machine))
      timeline.after(againMs, () => this.watch(machine, boots))
    })
  }

  #observe(machine: Machine): K3sObservation | K3sUnseen {
    const { index } = machine
    if (this.#around.isUnseen(index)) return { unseen: 'the disk is gone', isStuck: true }
    const seen = this.#k3s.observe(index)
    if (this.#around.isMissing(index)) return { ...seen, installed: false }
    return this.#around.wallClocks?.observe(machine, seen) ?? seen
  }

  #pollOnce(machine: Machine, boots: number): void {
    const seen = machine.look()
    this.#around.timeline.after(pollMs, () => {
      if (machine.boots === boots) seen?.(this.#observe(machine))
    })
  }
}
