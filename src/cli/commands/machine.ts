import { apiVersion } from '../../api/resources.ts'
import type { ExitCode } from '../../errors/index.ts'
import { MusterError } from '../../errors/index.ts'
import type { Machine } from '../../os/boot/machine.ts'
import type { StageProblem } from '../../os/boot/stage-report.ts'
import type { MachineProtection } from '../../core/model/protection.ts'
import { formatAge } from '../../core/status/phrases.ts'
import { formatTable } from '../../terminal/table.ts'
import { durationMs, usage } from '../arguments.ts'
import { rootOf, socketPathOf } from '../agent-access.ts'
import { agentFlags, type Command, type Invocation, outputFlag, rootFlag, timeFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { setupCard } from './setup-card.ts'

/** Commands for a machine that runs from an image of muster. */
export const machineCommands: readonly Command[] = [
  {
    path: ['machine', 'apply'],
    subject: 'machine',
    summary: 'Apply the configuration to this machine',
    description: `Normally run by systemd at boot. \`--early\` collects the configuration from all sources, then applies the
hostname, users, keys, files and the initramfs, fs and boot stages. \`--stage\` runs one stage from \`stages:\`. If
an action fails, the failure is reported and recorded, the remaining actions still run, and the exit code is 1.`,
    flags: {
      early: { type: 'boolean', summary: 'run the early boot steps' },
      stage: { type: 'string', value: 'NAME', summary: 'run one stage, such as network' },
      ...rootFlag,
    },
    examples: ['muster machine apply --early', 'muster machine apply --stage reconcile'],
    run: apply,
  },
  {
    path: ['machine', 'reload'],
    summary: 'Try the configuration of a rollout without a reboot',
    description: `Run by systemd when the agent asks for it. If the machine is not as healthy as before, the previous configuration
is restored. To change a site, use \`muster config apply\`.`,
    flags: { timeout: timeFlag('180', 'how long to wait for health, in seconds or as 3m'), ...rootFlag },
    examples: ['muster machine reload'],
    run: async (invocation) => {
      const { flags, signal } = invocation
      const machine = await machineOf(invocation)
      refuseForeign((await import('../../os/boot/machine.ts')).readFacts(machine.root).mode)
      const { reloadConfig } = await import('../../os/boot/reload.ts')
      const timeoutMs = durationMs('timeout', flags.text('timeout') ?? '')
      await reloadConfig(machine, { socketPath: socketPathOf(invocation), timeoutMs, signal })
    },
  },
  {
    path: ['machine', 'setup-card'],
    summary: 'Create the partitions of a card image at its first boot',
    description:
      "Run by the initrd. DIR has the files of the card's partition MUSTER; see docs/guides/arm64.md.",
    positionals: [{ name: 'DIR' }, { name: 'DEVICE' }],
    flags: rootFlag,
    examples: ['muster machine setup-card /MUSTER /dev/loop0'],
    run: async (invocation) => setupCard(invocation, await machineOf(invocation)),
  },
  {
    path: ['machine', 'write-release'],
    summary: 'Write the image of a rollout to the spare slot',
    description: `Started by the agent, which sends it the data to write. It pauses when the disk is slow, to spare etcd.
To upgrade a machine yourself, use \`muster upgrade\`.`,
    flags: rootFlag,
    examples: ['muster machine write-release'],
    run: async (invocation) => {
      const { runReleaseWriter } = await import('../../os/install/release-writer.ts')
      await runReleaseWriter(rootOf(invocation))
    },
  },
  {
    path: ['machine', 'status'],
    isPerNode: true,
    subject: 'machine',
    summary: "Show this machine's image, boot mode, encryption and configuration errors",
    flags: { ...outputFlag, ...rootFlag },
    examples: ['muster machine status --host edge-3', 'muster machine status -o json --host edge-3'],
    run: status,
  },
  {
    path: ['machine', 'seal'],
    isPerNode: true,
    subject: 'machine',
    summary: "Seal the key of this machine's encrypted disk to the TPM again",
    description: `Run it after you have updated the firmware's db or dbx from this system, before the reboot: the next boot then needs
no recovery key. A machine that was unlocked with its recovery key does this automatically.`,
    flags: rootFlag,
    examples: ['muster machine seal --host edge-3'],
    run: async (invocation) => {
      const { runSeal } = await import('../../os/install/commands.ts')
      await runSeal(rootOf(invocation))
      invocation.terminal.stderr.write("The disk is sealed for the firmware's current keys.\n")
    },
  },
  {
    path: ['console'],
    subject: 'machine',
    summary: 'Show the status screen, and log status changes to the serial console',
    description:
      'Normally run by systemd on tty1. It reads the keyboard only while the installer asks whether to erase a disk.',
    flags: {
      tty: { type: 'string', value: 'PATH', summary: 'terminal for the status screen' },
      log: {
        type: 'string',
        value: 'PATH',
        summary: "where to log one line per change; `serial` for the kernel's serial console, if any",
      },
      ...agentFlags,
    },
    examples: ['muster console --tty /dev/tty1 --log serial', 'muster console --tty /dev/stdout'],
    run: showConsole,
  },
]

/** Pause between two updates of the console. */
const consoleIntervalMs = 2_000
const consoleRedrawMs = 60_000

async function showConsole(invocation: Invocation): Promise<void> {
  const { flags, signal } = invocation
  const { runConsole, serialLine } = await import('../../os/boot/console.ts')
  const root = rootOf(invocation)
  const log = flags.text('log')
  const tty = flags.text('tty')
  const socketPath = socketPathOf(invocation)
  const { MusterClient } = await import('../../client/client.ts')
  const { glanceAt } = await import('../../dashboard/glance.ts')
  await runConsole(
    {
      root,
      socketPath,
      tty,
      siteFor: tty === undefined ? undefined : glanceAt(new MusterClient({ socket: socketPath })),
      log: log === 'serial' ? serialLine(root) : log,
      intervalMs: consoleIntervalMs,
      redrawMs: consoleRedrawMs,
    },
    signal,
  )
}

/** The machine that a command works on: a real one, or a directory. */
async function machineOf(invocation: Invocation): Promise<Machine> {
  const { openMachine } = await import('../../os/boot/open.ts')
  const { withoutCredentials } = await import('../../config/index.ts')
  const root = rootOf(invocation)
  const { stderr } = invocation.terminal
  return openMachine(root, (line) => void stderr.write(`muster: ${withoutCredentials(line)}\n`))
}

async function apply(invocation: Invocation): Promise<ExitCode> {
  const stage = invocation.flags.text('stage')
  if (invocation.flags.isSet('early') === (stage !== undefined)) throw usage('use --early, or --stage NAME')
  const machine = await machineOf(invocation)
  if (machine.root === '') refuseForeign((await import('../../os/boot/machine.ts')).readFacts('').mode)
  const { applyEarly, applyStage } = await import('../../os/boot/apply.ts')
  if (stage === undefined && (await rebootsImmediately(machine))) return 1
  const result = stage === undefined ? await applyEarly(machine) : await applyStage(machine, stage)
  const failed = result.problems.filter(({ severity }) => severity === 'error').length
  machine.say(
    `${result.stage}: ${result.done} done, ${failed} failed, ${formatAge(result.durationMs)}${failed > 0 ? '; see `muster machine status`' : ''}`,
  )
  return failed === 0 ? 0 : 1
}

/**
 * Runs a pending reset and checks the boot entries, before anything else at boot. Returns true if the machine is now
 * rebooting; the caller must then stop. A failure is printed, and the boot continues.
 */
async function rebootsImmediately(machine: Machine): Promise<boolean> {
  const { errorText } = await import('../../errors/index.ts')
  const { beginBoot } = await import('../../os/install/running.ts')
  try {
    const { restart, notes } = await beginBoot(machine.root)
    for (const note of notes) machine.say(note)
    if (restart) await machine.run(['systemctl', '--no-block', 'reboot'])
    return restart
  } catch (error) {
    machine.say(`early boot failed: ${errorText(error)}`)
    return false
  }
}

/** Protects the users and files of systems that do not run from an image of muster. Throws ERR_NOT_A_MACHINE. */
function refuseForeign(mode: string): void {
  if (mode === 'none') throw new MusterError('ERR_NOT_A_MACHINE')
}

async function status(invocation: Invocation): Promise<void> {
  const { readFacts } = await import('../../os/boot/machine.ts')
  const { readReport } = await import('../../os/boot/stage-report.ts')
  const { missingPartitions } = await import('../../os/install/mounted.ts')
  const root = rootOf(invocation)
  const facts = readFacts(root)
  const { stages } = readReport(root)
  const missing = facts.mode === 'installed' ? await missingPartitions(root) : []
  const { readProtection } = await import('../../os/install/boot-security.ts')
  const protection = facts.mode === 'none' ? null : await readProtection(root)
  const wifi = (await import('../../os/boot/wifi.ts')).wifiState(root)
  const resource = { apiVersion, kind: 'Machine', ...facts, protection, wifi, missing, stages } as const
  await printResource(invocation.terminal, formatOf(invocation), resource, (view) => {
    const lines: readonly (readonly [string, string])[] = [
      ['hostname', facts.hostname],
      ['machine id', facts.machineId],
      ['system', facts.mode === 'none' ? 'not a muster image' : facts.mode],
      ['image', [facts.imageVersion, facts.imageId.slice(0, 12)].filter(Boolean).join('  ')],
      ...(protection === null ? [] : protectionLines(protection)),
      ...(wifi === '' ? [] : [['wi-fi', wifi] as const]),
      ...missing.map((sentence) => ['disk', sentence] as const),
    ]
    const head = lines.map(([name, value]) => `${name.padEnd(12)}${value === '' ? '-' : value}\n`).join('')
    const table = formatTable(
      [
        { title: 'STAGE', of: ({ stage }) => stage },
        { title: 'DONE', of: ({ done }) => String(done) },
        { title: 'ERRORS', of: ({ problems }) => String(count(problems, 'error')) },
        { title: 'WARNINGS', of: ({ problems }) => String(count(problems, 'warning')) },
        { title: 'TOOK', of: ({ durationMs }) => formatAge(durationMs) },
      ],
      stages,
      view,
    )
    const problems = stages.flatMap((stage) =>
      stage.problems.map(({ severity, where, message }) => `${severity}: ${where}: ${message}\n`),
    )
    return `${head}\n${table}${problems.length === 0 ? '' : `\n${problems.join('')}`}`
  })
}

function protectionLines(protection: MachineProtection): readonly (readonly [string, string])[] {
  const { secureBoot, trustsReplacedKey, hasTpm, unlockedBy, sealFault } = protection
  const boot = secureBoot === 'setup' ? 'off: the firmware is in setup mode' : secureBoot
  const encryption = {
    '': 'none',
    tpm: 'LUKS2, unlocked by the TPM',
    'recovery-key': `LUKS2, unlocked by the recovery key; ${sealFault === '' ? 'sealed again' : `not sealed: ${sealFault}`}`,
  }[unlockedBy]
  return [
    ['secure boot', `${boot}${trustsReplacedKey ? '; the previous key is still trusted' : ''}`],
    ['tpm', hasTpm ? '2.0' : 'none'],
    ['encryption', encryption],
  ]
}

function count(problems: readonly StageProblem[], severity: StageProblem['severity']): number {
  return problems.filter((each) => each.severity === severity).length
}
