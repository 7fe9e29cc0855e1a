import type { ClientEvent, LeaveOptions } from '../../client/types.ts'
import type { ExitCode } from '../../errors/index.ts'
import { clientOf, optionsOf, statusOf } from '../agent-access.ts'
import { timeoutMsOf } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { drainMsOf } from './draining.ts'
import { acceptedOf } from './volume-loss.ts'

/** Whether this node is leaving the cluster or has left it. Throws if the agent is unreachable. */
export async function isDeparting(invocation: Invocation): Promise<boolean> {
  const { conditions } = await statusOf(invocation)
  return conditions.some(({ type }) => type === 'Departed')
}

/** The options of `leave`, from the flags. Throws ERR_USAGE. */
export function leaveOptionsOf(invocation: Invocation, onEvent?: (event: ClientEvent) => void): LeaveOptions {
  const timeoutMs = timeoutMsOf(invocation.flags)
  const drainTimeoutMs = drainMsOf(invocation)
  return { ...optionsOf(invocation, onEvent), timeoutMs, drainTimeoutMs, drain: drainTimeoutMs !== undefined }
}

/** Leaving the cluster as one step of another command, which cancels it if a later step fails. */
export class Departure {
  readonly #invocation: Invocation
  /** Whether this command made the request, or may have made it. An earlier request must not be cancelled. */
  #isOurs = false

  constructor(invocation: Invocation) {
    this.#invocation = invocation
  }

  /** Leaves the cluster, and waits until a plan confirms it. Returns 1 after ^C. Throws ERR_ORDER_REFUSED, ERR_TIMEOUT. */
  async leave(unlessStranded = false): Promise<ExitCode> {
    const client = await clientOf(this.#invocation)
    try {
      this.#isOurs = !(await isDeparting(this.#invocation))
      await client.leave({
        ...leaveOptionsOf(this.#invocation),
        unlessStranded,
        acceptLoss: acceptedOf(this.#invocation),
      })
      return 0
    } catch (error) {
      if (this.#invocation.signal.aborted) return 1
      // A refused request has no effect. After any other failure, it may have been accepted.
      if (error instanceof Error && 'code' in error && error.code === 'ERR_ORDER_REFUSED')
        this.#isOurs = false
      throw error
    }
  }

  /** Cancels the request, even after an interrupt. Never throws: prints whether the node stays. */
  async cancel(): Promise<void> {
    if (!this.#isOurs) return
    const { stderr } = this.#invocation.terminal
    try {
      const client = await clientOf(this.#invocation)
      stderr.write(`the leave request is cancelled: ${await client.cancelLeave()}\n`)
    } catch (error) {
      stderr.write(
        `the leave request could not be cancelled, and this node is still leaving: ${(error as Error).message}\nTo keep it in the cluster, run \`muster node leave --cancel\`.\n`,
      )
    }
  }
}
