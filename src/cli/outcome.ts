import type { ChangeResult, ClientEvent } from '../client/types.ts'
import { type ExitCode, hasCode, messageOf, MusterError } from '../errors/index.ts'
import type { Invocation } from './command.ts'

// A command that changes a site ends in one of three ways. The change is in force (0), it was refused and never takes
// effect (1, 2 or 4), or it is pending (3).

/** The command lines that have handed a request to a node. */
const submitted = new WeakSet<object>()

export function noteSubmitted({ line }: Invocation, { type }: ClientEvent): void {
  if (type === 'submitting' || type === 'rollout-submitting') submitted.add(line)
}

export function hasSubmitted({ line }: Invocation): boolean {
  return submitted.has(line)
}

/** ERR_PENDING, if a command was interrupted or has lost its node after it sent a request. */
export function unknownOutcome(invocation: Invocation, error: unknown): MusterError | undefined {
  const { aborted } = invocation.signal
  const isLost = hasCode(error, 'ERR_AGENT_UNREACHABLE', 'ERR_SSH', 'ERR_SITE_NOT_FOUND')
  if (!hasSubmitted(invocation) || !(aborted || isLost)) return undefined
  return new MusterError(
    'ERR_PENDING',
    {
      detail: `${aborted ? 'Interrupted.' : messageOf(error)} The request was sent, and may still take effect`,
      remedy: '`muster events` shows whether it has. Run the command again to complete it.',
    },
    { cause: error },
  )
}

/**
 * Prints that a change is in force, or that it is pending.
 * @param withdrawal how to take the pending request back, as the end of a sentence; undefined if that is impossible
 */
export function reportOutcome(
  { terminal }: Invocation,
  { applied, noQuorum }: ChangeResult,
  done: string,
  withdrawal?: string,
): ExitCode {
  const pending = [
    noQuorum === undefined
      ? 'Pending: this node has stored the request, but the voters have not applied it yet.'
      : `Pending: the request is stored, and takes effect only when the voters regain quorum. ${noQuorum.message}\n${noQuorum.hint}`,
    `\`muster why\` lists the request until then. ${withdrawal ? `To withdraw it, ${withdrawal}` : 'It cannot be withdrawn'}.`,
  ]
  const text = applied ? done : pending.join('\n')
  if (text !== '') terminal.stderr.write(`${text}\n`)
  return applied ? 0 : 3
}
