import type { StatusResource } from '../../api/resources.ts'
import { apiVersion } from '../../api/resources.ts'
import type { DiskChoice, RankedDisk } from '../../os/model/disk-choice.ts'
import { systemPaths } from '../../os/model/layout.ts'
import type { SlotStatus } from '../../os/model/slots.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import { type Column, formatTable } from '../../terminal/table.ts'
import type { OnProgress, Progress } from '../../os/install/steps.ts'
import type { UpgradeResult } from '../../os/install/upgrade-image.ts'
import { ask, rootOf, socketPathOf } from '../agent-access.ts'
import { durationMs, usage } from '../arguments.ts'
import { agentFlags, type Command, type Flag, type Invocation, outputFlag, rootFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { drainFlags, drainMsOf, restartDrained } from './draining.ts'
import { Goodbye, isDeparting } from './leaving.ts'
import { passphraseFlag } from '../operator-key.ts'
import { siteFlags } from '../rollout/flags.ts'

const keyFlag: Readonly<Record<'key', Flag>> = {
  key: {
    type: 'string',
    value: 'FILE',
    multiple: true,
    summary: "a public key to trust for images, instead of the system's own",
  },
}
const rebootFlag: Readonly<Record<'reboot', Flag>> = {
  reboot: { type: 'boolean', summary: 'restart the machine afterwards' },
}

/** Flags of an upgrade of one machine. */
const machineFlags: Readonly<Record<string, Flag>> = {
  source: { type: 'string', value: 'REF', summary: 'the image: `dir:PATH` or `file:PATH`' },
  force: { type: 'boolean', summary: 'try an image again that this machine rejected' },
  recovery: {
    type: 'boolean',
    summary: 'replace the recovery image, which upgrades leave alone, with the running one if it is good',
  },
  ...rebootFlag,
}

/** Commands for the images on disks: install, upgrade, roll back, show and reset. */
export const diskCommands: readonly Command[] = [
  {
    path: ['install'],
    subject: 'machine',
    summary: 'Install this machine from its medium; the configuration or the rules choose the disk',
    description: `Without a device, the rules choose a disk: never one that is removable, on USB, in use or too small, and one that holds
data only if \`install.wipe: foreign\` allows it. The ranked table is shown. The signature of the image is checked before
anything is written, and everything is read back. The partition table is written last, so that an interrupted
installation does not count. If muster is already installed, the machine starts that disk instead. A plain file as
\`--device\` becomes the image of an installed disk.`,
    flags: {
      unattended: {
        type: 'boolean',
        summary: 'as the medium does at boot: install only if install.auto is true',
      },
      device: {
        type: 'string',
        value: 'PATH',
        summary: '`auto`, a disk, a name below /dev/disk/by-*, or a plain file',
      },
      source: {
        type: 'string',
        value: 'REF',
        summary: '`dir:` or `file:` of an image instead of the medium',
      },
      config: {
        type: 'string',
        value: 'FILE',
        multiple: true,
        summary: 'cloud-config instead of the one of this boot',
      },
      wipe: { type: 'boolean', summary: 'allow overwriting data of other systems (install.wipe: foreign)' },
      force: { type: 'boolean', summary: 'replace an installation of muster, with all its data' },
      'dry-run': { type: 'boolean', summary: 'only show the table and what would be done' },
      ...rebootFlag,
      poweroff: { type: 'boolean', summary: 'switch off afterwards' },
      'no-reboot': { type: 'boolean', summary: 'neither restart nor switch off, whatever is configured' },
      ...keyFlag,
      ...rootFlag,
    },
    examples: [
      'muster install --dry-run',
      'muster install --device /dev/disk/by-id/nvme-X',
      'muster install --unattended',
    ],
    run: install,
  },
  {
    path: ['upgrade'],
    subject: 'machine',
    agentFlag: 'site',
    summary: 'Bring another image to all machines of the site, or install it on this one',
    description: `With --site, the machines get the image from each other and restart into it by turns: docs/upgrading.md. That
takes the flags from --site to --dry-run.
For one machine, REF is \`dir:PATH\` with the files of an image (or a mounted medium), or \`file:PATH\` with a tar of
them. The image is written to the slot that holds neither the running nor the last good image, and read back; a single
rename activates it at the next boot. It has three tries to become healthy; after that, the machine returns to the
present image and rejects the new one. If an upgrade is interrupted, run it again. With --reboot, the node is drained
before the restart, and takes pods again when it is back. A server is not restarted while another one is missing and
etcd would lose its quorum.`,
    flags: {
      ...siteFlags,
      ...machineFlags,
      ...drainFlags,
      key: {
        ...keyFlag.key,
        summary: 'with --site, the operator key; else a public key to trust for images',
      },
      ...passphraseFlag,
      ...agentFlags,
      ...outputFlag,
    },
    examples: [
      'muster --host admin@192.0.2.7 upgrade --site muster.tar --key muster-operator.key',
      'muster upgrade --source file:/persist/muster-1.2.0.tar --reboot',
      'muster upgrade --source file:/persist/muster-1.2.0.tar --recovery',
    ],
    run: async (invocation) => {
      const { flags } = invocation
      const isSite = flags.isSet('site')
      const stray = Object.keys(isSite ? machineFlags : siteFlags).find((name) => flags.isSet(name))
      if (stray !== undefined)
        throw usage(`--${stray} ${isSite ? 'is for one machine: leave out --site' : 'needs --site SOURCE'}`)
      if (!isSite) return upgrade(invocation)
      const { upgradeSite } = await import('../rollout/upgrade-site.ts')
      return upgradeSite(invocation)
    },
  },
  {
    path: ['rollback'],
    subject: 'machine',
    summary: 'Go back to the former image at the next boot, and never start the present one again',
    flags: {
      reason: {
        type: 'string',
        value: 'TEXT',
        default: 'rolled back by hand',
        summary: 'the reason that `muster slots` shows',
      },
      ...rebootFlag,
      ...drainFlags,
      ...agentFlags,
    },
    examples: ['muster rollback --reboot'],
    run: async (invocation) => {
      drainMsOf(invocation)
      const { runRollback } = await import('../../os/install/commands.ts')
      const { from, to } = await runRollback(
        rootOf(invocation),
        invocation.flags.text('reason') ?? '',
        sayOn(invocation, 'rollback'),
      )
      invocation.terminal.stderr.write(`version ${to} is started at the next boot; ${from} is rejected\n`)
      return invocation.flags.isSet('reboot') ? restartDrained(invocation) : 0
    },
  },
  {
    path: ['slots'],
    subject: 'machine',
    summary: 'Show the images on this machine: the running, good, next and rejected ones',
    flags: { ...outputFlag, ...rootFlag },
    examples: ['muster slots', 'muster slots -o json'],
    run: slots,
  },
  {
    path: ['reset'],
    subject: 'machine',
    summary: 'Delete the data, the identity or the whole installation at the next boot',
    description: `Levels: \`soft\` applies the configuration again. \`data\` deletes everything on the data partition (k3s, its
volumes, the journal), except what \`install.bind_mounts\` names. \`factory\` also deletes that, the key, the machine id
and the SSH keys. \`reinstall\` deletes the installation; an attached medium must then install the machine again by
itself. What these levels delete can still be read from the disk: for a machine that is given away, \`erase\` overwrites
all of it, which can take hours, and switches the machine off. From \`factory\` on, a machine leaves the cluster first;
for \`data\`, only an etcd member does. If it may not leave, or not in time, or no agent answers, the reset is refused,
and the machine stays in the cluster. With --force, it is reset anyway: \`data\` and \`factory\` then keep etcd's data as
a backup on the data partition, \`reinstall\` and \`erase\` keep nothing.`,
    flags: {
      level: {
        type: 'string',
        value: 'LEVEL',
        choices: ['soft', 'data', 'factory', 'reinstall', 'erase'],
        summary: 'how much to reset',
      },
      force: { type: 'boolean', summary: 'reset even if the machine cannot leave, or no medium is attached' },
      cancel: { type: 'boolean', summary: 'cancel a reset that has not been carried out yet' },
      timeout: {
        type: 'string',
        value: 'TIME',
        default: '900',
        summary: 'longest wait for the cluster to let it leave, in seconds or as 15m',
      },
      ...rebootFlag,
      ...drainFlags,
      ...agentFlags,
    },
    examples: ['muster reset --level data --reboot', 'muster reset --level factory', 'muster reset --cancel'],
    run: reset,
  },
]

async function install(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal } = invocation
  const { runInstall, endWith } = await import('../../os/install/commands.ts')
  const { formatDiagnostic } = await import('../../config/index.ts')
  const root = rootOf(invocation)
  const say = sayOn(invocation, 'install')
  const ends = ['reboot', 'poweroff', 'no-reboot'].filter((name) => flags.isSet(name))
  if (ends.length > 1) throw usage(`use only one of --${ends.join(' and --')}`)
  const { InstallProgressFile } = await import('../../os/boot/install-progress.ts')
  const screen = flags.isSet('unattended') ? new InstallProgressFile(root) : undefined
  const tell = progressOn(say)
  const report = await runInstall({
    root,
    configFiles: flags.texts('config'),
    device: flags.text('device'),
    source: flags.text('source'),
    force: flags.isSet('force'),
    wipe: flags.isSet('wipe'),
    afterwards: ({ reboot: 'reboot', poweroff: 'poweroff', 'no-reboot': 'nothing' } as const)[ends[0] ?? ''],
    keys: flags.texts('key'),
    dryRun: flags.isSet('dry-run'),
    unattended: flags.isSet('unattended'),
    onProgress: (progress) => {
      tell(progress)
      screen?.note(progress)
    },
    say,
    onTable: (choice) => void terminal.stderr.write(diskTable(choice, terminal.stderr.columns)),
    onDiagnostics: (diagnostics) => {
      for (const each of diagnostics) terminal.stderr.write(`${formatDiagnostic(each, { colour: false })}\n`)
    },
    runStage: async (stage) => {
      const { readFacts } = await import('../../os/boot/machine.ts')
      // Stages belong to a live system. There are none if an image file is made on another system.
      if (readFacts(root).mode === 'none') return
      const [{ applyStage }, { openMachine }] = await Promise.all([
        import('../../os/boot/apply.ts'),
        import('../../os/boot/open.ts'),
      ])
      await applyStage(openMachine(root, say), stage)
    },
  }).catch((error: unknown) => {
    screen?.failed(error instanceof Error ? error.message : String(error))
    throw error
  })
  if (report.kind === 'skipped') say(report.reason)
  else if (report.kind === 'boot-installed')
    say(`muster is already installed on ${report.disk}: starting it. Remove the medium`)
  else if (report.kind !== 'dry-run') {
    const { version, fingerprint } = report.receipt
    const result = `done: version ${version} on ${report.disk}, fingerprint ${fingerprint}`
    const next = report.afterwards === 'nothing' ? '. Restart the machine to start it' : ''
    screen?.ended(`${result}${next}`)
    say(result)
  }
  if (report.afterwards !== 'nothing') say(`next: ${report.afterwards}`)
  await endWith(report.afterwards, root)
  return 0
}

async function upgrade(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal } = invocation
  const source = flags.text('source')
  if (source === undefined)
    throw usage('name the image: --site SOURCE for all machines, or --source REF for this one')
  drainMsOf(invocation)
  const { runUpgrade, readSlots } = await import('../../os/install/commands.ts')
  const { healthBaseline } = await import('../../os/boot/health.ts')
  const root = rootOf(invocation)
  const recovery = flags.isSet('recovery')
  if (recovery && flags.isSet('reboot'))
    throw usage('replacing the recovery image needs no restart: leave out --reboot')
  const result = await runUpgrade({
    root,
    source,
    recovery,
    force: flags.isSet('force'),
    keys: flags.texts('key'),
    look: () => healthBaseline(root, socketPathOf(invocation)),
    onProgress: progressOn(sayOn(invocation, 'upgrade')),
    say: sayOn(invocation, 'upgrade'),
  })
  const resource = { apiVersion, kind: 'Upgrade', ...result } as const
  await printResource(terminal, formatOf(invocation), resource, () => upgradeText(result))
  const { version } = result
  // An earlier upgrade, perhaps one that was interrupted at its end, may still wait for this restart.
  const isStaged =
    !result.changed &&
    !recovery &&
    (await readSlots(root)).slots.some((slot) => slot.version === version && slot.next && !slot.running)
  if (!flags.isSet('reboot') || !(result.changed || isStaged)) return 0
  return restartDrained(invocation, () => refuseNeeded(invocation))
}

/**
 * Refuses to restart a server without which etcd loses its quorum: another one is missing. Where k3s is not ready on
 * this machine, a restart costs nothing. Throws ERR_SERVER_NEEDED.
 */
async function refuseNeeded(invocation: Invocation): Promise<void> {
  const status = await ask<StatusResource>(invocation, '/v1/status').catch(() => undefined)
  const conditionOf = (type: string): StatusResource['conditions'][number] | undefined =>
    status?.conditions.find((condition) => condition.type === type)
  const redundant = conditionOf('EtcdRedundant')
  const isServing = status?.assignment?.role === 'control-plane' && conditionOf('K3sReady')?.status === 'true'
  if (isServing && redundant?.status === 'false')
    throw new MusterError('ERR_SERVER_NEEDED', { detail: redundant.message })
}

function upgradeText({ changed, version, slot, reason }: UpgradeResult): string {
  if (!changed) return `nothing to do: ${reason}\n`
  if (slot === 'recovery') return `version ${version} is now the recovery image\n`
  return `version ${version} is in slot ${slot}; it is started at the next boot\n`
}

const slotColumns: readonly Column<SlotStatus>[] = [
  { title: 'SLOT', of: ({ slot }) => slot },
  { title: 'VERSION', of: ({ version }) => version || '-' },
  { title: 'IMAGE', of: ({ imageId }) => imageId.slice(0, 12) || '-' },
  { title: 'RUNNING', of: ({ running }) => (running ? 'yes' : '-') },
  { title: 'GOOD', of: ({ good }) => (good ? 'yes' : '-') },
  { title: 'TRIES LEFT', of: ({ triesLeft }) => (triesLeft === null ? '-' : String(triesLeft)) },
  { title: 'NEXT', of: ({ next, ready }) => (next ? 'yes' : ready ? 'by its turn' : '-') },
  { title: 'REJECTED', of: ({ rejected }) => rejected || '-' },
  { title: 'ENTRY', of: ({ entry }) => entry || '-', wide: true },
]

async function slots(invocation: Invocation): Promise<void> {
  const { readSlots } = await import('../../os/install/commands.ts')
  const report = await readSlots(rootOf(invocation))
  const resource = { apiVersion, kind: 'Slots', ...report } as const
  await printResource(invocation.terminal, formatOf(invocation), resource, (view) => {
    const table = formatTable(slotColumns, report.slots, view)
    const gone = report.rejected.filter(
      ({ imageId }) => !report.slots.some((slot) => slot.imageId === imageId),
    )
    const lines = gone.map(
      ({ version, imageId, reason }) => `rejected: ${version} (${imageId.slice(0, 12)}): ${reason}\n`,
    )
    const chosen = report.chosen.map(
      ({ setting, effect }) => `the boot loader ${effect} (${setting}). That counts for one start\n`,
    )
    return `${table}${lines.join('')}${chosen.join('')}`
  })
}

async function reset(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal, signal } = invocation
  const root = rootOf(invocation)
  // Check the flags before the machine begins to leave.
  durationMs('timeout', flags.text('timeout') ?? '')
  drainMsOf(invocation)
  if (flags.isSet('cancel')) {
    const { cancelReset } = await import('../../os/install/reset.ts')
    await cancelReset(root)
    terminal.stderr.write('No reset is pending now.\n')
    if (await isDeparting(invocation).catch(() => false))
      terminal.stderr.write(
        'This machine is leaving its cluster or has left it: `muster leave --cancel` brings it back.\n',
      )
    return 0
  }
  const { checkReset, isMember, runReset } = await import('../../os/install/commands.ts')
  const level = (['soft', 'data', 'factory', 'reinstall', 'erase'] as const).find(
    (each) => each === flags.text('level'),
  )
  if (level === undefined)
    throw usage('say how much to reset: --level soft, data, factory, reinstall or erase')
  const force = flags.isSet('force')
  const { requireMounted } = await import('../../os/install/mounted.ts')
  // Check before the machine leaves: without the mount the data cannot be deleted, and the machine must stay a member.
  if (level === 'data' || level === 'factory') await requireMounted(root, systemPaths.persistent)
  await checkReset({ root, level, force })
  // With a new identity, or without its etcd data, it is another machine for the cluster.
  const mustLeave =
    ['factory', 'reinstall', 'erase'].includes(level) || (level === 'data' && (await isMember(root)))
  const goodbye = new Goodbye(invocation)
  let isOrdered = false
  try {
    const left = mustLeave && (await leaveIfPossible(goodbye, invocation, force))
    // The command was interrupted while the machine left: do nothing more.
    if (signal.aborted) return 1
    const { hasIdentity } = await import('../../os/install/reset.ts')
    if (mustLeave && !left && !force && !(await isMember(root)) && (await hasIdentity(root)))
      throw new MusterError('ERR_RESET_NOT_LEFT', { level })
    await runReset({ root, level, left, force })
    isOrdered = true
  } finally {
    // Without a reset, the machine stays in the cluster.
    if (!isOrdered) await goodbye.takeBack()
  }
  terminal.stderr.write(`reset ${level} is carried out at the next boot\n`)
  return flags.isSet('reboot') ? restartDrained(invocation) : 0
}

async function leaveIfPossible(goodbye: Goodbye, { terminal }: Invocation, force: boolean): Promise<boolean> {
  try {
    return (await goodbye.say()) === 0
  } catch (error) {
    // Without an agent, the machine cannot leave. Whether that matters depends on the data on the disk.
    const isAway = error instanceof MusterError && error.code === 'ERR_AGENT_UNREACHABLE'
    if (!isAway && !force) throw error
    terminal.stderr.write(`this machine did not leave the cluster: ${(error as Error).message}\n`)
    return false
  }
}

/** Prints lines that begin with the name of the command, to tell them apart on the console of a machine. */
function sayOn({ terminal }: Invocation, verb: string): (line: string) => void {
  return (line) => void terminal.stderr.write(`muster ${verb}: ${line}\n`)
}

/** Bytes between two lines about the progress of one step. */
const progressEveryBytes = 64 * 1_024 * 1_024

function progressOn(say: (line: string) => void): OnProgress {
  let toldBytes = 0
  return ({ number, of, title, bytes }: Progress) => {
    if (bytes !== undefined && bytes - toldBytes < progressEveryBytes) return
    toldBytes = bytes ?? 0
    say(`[${number}/${of}] ${title}${bytes === undefined ? '' : `: ${Math.round(bytes / 2 ** 20)} MiB`}`)
  }
}

function diskTable({ table }: DiskChoice, width: number | undefined): string {
  const columns: readonly Column<RankedDisk>[] = [
    { title: 'DISK', of: ({ disk }) => disk.path },
    { title: 'SIZE', of: ({ disk }) => `${(disk.sizeBytes / 2 ** 30).toFixed(1)} GiB` },
    { title: 'BUS', of: ({ disk }) => disk.transport || '-' },
    { title: 'MODEL', of: ({ disk }) => [disk.model, disk.serial].filter(Boolean).join(' ') || '-' },
    { title: 'CONTENT', of: ({ content }) => content },
    {
      title: 'VERDICT',
      of: ({ eligible, reason }) => `${eligible ? 'may be taken' : 'left alone'}: ${reason}`,
    },
  ]
  return formatTable(columns, table, { width })
}
