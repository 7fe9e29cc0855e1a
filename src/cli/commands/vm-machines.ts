import { resolve } from 'node:path'
import type { ExitCode } from '../../errors/index.ts'
import type { VmLab } from '../../lab/vm/vm-lab.ts'
import { durationMs, usage } from '../arguments.ts'
import { type Command, type Positional, timeFlag } from '../command.ts'
import { labNameFlag } from './lab-outcome.ts'
import { logsVerb, memberVerb, networkVerbs } from './lab-verbs.ts'
import { isoOf, machineLabs } from './vm.ts'
import { archFlag } from '../arch-flag.ts'

const machine: Positional = { name: 'MACHINE' }

/** A command that does the same to one machine after another, since each changes the saved state of the lab. */
function machineVerb(
  verb: string,
  summary: string,
  done: string,
  each: (lab: VmLab, name: string) => Promise<void>,
): Command {
  return memberVerb(machineLabs, {
    verb,
    summary,
    done,
    act: async (lab, names, { flags }) => {
      if (verb === 'cut' && flags.isSet('all')) await lab.cutAll()
      else for (const name of names) await each(lab, name)
    },
  })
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
      const lab = await machineLabs.open(invocation)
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
      const lab = await machineLabs.open(invocation)
      const isOther = ['iso', 'arch'].some((name) => invocation.flags.text(name) !== undefined)
      invocation.terminal.stdout.write(`${await lab.add(isOther ? await isoOf(invocation) : undefined)}\n`)
    },
  },
  ...networkVerbs(machineLabs),
  logsVerb(machineLabs, 'serial console'),
  {
    path: ['vm', 'insert'],
    summary: 'Insert another ISO into a running machine, for example for an upgrade',
    positionals: [machine, { name: 'ISO' }],
    flags: labNameFlag,
    examples: ['muster vm insert m1 out/muster.iso'],
    run: async (invocation) => {
      const lab = await machineLabs.open(invocation)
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
      const lab = await machineLabs.open(invocation)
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
      const lab = await machineLabs.open(invocation)
      const [name = '', file] = invocation.words
      const isOver = invocation.flags.isSet('stop')
      if ((file === undefined) !== isOver) throw usage('specify either FILE or --stop')
      await lab.capture(name, file === undefined ? undefined : resolve(file))
    },
  },
]
