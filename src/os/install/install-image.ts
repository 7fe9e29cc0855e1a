import { pipe } from 'it-pipe'
import { freshEntryName } from '../model/entry-name.ts'
import type { EncodedGpt, GptExtent } from '../model/gpt.ts'
import { decodeGpt, encodeGpt, primaryTable } from '../model/gpt.ts'
import {
  configPaths,
  espLabel,
  espPaths,
  loaderPaths,
  imageFiles,
  keyPaths,
  luksHeaderBytes,
  partitionNames,
  volumeSectorBytes,
} from '../model/layout.ts'
import { loaderConfig } from '../model/loader-settings.ts'
import type { Architecture, FileDigest, ImageManifest } from '../model/manifest.ts'
import type { RequestedPartitions, PlannedPartition } from '../model/partitions.ts'
import { asGptPartitions, planPartitions } from '../model/partitions.ts'
import type { InstallReceipt } from '../model/receipt.ts'
import { encodeReceipt } from '../model/receipt.ts'
import { encodeRecords, noRecords, withTrial } from '../model/records.ts'
import type { DataFileSystem } from '../model/xfs.ts'
import type { DiskTarget, FileSystemImage, FileSystemImages, NewFile, NewFileSystem } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import { sha256 } from '../../system/sha256.ts'
import { withTokens } from '../secure/luks-header.ts'
import type { Volume } from '../secure/volume.ts'
import { encryptedImage } from '../secure/volume.ts'
import { markErased } from './blank-disk.ts'
import { encodeManifests } from './kept-manifests.ts'
import type { DiskEncryption } from './prepare-encryption.ts'
import { eraseEdges, eraseSignatures, eraseTables } from './partition-table.ts'
import type { OpenImage } from './open-image.ts'
import {
  checkDigest,
  chunkBytesDefault,
  countBytes,
  drain,
  equalTo,
  inChunks,
  only,
  readRegion,
} from './stages.ts'
import type { OnProgress, Step } from './steps.ts'
import { StepRunner } from './steps.ts'

/** What an installation reads and writes. */
export interface InstallComponents {
  readonly disk: DiskTarget
  readonly image: OpenImage
  readonly fileSystems: FileSystemImages
}

/** A file of the machine's configuration. */
export interface CloudConfigFile {
  readonly name: string
  readonly text: string
}

/** What makes a machine recognisable: its name derives from the id. */
export interface MachineIdentity {
  /** 32 random hex digits. */
  readonly machineId: string
  /** The files of the SSH host key, by name. Without them, the first boot generates one. */
  readonly hostKey?: Readonly<Record<string, string>>
}

export interface InstallInit extends MachineIdentity {
  readonly architecture: Architecture
  /** Set if the boot partition and slot a are already written, as on a card image. */
  readonly isCard?: boolean
  /** Set if the disk may boot only in the machine with this SMBIOS UUID. */
  readonly machineUuid?: string | undefined
  readonly wishes: RequestedPartitions
  /** Files of the configuration, as they are in its directory. */
  readonly cloudConfig: readonly CloudConfigFile[]
  readonly newGuid: () => string
  /** Version of muster that installs. */
  readonly installer: string
  /** Left out: the disk is not encrypted. */
  readonly encryption?: DiskEncryption | undefined
  /** Of the persistent partition. Default: ext4. */
  readonly fileSystem?: DataFileSystem
  /** Writes the first files of the persistent partition. */
  readonly fillData?: NewFileSystem['fill']
  /** Left out: the agent decides at its first start. */
  readonly mayBootstrap?: boolean | undefined
  readonly onProgress: OnProgress
  readonly chunkBytes?: number
  /** For tests that run the steps in a wrong order. */
  readonly reorder?: (steps: readonly Step[]) => readonly Step[]
}

/** SHA-256 of a configuration, 64 hex digits: of the names and texts of its files, in their order. */
export function digestOf(cloudConfig: readonly CloudConfigFile[]): string {
  const files = cloudConfig.map(({ name, text }) => [name, text])
  return sha256(JSON.stringify(files))
}

/**
 * Writes an image to a disk. Everything is written at its offset on the whole disk, synced and read back. The partition
 * table comes last: first its copy, finally the primary header. Without the copy, the disk counts as not installed;
 * with it, `repairTable` can finish the work. Throws ERR_IMAGE_ARCHITECTURE, ERR_DISK_TOO_SMALL, ERR_IMAGE_DAMAGED,
 * ERR_DISK.
 */
export async function installImage(
  components: InstallComponents,
  init: InstallInit,
): Promise<InstallReceipt> {
  const { manifest } = components.image
  if (manifest.architecture !== init.architecture) {
    throw new MusterError('ERR_IMAGE_ARCHITECTURE', {
      detail: `it is for ${manifest.architecture}, but this machine is ${init.architecture}`,
    })
  }
  const installation = new Installation(components, init)
  const runner = new StepRunner(init.onProgress)
  const steps = installation.steps(runner.moved)
  try {
    await runner.run(init.reorder?.(steps) ?? steps)
  } finally {
    await installation.close()
  }
  return installation.receipt
}

class Installation {
  readonly receipt: InstallReceipt
  readonly #components: InstallComponents
  readonly #init: InstallInit
  readonly #manifest: ImageManifest
  readonly #partitions: readonly PlannedPartition[]
  readonly #table: EncodedGpt
  readonly #chunkBytes: number
  readonly #built: { readonly partition: PlannedPartition; readonly image: FileSystemImage }[] = []

  constructor(components: InstallComponents, init: InstallInit) {
    this.#components = components
    this.#init = init
    this.#chunkBytes = init.chunkBytes ?? chunkBytesDefault
    const { disk, image } = components
    this.#manifest = image.manifest
    const { files, version, imageId, epoch } = image.manifest
    const plan = planPartitions(
      disk,
      { rootBytes: files[imageFiles.root].bytes, entryBytes: files[imageFiles.installed].bytes },
      init.wishes,
    )
    if (!plan.ok) {
      throw new MusterError('ERR_DISK_TOO_SMALL', {
        disk: disk.path,
        detail: plan.detail,
        needed: plan.neededBytes,
        size: disk.sizeBytes,
      })
    }
    this.#partitions = plan.partitions
    const diskId = init.newGuid()
    this.#table = encodeGpt(
      { diskId, partitions: asGptPartitions(plan.partitions, disk, init.newGuid) },
      disk,
    )
    const fingerprint = sha256(`${init.machineId} ${diskId}`).slice(0, 16)
    this.receipt = {
      format: 1,
      version,
      imageId,
      epoch,
      diskId,
      installer: init.installer,
      fingerprint,
      configDigest: digestOf(init.cloudConfig),
      ...(init.fileSystem === 'xfs' && { fileSystem: init.fileSystem }),
    }
  }

  steps(moved: (bytes: number) => void): readonly Step[] {
    const { disk } = this.#components
    const { slotA, recovery } = partitionNames
    const image: readonly Step[] =
      this.#init.isCard === true
        ? [
            {
              name: 'slots',
              title: 'writing the recovery slot',
              run: () => this.#writeSlots([recovery], moved),
            },
          ]
        : [
            { name: 'erase', title: 'erasing the partition tables', run: () => this.#erase() },
            { name: 'boot', title: 'writing the boot partition', run: () => this.#writeBoot(moved) },
            {
              name: 'slots',
              title: 'writing slot a and the recovery slot',
              run: () => this.#writeSlots([slotA, recovery], moved),
            },
          ]
    return [
      ...image,
      { name: 'config', title: 'writing the configuration', run: () => this.#writeConfig(moved) },
      {
        name: 'data',
        title: `formatting the data partitions${this.#init.fillData ? ', and copying the applications' : ''}`,
        run: () => this.#makeData(moved),
      },
      { name: 'flush', title: 'flushing the disk', run: () => disk.flush() },
      { name: 'verify', title: 'verifying the written data', run: () => this.#verify(moved) },
      { name: 'table', title: 'writing the partition table', run: () => this.#writeTable() },
    ]
  }

  async close(): Promise<void> {
    for (const { image } of this.#built) await image.close()
  }

  /** Erases the old tables first. After a power loss, an old table could otherwise describe new contents. */
  async #erase(): Promise<void> {
    const { disk } = this.#components
    await eraseTables(disk)
    await eraseSignatures(disk)
  }

  async #writeBoot(moved: (bytes: number) => void): Promise<void> {
    const { image } = this.#components
    const text = (content: string): NewFile['content'] => only(Buffer.from(content))
    const file = (path: string, content: NewFile['content']): NewFile => ({ path, mode: 0o600, content })
    await this.#writeFileSystem('vfat', partitionNames.esp, moved, [
      ...loaderPaths(this.#manifest.architecture).map((path) =>
        file(path, () => image.open(imageFiles.loader)),
      ),
      file(espPaths.loaderConfig, text(loaderConfig)),
      file(espPaths.recovery, () => image.open(imageFiles.recovery)),
      file(`${espPaths.entries}/${freshEntryName(this.#manifest.version)}`, () =>
        image.open(imageFiles.installed),
      ),
    ])
  }

  /** Writes them in one pass over the source, because install media is slow. */
  async #writeSlots(names: readonly string[], moved: (bytes: number) => void): Promise<void> {
    const { disk, image } = this.#components
    const targets = names.map((name) => this.#partition(name))
    await pipe(image.open(imageFiles.root), inChunks(this.#chunkBytes), countBytes(moved), async (source) => {
      let at = 0
      for await (const chunk of source) {
        for (const { offset } of targets) await disk.write(offset + at, chunk)
        at += chunk.byteLength
      }
    })
  }

  async #writeConfig(moved: (bytes: number) => void): Promise<void> {
    const { cloudConfig, machineId, machineUuid, hostKey = {}, encryption, mayBootstrap } = this.#init
    const { version, imageId } = this.#manifest
    const records = withTrial(noRecords, { imageId, version, from: '' }, null)
    const file = (path: string, mode: number, content: string): NewFile => ({
      path,
      mode,
      content: only(Buffer.from(content)),
    })
    const files: readonly NewFile[] = [
      { path: configPaths.cloudConfig, mode: 0o700, content: undefined },
      // These files contain the token.
      ...cloudConfig.map(({ name, text }) => file(`${configPaths.cloudConfig}/${name}`, 0o600, text)),
      file(configPaths.machineId, 0o444, `${machineId}\n`),
      ...(machineUuid ? [file(configPaths.machineUuid, 0o444, `${machineUuid}\n`)] : []),
      ...Object.entries(hostKey).map(([name, text]) => file(`${configPaths.sshKeys}/${name}`, 0o600, text)),
      file(configPaths.receipt, 0o644, encodeReceipt(this.receipt)),
      file(configPaths.images, 0o644, encodeRecords(records)),
      file(configPaths.manifests, 0o644, encodeManifests([[imageId, this.#components.image.signed]])),
      { path: configPaths.state, mode: 0o700, content: undefined },
      ...(mayBootstrap === undefined
        ? []
        : [file(`${configPaths.state}/${configPaths.mayBootstrap}`, 0o600, String(mayBootstrap))]),
    ]
    if (encryption === undefined) return this.#writeFileSystem('ext4', partitionNames.config, moved, files)
    const keys = [
      { path: keyPaths.directory, mode: 0o700, content: undefined },
      ...Object.entries(encryption.files).map(([path, text]) => file(path, 0o600, text)),
    ]
    // Install media must recognise its own work without a key.
    const header = withTokens(encryption.config.header, { 'muster-receipt': [JSON.stringify(this.receipt)] })
    const volume = { ...encryption.config, header }
    await this.#writeFileSystem('ext4', partitionNames.config, moved, [...files, ...keys], volume)
  }

  async #makeData(moved: (bytes: number) => void): Promise<void> {
    const { disk } = this.#components
    const persistent = {
      name: partitionNames.persistent,
      fileSystem: this.#init.fileSystem ?? 'ext4',
      label: 'muster-data',
    }
    const { wishes, encryption, fillData: fill } = this.#init
    for (const { name, fileSystem, label } of [...wishes.extra, ...(encryption ? [] : [persistent])]) {
      // What such a partition held before must not be found again.
      if (fileSystem === undefined) await eraseEdges(disk, this.#partition(name))
      else
        await disk.makeFileSystem(this.#partition(name), {
          type: fileSystem,
          label,
          ...(name === persistent.name && { fill }),
        })
    }
    if (encryption === undefined) return
    const partition = this.#partition(persistent.name)
    await this.#writeContent(partition, encryptedImage(encryption.persistent), moved)
    await disk.makeFileSystem(
      { offset: partition.offset + luksHeaderBytes, bytes: partition.bytes - luksHeaderBytes },
      { type: persistent.fileSystem, label: persistent.label, key: encryption.persistent.key, fill },
    )
  }

  async #verify(moved: (bytes: number) => void): Promise<void> {
    const { disk } = this.#components
    const expected: FileDigest = this.#manifest.files[imageFiles.root]
    const bytesOf = (name: string): AsyncIterable<Uint8Array> =>
      readRegion(disk, { offset: this.#partition(name).offset, bytes: expected.bytes }, this.#chunkBytes)
    // Both partitions have the same bytes, so only one is hashed: hashing is the slowest part of an installation.
    const { slotA, recovery } = partitionNames
    await pipe(
      bytesOf(slotA),
      equalTo(bytesOf(recovery), `partition ${recovery}`),
      countBytes((bytes) => moved(2 * bytes)),
      checkDigest(`partition ${slotA}`, expected),
      drain,
    )
    for (const { partition, image } of this.#built) {
      for await (const { offset, bytes } of image.parts()) {
        const read = await disk.read(partition.offset + offset, bytes.byteLength)
        if (!Buffer.from(read).equals(bytes)) {
          throw new MusterError('ERR_IMAGE_DAMAGED', {
            file: `partition ${partition.name}`,
            detail: `read-back verification failed at byte ${offset}`,
          })
        }
        moved(bytes.byteLength)
      }
    }
  }

  /** Writes the copy first. The header that makes the disk an installed one comes last. */
  async #writeTable(): Promise<void> {
    const { disk } = this.#components
    const { backupEntries, backupHeader, protectiveMbr, primaryEntries, primaryHeader } = this.#table
    const batches: readonly (readonly GptExtent[])[] = [
      [backupEntries],
      [backupHeader],
      [protectiveMbr, primaryEntries],
      [primaryHeader],
    ]
    for (const batch of batches) {
      for (const { offset, bytes } of batch) await disk.write(offset, bytes)
      await disk.flush()
    }
    const { header, entries } = primaryTable(disk)
    const [headerBytes, entriesBytes] = [
      await disk.read(header.offset, header.bytes),
      await disk.read(entries.offset, entries.bytes),
    ]
    if (decodeGpt(headerBytes, entriesBytes, 1) === undefined) {
      throw new MusterError('ERR_DISK', {
        disk: disk.path,
        detail: 'the partition table failed read-back verification',
      })
    }
    await markErased(disk, false)
  }

  async #writeFileSystem(
    type: 'vfat' | 'ext4',
    name: string,
    moved: (bytes: number) => void,
    files: readonly NewFile[],
    volume?: Volume,
  ): Promise<void> {
    const { disk, fileSystems } = this.#components
    const partition = this.#partition(name)
    const label = type === 'vfat' ? espLabel : name
    const size =
      volume === undefined
        ? { bytes: partition.bytes, sectorBytes: disk.sectorBytes }
        : { bytes: partition.bytes - luksHeaderBytes, sectorBytes: volumeSectorBytes }
    const image = await fileSystems.build({ type, ...size, label, files })
    await this.#writeContent(partition, volume === undefined ? image : encryptedImage(volume, image), moved)
  }

  async #writeContent(
    partition: PlannedPartition,
    image: FileSystemImage,
    moved: (bytes: number) => void,
  ): Promise<void> {
    this.#built.push({ partition, image })
    for await (const { offset, bytes } of image.parts()) {
      await this.#components.disk.write(partition.offset + offset, bytes)
      moved(bytes.byteLength)
    }
  }

  #partition(name: string): PlannedPartition {
    const found = this.#partitions.find((partition) => partition.name === name)
    if (found === undefined) throw new TypeError(`there is no partition ${name}`)
    return found
  }
}
