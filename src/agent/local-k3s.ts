import type { K3sObservation, K3sStep, K3sUnseen } from '../core/k3s/types.ts'
import type { Distribution } from '../core/ports.ts'
import type { Logger } from '../components/index.ts'
import { errorText } from '../errors/index.ts'
import type { EventLoop } from './event-loop.ts'
import { pollBackoffFactor, pollBackoffMsMax } from './event-loop.ts'

/** Longest time for a look at k3s, also on a slow machine. A disk that dropped out may never answer. */
const lookMsMax = 60_000

const late: K3sUnseen = {
  unseen: `k3s could not be looked at within ${lookMsMax / 1_000} s: a disk may hang`,
}

/** What `LocalK3s` needs. */
export interface LocalK3sInit {
  readonly distribution: Pick<Distribution, 'run' | 'observe'>
  readonly logger: Logger
  readonly turns: EventLoop
  /** Called when the queue of `turns` has something new. */
  readonly onNews: () => void
}

/**
 * Connects the agent's loop with the k3s of this machine: carries out its steps, and looks at it at intervals. A trouble
 * may last for months, so it is logged only when it begins or changes, and when it is over.
 */
export class LocalK3s {
  readonly #init: LocalK3sInit
  #timer: NodeJS.Timeout | undefined
  #isStopped = false
  /** A look goes on after its time. It may hold a thread of this process for ever, so no other begins beside it. */
  #isHanging = false
  /** Why the last look failed. */
  #unseen: string | undefined
  /** The last step and why it failed. */
  #failed: { readonly what: string; readonly detail: string } | undefined

  constructor(init: LocalK3sInit) {
    this.#init = init
  }

  /** Looks at k3s from now on, also after a look that failed: without observations, the core would never act again. */
  async watch(): Promise<void> {
    const againMs = await this.#look()
    if (!this.#isStopped) this.#timer = setTimeout(() => void this.watch(), againMs)
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }

  /** Carries out one step, reports its result to the core, and looks at what it has changed. Never throws. */
  async carryOut(step: K3sStep): Promise<void> {
    const { distribution, logger, turns, onNews } = this.#init
    const what = describeStep(step)
    const before = this.#failed?.what === what ? this.#failed.detail : undefined
    if (before === undefined) logger.info({ reason: 'K3sStep' }, what)
    const result = await distribution
      .run(step)
      .catch((error: unknown) => ({ kind: 'failed' as const, step: step.kind, detail: errorText(error) }))
    if (result.kind === 'failed') {
      const { detail } = result
      if (detail !== before) logger.warn({ reason: 'K3sStepFailed' }, `${step.kind}: ${detail}`)
      this.#failed = { what, detail }
    } else {
      if (before !== undefined) logger.info({ reason: 'K3sStep' }, `${what}: it has worked now`)
      this.#failed = undefined
    }
    turns.stepDone()
    turns.push({ kind: 'k3s-result', result })
    onNews()
    await this.#look()
  }

  /**
   * Looks at k3s and returns the milliseconds until the next look. The longer a look takes, the longer is the pause, so
   * that a slow machine is not always busy with it.
   */
  async #look(): Promise<number> {
    const { distribution, turns, onNews } = this.#init
    const seen = turns.look()
    const startedAt = performance.now()
    const take = (observation: K3sObservation | K3sUnseen): number => {
      const againMs = seen(observation)
      onNews()
      this.#log('unseen' in observation ? observation.unseen : undefined)
      return againMs
    }
    if (this.#isHanging) return take(late)
    // Also what comes late is taken: a machine may be that slow.
    const look = distribution
      .observe()
      .catch((error: unknown) => ({ unseen: `k3s cannot be looked at: ${errorText(error)}` }))
      .then(take)
    const againMs = await within(lookMsMax, look)
    if (againMs === undefined) {
      this.#isHanging = true
      void look.finally(() => (this.#isHanging = false))
    }
    const restMs = Math.min(pollBackoffFactor * (performance.now() - startedAt), pollBackoffMsMax)
    return Math.max(againMs ?? take(late), restMs)
  }

  #log(unseen: string | undefined): void {
    const { logger } = this.#init
    if (unseen === this.#unseen) return
    this.#unseen = unseen
    if (unseen === undefined) logger.info({ reason: 'K3sSeen' }, 'k3s can be looked at again')
    else logger.error({ reason: 'K3sUnseen' }, unseen)
  }
}

function describeStep(step: K3sStep): string {
  switch (step.kind) {
    case 'make-authority':
      return `making the certificate authority of grant ${step.grant}`
    case 'start':
      return `starting k3s as ${step.role}`
    case 'stop':
      return 'stopping k3s'
    case 'clear':
      return `putting the k3s data aside: ${step.reason}`
    case 'remove-member':
      return `removing etcd member ${step.memberId}`
    case 'confirm-removal':
      return `asking whether etcd still has member ${step.memberId}`
    case 'configure':
      return `rewriting the configuration of k3s as ${step.role}`
  }
}

/** The result, or undefined if it takes longer. */
async function within<T>(ms: number, result: Promise<T>): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined
  const end = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), ms)
    timer.unref()
  })
  const first = await Promise.race([result, end])
  clearTimeout(timer)
  return first
}
