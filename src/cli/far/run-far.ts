import { join } from 'node:path'
import type { ExitCode } from '../../errors/index.ts'
import { usage } from '../arguments.ts'
import { type Invocation, subjectOf } from '../command.ts'
import { type Destination, readDestination } from './destination.ts'
import { RemoteAgent } from './far-agent.ts'
import { musterCommand } from './scripts.ts'
import { Ssh } from './ssh.ts'

/** Flags that name a file. A command that runs on the other machine could not read it, and no key may travel. */
const fileFlags = ['key', 'config'] as const

/**
 * Runs a command for another machine (`--host`). One about the agent runs here and reaches its API through ssh, so that
 * keys and files stay on this computer; one about the machine runs there.
 * @param argv the command line without `--host`
 */
export async function runRemote(
  host: string,
  invocation: Invocation,
  argv: readonly string[],
): Promise<ExitCode> {
  const destination = readDestination(host)
  const { command, flags } = invocation
  if (subjectOf(command, flags) === 'machine') return runThere(destination, invocation, argv)
  const root = flags.text('root')
  const socket = flags.text('socket') ?? (root === undefined ? '' : join(root, '/run/muster/agent.sock'))
  const farAgent = new RemoteAgent(destination, socket, invocation)
  try {
    return (await command.run({ ...invocation, farAgent })) ?? 0
  } catch (error) {
    // ^C has ended ssh as well, which explains nothing.
    if (invocation.signal.aborted) return 1
    throw error
  } finally {
    await farAgent.close()
  }
}

async function runThere(
  destination: Destination,
  invocation: Invocation,
  argv: readonly string[],
): Promise<ExitCode> {
  const { command, flags, terminal, signal } = invocation
  const flag = fileFlags.find((each) => flags.isSet(each))
  if (flag !== undefined) {
    const name = `muster ${command.path.join(' ')}`
    throw usage(
      `\`${name}\` runs on ${destination.name}, and --${flag} names a file of this computer, which stays here`,
    )
  }
  const hasTerminal = [terminal.stdin, terminal.stdout, terminal.stderr].every(({ isTTY }) => isTTY === true)
  // With a terminal, ssh would also report that the connection is closed.
  const options = hasTerminal ? ['RequestTTY=yes', 'LogLevel=error'] : ['RequestTTY=no']
  const stdin = hasTerminal ? 'inherit' : 'pipe'
  const far = musterCommand(argv, hasTerminal)
  const ssh = new Ssh(destination, options, far, [stdin, 'inherit'], invocation)
  const code = await ssh.ended
  const failure = ssh.failure(code)
  if (failure !== undefined && !signal.aborted) throw failure
  // A command that ^C has ended there has no exit code here.
  return code > 4 ? 1 : (code as ExitCode)
}
