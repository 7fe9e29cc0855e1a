import type { StatusResource } from '../../api/resources.ts'
import { apiVersion } from '../../api/resources.ts'
import { lossText, requireAccepted, unaccepted } from '../../client/volume-loss.ts'
import type { DiskChoice, RankedDisk } from '../../os/model/disk-choice.ts'
import { systemPaths } from '../../os/model/layout.ts'
import type { ResetLevel } from '../../os/model/reset-level.ts'
import type { SlotStatus } from '../../os/model/slots.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import { keepHeapSmall } from '../../system/small-heap.ts'
import { type Column, formatTable } from '../../terminal/table.ts'
import type { OnProgress, Progress } from '../../os/install/steps.ts'
import type { UpgradeResult } from '../../os/install/upgrade-image.ts'
import { rootOf, socketPathOf, statusOf } from '../agent-access.ts'
import { durationMs, usage } from '../arguments.ts'
import {
  agentFlags,
  type Command,
  type Flag,
  inGroup,
  type Invocation,
  outputFlag,
  rootFlag,
  timeFlag,
} from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { drainFlags, drainMsOf, restartDrained } from './draining.ts'
import { Departure, isDeparting } from './leaving.ts'
import { leaveTimeToCancel, noPauseFlag } from '../time-to-cancel.ts'
import { acceptedOf, acceptLossFlag, lossesOf } from './volume-loss.ts'

const keyFlag: Readonly<Record<'verify-key', Flag>> = {
  'verify-key': {
    type: 'string',
    value: 'FILE',
    multiple: true,
    summary: 'public key to verify the image with, instead of the built-in keys',
  },
}
const rebootFlag: Readonly<Record<'reboot', Flag>> = {
  reboot: { type: 'boolean', summary: 'reboot afterwards' },
}

/** Flags of an upgrade of one machine. */
const machineFlags: Readonly<Record<string, Flag>> = {
  source: { type: 'string', value: 'REF', summary: 'the image: `dir:PATH`, `file:PATH` or `oci:…`' },
  force: { type: 'boolean', summary: 'retry an image that this machine has rejected' },
  recovery: {
    type: 'boolean',
    summary: 'replace the recovery image with the running one, which must be marked good',
  },
  ...rebootFlag,
}

/** Commands for the images on disks: install, upgrade, roll back, show and reset. */
export const diskCommands: readonly Command[] = [
  {
    path: ['install'],
    subject: 'machine',
    summary: 'Install muster to disk from the install media',
    description: `Unless a device is given, the installer ranks the disks, prints the ranking and selects the best one. It skips
disks that are removable, on USB, in use or too small, and disks that hold data unless \`install.wipe: foreign\`
is set. It verifies the image signature before writing, and reads everything back afterwards. The partition
table is written last, so an interrupted installation simply starts over. If muster is already installed, the
machine boots that disk instead. If \`--device\` is a regular file, it becomes a disk image.

Before it erases a disk that holds data, it verifies the whole image and lists what is lost. If it finds volumes or
their backups there, each claim must be named with --accept-loss, and so must a disk of muster that is encrypted or
damaged. With --unattended, it shows them and waits for \`muster install confirm\`.`,
    flags: {
      unattended: {
        group: 'Installation',
        type: 'boolean',
        summary: 'install only if install.auto is true, as the install media does at boot',
      },
      device: {
        type: 'string',
        value: 'PATH',
        summary: '`auto`, a disk, a path under /dev/disk/by-*, or a regular file',
      },
      source: {
        group: 'Installation',
        type: 'string',
        value: 'REF',
        summary: 'install this image (`dir:`, `file:` or `oci:`) instead of the one on the install media',
      },
      config: {
        group: 'Installation',
        type: 'string',
        value: 'FILE',
        multiple: true,
        summary: 'use this cloud-config instead of the one found at boot',
      },
      wipe: {
        group: 'Erasing data',
        type: 'boolean',
        summary: 'allow overwriting data of other systems (install.wipe: foreign)',
      },
      force: {
        group: 'Erasing data',
        type: 'boolean',
        summary: 'replace an existing muster installation and delete its data',
      },
      ...inGroup('Erasing data', acceptLossFlag),
      'dry-run': { type: 'boolean', summary: 'show the disks and the planned steps without writing' },
      ...inGroup('Erasing data', noPauseFlag),
      ...rebootFlag,
      poweroff: { type: 'boolean', summary: 'power off afterwards' },
      'no-reboot': {
        type: 'boolean',
        summary: 'do not reboot or power off, even if the configuration says so',
      },
      ...inGroup('Installation', keyFlag),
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
    isPerNode: true,
    subject: 'machine',
    summary: 'Upgrade only this machine',
    description: `\`muster rollout start\` upgrades a whole site. REF is \`dir:PATH\` (an image directory or mounted install media),
\`file:PATH\` (a tar archive) or \`oci:REGISTRY/REPO:TAG\`. The image is written to a slot that holds neither the
running nor the last good image, verified, and activated atomically for the next boot. If it is not healthy
after three boot attempts, the machine rolls back to the current image and rejects the new one. If an upgrade is
interrupted, run it again.

With --reboot, the node is drained first and uncordoned when it is back. A server is not rebooted if another
server is down and etcd would lose quorum.`,
    flags: {
      ...machineFlags,
      ...drainFlags,
      ...keyFlag,
      ...agentFlags,
      ...outputFlag,
    },
    examples: [
      'muster upgrade --source file:/persist/muster-1.2.0.tar --reboot --host edge-3',
      'muster upgrade --source file:/persist/muster-1.2.0.tar --recovery --host edge-3',
    ],
    run: upgrade,
  },
  {
    path: ['machine', 'rollback'],
    isPerNode: true,
    subject: 'machine',
    summary: 'Roll back to the previous image at the next boot and reject the current one',
    flags: {
      reason: {
        type: 'string',
        mayBeEmpty: true,
        value: 'TEXT',
        default: 'rolled back manually',
        summary: 'the reason that `muster machine slots` shows',
      },
      force: { type: 'boolean', summary: 'roll back even if the previous muster is too old for the cluster' },
      ...rebootFlag,
      ...drainFlags,
      ...agentFlags,
    },
    examples: ['muster machine rollback --reboot --host edge-3'],
    run: async (invocation) => {
      drainMsOf(invocation)
      const { runRollback } = await import('../../os/install/commands.ts')
      // A rollback must work without an agent.
      const status = await statusOf(invocation).catch(() => undefined)
      const { from, to } = await runRollback(
        rootOf(invocation),
        invocation.flags.text('reason') ?? '',
        loggerFor(invocation, 'rollback'),
        invocation.flags.isSet('force') ? undefined : status?.plan?.level,
      )
      invocation.terminal.stderr.write(`version ${to} will start at the next boot; ${from} is rejected\n`)
      return invocation.flags.isSet('reboot') ? restartDrained(invocation) : 0
    },
  },
  {
    path: ['machine', 'slots'],
    isPerNode: true,
    subject: 'machine',
    summary: 'List the images on this machine: running, good, next and rejected',
    flags: { ...outputFlag, ...rootFlag },
    examples: ['muster machine slots --host edge-3', 'muster machine slots -o json --host edge-3'],
    run: slots,
  },
  {
    path: ['machine', 'reset'],
    isPerNode: true,
    subject: 'machine',
    summary: 'Delete the data, the identity or the whole installation at the next boot',
    description: `\`soft\` reapplies the configuration. \`data\` deletes everything on the data partition (k3s, its volumes, the
journal) except the paths in \`install.bind_mounts\`. \`factory\` also deletes those paths, the identity key, the
machine id and the SSH keys. \`reinstall\` deletes the installation, and requires attached install media that
reinstalls the machine unattended. Data deleted by these levels can still be recovered from the disk. Before you
give a machine away, use \`erase\`: it overwrites the whole disk, which can take hours, and then powers off. On an
encrypted disk it destroys the keys instead, which takes seconds. Each level treats data disks like the same paths on
the system disk, and the command first lists the disks that it touches. It does not ask for confirmation.

For \`factory\`, \`reinstall\` and \`erase\`, the node leaves the cluster first; for \`data\`, only an etcd member or
a node with volumes does.
If it is not allowed to leave, times out, or its agent is not running, the reset is refused and the node stays
in the cluster. --force resets it anyway: \`data\` and \`factory\` then keep a backup of the etcd data on the data
partition, while \`reinstall\` and \`erase\` keep nothing.

A node moves its volumes away as it leaves. If it still has a volume, set-aside data or a last backup that no other node
is known to have, the reset is refused, even with --force, unless --accept-loss names the claim. The same goes for
a hostPath in which a pod has kept data. A volume that appears before the reboot cancels the reset.`,
    flags: {
      level: {
        type: 'string',
        value: 'LEVEL',
        choices: ['soft', 'data', 'factory', 'reinstall', 'erase'],
        summary: 'how much to reset',
      },
      force: {
        type: 'boolean',
        summary: 'reset even if the node cannot leave or no install media is attached',
      },
      ...acceptLossFlag,
      'dry-run': { type: 'boolean', summary: 'only list the disks that would be touched' },
      ...noPauseFlag,
      cancel: { type: 'boolean', summary: 'cancel a pending reset' },
      timeout: {
        ...timeFlag('900', 'how long to wait for the node to leave, in seconds or such as 15m'),
        group: 'Waiting',
      },
      ...rebootFlag,
      ...drainFlags,
      ...agentFlags,
    },
    examples: [
      'muster machine reset --level data --reboot --host edge-3',
      'muster machine reset --level factory --dry-run --host edge-3',
      'muster machine reset --cancel --host edge-3',
    ],
    run: reset,
  },
]

async function install(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal } = invocation
  const { runInstall, endWith } = await import('../../os/install/commands.ts')
  const { formatDiagnostic } = await import('../../config/index.ts')
  const { validateConfig } = await import('../../client/validate-config.ts')
  keepHeapSmall()
  const root = rootOf(invocation)
  const say = loggerFor(invocation, 'install')
  const ends = ['reboot', 'poweroff', 'no-reboot'].filter((name) => flags.isSet(name))
  if (ends.length > 1) throw usage(`use only one of --${ends.join(' and --')}`)
  const { InstallProgressFile } = await import('../../os/boot/install-progress.ts')
  const { liveIdentity } = await import('../../os/boot/host-keys.ts')
  const screen = flags.isSet('unattended') ? new InstallProgressFile(root) : undefined
  const logProgress = progressLogger(say)
  const { volumesOnDisk } = await import('../../os/install/volumes-on-disk.ts')
  const accepted = acceptedOf(invocation)
  const report = await runInstall({
    root,
    configFiles: flags.texts('config'),
    device: flags.text('device'),
    source: flags.text('source'),
    force: flags.isSet('force'),
    wipe: flags.isSet('wipe'),
    afterwards: ({ reboot: 'reboot', poweroff: 'poweroff', 'no-reboot': 'nothing' } as const)[ends[0] ?? ''],
    keys: flags.texts('verify-key'),
    dryRun: flags.isSet('dry-run'),
    unattended: flags.isSet('unattended'),
    onProgress: (progress) => {
      logProgress(progress)
      screen?.note(progress)
    },
    say,
    onTable: (choice) => void terminal.stderr.write(diskTable(choice, terminal.stderr.columns)),
    validate: (sources) => validateConfig(sources, 'either'),
    onDiagnostics: (diagnostics) => {
      for (const each of diagnostics) terminal.stderr.write(`${formatDiagnostic(each, { colour: false })}\n`)
    },
    unsavedOn: async (device) => lossText(unaccepted(accepted, await volumesOnDisk(device))),
    beforeErasing: async (device, isConfirmed) => {
      if (!isConfirmed) requireAccepted(accepted, await volumesOnDisk(device))
      await leaveTimeToCancel(invocation)
    },
    askToErase: screen && ((reason, disks) => screen.ask(reason, disks, invocation.signal)),
    identity: liveIdentity(root),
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
    screen?.failed(error)
    throw error
  })
  if (report.kind === 'skipped') {
    screen?.skipped(report.reason)
    say(report.reason)
  } else if (report.kind === 'boot-installed')
    say(`muster is already installed on ${report.disk}: booting it. Remove the install media`)
  else if (report.kind !== 'dry-run') {
    const { version, fingerprint } = report.receipt
    const result = `done: version ${version} on ${report.disk}, fingerprint ${fingerprint}`
    const next = report.afterwards === 'nothing' ? '. Reboot to start it' : ''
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
    throw usage('specify the image with --source REF, or upgrade all nodes with `muster rollout start`')
  drainMsOf(invocation)
  const { runUpgrade, readSlots } = await import('../../os/install/commands.ts')
  const { healthBaseline } = await import('../../os/boot/health.ts')
  keepHeapSmall()
  const root = rootOf(invocation)
  const recovery = flags.isSet('recovery')
  if (recovery && flags.isSet('reboot'))
    throw usage('replacing the recovery image does not need a reboot: omit --reboot')
  const result = await runUpgrade({
    root,
    source,
    recovery,
    force: flags.isSet('force'),
    keys: flags.texts('verify-key'),
    look: () => healthBaseline(root, socketPathOf(invocation)),
    onProgress: progressLogger(loggerFor(invocation, 'upgrade')),
    say: loggerFor(invocation, 'upgrade'),
  })
  const resource = { apiVersion, kind: 'Upgrade', ...result } as const
  await printResource(terminal, formatOf(invocation), resource, () => upgradeText(result))
  const { version } = result
  // An earlier upgrade, perhaps one that was interrupted at its end, may still be waiting for this reboot.
  const isStaged =
    !result.changed &&
    !recovery &&
    (await readSlots(root)).slots.some((slot) => slot.version === version && slot.next && !slot.running)
  if (!flags.isSet('reboot') || !(result.changed || isStaged)) return 0
  return restartDrained(invocation, () => refuseQuorumLoss(invocation))
}

/**
 * Refuses to reboot a server if etcd would lose quorum because another server is down. If k3s is not ready on this
 * machine, it does not contribute to the quorum and may reboot. Throws ERR_SERVER_NEEDED.
 */
async function refuseQuorumLoss(invocation: Invocation): Promise<void> {
  const status = await statusOf(invocation).catch(() => undefined)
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
  return `version ${version} is in slot ${slot} and will start at the next boot\n`
}

const slotColumns: readonly Column<SlotStatus>[] = [
  { title: 'SLOT', of: ({ slot }) => slot },
  { title: 'VERSION', of: ({ version }) => version || '-' },
  { title: 'IMAGE', of: ({ imageId }) => imageId.slice(0, 12) || '-' },
  { title: 'RUNNING', of: ({ running }) => (running ? 'yes' : '-') },
  { title: 'GOOD', of: ({ good }) => (good ? 'yes' : '-') },
  { title: 'TRIES LEFT', of: ({ triesLeft }) => (triesLeft === null ? '-' : String(triesLeft)) },
  { title: 'NEXT', of: ({ next, ready }) => (next ? 'yes' : ready ? 'in rollout' : '-') },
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
      ({ setting, effect }) => `the boot loader ${effect} (${setting}). This applies to one boot only\n`,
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
    if (flags.isSet('dry-run')) throw usage('use only one of --cancel and --dry-run')
    const { cancelReset } = await import('../../os/install/reset.ts')
    await cancelReset(root)
    terminal.stderr.write('No reset is pending now.\n')
    if (await isDeparting(invocation).catch(() => false))
      terminal.stderr.write(
        'This node is leaving or has left the cluster. Run `muster node leave --cancel` to rejoin.\n',
      )
    return 0
  }
  const { checkReset, isMember, runReset } = await import('../../os/install/commands.ts')
  const level = (['soft', 'data', 'factory', 'reinstall', 'erase'] as const).find(
    (each) => each === flags.text('level'),
  )
  if (level === undefined)
    throw usage('specify what to reset: --level soft, data, factory, reinstall or erase')
  const force = flags.isSet('force')
  const { requireMounted } = await import('../../os/install/mounted.ts')
  // Check before the machine leaves: without the mount the data cannot be deleted, and the machine must stay a member.
  if (level === 'data' || level === 'factory') await requireMounted(root, systemPaths.persistent)
  const validate =
    level === 'reinstall' ? (await import('../../client/validate-config.ts')).validateConfig : undefined
  await checkReset({ root, level, force, validate })
  const { resetScope } = await import('../../os/install/reset-data-disks.ts')
  const { lines, dataDisks } = await resetScope(root, level)
  terminal.stderr.write(`${lines.join('\n')}\n`)
  const losses = await lossesOf(invocation, level)
  for (const one of losses)
    terminal.stderr.write(`warning: only this node is known to have ${lossText([one])}, in ${one.path}\n`)
  const { keepToken, tokenChangeOf } = await import('../../os/boot/keep-token.ts')
  if (level === 'reinstall' && (await tokenChangeOf(root)) !== undefined)
    terminal.stderr.write(
      'warning: the token has changed: the install media needs the one that `muster token show` prints\n',
    )
  if (flags.isSet('dry-run')) return 0
  const accepted = acceptedOf(invocation)
  requireAccepted(
    accepted,
    losses.filter(({ state }) => state === 'unsaved' || drainMsOf(invocation) === undefined),
  )
  if (level !== 'soft') await leaveTimeToCancel(invocation)
  // With a new identity, or without its etcd data, the cluster sees it as a different node. Leaving also moves volumes.
  const mustLeave =
    ['factory', 'reinstall', 'erase'].includes(level) ||
    (level === 'data' && (await isMember(root))) ||
    unaccepted(accepted, losses).length > 0
  const departure = new Departure(invocation)
  let isScheduled = false
  try {
    // A node that has left may need a new admission, so it stays if the reset would be refused afterwards.
    const unlessStranded = unaccepted(accepted, losses).length > 0
    const left = mustLeave && (await leaveIfPossible(departure, invocation, { level, force, unlessStranded }))
    const { markVolumes } = await import('../../os/install/volumes-on-disk.ts')
    const volumes = level === 'soft' ? undefined : await markVolumes(root)
    const remaining = await lossesOf(invocation, level)
    // The command was interrupted while the machine left: do nothing more.
    if (signal.aborted) return 1
    requireAccepted(accepted, remaining)
    const { hasIdentity } = await import('../../os/install/reset.ts')
    if (mustLeave && !left && !force && !(await isMember(root)) && (await hasIdentity(root)))
      throw new MusterError('ERR_RESET_NOT_LEFT', { level })
    if (level === 'factory' && (await keepToken(root)))
      terminal.stderr.write(
        "wrote the current token into this machine's configuration, so that it can join again\n",
      )
    await runReset({ root, level, left, force, validate, dataDisks, volumes })
    isScheduled = true
  } finally {
    // Without a reset, the machine stays in the cluster.
    if (!isScheduled) await departure.cancel()
  }
  terminal.stderr.write(`the ${level} reset will run at the next boot\n`)
  return flags.isSet('reboot') ? restartDrained(invocation) : 0
}

async function leaveIfPossible(
  departure: Departure,
  invocation: Invocation,
  { level, force, unlessStranded }: { level: ResetLevel; force: boolean; unlessStranded: boolean },
): Promise<boolean> {
  try {
    return (await departure.leave(unlessStranded)) === 0
  } catch (error) {
    // Its volumes are still moving, which is no reason to give them up.
    if (unlessStranded && error instanceof MusterError && error.code === 'ERR_VOLUME') throw error
    // Without an agent, the machine cannot leave. Whether that matters depends on the data on the disk.
    const isAway = error instanceof MusterError && error.code === 'ERR_AGENT_UNREACHABLE'
    const mayGoOn = isAway || force
    if (mayGoOn || unlessStranded)
      invocation.terminal.stderr.write(`this node did not leave the cluster: ${(error as Error).message}\n`)
    if (unlessStranded) requireAccepted(acceptedOf(invocation), await lossesOf(invocation, level))
    if (!mayGoOn) throw error
    return false
  }
}

/** Prints lines that begin with the name of the command, to tell them apart on the console of a machine. */
function loggerFor({ terminal }: Invocation, verb: string): (line: string) => void {
  return (line) => void terminal.stderr.write(`muster ${verb}: ${line}\n`)
}

/** Bytes between two lines about the progress of one step. */
const progressEveryBytes = 64 * 1_024 * 1_024

function progressLogger(say: (line: string) => void): OnProgress {
  let reportedBytes = 0
  return ({ number, of, title, bytes }: Progress) => {
    if (bytes !== undefined && bytes - reportedBytes < progressEveryBytes) return
    reportedBytes = bytes ?? 0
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
      of: ({ eligible, reason }) => `${eligible ? 'eligible' : 'skipped'}: ${reason}`,
    },
  ]
  return formatTable(columns, table, { width })
}
