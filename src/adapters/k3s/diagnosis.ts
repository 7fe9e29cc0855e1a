import { join } from 'node:path'
import type { K3sObservation, K3sTrouble } from '../../core/k3s/types.ts'
import type { ServiceManager, ServiceState } from '../../core/ports.ts'
import { CrashLoop, isCrashLoop } from './crash-loop.ts'
import { complaintIn, fatalLineIn } from './fatal-line.ts'
import type { K3sLayout } from './layout.ts'

/** Whether k3s is ready and, if known, why not. */
export interface Readiness {
  readonly ready: boolean
  readonly blocker: string
}

/** Finds out why k3s is not ready, from its start count and its log. */
export class Diagnosis {
  readonly #crashLoop: CrashLoop
  readonly #log: LogWatch

  constructor(layout: K3sLayout, services: ServiceManager) {
    this.#crashLoop = new CrashLoop(join(layout.data, 'muster-starts'))
    this.#log = new LogWatch(services)
  }

  /** `nowMs` is the monotonic clock. */
  async observe(
    state: ServiceState,
    { ready, blocker }: Readiness,
    nowMs: number,
  ): Promise<Pick<K3sObservation, 'crashLooping' | 'detail' | 'trouble'>> {
    const starts = await this.#crashLoop.observe(state, ready, nowMs)
    const crashLooping = isCrashLoop(starts)
    if (ready || state.state === 'absent' || state.state === 'stopped') return { crashLooping, detail: '' }
    const problems = await this.#log.read(state, nowMs)
    if (problems === undefined) return { crashLooping, detail: blocker || state.detail }
    const { fatal, complaint } = problems
    const hasEnded = state.pid === undefined
    // After a single start, the previous run was healthy and was stopped on purpose.
    if (fatal !== '' && (hasEnded || starts > 1))
      return { crashLooping, detail: starts > 1 ? `${fatal} (${starts} starts so far)` : fatal }
    const trouble = complaint.includes('Node password rejected') ? { trouble: nameTaken } : {}
    return { crashLooping, detail: complaint || blocker || (hasEnded ? state.detail : ''), ...trouble }
  }
}

const nameTaken: K3sTrouble = {
  reason: 'NodePasswordRejected',
  message:
    "This node's name is already registered in the cluster, by another machine or by this one before it was reinstalled",
  hint: 'muster deletes the Node of a machine that is gone, and k3s then recovers automatically. If it does not, run `kubectl delete node NAME` on a server, with the name from `muster status`.',
}

/** How long a result is cached: a starting server logs hundreds of lines a second. */
const cacheMs = 10_000

/** Problems found in the k3s log. */
export interface LoggedProblems {
  /** Why the last finished run exited; empty if it logged no reason. */
  readonly fatal: string
  /** What the current run is waiting for; empty if it logged nothing. */
  readonly complaint: string
}

/** Reads the k3s log for problems worth reporting. Only call it while k3s is not ready. */
class LogWatch {
  readonly #services: ServiceManager
  #known: { readonly of: string; readonly untilMs: number; readonly problems: LoggedProblems } | undefined

  constructor(services: ServiceManager) {
    this.#services = services
  }

  /** Undefined if the service manager keeps no log. `nowMs` is the monotonic clock. */
  async read({ name, pid }: ServiceState, nowMs: number): Promise<LoggedProblems | undefined> {
    if (this.#services.runs === undefined) return undefined
    const of = `${name} ${pid}`
    if (this.#known?.of === of && nowMs < this.#known.untilMs) return this.#known.problems
    const runs = await this.#services.runs(name)
    const [ended, current] = pid === undefined ? [runs.at(-1), ''] : [runs.at(-2), runs.at(-1)]
    const problems = { fatal: fatalLineIn(ended ?? ''), complaint: complaintIn(current ?? '') }
    this.#known = { of, untilMs: nowMs + cacheMs, problems }
    return problems
  }
}
