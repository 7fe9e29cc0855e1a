import type { ExitCode } from '../../errors/index.ts'
import type { Lab } from '../../lab/lab.ts'
import { plainText } from '../../terminal/log-line.ts'
import { wholeNumber } from '../arguments.ts'
import type { Command, Flag, Invocation, Positional } from '../command.ts'
import { labOf } from './lab.ts'
import { labNameFlag } from './lab-outcome.ts'

const host: Positional = { name: 'HOST' }

/** A command that does the same to one or several hosts. */
function hostVerb(
  verb: string,
  summary: string,
  done: string,
  act: (lab: Lab, host: string, invocation: Invocation) => Promise<void>,
  flags: Readonly<Record<string, Flag>> = {},
): Command {
  return {
    path: ['lab', verb],
    summary,
    positionals: [{ name: 'HOST', rest: true }],
    flags: { ...flags, ...labNameFlag },
    examples: [`muster lab ${verb} h2`, `muster lab ${verb} h1 h2`],
    run: async (invocation) => {
      const lab = await labOf(invocation)
      const { hostOf } = await import('../../lab/state.ts')
      const { isRelay } = await import('../../lab/relay.ts')
      // Check all names before anything is done.
      for (const name of invocation.words) if (!isRelay(lab.state, name)) hostOf(lab.state, name)
      await Promise.all(invocation.words.map((name) => act(lab, name, invocation)))
      invocation.terminal.stderr.write(`${invocation.words.join(', ')}: ${done}\n`)
    },
  }
}

export const labHostCommands: readonly Command[] = [
  {
    path: ['lab', 'exec'],
    summary: 'Run a command on a lab host, where `muster` talks to the local agent',
    positionals: [host, { name: 'COMMAND', rest: true, program: true }],
    flags: labNameFlag,
    examples: ['muster lab exec h1 -- ip address', 'muster lab exec h3 -- muster status'],
    run: async (invocation) => {
      const lab = await labOf(invocation)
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
      const lab = await labOf(invocation)
      const name = await lab.add({ tokenAlone: invocation.flags.isSet('token-alone') })
      invocation.terminal.stdout.write(`${name}\n`)
    },
  },
  {
    path: ['lab', 'partition'],
    summary: 'Partition the network between hosts, or add packet loss',
    description: `'A,B / C,D' drops all traffic between the two sides. 'A,B > C' drops traffic from A and B to C, but not the
other way. Other hosts are not affected. Partitions accumulate until \`muster lab heal\`.`,
    positionals: [{ name: 'HOSTS / HOSTS', rest: true }],
    flags: {
      loss: { type: 'string', value: 'PERCENT', default: '100', summary: 'percentage of packets to drop' },
      ...labNameFlag,
    },
    examples: [
      'muster lab partition h1,h2 / h3,h4,h5',
      "muster lab partition 'h1 > h2'",
      'muster lab partition --loss 20 h1 / h2,h3',
    ],
    run: async (invocation) => {
      const { parsePartition } = await import('../../lab/network-faults.ts')
      const partition = parsePartition(invocation.words)
      const loss = wholeNumber('loss', invocation.flags.text('loss') ?? '', 1, 100)
      const lab = await labOf(invocation)
      await lab.partition(partition, loss)
      const sign = partition.direction === 'both' ? '/' : '>'
      const sides = `${partition.left.join(', ')} ${sign} ${partition.right.join(', ')}`
      invocation.terminal.stderr.write(`${sides}: ${loss}% packet loss\n`)
    },
  },
  {
    path: ['lab', 'heal'],
    summary: 'Remove all partitions and packet loss',
    flags: labNameFlag,
    examples: ['muster lab heal'],
    run: async (invocation) => {
      await (await labOf(invocation)).heal()
      invocation.terminal.stderr.write('all links restored\n')
    },
  },
  {
    path: ['lab', 'logs'],
    summary: 'Print the agent log of one host, or of all hosts',
    positionals: [{ name: 'HOST', optional: true }],
    flags: {
      tail: { type: 'string', short: 'n', value: 'LINES', summary: 'print only the last LINES lines' },
      ...labNameFlag,
    },
    examples: ['muster lab logs h1', 'muster lab logs --tail 20'],
    run: async ({ words, flags, terminal, ...rest }) => {
      const lab = await labOf({ words, flags, terminal, ...rest })
      const tail = flags.text('tail')
      const lines = tail === undefined ? Number.POSITIVE_INFINITY : wholeNumber('tail', tail, 1, 1_000_000)
      const names = words.length > 0 ? words : lab.hosts.map((each) => each.name)
      for (const name of names) {
        const logged = lab.log(name, lines)
        const text = terminal.stdout.isTTY === true ? plainText(logged) : logged
        const shown = names.length === 1 ? text : text.replaceAll(/^/gm, `${name}  `)
        if (text !== '') terminal.stdout.write(`${shown}\n`)
      }
    },
  },
]
