import { onMachine } from '../../system/hardware.ts'
import { chmod, open, readdir, readFile, stat } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { handOverEtcdLead } from '../wiring/etcd-leader.ts'
import type { InstallerComponents } from '../ports.ts'
import { createInstaller } from '../wiring/installer.ts'
import type { AgentConfig, ConfigReading, ConfigSource, Diagnostic } from '../../config/index.ts'
import { readConfig } from '../../config/index.ts'
import { card } from '../model/card.ts'
import type { DiskChoice } from '../model/disk-choice.ts'
import { systemPaths } from '../model/layout.ts'
import type { LoaderChoice } from '../model/loader-settings.ts'
import { loaderChoices, nextStart } from '../model/loader-settings.ts'
import type { InstallReceipt } from '../model/receipt.ts'
import type { HealthBaseline, RejectedImage } from '../model/records.ts'
import type { BootFacts, SlotStatus } from '../model/slots.ts'
import { slotStatuses } from '../model/slots.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { exists, isFile, readIfThere, unlessMissing } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import type { ResetLevel } from '../model/reset-level.ts'
import { rollback } from './boot-records.ts'
import type { RollbackResult } from './boot-records.ts'
import { sealMachine, securityOfMachine } from './boot-security.ts'
import { rightFrom } from './first-machines.ts'
import { inspectMachine } from './inspect.ts'
import { clearLoaderOverrides, loaderOfMachine } from './loader-choices.ts'
import type { CloudConfigFile } from './install-image.ts'
import type { InstallMachineInit, InstallOutcome } from './install-machine.ts'
import { installMachine, installOnPath } from './install-machine.ts'
import type { InstallOptions } from './install-options.ts'
import { readInstallOptions } from './install-options.ts'
import { architectureOfMachine, openInstalled, readRelease, readRunningSystem } from './machine-facts.ts'
import { systemctlOf } from './machine-reboot.ts'
import { readMount } from './mounted.ts'
import { openImage } from './open-image.ts'
import { cannotEncrypt, encryptionOwner } from './prepare-encryption.ts'
import { renewRecovery } from './renew-recovery.ts'
import { requireMedia, type Validate } from './require-media.ts'
import { hasEtcdData, requestReset } from './reset.ts'
import type { OnProgress } from './steps.ts'
import type { UpgradeResult } from './upgrade-image.ts'
import { upgradeImage } from './upgrade-image.ts'
import { withRegistries } from './with-registries.ts'
import { appsOnMedia, copyApps, type PackPlace } from '../../apps/iso-pack.ts'
import { fieldsOf, parseJson, textOf } from '../../core/model/json.ts'

// Functions that the command line calls to install, upgrade, roll back and reset this machine.

/** Directory with the configuration of this boot. */
const gatheredDirectory = '/etc/muster'
/** Files of the image's own configuration. Every image has them, so they are not copied to the disk. */
const imageConfigPrefix = '10_image_'

/** Options of an installation. */
export interface InstallRequest {
  readonly root: string
  /** Files of the configuration instead of the gathered ones. */
  readonly configFiles: readonly string[]
  readonly device: string | undefined
  readonly source: string | undefined
  /** Replace an existing installation, even one from this install media. */
  readonly force: boolean
  readonly wipe: boolean
  readonly afterwards: InstallOptions['afterwards'] | undefined
  readonly keys: readonly string[]
  readonly dryRun: boolean
  readonly unattended: boolean
  readonly onProgress: OnProgress
  readonly say: (line: string) => void
  readonly onTable: (choice: DiskChoice) => void
  /** The checks of `muster config validate`. */
  readonly validate: (sources: readonly ConfigSource[]) => ConfigReading
  readonly onDiagnostics: (diagnostics: readonly Diagnostic[]) => void
  readonly runStage: InstallMachineInit['runStage']
  readonly beforeErasing?: InstallMachineInit['beforeErasing']
  readonly unsavedOn?: InstallMachineInit['unsavedOn']
  readonly askToErase?: InstallMachineInit['askToErase']
  readonly identity?: InstallMachineInit['identity']
}

/** Result of an installation. */
export type InstallReport =
  | (InstallOutcome & { readonly afterwards: InstallOptions['afterwards'] })
  | {
      readonly kind: 'image-file'
      readonly disk: string
      readonly receipt: InstallReceipt
      readonly afterwards: 'nothing'
    }
  | { readonly kind: 'skipped'; readonly reason: string; readonly afterwards: 'nothing' }

/**
 * Installs this machine, or a plain file. Throws what `installMachine` throws, ERR_CONFIG_INVALID,
 * ERR_INSTALL_INCOMPLETE and ERR_INSTALL_UNSUPPORTED.
 */
export async function runInstall(request: InstallRequest): Promise<InstallReport> {
  const { root, say } = request
  if (request.unattended) await refuseIncomplete(root)
  const cloudConfig = await readCloudConfig(request)
  const inImage = await readGathered(root, true)
  const { config, diagnostics: own } = readConfig(onMachine(sourcesOf(cloudConfig), root), 'machine')
  // The installed machine will read the image's files too.
  const diagnostics =
    config === undefined ? own : request.validate(sourcesOf([...inImage, ...cloudConfig])).diagnostics
  request.onDiagnostics(diagnostics)
  const count = diagnostics.filter(({ severity }) => severity === 'error').length
  if (config === undefined) throw new MusterError('ERR_CONFIG_INVALID', { count })
  const refusal = count === 0 ? undefined : new MusterError('ERR_CONFIG_INVALID', { count })
  const netboot = await readIfThere(join(root, systemPaths.netboot))
  const options = optionsOf(config, request, netboot === undefined || netboot.trim() === 'named')
  if (request.unattended && !options.auto) {
    return {
      kind: 'skipped',
      reason: 'install.auto is not true: this machine stays a live system',
      afterwards: 'nothing',
    }
  }
  if (options.encrypt === 'none' && wantsEncryption([...inImage, ...cloudConfig], root))
    throw cannotEncrypt('`install.encrypt` must be in the configuration that is installed, not in the image')
  // Install media that stays attached must still hand over to an installed disk.
  if (refusal && (!request.unattended || (await isFile(options.device)))) throw refusal
  const installer = withRegistries(createInstaller(), { root, say })
  const medium = await mediumOf(root, options.source)
  const right = await rightFrom(config, medium, Date.now())
  const init = {
    options,
    mayBootstrap: right?.isGiven,
    source: options.source ?? `dir:${join(root, systemPaths.medium)}`,
    verify: await installer.readKeys(
      request.keys.length > 0 ? request.keys : [join(root, systemPaths.imageKeys)],
    ),
    cloudConfig,
    onProgress: request.onProgress,
    say,
    runStage: request.runStage,
    beforeErasing: request.beforeErasing,
    fillData: await appsToInstall(root, medium, say),
  }
  const { device } = options
  if (await isFile(device)) {
    if ((await holdsData(device)) && options.wipe !== 'foreign' && options.reinstall !== 'wipe')
      throw new MusterError('ERR_DISK_NONE', { detail: `the file ${device} contains data` })
    const reason = `the file ${device} will contain an installed disk image`
    say(reason)
    if (request.dryRun) return { kind: 'dry-run', disk: device, reason, afterwards: 'nothing' }
    // From now on the file contains the token.
    await chmod(device, 0o600)
    const receipt = await installOnPath(installer, device, init)
    return { kind: 'image-file', disk: device, receipt, afterwards: 'nothing' }
  }
  await refuseInstalled(root)
  const outcome = await installMachine(installer, {
    ...init,
    security: await securityOfMachine(installer, root),
    owner: () => encryptionOwner(config, inImage),
    refusal,
    again: request.force,
    isFirstOnly: netboot !== undefined && !request.force,
    dryRun: request.dryRun,
    onTable: request.onTable,
    askToErase: request.dryRun ? undefined : request.askToErase,
    unsavedOn: request.unsavedOn,
    identity: request.identity,
  })
  if (outcome.kind === 'installed') await right?.use()
  const afterwards =
    outcome.kind === 'dry-run' ? 'nothing' : outcome.kind === 'boot-installed' ? 'reboot' : options.afterwards
  return { ...outcome, afterwards }
}

/** The ISO or the device that is installed from. */
async function mediumOf(root: string, source: string | undefined): Promise<string | undefined> {
  const { mode, disk } = fieldsOf(parseJson((await readIfThere(join(root, systemPaths.boot))) ?? ''))
  const device = mode === 'live' && textOf(disk) ? join(root, String(disk)) : undefined
  return /^file:(.+)$/s.exec(source ?? '')?.[1] ?? device
}

/** Copies the applications of the ISO or the boot server. Without them, the machine still joins, and may get them from another node. */
async function appsToInstall(
  root: string,
  iso: string | undefined,
  say: (line: string) => void,
): Promise<InstallMachineInit['fillData']> {
  const place = iso ? await appsOnMedia(iso) : await downloadedApps(root)
  return (
    place &&
    ((directory) =>
      copyApps(place, directory).catch((error: unknown) =>
        say(`warning: the applications were not copied: ${(error as Error).message}`),
      ))
  )
}

async function downloadedApps(root: string): Promise<PackPlace | undefined> {
  const path = join(root, systemPaths.netbootApps)
  const bytes = (await unlessMissing(stat(path)))?.size
  return bytes ? { path, offset: 0, bytes } : undefined
}

/** With a configuration source missing, the machine could permanently join the wrong network or wipe the wrong disk. */
async function refuseIncomplete(root: string): Promise<void> {
  const leftOut = await readFile(join(root, systemPaths.configLeftOut), 'utf8').catch(() => '')
  const detail = leftOut.trim().replaceAll('\n', '; ')
  if (detail !== '') throw new MusterError('ERR_INSTALL_INCOMPLETE', { detail })
}

/** Refuses to install from a system that runs from its disk: it would overwrite itself, or another disk by mistake. */
async function refuseInstalled(root: string): Promise<void> {
  const running = await readRunningSystem(root)
  if (running?.boot.mode === 'installed') {
    throw new MusterError('ERR_ALREADY_INSTALLED', { disk: running.disk, detail: 'this system runs from it' })
  }
}

/** @param isIntended false for a machine that may have booted from the network by accident: its data is never wiped */
function optionsOf(config: AgentConfig, request: InstallRequest, isIntended: boolean): InstallOptions {
  const { options, faults } = readInstallOptions(config.machine.install)
  const detail = faults.map(({ path, message }) => `${path} ${message}`).join('; ')
  if (faults.length > 0) throw new MusterError('ERR_INSTALL_UNSUPPORTED', { detail })
  if (!isIntended && options.wipe === 'foreign' && !request.wipe)
    request.say('install.wipe is ignored: after a network boot, it applies only to machines named with --mac')
  return {
    ...options,
    device: request.device ?? options.device,
    selector: request.device === undefined ? options.selector : undefined,
    source: request.source ?? options.source,
    reinstall: request.force ? 'wipe' : options.reinstall,
    wipe: request.wipe ? 'foreign' : isIntended ? options.wipe : 'none',
    afterwards: request.afterwards ?? options.afterwards,
  }
}

/** The name of a file, with the ending without which an installed machine would not read it. */
function yamlName(path: string): string {
  const name = basename(path)
  return /\.ya?ml$/.test(name) ? name : `${name}.yaml`
}

async function readCloudConfig({ root, configFiles }: InstallRequest): Promise<readonly CloudConfigFile[]> {
  if (configFiles.length === 0) return readGathered(root, false)
  return configFiles.map((path, index) => ({
    name: `${40 + index}_${yamlName(path)}`,
    text: readSavedText(path),
  }))
}

/** The files of this boot's configuration that come from the image, or the others. */
async function readGathered(root: string, isOfImage: boolean): Promise<readonly CloudConfigFile[]> {
  const directory = join(root, gatheredDirectory)
  return (await readdir(directory).catch(() => []))
    .filter((name) => /\.ya?ml$/.test(name) && name.startsWith(imageConfigPrefix) === isOfImage)
    .toSorted()
    .map((name) => ({ name, text: readSavedText(join(directory, name)) }))
}

function sourcesOf(files: readonly CloudConfigFile[]): readonly ConfigSource[] {
  return files.map(({ name, text }) => ({ path: name, text }))
}

function wantsEncryption(files: readonly CloudConfigFile[], root: string): boolean {
  const { config } = readConfig(onMachine(sourcesOf(files), root), 'machine')
  return readInstallOptions(config?.machine.install).options.encrypt === 'tpm'
}

/** How much of a file is checked for data. btrfs begins later than other file systems, behind 64 KiB of zeroes. */
const beginningBytes = 131_072

/** Whether a plain file begins with anything but zeroes. */
async function holdsData(path: string): Promise<boolean> {
  await using file = await open(path)
  const { buffer, bytesRead } = await file.read(Buffer.alloc(beginningBytes), 0, beginningBytes, 0)
  return buffer.subarray(0, bytesRead).some((byte) => byte !== 0)
}

/** Options of an upgrade. */
export interface UpgradeRequest {
  readonly root: string
  readonly source: string
  readonly force: boolean
  readonly keys: readonly string[]
  /** Replace the recovery instead of a slot. */
  readonly recovery: boolean
  /** Checks the health of the machine. */
  readonly look: () => Promise<HealthBaseline>
  readonly onProgress: OnProgress
  /** Receives warnings, and one line for each boot loader override that was cleared. */
  readonly say: (line: string) => void
}

/** Installs an image beside the running one, or replaces the recovery with the running one. */
export async function runUpgrade(request: UpgradeRequest): Promise<UpgradeResult> {
  const { root } = request
  const installer = withRegistries(createInstaller(), { root, say: request.say })
  await using machine = closing(await openInstalled(installer, root, 'write'))
  const verify = await installer.readKeys(
    request.keys.length > 0 ? request.keys : [join(root, systemPaths.imageKeys)],
  )
  await using source = closing(await installer.openSource(request.source))
  const { running, ...components } = machine
  const { onProgress, say } = request
  const { fault, readOnly } = await readMount(root, systemPaths.persistent)
  const downloads = fault === '' && !readOnly ? join(root, systemPaths.persistent) : undefined
  const image = await openImage(source, verify)
  if (request.recovery)
    return await renewRecovery({ ...components, image }, { boot: running.boot, onProgress, downloads, say })
  const result = await upgradeImage(
    { ...components, image },
    {
      boot: running.boot,
      architecture: architectureOfMachine(),
      runningEpoch: (await readRelease(root)).epoch,
      // The recovery does not mount /persist, so missing partitions say nothing about the machine.
      look:
        running.boot.mode === 'installed'
          ? request.look
          : async () => ({ ...(await request.look()), lost: '' }),
      force: request.force,
      onProgress,
      downloads,
      say,
    },
  )
  await clearOverrides(installer, request)
  return result
}

/** Clears boot loader overrides, so that the next boot is the one that the command announced. */
async function clearOverrides(
  installer: InstallerComponents,
  { root, say }: Pick<UpgradeRequest, 'root' | 'say'>,
): Promise<void> {
  for (const note of await clearLoaderOverrides(installer, root, { once: true })) say(note)
}

/** Returns to the previous image at the next boot, if that supports the cluster's protocol `level`. */
export async function runRollback(
  root: string,
  reason: string,
  say: UpgradeRequest['say'],
  level?: number,
): Promise<RollbackResult> {
  const installer = createInstaller()
  await using machine = closing(await openInstalled(installer, root, 'write'))
  const result = await rollback(machine, machine.running.boot, reason, level)
  await clearOverrides(installer, { root, say })
  return result
}

/** Seals the key of the encrypted disk again. Throws ERR_TPM_SEAL, and what `openInstalled` throws. */
export async function runSeal(root: string): Promise<void> {
  await using machine = closing(await openInstalled(createInstaller(), root, 'write'))
  if (machine.security?.encrypted === undefined) throw usage('the disk of this machine is not encrypted')
  await sealMachine(machine.security, root)
}

/** What `muster machine slots` shows. */
export interface SlotsReport {
  readonly boot: BootFacts
  readonly slots: readonly SlotStatus[]
  /** Boot loader overrides. They apply to one boot only. */
  readonly chosen: readonly LoaderChoice[]
  readonly highestEpoch: number
  readonly rejected: readonly RejectedImage[]
}

/** Reads the state of this machine's slots. */
export async function readSlots(root: string): Promise<SlotsReport> {
  const installer = createInstaller()
  await using machine = closing(await openInstalled(installer, root, 'read'))
  const { state } = await inspectMachine(machine, machine.running.boot)
  const loader = await loaderOfMachine(installer, root).read()
  return {
    boot: machine.running.boot,
    slots: slotStatuses(state, nextStart(state.entries, loader)),
    chosen: loaderChoices(
      state.entries.map(({ name }) => name),
      loader,
      true,
    ),
    highestEpoch: state.records.highestEpoch,
    rejected: state.records.rejected,
  }
}

/** Options of a reset. */
export interface ResetRequest {
  readonly root: string
  readonly level: ResetLevel
  /** Whether the machine has left the cluster. */
  readonly left: boolean
  /** Judges the configuration on the install media. */
  readonly validate?: Validate | undefined
  /** From `resetScope`. */
  readonly dataDisks?: readonly string[]
  /** From `markVolumes`. */
  readonly volumes?: readonly string[] | undefined
  readonly force: boolean
}

/**
 * Checks that a reset is possible, before a machine leaves its cluster for it. Throws ERR_NOT_INSTALLED, and
 * ERR_RESET_NO_MEDIUM or ERR_RESET_CARD if no install media would install the machine again.
 */
export async function checkReset(
  { root, level, force, validate }: Omit<ResetRequest, 'left'>,
  installer: InstallerComponents = createInstaller(),
): Promise<void> {
  const running = await readRunningSystem(root)
  if (running?.boot.mode !== 'installed') {
    throw new MusterError('ERR_NOT_INSTALLED', {
      detail: 'a reset must be requested from the installed system',
    })
  }
  if (level !== 'reinstall' || force) return
  if (await exists(join(root, systemPaths.esp, card.bootScript))) throw new MusterError('ERR_RESET_CARD')
  await requireMedia(installer, validate)
}

/**
 * Requests a reset at the next boot. Throws what `checkReset` throws, and ERR_RESET_MEMBER if this would remove etcd
 * data that the cluster may still need.
 */
export async function runReset(
  { root, level, left, force, validate, dataDisks = [], volumes }: ResetRequest,
  installer: InstallerComponents = createInstaller(),
): Promise<void> {
  if (level !== 'soft' && !left && !force && (await hasEtcdData(root)))
    throw new MusterError('ERR_RESET_MEMBER', { level })
  await checkReset({ root, level, force, validate }, installer)
  await requestReset(installer, root, { level, left, volumes, ...(dataDisks.length > 0 && { dataDisks }) })
  // The next boot performs the reset, so it must not wait in the boot menu.
  await clearLoaderOverrides(installer, root, { once: true })
}

/** Whether a reset has to leave the cluster first. */
export async function isMember(root: string): Promise<boolean> {
  return hasEtcdData(root)
}

/** Reboots or powers off this machine. Below a root directory, does nothing unless that root has its own systemctl. */
export async function endWith(afterwards: InstallOptions['afterwards'], root: string): Promise<void> {
  const systemctl = systemctlOf(root)
  if (afterwards === 'nothing' || (root !== '' && !(await exists(systemctl)))) return
  await handOverEtcdLead(root)
  const { run } = createInstaller()
  const { exitCode } = await run([systemctl, afterwards])
  if (exitCode !== 0) await run([systemctl, afterwards, '--force'])
}
