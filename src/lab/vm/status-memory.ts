import type { StatusResource } from '../../api/resources.ts'

/** After this time, an agent is asked again even if its machine's console shows nothing new, in milliseconds. */
const silenceMaxMs = 60_000
/** The pause after a request is this many times as long as the request, but at most `silenceMaxMs`. */
const restFactor = 8

interface Asked {
  readonly status: StatusResource | undefined
  /** What the console showed at that time. */
  readonly console: string
  readonly beganMs: number
  readonly endedMs: number
}

/**
 * Remembers what agents in machines reported. Asking costs an emulated machine seconds of work, and its console shows
 * every change of the agent's phase, plan and waits. So an agent is asked after such a change, or once a minute.
 */
export class StatusMemory {
  readonly #asked = new Map<string, Asked>()

  /** Current or last known status of an agent. `console`: what the console has shown of the agent in this boot. */
  async statusOf(
    machine: string,
    console: string,
    ask: () => Promise<StatusResource | undefined>,
  ): Promise<StatusResource | undefined> {
    const now = performance.now()
    const before = this.#asked.get(machine)
    if (before === undefined && console === '') {
      this.#asked.set(machine, { status: undefined, console, beganMs: now, endedMs: now })
      return undefined
    }
    if (before !== undefined && !isDue(before, console, now)) return before.status
    const status = await ask()
    this.#asked.set(machine, { status, console, beganMs: now, endedMs: performance.now() })
    return status
  }

  /** Forgets what a machine's agent reported. For machines that do not run an installed system yet. */
  forget(machine: string): void {
    this.#asked.delete(machine)
  }
}

function isDue(before: Asked, console: string, now: number): boolean {
  const since = now - before.endedMs
  if (since >= silenceMaxMs) return true
  return console !== before.console && since >= restFactor * (before.endedMs - before.beganMs)
}
