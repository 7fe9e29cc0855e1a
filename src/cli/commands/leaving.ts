import type { LeaveRequest, SignedRequestResource, StatusResource } from '../../api/resources.ts'
import type { ExitCode } from '../../errors/index.ts'
import { ask, socketOf } from '../agent-access.ts'
import type { Invocation } from '../command.ts'
import { leaveDrained } from './draining.ts'
import { awaitGoal } from './wait.ts'

/** Whether this machine is leaving the cluster or has left it. Throws if no agent answers. */
export async function isDeparting(invocation: Invocation): Promise<boolean> {
  const { conditions } = await ask<StatusResource>(invocation, '/v1/status')
  return conditions.some(({ type }) => type === 'Departed')
}

/** A leave request of this machine that is part of another command. It is cancelled if that command fails. */
export class Goodbye {
  readonly #invocation: Invocation
  /** Whether this command made the request, or may have made it. An earlier request must not be cancelled. */
  #isOurs = false

  constructor(invocation: Invocation) {
    this.#invocation = invocation
  }

  /** Leaves the cluster, and waits until that is certified. Throws ERR_ORDER_REFUSED, ERR_TIMEOUT (`--timeout`). */
  async say(): Promise<ExitCode> {
    this.#isOurs = !(await isDeparting(this.#invocation))
    await leaveDrained(this.#invocation, true).catch((error: unknown) => {
      // A refused request has no effect. After any other failure, it may have been accepted.
      if (error instanceof Error && 'code' in error && error.code === 'ERR_ORDER_REFUSED')
        this.#isOurs = false
      throw error
    })
    return awaitGoal(this.#invocation, 'Departed')
  }

  /** Cancels the request, even after an interrupt. Never throws: prints whether the machine stays. */
  async takeBack(): Promise<void> {
    if (!this.#isOurs) return
    const { stderr } = this.#invocation.terminal
    try {
      const { callAgent } = await import('../../api/call.ts')
      const body: LeaveRequest = { cancel: true }
      const answer = await callAgent<SignedRequestResource>(
        socketOf(this.#invocation),
        'POST',
        '/v1/leave',
        body,
      )
      stderr.write(`the leave request is cancelled: ${answer.message}\n`)
    } catch (error) {
      stderr.write(
        `the leave request could not be cancelled, and this machine is still leaving: ${(error as Error).message}\nTo let it stay, run \`muster leave --cancel\`.\n`,
      )
    }
  }
}
