import type { ControllerItem } from '../../api/site-resources.ts'
import type { Logger } from '../../components/index.ts'
import { type ConditionDraft, draft } from '../../core/status/condition-log.ts'
import { errorText } from '../../errors/index.ts'
import { backoffMs } from '../../system/backoff.ts'
import { type Time, within } from '../../system/time.ts'
import { type Controller, type NextPass, Wakeup } from './controller.ts'

// Both are far more than a slow machine needs, and than any time-out of a request.
const hangsAfterMsDefault = 600_000
const failingAfter = { ms: 300_000, failures: 3 }

const retries = { firstMs: 1_000, maxMs: 60_000 }

const tickMs = 1_000

/** How long a stop waits for the passes that are under way. */
const stopMs = 1_000

interface RuntimeInit {
  readonly time: Time
  readonly logger: Logger
  readonly signal: AbortSignal
}

/** Runs controllers until the signal aborts. One that throws or hangs affects no other. */
export class Runtime {
  readonly #init: RuntimeInit
  readonly #loops: { readonly ended: Promise<void>; readonly item: () => ControllerItem }[] = []

  constructor(init: RuntimeInit) {
    this.#init = init
  }

  start(...controllers: readonly Controller[]): void {
    for (const controller of controllers) this.#start(controller)
  }

  /** Call this once the signal has aborted. A pass that does not end in time is left behind. */
  async stopped(): Promise<void> {
    const { time, logger } = this.#init
    await within(time, stopMs, Promise.all(this.#loops.map(({ ended }) => ended)))
    for (const { name, state } of this.items)
      if (state !== 'done')
        logger.info({ reason: 'ControllerBusy' }, `not waiting for the controller ${name}`)
  }

  get items(): readonly ControllerItem[] {
    return this.#loops.map(({ item }) => item())
  }

  /** Undefined while all controllers work. */
  get condition(): ConditionDraft | undefined {
    const faulty = this.items.filter(isFaulty)
    if (faulty.length === 0) return undefined
    const texts = faulty.map(
      ({ name, state, lastError }) =>
        `The controller ${name} ${state === 'hung' ? 'hangs' : `keeps failing: ${lastError.replace(/\.$/, '')}`}.`,
    )
    const reason = faulty.some(({ state }) => state === 'hung') ? 'Hung' : 'Failing'
    const hint =
      "See `muster get controllers` and the agent's log. `systemctl restart muster` leaves k3s running."
    return draft('ControllersHealthy', 'false', reason, texts.join(' '), hint)
  }

  #start(controller: Controller): void {
    const { time, logger, signal } = this.#init
    const { name, everyMs, wakeup = new Wakeup(), hangsAfterMs = hangsAfterMsDefault } = controller
    const { reason, what, level = 'warn' } = controller.failure ?? { reason: 'ControllerFailed', what: name }
    const shown = { name, passes: 0, failures: 0, lastError: '' }
    const streak = { failures: 0, since: 0, lastAt: 0 }
    let phase: 'idle' | 'running' | 'done' = 'idle'
    let progressAt = 0
    const progress = (): void => void (progressAt = time.now())
    const pause = async (ms: number): Promise<void> => {
      phase = 'idle'
      if (!signal.aborted) await wakeup.wait(time, ms)
      phase = 'running'
      progress()
    }
    const attempt = async (): Promise<NextPass> => {
      phase = 'running'
      progress()
      shown.passes += 1
      try {
        const next = await controller.reconcile({ progress, pause })
        streak.failures = 0
        shown.lastError = ''
        return next
      } catch (error) {
        const text = errorText(error)
        if (text !== shown.lastError && !signal.aborted)
          logger[level]({ reason }, what ? `${what}: ${text}` : text)
        shown.lastError = text
        shown.failures += 1
        streak.lastAt = time.now()
        if (++streak.failures === 1) streak.since = streak.lastAt
        return { afterMs: everyMs ?? backoffMs(retries, streak.failures - 1) }
      }
    }
    const run = async (): Promise<void> => {
      let next = controller.pausesFirst === true || signal.aborted ? undefined : await attempt()
      while (next !== 'done') {
        const ms = next?.afterMs ?? everyMs ?? Number.POSITIVE_INFINITY
        await pause(ms === everyMs ? untilTick(time.now(), ms) : ms)
        next = signal.aborted ? 'done' : await attempt()
      }
      phase = 'done'
    }
    const state = (): ControllerItem['state'] => {
      if (phase === 'running' && time.now() - progressAt >= hangsAfterMs) return 'hung'
      const isLasting =
        streak.failures >= failingAfter.failures && streak.lastAt - streak.since >= failingAfter.ms
      return isLasting && phase !== 'done' ? 'failing' : phase
    }
    signal.addEventListener('abort', () => wakeup.wake())
    this.#loops.push({ ended: run(), item: () => ({ ...shown, state: state() }) })
  }
}

/** Waking up costs an idle process more than most passes do. So the usual pauses end together, at the nearest second. */
function untilTick(now: number, ms: number): number {
  return ms < tickMs ? ms : tickMs * Math.round((now + ms) / tickMs) - now
}

export function isFaulty({ state }: ControllerItem): boolean {
  return state === 'failing' || state === 'hung'
}
