import { resolve } from 'node:path'
import type { ExitCode } from '../../errors/index.ts'
import type { VmLab } from '../../lab/vm/vm-lab.ts'
import { durationMs, usage, wholeNumber } from '../arguments.ts'
import { type Command, type Flag, type Invocation, type Positional, timeFlag } from '../command.ts'
import { labNameFlag } from './lab-outcome.ts'
import { isoOf, vmLabOf } from './vm.ts'
import { archFlag } from '../arch-flag.ts'

const machine: Positional = { name: 'MACHINE' }

const allFlag: Readonly<Record<'all', Flag>> = {
  all: { type: 'boolean', summary: 'all machines in the lab' },
}

/** A command that does the same to one or several machines, or with `--all` to all. */
function machineVerb(
  verb: string,
  summary: string,
  done: string,
  act: (lab: VmLab, name: string) => Promise<void>,
): Command {
  return {
    path: ['vm', verb],
    summary,
    positionals: [{ name: 'MACHINE', rest: true, optional: true }],
    flags: { ...allFlag, ...labNameFlag },
    examples: [`muster vm ${verb} m2`, `muster vm ${verb} --all`],
    run: async (invocation) => {
      const lab = await vmLabOf(invocation)
      const names = await namesOf(invocation, lab)
      // One machine after another, since each changes the saved state of the lab.
      if (verb === 'cut' && invocation.flags.isSet('all')) await lab.cutAll()
      else for (const name of names) await act(lab, name)
      invocation.terminal.stderr.write(`${names.join(', ')}: ${done}\n`)
    },
  }
}

/** The named machines, or all for `--all`. Checks every name. Throws ERR_USAGE, ERR_VM_UNKNOWN. */
async function namesOf({ words, flags }: Invocation, lab: VmLab): Promise<readonly string[]> {
  if (flags.isSet('all')) {
    if (words.length > 0) throw usage('specify machines or --all, not both')
    return lab.machines.map(({ name }) => name)
  }
  if (words.length === 0) throw usage('specify a machine, or --all')
  const { machineOf } = await import('../../lab/vm/state.ts')
  for (const name of words) machineOf(lab.state, name)
  return words
}

export const vmMachineCommands: readonly Command[] = [
  {
    path: ['vm', 'exec'],
    summary: 'Run a command in a machine through the QEMU guest agent',
    positionals: [machine, { name: 'COMMAND', rest: true, program: true }],
    flags: {
      timeout: timeFlag('5m', 'how long to wait, such as 90s or 3m'),
      ...labNameFlag,
    },
    examples: ['muster vm exec m1 -- ip address', 'muster vm exec m3 -- muster status'],
    run: async (invocation) => {
      const lab = await vmLabOf(invocation)
      const [name = '', ...command] = invocation.words
      const timeoutMs = durationMs('timeout', invocation.flags.text('timeout') ?? '')
      const finished = await lab.exec(name, command, { timeoutMs })
      invocation.terminal.stdout.write(finished.stdout)
      invocation.terminal.stderr.write(finished.stderr)
      // Like ssh, return the exit code of the command.
      return finished.code as ExitCode
    },
  },
  machineVerb('cut', 'Cut the power to a machine, keeping its disk', 'power cut', (lab, name) =>
    lab.cut(name),
  ),
  machineVerb('start', 'Power on a machine', 'powered on', (lab, name) => lab.start(name)),
  machineVerb('restart', 'Power-cycle a machine', 'restarted', (lab, name) => lab.restart(name)),
  machineVerb('wipe', 'Wipe the disk of a machine and boot the ISO', 'wiped', (lab, name) => lab.wipe(name)),
  machineVerb('pause', 'Pause the CPUs of a machine', 'paused', (lab, name) => lab.pause(name)),
  machineVerb('resume', 'Resume a paused machine', 'resumed', (lab, name) => lab.resume(name)),
  {
    path: ['vm', 'add'],
    usesSite: true,
    summary: 'Add a machine that boots the same ISO, or another one',
    flags: {
      iso: { type: 'string', value: 'FILE', summary: "another ISO, which gets the lab's configuration" },
      ...archFlag('that of the ISO'),
      ...labNameFlag,
    },
    examples: ['muster vm add', 'muster vm add --arch arm64'],
    run: async (invocation) => {
      const lab = await vmLabOf(invocation)
      const isOther = ['iso', 'arch'].some((name) => invocation.flags.text(name) !== undefined)
      invocation.terminal.stdout.write(`${await lab.add(isOther ? await isoOf(invocation) : undefined)}\n`)
    },
  },
  {
    path: ['vm', 'partition'],
    summary: 'Partition the network between machines, or add latency or packet loss',
    description: `'A,B / C,D' drops all traffic between the two sides. 'A,B > C' drops traffic from A and B to C, but not the
other way. Other machines are not affected. Partitions accumulate until \`muster vm heal\`.`,
    positionals: [{ name: 'MACHINES / MACHINES', rest: true }],
    flags: {
      loss: {
        type: 'string',
        value: 'PERCENT',
        summary: 'percentage of packets to drop (default 100, or 0 with --delay)',
      },
      delay: { type: 'string', value: 'TIME', summary: 'latency to add to the remaining packets' },
      ...labNameFlag,
    },
    examples: [
      'muster vm partition m1,m2 / m3',
      "muster vm partition 'm1 > m2'",
      'muster vm partition --delay 80ms --loss 5 m1 / m2,m3',
    ],
    run: async (invocation) => {
      const { flags, terminal } = invocation
      const { parsePartition } = await import('../../lab/network-faults.ts')
      const partition = parsePartition(invocation.words)
      const delay = flags.text('delay')
      const delayMs = delay === undefined ? 0 : durationMs('delay', delay)
      const loss = wholeNumber('loss', flags.text('loss') ?? (delay === undefined ? '100' : '0'), 0, 100)
      await (await vmLabOf(invocation)).partition(partition, loss, delayMs)
      const sign = partition.direction === 'both' ? '/' : '>'
      const sides = `${partition.left.join(', ')} ${sign} ${partition.right.join(', ')}`
      const late = delayMs === 0 ? '' : `, ${delayMs} ms added latency`
      terminal.stderr.write(`${sides}: ${loss}% packet loss${late}\n`)
    },
  },
  {
    path: ['vm', 'heal'],
    summary: 'Remove all partitions, packet loss and latency',
    flags: labNameFlag,
    examples: ['muster vm heal'],
    run: async (invocation) => {
      await (await vmLabOf(invocation)).heal()
      invocation.terminal.stderr.write('all links restored\n')
    },
  },
  {
    path: ['vm', 'logs'],
    summary: 'Print the serial console of a machine',
    positionals: [machine],
    flags: {
      tail: { type: 'string', short: 'n', value: 'LINES', summary: 'print only the last LINES lines' },
      ...labNameFlag,
    },
    examples: ['muster vm logs m1', 'muster vm logs --tail 20 m2'],
    run: async (invocation) => {
      const lab = await vmLabOf(invocation)
      const tail = invocation.flags.text('tail')
      const lines = tail === undefined ? Number.POSITIVE_INFINITY : wholeNumber('tail', tail, 1, 1_000_000)
      invocation.terminal.stdout.write(`${lab.console(invocation.words[0] ?? '', lines)}\n`)
    },
  },
  {
    path: ['vm', 'insert'],
    summary: 'Insert another ISO into a running machine, for example for an upgrade',
    positionals: [machine, { name: 'ISO' }],
    flags: labNameFlag,
    examples: ['muster vm insert m1 out/muster.iso'],
    run: async (invocation) => {
      const lab = await vmLabOf(invocation)
      const [name = '', iso = ''] = invocation.words
      await lab.insert(name, resolve(iso))
    },
  },
  {
    path: ['vm', 'screenshot'],
    summary: 'Save the screen of a machine as a PNG file',
    positionals: [machine, { name: 'FILE' }],
    flags: labNameFlag,
    examples: ['muster vm screenshot m1 m1.png'],
    run: async (invocation) => {
      const lab = await vmLabOf(invocation)
      const [name = '', file = ''] = invocation.words
      await lab.screenshot(name, resolve(file))
    },
  },
  {
    path: ['vm', 'capture'],
    summary: 'Capture the network traffic of a machine to a pcap file, until `--stop`',
    positionals: [machine, { name: 'FILE', optional: true }],
    flags: { stop: { type: 'boolean', summary: 'stop the capture' }, ...labNameFlag },
    examples: ['muster vm capture m1 m1.pcap', 'muster vm capture m1 --stop'],
    run: async (invocation) => {
      const lab = await vmLabOf(invocation)
      const [name = '', file] = invocation.words
      const isOver = invocation.flags.isSet('stop')
      if ((file === undefined) !== isOver) throw usage('specify either FILE or --stop')
      await lab.capture(name, file === undefined ? undefined : resolve(file))
    },
  },
]
