import { type ExitCode, errorText } from '../../errors/index.ts'
import { clientOf, optionsOf, rootOf } from '../agent-access.ts'
import { durationMs } from '../arguments.ts'
import { type Flag, inGroup, type Invocation, timeFlag } from '../command.ts'

/** Flags of every command that takes a node down, temporarily or permanently. */
export const drainFlags: Readonly<Record<'no-drain' | 'drain-timeout', Flag>> = inGroup('Drain', {
  'no-drain': { type: 'boolean', summary: 'do not drain the node first' },
  'drain-timeout': timeFlag('5m', 'timeout of the drain; remaining pods stop with the node'),
})

/** The timeout of the drain; undefined with `--no-drain`. Throws ERR_USAGE. */
export function drainMsOf({ flags }: Pick<Invocation, 'flags'>): number | undefined {
  const limitMs = durationMs('drain-timeout', flags.text('drain-timeout') ?? '')
  return flags.isSet('no-drain') ? undefined : limitMs
}

/**
 * Drains this node, transfers etcd leadership, and reboots. An unreachable agent does not prevent the reboot. Returns 1 if the
 * command was interrupted.
 * @param check throws if the machine must not reboot now; called before the drain and after it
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
    await cancelDrain(invocation)
    throw error
  }
  if (invocation.signal.aborted) {
    await cancelDrain(invocation)
    return 1
  }
  const { endWith } = await import('../../os/install/commands.ts')
  await endWith('reboot', rootOf(invocation))
  return 0
}

async function drain(invocation: Invocation): Promise<void> {
  const { signal, terminal } = invocation
  const drainTimeoutMs = drainMsOf(invocation)
  if (drainTimeoutMs === undefined) return
  const client = await clientOf(invocation)
  await client.drain({ ...optionsOf(invocation), drainTimeoutMs }).catch((error: unknown) => {
    if (!signal.aborted) terminal.stderr.write(`Could not drain this node: ${errorText(error)}\n`)
  })
}

/** Also runs after ^C. If the agent is unreachable, it uncordons the node automatically later. */
async function cancelDrain(invocation: Invocation): Promise<void> {
  if (drainMsOf(invocation) === undefined) return
  const client = await clientOf(invocation)
  await client.cancelDrain().catch(() => undefined)
}
