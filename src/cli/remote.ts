import { type Destination, readDestination } from '../client/ssh/destination.ts'
import { musterCommand } from '../client/ssh/scripts.ts'
import { Ssh } from '../client/ssh/ssh.ts'
import type { ExitCode } from '../errors/index.ts'
import { usage } from './arguments.ts'
import type { Invocation } from './command.ts'

/** Flags that name a local file. A remote command could not read it, and a key must never be sent. */
const fileFlags = ['verify-key', 'config'] as const

/**
 * Runs a whole command on the machine that `--host` names.
 * @param argv the command line without `--host`
 */
export async function runRemote(
  host: string | Destination,
  invocation: Invocation,
  argv: readonly string[],
): Promise<ExitCode> {
  const destination = typeof host === 'string' ? readDestination(host) : host
  const { command, flags, terminal, signal } = invocation
  const flag = fileFlags.find((each) => flags.isSet(each))
  if (flag !== undefined) {
    const name = `muster ${command.path.join(' ')}`
    throw usage(
      `\`${name}\` runs on ${destination.name}, and --${flag} names a file of this computer, which is never uploaded`,
    )
  }
  const hasTerminal = [terminal.stdin, terminal.stdout, terminal.stderr].every(({ isTTY }) => isTTY === true)
  // With a terminal, ssh would also report that the connection is closed.
  const options = hasTerminal ? ['RequestTTY=yes', 'LogLevel=error'] : ['RequestTTY=no']
  const stdin = hasTerminal ? 'inherit' : 'pipe'
  const ssh = new Ssh(destination, options, musterCommand(argv, hasTerminal), [stdin, 'inherit'], {
    signal,
    onStderr: (text) => void terminal.stderr.write(text),
  })
  const code = await ssh.ended
  const failure = ssh.failure(code)
  if (failure !== undefined && !signal.aborted) throw failure
  // A command that ^C has killed has no exit code of muster.
  return code > 4 ? 1 : (code as ExitCode)
}
