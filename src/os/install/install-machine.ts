import { randomBytes, randomUUID } from 'node:crypto'
import type { ErasableDisk } from '../../core/model/installer.ts'
import { erasableMax, erasableText } from '../../core/model/installer.ts'
import { chooseDataDisks } from '../model/data-disks.ts'
import type { DiskChoice, DiskCriteria } from '../model/disk-choice.ts'
import { chooseDisk, erasableDisks } from '../model/disk-choice.ts'
import { diskText, isWritableDisk } from '../model/disk-selector.ts'
import { bootTries, espPaths, loaderPaths, imageFiles, keyPaths } from '../model/layout.ts'
import type { InstallReceipt } from '../model/receipt.ts'
import { edgeBytes, planPartitions } from '../model/partitions.ts'
import type { VerifySignature } from '../model/manifest.ts'
import { manifestFiles } from '../model/manifest.ts'
import { isInRegistry } from '../model/source-name.ts'
import type { DiskTarget, Firmware, InstallerComponents } from '../ports.ts'
import { errorText, MusterError } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { version } from '../../version.ts'
import type { DiskFacts } from '../model/disk-facts.ts'
import { type BootSecurity, loadFile } from './admit-entry.ts'
import { erasedMark } from './blank-disk.ts'
import { chooseFileSystem } from './data-file-system.ts'
import { asErasable } from './erasable.ts'
import type { CloudConfigFile, InstallInit, MachineIdentity } from './install-image.ts'
import { digestOf, installImage } from './install-image.ts'
import type { InstallOptions } from './install-options.ts'
import { architectureOfMachine } from './machine-facts.ts'
import type { OpenImage } from './open-image.ts'
import { openImage } from './open-image.ts'
import { repairTable } from './partition-table.ts'
import type { DiskEncryption, EncryptionOwner } from './prepare-encryption.ts'
import { cannotEncrypt, prepareEncryption } from './prepare-encryption.ts'
import type { OnProgress } from './steps.ts'
import { surveyDisks, withDisk } from './survey-disks.ts'
import { VerifiedImage } from './verified-image.ts'
import { requireArguments } from './config-fit.ts'

/** Name of the loader in the firmware's list. */
const loaderLabel = 'Muster'
const recoveryLabel = 'Muster recovery'
/**
 * How often install media hands over to the disk before it needs a person. Boots that fail early do not reset the count.
 * This is enough for all tries of a new image, two of a good one that is damaged, and the recovery.
 */
const handoversMax = bootTries + 3

export interface InstallMachineInit {
  readonly options: InstallOptions
  /** Reference of the image. */
  readonly source: string
  readonly verify: VerifySignature
  readonly cloudConfig: readonly CloudConfigFile[]
  /** Left out: nothing is checked against the firmware, and nothing can be encrypted. */
  readonly security?: BootSecurity
  /** For whom the disk is encrypted, if `options.encrypt` says so. Throws ERR_ENCRYPTION. */
  readonly owner?: () => EncryptionOwner
  /** Set by `--force`: replace any installation, even one from this install media. A configuration does so only once. */
  readonly again: boolean
  /** Set after a network boot: an installed machine is left alone, whatever the configuration says. */
  readonly isFirstOnly?: boolean
  /** Why the configuration may not be installed. It is thrown unless the machine has an installation to boot. */
  readonly refusal?: Error | undefined
  /** Only show the table and what would be done. */
  readonly dryRun: boolean
  readonly onProgress: OnProgress
  /** Logs one line. */
  readonly say: (line: string) => void
  /** Called with the ranked disks before anything is done. */
  readonly onTable: (choice: DiskChoice) => void
  /** Called once the image is verified and the data to be erased is logged. Throws to cancel. */
  readonly beforeErasing?: ((device: string, isConfirmed: boolean) => Promise<void>) | undefined
  /** Names the volumes on a disk. Unless that is empty, `askToErase` must confirm the disk, whatever the configuration allows. */
  readonly unsavedOn?: ((device: string) => Promise<string>) | undefined
  /** Asks the owner, if only disks with data are left. Returns the id of the one to erase, or undefined to look again. */
  readonly askToErase?:
    | ((reason: string, disks: readonly ErasableDisk[]) => Promise<string | undefined>)
    | undefined
  /** That of the live system, which the installed one keeps. Left out: it gets a new one. */
  readonly identity?: MachineIdentity | undefined
  readonly fillData?: InstallInit['fillData']
  readonly mayBootstrap?: InstallInit['mayBootstrap']
  /** Runs a stage of the configuration. */
  readonly runStage: (stage: 'before-install' | 'after-install') => Promise<void>
}

/** Result of `installMachine`. */
export type InstallOutcome =
  | {
      readonly kind: 'installed'
      readonly disk: string
      readonly receipt: InstallReceipt
      readonly registered: boolean
    }
  | { readonly kind: 'boot-installed'; readonly disk: string }
  | { readonly kind: 'dry-run'; readonly disk: string; readonly reason: string }

/**
 * Checks the image's signature, chooses a disk, and installs. If the machine is already installed, hands over to its
 * disk instead. Throws what `openImage` and `installImage` throw, ERR_DISK_NONE, ERR_DISK_BUSY, ERR_ALREADY_INSTALLED.
 */
export async function installMachine(
  installer: InstallerComponents,
  init: InstallMachineInit,
): Promise<InstallOutcome> {
  const { options, say } = init
  const criteriaFor = async (image?: OpenImage): Promise<DiskCriteria> => ({
    device: options.device,
    selector: options.selector,
    reserved: options.dataDisks.map(({ disk }) => disk),
    isFirstOnly: init.isFirstOnly === true || init.refusal !== undefined,
    minimumBytes: image === undefined ? 0 : minimumBytes(image, options),
    wipe: options.wipe,
    reinstall: options.reinstall,
    medium: init.again
      ? undefined
      : { imageId: image?.manifest.imageId, configDigest: digestOf(init.cloudConfig) },
    wasInstalled: !init.again && (await installer.firmware.wasInstalled()),
  })
  // With its install media attached, a machine must boot while the registry is down, and must not be wiped by a push.
  const early =
    isInRegistry(init.source) || init.refusal
      ? chooseDisk(await surveyDisks(installer), await criteriaFor())
      : undefined
  if (early?.kind === 'boot-installed') {
    init.onTable(early)
    say(early.reason)
    if (init.dryRun) return { kind: 'dry-run', disk: early.disk.path, reason: early.reason }
    return bootInstalled(installer, early.disk, say)
  }
  if (init.refusal) throw init.refusal
  await using source = closing(await installer.openSource(init.source))
  await using verified = new VerifiedImage(await openImage(source, init.verify), init)
  const { image } = verified
  const { manifest } = image
  say(`image ${manifest.version} (${manifest.imageId.slice(0, 12)}) is signed`)
  const choice = await chooseWithOwner(installer, await criteriaFor(image), init)
  init.onTable(choice)
  say(choice.reason)
  if (choice.kind === 'none') throw new MusterError('ERR_DISK_NONE', { detail: refusalText(choice) })
  if (choice.kind === 'install') checkDataDisks(choice, choice.disk, init)
  if (choice.kind === 'install') await checkArguments(image, options)
  // Not for a machine that is only handed over: a locked one must get to its prompt, whatever its firmware has lost.
  const encryption = choice.kind === 'install' ? await encryptionFor(image, init) : undefined
  if (init.dryRun) return { kind: 'dry-run', disk: choice.disk.path, reason: choice.reason }
  if (choice.kind === 'boot-installed') return await bootInstalled(installer, choice.disk, say)
  const { content } = choice.table.find(({ disk }) => disk === choice.disk) ?? {}
  if (content !== 'empty')
    await prepareErasing(verified, choice.disk.path, lossOn(choice.disk), init, choice.isConfirmed)
  await init.runStage('before-install')
  // After a power cut in between, a disk that held data still looks as if it did: the next try must take it again.
  if (content === 'foreign') await installer.firmware.noteInstalled(false)
  const receipt = await installOn(installer, choice.disk.path, image, init, encryption)
  await installer.firmware.noteInstalled(true)
  const registered = await registerLoaders(installer.firmware, choice.disk.path)
  if (!registered)
    say('the firmware did not store a boot entry: it will boot the disk through the fallback path')
  await init.runStage('after-install')
  return { kind: 'installed', disk: choice.disk.path, receipt, registered }
}

/** The disks are read again after each answer: a confirmation counts only for a disk that is still as it was shown. */
async function chooseWithOwner(
  installer: InstallerComponents,
  criteria: DiskCriteria,
  { askToErase, unsavedOn, say }: InstallMachineInit,
): Promise<DiskChoice & { readonly isConfirmed?: boolean }> {
  let confirmed: string | undefined
  let logged = ''
  for (;;) {
    const disks = await surveyDisks(installer)
    const choice = chooseDisk(disks, criteria)
    if (choice.kind === 'boot-installed' || askToErase === undefined) return choice
    const isEmpty = (one: DiskFacts): boolean =>
      choice.table.some((row) => row.disk === one && row.content === 'empty')
    if (choice.kind === 'install' && (isEmpty(choice.disk) || !(await unsavedOn?.(choice.disk.path))))
      return choice
    const candidates =
      choice.kind === 'install' ? [choice.disk] : erasableDisks(disks, criteria).slice(0, erasableMax)
    if (candidates.length === 0) return choice
    const erasable: ErasableDisk[] = []
    for (const one of candidates) erasable.push(asErasable(one, await unsavedOn?.(one.path)))
    const disk = candidates[erasable.map(({ id }) => id).indexOf(confirmed ?? '')]
    if (disk !== undefined)
      return {
        kind: 'install',
        disk,
        table: choice.table,
        reason: `erasing ${disk.path} is confirmed`,
        isConfirmed: true,
      }
    const line = `waiting for confirmation to erase a disk: ${erasable.map(erasableText).join('; ')}`
    if (line !== logged) say(line)
    logged = line
    const reason = criteria.wasInstalled
      ? 'This machine was installed before, but that disk is missing'
      : 'There is no empty disk to install to'
    confirmed = await askToErase(
      choice.kind === 'install'
        ? 'The disk may hold the only copy of a volume'
        : choice.cause === 'ambiguous'
          ? 'Several disks could be used'
          : reason,
      erasable,
    )
  }
}

/** With the verdict on each disk: the screen and the laptop do not show the table. */
function refusalText({ reason, table }: DiskChoice): string {
  const verdicts = table
    .filter(({ disk, eligible }) => !eligible && isWritableDisk(disk) && !reason.includes(disk.path))
    .map((row) => `${row.disk.path} ${row.reason}`)
  return [reason, ...verdicts].join('; ')
}

/** Throws ERR_KERNEL_ARGUMENTS. */
async function checkArguments(image: OpenImage, { kernelArguments }: InstallOptions): Promise<void> {
  if (kernelArguments) requireArguments(kernelArguments, (await loadFile(image, imageFiles.installed)).bytes)
}

/** Throws what `prepareEncryption` throws. */
async function encryptionFor(
  image: OpenImage,
  { options, security, owner, say }: InstallMachineInit,
): Promise<DiskEncryption | undefined> {
  if (options.encrypt === 'none') return security && prepareEncryption(security, image, undefined)
  if (security === undefined || owner === undefined) throw cannotEncrypt('no TPM is known')
  const encryption = await prepareEncryption(security, image, owner())
  say('configuration and data will be encrypted, and their key is sealed to the TPM')
  return encryption
}

/** Installs on a plain file or on exactly this device, without choosing a disk and without telling the firmware. */
export async function installOnPath(
  installer: InstallerComponents,
  path: string,
  init: Omit<InstallMachineInit, 'onTable' | 'dryRun' | 'again'>,
): Promise<InstallReceipt> {
  if (init.options.encrypt !== 'none')
    throw cannotEncrypt('a disk image has no TPM: install on the machine itself')
  await using source = closing(await installer.openSource(init.source))
  await using verified = new VerifiedImage(await openImage(source, init.verify), init)
  await checkArguments(verified.image, init.options)
  if (await withDisk(installer, path, 'read', wasUsed))
    await prepareErasing(verified, path, `all data in ${path}`, init)
  return await installOn(installer, path, verified.image, init)
}

async function installOn(
  installer: InstallerComponents,
  path: string,
  source: OpenImage,
  {
    options,
    cloudConfig,
    onProgress,
    say,
    identity,
    fillData,
    mayBootstrap,
  }: Omit<InstallMachineInit, 'onTable' | 'dryRun' | 'again'>,
  encryption?: DiskEncryption,
): Promise<InstallReceipt> {
  const { bytes: entry, image } = await loadFile(source, imageFiles.installed)
  const fileSystem = options.fileSystem ?? (await chooseFileSystem(installer.run, entry, say))
  await using disk = closing(await installer.openDisk(path, 'claim'))
  const hasRemains = encryption !== undefined && (await wasUsed(disk))
  if (hasRemains)
    say(
      `warning: what ${path} held before is not overwritten, and may stay readable: see docs/guides/secure-boot.md`,
    )
  return await installImage(
    { disk, image, fileSystems: installer.fileSystems },
    {
      architecture: architectureOfMachine(),
      wishes: options.partitions,
      cloudConfig,
      machineId: randomBytes(16).toString('hex'),
      ...identity,
      fileSystem,
      fillData,
      mayBootstrap,
      newGuid: randomUUID,
      installer: version,
      encryption: hasRemains
        ? { ...encryption, files: { ...encryption.files, [keyPaths.wasUsed]: '\n' } }
        : encryption,
      onProgress,
    },
  )
}

/** Whether there is data where a partition table or a first partition begins. `machine reset --level erase` leaves none. */
async function wasUsed(disk: DiskTarget): Promise<boolean> {
  const bytes = await disk.read(0, Math.min(edgeBytes + disk.sectorBytes, disk.sizeBytes))
  const parts = [bytes.subarray(0, erasedMark.offset), bytes.subarray(edgeBytes)]
  return parts.some((part) => !Buffer.alloc(part.byteLength).equals(part))
}

/** The last moment at which a damaged image, a failing registry or ^C costs nothing. */
async function prepareErasing(
  verified: VerifiedImage,
  device: string,
  loss: string,
  { say, beforeErasing }: Pick<InstallMachineInit, 'say' | 'beforeErasing'>,
  isConfirmed = false,
): Promise<void> {
  say('verifying the image before anything is erased')
  await verified.verify(manifestFiles)
  say(`warning: this erases ${loss}`)
  await beforeErasing?.(device, isConfirmed)
}

function lossOn(disk: DiskFacts): string {
  const parts = [
    ...disk.signatures,
    ...disk.partitions.map((name, index) => `partition ${name || index + 1}`),
  ]
  const content = disk.hasInstallation
    ? "a muster installation, with the node's identity and all its data"
    : parts.join(', ') || 'data of another system'
  return `${disk.path} (${diskText(disk)}), which holds ${content}`
}

/** A machine whose data disks cannot be used would never start k3s. Throws ERR_DATA_DISK. */
function checkDataDisks(
  { table }: DiskChoice,
  system: DiskFacts,
  { options, say }: InstallMachineInit,
): void {
  const disks = table.map(({ disk }) => disk).filter((disk) => disk !== system)
  const situation = { disks, records: [], isEncrypted: options.encrypt !== 'none' }
  for (const choice of chooseDataDisks(options.dataDisks, situation)) {
    if (choice.kind === 'fault')
      throw new MusterError('ERR_DATA_DISK', {
        detail: choice.message,
        remedy: `${choice.hint} Nothing was written.`,
      })
    const fate = choice.kind === 'empty' ? 'is formatted at the first boot' : 'keeps its data'
    say(
      `data disk "${choice.rule.name}": ${choice.kind === 'absent' ? 'none' : `${choice.disk.path} ${fate}`}`,
    )
  }
}

function minimumBytes({ manifest }: OpenImage, { partitions }: InstallOptions): number {
  const plan = planPartitions(
    { sizeBytes: 0, sectorBytes: 512 },
    {
      rootBytes: manifest.files[imageFiles.root].bytes,
      entryBytes: manifest.files[imageFiles.installed].bytes,
    },
    partitions,
  )
  return plan.ok ? 0 : plan.neededBytes
}

/**
 * Puts the loader first in the firmware's boot list, and the recovery behind it. If the loader cannot read the entry
 * that it chose, it returns to the firmware, which then starts the recovery. False if the firmware keeps no boot entry.
 */
export async function registerLoaders(firmware: Firmware, disk: string): Promise<boolean> {
  // Partition 1 is the ESP: see planPartitions.
  const place = { disk, partition: 1 }
  // The loader first: after a power cut in between, the firmware must not start the recovery of a good machine.
  if (
    !(await firmware.registerLoader({
      ...place,
      path: loaderPaths(architectureOfMachine())[1],
      label: loaderLabel,
    }))
  )
    return false
  const recovery = { ...place, path: espPaths.recovery, label: recoveryLabel }
  await firmware.registerLoader({ ...recovery, behind: loaderLabel })
  return true
}

async function repairDisk(installer: InstallerComponents, path: string): Promise<boolean> {
  await using disk = closing(await installer.openDisk(path, 'claim'))
  return await repairTable(disk)
}

/** Starts the disk of an installed machine that still has its install media. The count of handovers prevents a loop. */
async function bootInstalled(
  installer: InstallerComponents,
  disk: DiskFacts,
  say: (line: string) => void,
): Promise<InstallOutcome> {
  const { firmware } = installer
  // An existing entry of that name may belong to a disk that was replaced, so it is always written again.
  const start = async (): Promise<boolean> =>
    (await registerLoaders(firmware, disk.path)) && (await firmware.startNext(loaderLabel))
  if (await repairDisk(installer, disk.path)) {
    say(`the partition table of ${disk.path} was incomplete and has been restored from its backup`)
    // Now the firmware finds the disk even without being told. No count is needed: nothing is repaired twice.
    await start()
    return { kind: 'boot-installed', disk: disk.path }
  }
  const handovers = await firmware.readCounter()
  const stay = (detail: string): MusterError =>
    new MusterError('ERR_ALREADY_INSTALLED', { disk: disk.path, detail })
  if (handovers === undefined) throw stay('the firmware cannot be set to boot from the disk')
  if (handovers >= handoversMax)
    throw stay(
      `the installer handed over to the disk ${handovers} times, but the machine booted the install media again each time`,
    )
  if (!(await start())) throw stay('the firmware cannot be set to boot from the disk')
  await firmware.writeCounter(handovers + 1).catch((error: unknown) => {
    throw stay(`the firmware cannot store the count of handovers to the disk: ${errorText(error)}`)
  })
  return { kind: 'boot-installed', disk: disk.path }
}
