import type { ExitCode } from '../../errors/index.ts'
import type { VmNetworkMode } from '../../lab/vm/addresses.ts'
import type { VmGoal } from '../../lab/vm/observe.ts'
import type { OtherIso, VmOptions } from '../../lab/vm/up.ts'
import type { VmAwaited, VmLab } from '../../lab/vm/vm-lab.ts'
import { formatTable } from '../../terminal/table.ts'
import { durationMs, usage, wholeNumber } from '../arguments.ts'
import { type Command, type Flag, type Invocation, timeFlag } from '../command.ts'
import { checkedConfig, injectInto } from '../checked-config.ts'
import { labNameFlag, refuseBesideConfig, spelledCommand, reportOutcome } from './lab-outcome.ts'
import { type LabKind, wholeLabVerbs } from './lab-verbs.ts'
import { archFlag, archOf, imageDirectory } from '../arch-flag.ts'
import { readGivenBytes, savedText } from '../../system/saved-text.ts'

/** The ISO that `--iso` and `--arch` name. */
export async function isoOf(invocation: Invocation): Promise<OtherIso> {
  const architecture = archOf(invocation)
  return {
    iso: invocation.flags.text('iso') ?? `${imageDirectory(architecture, invocation.site)}/muster.iso`,
    architecture,
    inject: (iso, text) => injectInto(iso, text, iso, invocation.terminal),
    say: (line) => void invocation.terminal.stderr.write(`${line}\n`),
  }
}

const goals = {
  installed: 'every machine has booted from its disk',
  chartered: 'every machine has the initial plan',
  active: 'the initial servers are running',
  ready: 'k3s is ready on every machine',
} satisfies Record<VmGoal, string>

const timeoutFlag: Flag = timeFlag('20m', 'how long to wait, such as 90s or 3m')

const networkFlag: Flag = {
  type: 'string',
  value: 'MODE',
  choices: ['dhcp', 'link-local'],
  default: 'dhcp',
  summary: 'how machines get their addresses',
}

export const machineLabs: LabKind<VmLab> = {
  group: 'vm',
  title: 'VM lab',
  member: 'machine',
  goals,
  timeoutFlag,
  canDelay: true,
  names: async () => (await import('../../lab/vm/state.ts')).vmHome.names(),
  open: async ({ flags }) => (await import('../../lab/vm/vm-lab.ts')).openVmLab(flags.text('name')),
  end: async (name) => (await import('../../lab/vm/down.ts')).endVms(name),
  members: (lab) => lab.machines.map(({ name }) => name),
  requireMember: async (lab, name) => void (await import('../../lab/vm/state.ts')).machineOf(lab.state, name),
  async status(lab) {
    const { machineColumns } = await import('../../lab/vm/observe.ts')
    const items = await lab.status()
    return { kind: 'VmMachineList', items, tables: (view) => formatTable(machineColumns, items, view) }
  },
  wait: (invocation, lab, goal) => waitAndReport(invocation, lab, goal as VmGoal),
  log: (lab, name, lines) => lab.console(name, lines),
}

export const vmCommands: readonly Command[] = [
  {
    path: ['vm', 'up'],
    usesSite: true,
    summary: 'Boot emulated machines from one ISO and watch them install and become a cluster',
    description: `Each machine is a QEMU process with UEFI firmware and its own disk, connected to a userspace switch. All
machines boot the same ISO. No traffic leaves this machine, and root is not required. Without KVM, QEMU emulates
the CPU and booting takes minutes.`,
    flags: {
      nodes: { type: 'string', value: 'N', default: '3', summary: 'number of machines' },
      iso: {
        type: 'string',
        value: 'FILE',
        summary: 'the ISO to boot (default: that of `muster image build`)',
      },
      ...archFlag('that of the ISO'),
      config: {
        group: 'Cluster',
        type: 'string',
        value: 'FILE',
        summary: 'cloud-config to put on the ISO (default: a new token and an unattended install)',
      },
      expect: {
        group: 'Cluster',
        type: 'string',
        value: 'N',
        summary: 'number of machines needed to bootstrap (default: all)',
      },
      disk: {
        group: 'Machines',
        type: 'string',
        value: 'MiB',
        default: '8192',
        summary: 'size of each disk, as a sparse file',
      },
      'data-disk': {
        group: 'Machines',
        type: 'string',
        value: 'MiB',
        multiple: true,
        summary: 'add a disk to each machine, with the serial number data1, data2, …',
      },
      'ssh-key': {
        type: 'string',
        value: 'FILE',
        summary: 'public key that may log in as admin; implies --ssh-port 2201',
      },
      'ssh-port': {
        group: 'Machines',
        type: 'string',
        value: 'PORT',
        summary: 'forward this local port to SSH on m1, the next one to m2, …',
      },
      memory: {
        group: 'Machines',
        type: 'string',
        value: 'MiB',
        summary: 'memory of each machine (default 768, or 2048 if the ISO has a real k3s)',
      },
      network: networkFlag,
      'secure-boot': {
        group: 'Machines',
        type: 'boolean',
        summary: 'give each machine Secure Boot and a TPM, and encrypt its disk; needs a signed ISO',
      },
      wait: {
        type: 'string',
        value: 'GOAL',
        choices: [...Object.keys(goals), 'none'],
        default: 'chartered',
        summary: 'state to wait for',
      },
      timeout: timeoutFlag,
      ...labNameFlag,
    },
    examples: [
      'muster vm up',
      'muster vm up --arch arm64',
      'muster vm up --data-disk 4096 --ssh-key ~/.ssh/id_ed25519.pub',
      'muster vm up --nodes 5 --iso site.iso --wait active --timeout 30m',
      'muster vm up --nodes 1 --config machine.yaml --wait installed',
    ],
    run: up,
  },
  ...wholeLabVerbs(machineLabs),
  {
    path: ['vm', 'switch'],
    summary: 'Run the network switch of a VM lab in the foreground (started by `vm up`)',
    positionals: [{ name: 'DIRECTORY' }],
    flags: {
      network: networkFlag,
    },
    examples: ['muster vm switch --network link-local /tmp/lab'],
    run: async ({ words, flags, signal }) => {
      const { serveSwitch } = await import('../../lab/vm/switch-service.ts')
      await serveSwitch(words[0] ?? '', (flags.text('network') ?? 'dhcp') as VmNetworkMode, signal)
    },
  },
]

async function up(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal } = invocation
  refuseBesideConfig(invocation, ['expect', 'ssh-key'])
  const { createVmLab } = await import('../../lab/vm/vm-lab.ts')
  const { machinesMax } = await import('../../lab/vm/addresses.ts')
  const nodes = wholeNumber('nodes', flags.text('nodes') ?? '', 1, machinesMax)
  const expect = flags.text('expect')
  const config = flags.text('config')
  const memory = flags.text('memory')
  const sshKey = flags.text('ssh-key')
  const port = flags.text('ssh-port') ?? (sshKey && '2201')
  const sshPort = port === undefined ? undefined : wholeNumber('ssh-port', port, 1_024, 65_536 - machinesMax)
  const options: VmOptions = {
    name: flags.text('name') ?? 'default',
    nodes,
    ...(await isoOf(invocation)),
    secureBoot: flags.isSet('secure-boot'),
    diskBytes: wholeNumber('disk', flags.text('disk') ?? '', 1_024, 2 ** 20) * 2 ** 20,
    dataDiskBytes: flags
      .texts('data-disk')
      .map((size) => wholeNumber('data-disk', size, 64, 2 ** 22) * 2 ** 20),
    sshPort,
    ...(sshKey === undefined ? {} : { more: await adminWith(sshKey, invocation) }),
    network: (flags.text('network') ?? 'dhcp') as VmNetworkMode,
    ...(memory === undefined ? {} : { memoryMiB: wholeNumber('memory', memory, 256, 65_536) }),
    ...(expect === undefined ? {} : { expect: wholeNumber('expect', expect, 1, 1_000) }),
    ...(config === undefined ? {} : { config: await checkedConfig(config, terminal) }),
  }
  // Check the flag before anything is started.
  durationMs('timeout', flags.text('timeout') ?? '')
  const lab = await createVmLab(options)
  const { directory, settings } = lab.state
  const how = settings.accelerator === 'kvm' ? 'with KVM' : 'emulated because KVM is not available'
  terminal.stderr.write(
    `${nodes} ${nodes === 1 ? 'machine' : 'machines'} booting from one ISO, ${how}; state in ${directory}\n`,
  )
  if (sshPort !== undefined) terminal.stderr.write(`SSH to m1: ssh -p ${sshPort} admin@127.0.0.1\n`)
  const goal = flags.text('wait') ?? 'chartered'
  return goal === 'none' ? 0 : waitAndReport(invocation, lab, goal as VmGoal)
}

/** Cloud-config of a user who logs in with the public key in this file. */
async function adminWith(path: string, { terminal }: Invocation): Promise<string> {
  const key = savedText(await readGivenBytes(path, terminal.stdin)).text.trim()
  if (!/^\S+ AAAA.*$/.test(key)) throw usage(`--ssh-key ${path} is not a public key: pass the .pub file`)
  return `users: ${JSON.stringify([{ name: 'admin', groups: ['admin'], ssh_authorized_keys: [key] }])}\n`
}

/** Waits with live progress; then prints the next steps, or why the goal was not reached. */
async function waitAndReport(invocation: Invocation, lab: VmLab, goal: VmGoal): Promise<ExitCode> {
  const { terminal, flags, signal } = invocation
  const timeoutMs = durationMs('timeout', flags.text('timeout') ?? '')
  const { ProgressView } = await import('../../lab/progress.ts')
  const { machinePresentation } = await import('../../lab/vm/observe.ts')
  const view = new ProgressView(terminal.stderr, machinePresentation)
  const result = await lab.await(goal, {
    timeoutMs,
    signal,
    onPoll: (machines, elapsedMs) => view.show(machines, elapsedMs),
  })
  view.end()
  return reportOutcome(invocation, {
    ...result,
    goal,
    timeoutMs,
    group: 'vm',
    hints: () => hintsFor(lab.name, result),
    logTail: (name) => lab.console(name, 8),
  })
}

function hintsFor(name: string, result: VmAwaited): readonly (readonly [string, string])[] {
  const machine = result.machines[0]?.name ?? 'm1'
  const vm = spelledCommand('vm', name)
  const address = result.machines[1]?.status?.assignment?.address4
  return [
    ['list the machines', vm('status')],
    ['show the status of a node', vm(`exec ${machine}`, ' -- muster status')],
    ['list its images', vm(`exec ${machine}`, ' -- muster machine slots')],
    ...(address === undefined
      ? []
      : ([['ping over the overlay', vm(`exec ${machine}`, ` -- ping -c3 ${address}`)]] as const)),
    ['power-cycle all machines', `${vm('cut', ' --all')}; ${vm('start', ' --all')}`],
    ['remove the lab', vm('down')],
  ]
}
