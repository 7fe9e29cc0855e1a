import { join } from 'node:path'
import type { K3sObservation, K3sTrouble } from '../../core/k3s/types.ts'
import type { ServiceManager, ServiceState } from '../../core/ports.ts'
import { CrashLoop, isCrashLoop } from './crash-loop.ts'
import type { K3sLayout } from './layout.ts'
import { LogWatch } from './log-watch.ts'

/** Whether k3s is ready, and what is missing, for people; empty: nothing, or nothing is known. */
export interface Readiness {
  readonly ready: boolean
  readonly obstacle: string
}

/** Finds out why k3s is not ready: from the number of its starts, and from what it says itself. */
export class TroubleWatch {
  readonly #crashLoop: CrashLoop
  readonly #words: LogWatch

  constructor(layout: K3sLayout, services: ServiceManager) {
    this.#crashLoop = new CrashLoop(join(layout.data, 'muster-starts'))
    this.#words = new LogWatch(services)
  }

  /** `nowMs` is the monotonic clock. */
  async look(
    state: ServiceState,
    { ready, obstacle }: Readiness,
    nowMs: number,
  ): Promise<Pick<K3sObservation, 'crashLooping' | 'detail' | 'trouble'>> {
    const starts = await this.#crashLoop.look(state, ready, nowMs)
    const crashLooping = isCrashLoop(starts)
    if (ready || state.state === 'absent' || state.state === 'stopped') return { crashLooping, detail: '' }
    const words = await this.#words.read(state, nowMs)
    if (words === undefined) return { crashLooping, detail: obstacle || state.detail }
    const { fatal, complaint } = words
    const hasEnded = state.pid === undefined
    // Of a single start, the run before it was a good one: it ended because it was told to.
    if (fatal !== '' && (hasEnded || starts > 1))
      return { crashLooping, detail: starts > 1 ? `${fatal} (${starts} starts so far)` : fatal }
    const trouble = complaint.includes('Node password rejected') ? { trouble: nameTaken } : {}
    return { crashLooping, detail: complaint || obstacle || (hasEnded ? state.detail : ''), ...trouble }
  }
}

const nameTaken: K3sTrouble = {
  reason: 'NodePasswordRejected',
  message:
    'The cluster knows another machine by the name of this one, or this one from before it was installed again',
  hint: 'muster deletes the Node of a machine that is gone, and then k3s goes on by itself. If it does not, run `kubectl delete node NAME` on a server, with the name from `muster status`.',
}
