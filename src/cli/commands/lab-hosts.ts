import type { ExitCode } from '../../errors/index.ts'
import type { Lab } from '../../lab/lab.ts'
import type { Command, Flag, Invocation } from '../command.ts'
import { labNameFlag } from './lab-outcome.ts'
import { logsVerb, memberVerb, networkVerbs } from './lab-verbs.ts'
import { hostLabs } from './lab.ts'

/** A command that does the same to several hosts at once. */
function hostVerb(
  verb: string,
  summary: string,
  done: string,
  each: (lab: Lab, host: string, invocation: Invocation) => Promise<void>,
  flags: Readonly<Record<string, Flag>> = {},
): Command {
  return memberVerb(hostLabs, {
    verb,
    summary,
    done,
    flags,
    act: (lab, names, invocation) => Promise.all(names.map((name) => each(lab, name, invocation))),
  })
}

export const labHostCommands: readonly Command[] = [
  {
    path: ['lab', 'exec'],
    summary: 'Run a command on a lab host, where `muster` talks to the local agent',
    positionals: [{ name: 'HOST' }, { name: 'COMMAND', rest: true, program: true }],
    flags: labNameFlag,
    examples: ['muster lab exec h1 -- ip address', 'muster lab exec h3 -- muster status'],
    run: async (invocation) => {
      const lab = await hostLabs.open(invocation)
      const [name = '', ...command] = invocation.words
      // Like ssh, return the exit code of the command.
      return (await lab.execInteractively(name, command)) as ExitCode
    },
  },
  hostVerb(
    'kill',
    'Kill the agent of a host with SIGKILL; k3s keeps running',
    'killed',
    (lab, name, { flags }) => (flags.isSet('power') ? lab.cutPower(name) : lab.kill(name)),
    {
      power: { type: 'boolean', summary: 'cut the power: kill every process on the host, but keep its disk' },
    },
  ),
  hostVerb('stop', 'Stop the agent of a host gracefully', 'stopped', (lab, name) => lab.stop(name)),
  hostVerb('start', 'Start the agent of a host, powering the host on if needed', 'started', (lab, name) =>
    lab.start(name),
  ),
  hostVerb(
    'restart',
    'Restart the agent of a host',
    'restarted',
    (lab, name, { flags }) => lab.restart(name, flags.isSet('kill') ? 'SIGKILL' : 'SIGTERM'),
    { kill: { type: 'boolean', summary: 'stop it with SIGKILL' } },
  ),
  hostVerb('wipe', 'Wipe the disk of a host and start it as a new node', 'wiped', (lab, name) =>
    lab.wipe(name),
  ),
  hostVerb('pause', 'Freeze every process of a host', 'paused', (lab, name) => lab.pause(name)),
  hostVerb('resume', 'Resume a paused host', 'resumed', (lab, name) => lab.resume(name)),
  {
    path: ['lab', 'add'],
    summary: 'Add a host with the same cloud-config',
    flags: {
      'token-alone': {
        type: 'boolean',
        summary: 'omit `admission` and `voucher`, to simulate a leaked token',
      },
      ...labNameFlag,
    },
    examples: ['muster lab add', 'muster lab add --token-alone'],
    run: async (invocation) => {
      const lab = await hostLabs.open(invocation)
      const name = await lab.add({ tokenAlone: invocation.flags.isSet('token-alone') })
      invocation.terminal.stdout.write(`${name}\n`)
    },
  },
  ...networkVerbs(hostLabs),
  logsVerb(hostLabs, 'agent log'),
]
