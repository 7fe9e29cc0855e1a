import type { Logger } from '../components/index.ts'
import type { K3sObservation, K3sStep, K3sUnseen } from '../core/k3s/types.ts'
import type { Distribution } from '../core/ports.ts'
import type { PlanHeader } from '../core/model/plan.ts'
import { errorText } from '../errors/index.ts'
import { isCode } from '../system/files.ts'
import { type Time, within } from '../system/time.ts'
import type { EventLoop } from './event-loop.ts'
import { PollPace, urgentMs } from './poll-pace.ts'
import { type Controller, type NextPass, Wakeup } from './runtime/controller.ts'

/** Timeout for polling k3s, generous enough for a slow machine. A disk that dropped out may never respond. */
const pollTimeoutMs = 60_000

const timedOut: K3sUnseen = {
  unseen: `checking k3s timed out after ${pollTimeoutMs / 1_000} s; a disk may be hung`,
  isStuck: true,
}

/** The part of k3s that the core drives. */
export type K3sSteps = Pick<Distribution, 'run' | 'observe'>

interface LocalK3sInit {
  readonly time: Time
  readonly logger: Logger
  readonly distribution: K3sSteps
  readonly eventLoop: EventLoop
  /** Called after an input is queued on the event loop. */
  readonly onInput: () => void
}

/**
 * Connects the agent's loop to the local k3s: runs its steps and polls its state. A problem may last for months, so it
 * is logged only when it starts, changes or ends.
 */
export class LocalK3s implements Controller {
  readonly name = 'k3s'
  readonly wakeup: Wakeup = new Wakeup()
  readonly #init: LocalK3sInit
  readonly #pace = new PollPace()
  #header: PlanHeader | undefined
  /** A poll has outlived its timeout. It may block a thread forever, so no other poll starts until it returns. */
  #isHanging = false
  /** Why the last poll failed. */
  #pollError: string | undefined
  /** The last step and why it failed. */
  #failed: { readonly what: string; readonly detail: string } | undefined

  constructor(init: LocalK3sInit) {
    this.#init = init
  }

  async reconcile(): Promise<NextPass> {
    return { afterMs: await this.#poll() }
  }

  /** Takes the newest plan. A new one starts a poll, because only a member list that was read under it counts. */
  follow(header: PlanHeader | undefined): void {
    if (header?.generation !== this.#header?.generation) this.wakeup.wake()
    this.#header = header
  }

  /** Runs one step, reports its result to the core, and polls k3s for the outcome. Never throws. */
  async runStep(step: K3sStep): Promise<void> {
    const { distribution, logger, eventLoop, onInput } = this.#init
    const what = describeStep(step)
    const before = this.#failed?.what === what ? this.#failed.detail : undefined
    if (step.kind === 'kill') logger.warn({ reason: 'K3sRestarted' }, what)
    else if (before === undefined) logger.info({ reason: 'K3sStep' }, what)
    const result = await distribution
      .run(step)
      .catch((error: unknown) => ({ kind: 'failed' as const, step: step.kind, detail: errorText(error) }))
    if (result.kind === 'failed') {
      const { detail } = result
      if (detail !== before) logger.warn({ reason: 'K3sStepFailed' }, `${step.kind}: ${detail}`)
      this.#failed = { what, detail }
    } else {
      if (before !== undefined) logger.info({ reason: 'K3sStep' }, `${what}: succeeded on retry`)
      this.#failed = undefined
    }
    eventLoop.stepDone()
    eventLoop.push({ kind: 'k3s-result', result })
    onInput()
    await this.#poll()
  }

  /** Polls k3s and returns the milliseconds until the next poll. */
  async #poll(): Promise<number> {
    const { distribution, eventLoop, onInput, time } = this.#init
    const finishPoll = eventLoop.look()
    const startedAt = time.now()
    const report = (observation: K3sObservation | K3sUnseen): number => {
      const nextPollMs = finishPoll(observation)
      onInput()
      this.#logPollResult('unseen' in observation ? observation.unseen : undefined)
      return 'unseen' in observation ? nextPollMs : Math.min(nextPollMs, urgentMs(this.#header, observation))
    }
    if (this.#isHanging) return report(timedOut)
    // A result that arrives after the timeout still counts: the machine may just be that slow.
    const poll = distribution
      .observe()
      .catch((error: unknown) => ({
        unseen: `cannot check k3s: ${errorText(error)}`,
        isStuck: isCode(error, 'EIO'),
      }))
      .then(report)
    const nextPollMs = await within(time, pollTimeoutMs, poll)
    if (nextPollMs === undefined) {
      this.#isHanging = true
      void poll.finally(() => (this.#isHanging = false))
    }
    return Math.max(nextPollMs ?? report(timedOut), this.#pace.restMs(time.now() - startedAt))
  }

  #logPollResult(unseen: string | undefined): void {
    const { logger } = this.#init
    if (unseen === this.#pollError) return
    this.#pollError = unseen
    if (unseen === undefined) logger.info({ reason: 'K3sSeen' }, 'k3s can be checked again')
    else logger.error({ reason: 'K3sUnseen' }, unseen)
  }
}

function describeStep(step: K3sStep): string {
  switch (step.kind) {
    case 'make-authority':
      return `creating the cluster's certificate authority (bootstrap attempt ${step.grant})`
    case 'restore':
      return `restoring etcd from ${step.source.kind === 'backup' ? `backup ${step.source.id.slice(0, 12)}` : "this server's database"}`
    case 'prune-nodes':
      return 'deleting the Node objects that are not part of this cluster'
    case 'start':
      return `starting k3s as ${step.role}`
    case 'stop':
      return 'stopping k3s'
    case 'kill':
      return `restarting k3s, because ${step.reason}`
    case 'clear':
      return `moving the k3s data aside: ${step.reason}`
    case 'promote':
      return 'asking etcd to make this server a voting member'
    case 'remove-member':
      return `removing etcd member ${step.memberId}`
    case 'confirm-removal':
      return `checking whether etcd still has member ${step.memberId}`
    case 'configure':
      return `rewriting the k3s ${step.role} configuration`
  }
}
