import type { ServiceManager, ServiceState } from '../../core/ports.ts'
import { complaintIn, fatalLineIn } from './fatal-line.ts'

/** How long what was read is reused: a server that starts writes hundreds of lines a second. */
const lookEveryMs = 10_000

/** What k3s says of its troubles. */
export interface LoggedProblems {
  /** Why the last run that ended did so; empty: it did not say. */
  readonly fatal: string
  /** What the present run waits for; empty: it does not say. */
  readonly complaint: string
}

/** Reads the log of k3s for what people should know. Ask only while k3s is not ready. */
export class LogWatch {
  readonly #services: ServiceManager
  #known: { readonly of: string; readonly untilMs: number; readonly words: LoggedProblems } | undefined

  constructor(services: ServiceManager) {
    this.#services = services
  }

  /** Undefined if the service manager keeps no log. `nowMs` is the monotonic clock. */
  async read({ name, pid }: ServiceState, nowMs: number): Promise<LoggedProblems | undefined> {
    if (this.#services.runs === undefined) return undefined
    const of = `${name} ${pid}`
    if (this.#known?.of === of && nowMs < this.#known.untilMs) return this.#known.words
    const runs = await this.#services.runs(name)
    const [ended, present] = pid === undefined ? [runs.at(-1), ''] : [runs.at(-2), runs.at(-1)]
    const words = { fatal: fatalLineIn(ended ?? ''), complaint: complaintIn(present ?? '') }
    this.#known = { of, untilMs: nowMs + lookEveryMs, words }
    return words
  }
}
