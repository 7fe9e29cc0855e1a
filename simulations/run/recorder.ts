import type { CertifiedHeader } from '../../src/core/model/plan.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import type { Plan } from '../plan/plan.ts'
import type { World } from '../world/world.ts'
import type { Watcher } from '../world/watcher.ts'
import type { Trace, TraceEvent } from './trace.ts'

/** A trace event without its time. */
type Untimed<E> = E extends { readonly at: number } ? Omit<E, 'at'> : never

/** Writes down what happens, for a replay. */
export class Recorder implements Watcher {
  readonly #plan: Plan
  readonly #world: () => World
  readonly #events: TraceEvent[] = []
  readonly #phases = new Map<number, string>()

  constructor(plan: Plan, world: () => World) {
    this.#plan = plan
    this.#world = world
  }

  trace(): Trace {
    return { plan: this.#plan, endMs: this.#world().timeline.now, events: this.#events }
  }

  readonly booting: NonNullable<Watcher['booting']> = (machine) =>
    this.#push({ kind: 'boot', node: machine.index })

  readonly stopping: NonNullable<Watcher['stopping']> = (machine, why) => {
    this.#phases.delete(machine.index)
    this.#push({ kind: 'crash', node: machine.index, why })
  }

  readonly persisted: NonNullable<Watcher['persisted']> = (machine, writes) => {
    for (const write of writes) {
      if (write.op !== 'append' || machine.identity === undefined) continue
      const { header } = write.value as CertifiedHeader
      const { clusterId, generation, phase } = header
      const hash = planHash(header, machine.identity.crypto)
      this.#push({ kind: 'adoption', node: machine.index, clusterId, generation, phase, hash })
    }
  }

  readonly effect: NonNullable<Watcher['effect']> = (machine, effect) => {
    if (effect.kind !== 'event') return
    const { level, reason, message } = effect
    this.#push({ kind: 'log', node: machine.index, text: `${level} ${reason}: ${message}` })
  }

  readonly k3s: NonNullable<Watcher['k3s']> = (event) =>
    this.#push({ kind: 'k3s', node: event.machine, what: event.what, detail: event.detail })

  readonly fault: NonNullable<Watcher['fault']> = (fault) => this.#push({ kind: 'fault', fault })

  readonly healed: NonNullable<Watcher['healed']> = (core) => this.#push({ kind: 'healed', core })

  readonly settled: NonNullable<Watcher['settled']> = (machine) => {
    const phase = machine.core?.view().own.phase
    if (phase === undefined || this.#phases.get(machine.index) === phase) return
    this.#phases.set(machine.index, phase)
    this.#push({ kind: 'phase', node: machine.index, phase })
  }

  #push(event: Untimed<TraceEvent>): void {
    this.#events.push({ at: this.#world().timeline.now, ...event })
  }
}
