import { setTimeout as sleep } from 'node:timers/promises'
import type { DrainRequest, DrainResource, LeaveRequest, SignedRequestResource } from '../../api/resources.ts'
import { type ExitCode, errorText } from '../../errors/index.ts'
import { rootOf, socketOf } from '../agent-access.ts'
import { durationMs } from '../arguments.ts'
import type { Flag, Invocation } from '../command.ts'

/** How often the agent is asked how far a drain is. */
const askIntervalMs = 1_000

/** Flags of every command after which a node is gone, for a while or for good. */
export const drainFlags: Readonly<Record<'no-drain' | 'drain-timeout', Flag>> = {
  'no-drain': { type: 'boolean', summary: 'do not move the pods to other machines first' },
  'drain-timeout': {
    type: 'string',
    value: 'TIME',
    default: '5m',
    summary: 'longest time to move them; pods that are left end with this machine',
  },
}

/** What the flags say; undefined: do not drain. Throws ERR_USAGE. */
export function drainMsOf({ flags }: Pick<Invocation, 'flags'>): number | undefined {
  const limitMs = durationMs('drain-timeout', flags.text('drain-timeout') ?? '')
  return flags.isSet('no-drain') ? undefined : limitMs
}

/**
 * Asks the agent to leave, and prints what the drain before it waits for. Resolves when the node is leaving or, without
 * `isAwaited`, with the first answer: the agent goes on by itself.
 */
export async function leaveDrained(invocation: Invocation, isAwaited: boolean): Promise<void> {
  const { signal, terminal } = invocation
  const drainMs = drainMsOf(invocation)
  const body: LeaveRequest = { cancel: false, ...(drainMs === undefined ? {} : { drainMs }) }
  let said = ''
  while (!signal.aborted) {
    const { reason, message } = await post<SignedRequestResource>(invocation, '/v1/leave', body, signal)
    if (message !== said) terminal.stderr.write(`${message}\n`)
    said = message
    if (reason !== 'Draining' || !isAwaited) return
    await sleep(askIntervalMs, undefined, { signal }).catch(() => undefined)
  }
}

/**
 * Restarts this machine. Before that, moves its pods to other machines, prints what that waits for, and hands the lead of
 * etcd over. An agent that does not answer does not keep a machine from its restart. Returns 1 if the command was interrupted.
 * @param check throws if the machine must not restart now; called before the drain and after it
 */
export async function restartDrained(
  invocation: Invocation,
  check: () => Promise<void> = () => Promise.resolve(),
): Promise<ExitCode> {
  await check()
  try {
    await drain(invocation)
    if (!invocation.signal.aborted) await check()
  } catch (error) {
    await stay(invocation)
    throw error
  }
  if (invocation.signal.aborted) {
    await stay(invocation)
    return 1
  }
  const { endWith } = await import('../../os/install/commands.ts')
  await endWith('reboot', rootOf(invocation))
  return 0
}

async function drain(invocation: Invocation): Promise<void> {
  const { signal, terminal } = invocation
  const drainMs = drainMsOf(invocation)
  if (drainMs === undefined) return
  const body: DrainRequest = { cancel: false, drainMs }
  let said = ''
  while (!signal.aborted) {
    const answer = await post<DrainResource>(invocation, '/v1/drain', body).catch((error: unknown) => {
      return { over: true, message: `This machine is not drained: ${errorText(error)}` }
    })
    if (answer.message !== said) terminal.stderr.write(`${answer.message}\n`)
    said = answer.message
    if (answer.over) return
    await sleep(askIntervalMs, undefined, { signal }).catch(() => undefined)
  }
}

/** Lets pods come again, since the machine does not restart. If the agent cannot be told, it does so by itself later. */
async function stay(invocation: Invocation): Promise<void> {
  if (drainMsOf(invocation) === undefined) return
  const body: DrainRequest = { cancel: true, drainMs: 0 }
  await post<DrainResource>(invocation, '/v1/drain', body).catch(() => undefined)
}

async function post<T>(
  invocation: Invocation,
  path: string,
  body: LeaveRequest | DrainRequest,
  signal?: AbortSignal,
): Promise<T> {
  const { callAgent } = await import('../../api/call.ts')
  return callAgent<T>(socketOf(invocation), 'POST', path, body, signal === undefined ? {} : { signal })
}
