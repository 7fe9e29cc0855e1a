import { randomUUID } from 'node:crypto'
import { ftruncateSync, mkdirSync, readFileSync, readSync, rmSync, writeFileSync, writeSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { entryName } from '../../os/model/entry-name.ts'
import type { DiskGeometry, GptPartition } from '../../os/model/gpt.ts'
import { decodeGpt, encodeGpt, primaryTable } from '../../os/model/gpt.ts'
import { configPaths, espPaths, partitionNames, partitionTypes, systemPaths } from '../../os/model/layout.ts'
import type { PlannedPartition } from '../../os/model/partitions.ts'
import { encodeRecords, noRecords } from '../../os/model/records.ts'
import type { UkiFacts } from '../../os/model/uki.ts'
import { openFile } from '../../system/disposable.ts'
import { labImageKey, readLabImage } from './lab-image.ts'
import { networkctlProgram, systemctlProgram } from './power.ts'
import { verifiesFully } from './small-image.ts'

// The disk of a host that runs images. Its slots lie in a file, as on a real disk, and what a machine mounts are directories
// of the host: /efi, /config, /persist. Upgrades work on it without knowing that it is none.

const sectorBytes = 512
const mebibyte = 1_024 * 1_024

/** Path of the disk below the root of its host. */
export const diskPath = '/disk'

/** Where the installer puts the cloud-config from the install media. */
const installedConfig = `${systemPaths.config}/${configPaths.cloudConfig}/20_medium.yaml`

/** What a host is installed with. */
export interface Installation {
  /** Directory of an image for labs. */
  readonly image: string
  readonly cloudConfig: string
  /** Size of a slot; default: enough for every image that `muster lab image` makes. */
  readonly slotBytes?: number
}

/** The cloud-config with which a host was installed. */
export function installedConfigOf(root: string): string {
  return readFileSync(join(root, installedConfig), 'utf8')
}

/** Installs an image on an empty host: it is known to be good there. Throws ERR_IMAGE_SOURCE. */
export function installHost(root: string, { image, cloudConfig, slotBytes = mebibyte }: Installation): void {
  const { manifest, root: slot, entry } = readLabImage(image)
  const below = (path: string): string => join(root, path)
  for (const path of [systemPaths.config, systemPaths.persistent, systemPaths.esp, systemPaths.imageKeys])
    rmSync(below(path), { recursive: true, force: true })
  makeDisk(below(diskPath), slotBytes, slot)
  const write = (path: string, content: string | Uint8Array, mode = 0o600): void => {
    mkdirSync(dirname(below(path)), { recursive: true, mode: 0o700 })
    writeFileSync(below(path), content, { mode })
  }
  for (const path of [systemPaths.persistent, '/var/lib/muster', '/var/lib/rancher'])
    mkdirSync(below(path), { recursive: true, mode: 0o700 })
  const records = { ...noRecords, highestEpoch: manifest.epoch, blessed: [manifest.imageId] }
  write(`${systemPaths.esp}/${espPaths.entries}/${entryName(manifest.version)}`, entry)
  write(`${systemPaths.config}/${configPaths.images}`, encodeRecords(records))
  write(installedConfig, cloudConfig)
  write(`${systemPaths.imageKeys}/lab.pem`, labImageKey)
  write('/usr/bin/systemctl', systemctlProgram(root), 0o700)
  write('/usr/bin/networkctl', networkctlProgram(root), 0o700)
}

/** A file with the partitions of an installed disk, and an image in the first slot. */
function makeDisk(path: string, slotBytes: number, slot: Uint8Array): void {
  const sizes: readonly (readonly [name: string, type: string, bytes: number])[] = [
    [partitionNames.esp, partitionTypes.esp, mebibyte],
    [partitionNames.slotA, partitionTypes.slot, slotBytes],
    [partitionNames.slotB, partitionTypes.slot, slotBytes],
    [partitionNames.recovery, partitionTypes.slot, slotBytes],
    [partitionNames.config, partitionTypes.linux, mebibyte],
    [partitionNames.persistent, partitionTypes.linux, mebibyte],
  ]
  let next = mebibyte / sectorBytes
  const partitions = sizes.map(([name, type, bytes]): GptPartition => {
    const firstLba = next
    next += Math.ceil(bytes / sectorBytes)
    return { name, type, id: randomUUID(), firstLba, lastLba: next - 1 }
  })
  const disk: DiskGeometry = { sizeBytes: next * sectorBytes + mebibyte, sectorBytes }
  using file = openFile(path, 'w', 0o600)
  ftruncateSync(file.fd, disk.sizeBytes)
  for (const { offset, bytes } of Object.values(encodeGpt({ diskId: randomUUID(), partitions }, disk)))
    writeSync(file.fd, bytes, 0, bytes.length, offset)
  const [, first] = partitions
  writeSync(file.fd, slot, 0, slot.length, first!.firstLba * sectorBytes)
}

/** Finds the slot with an image, and checks all of it, as the kernel does. Undefined: none has it whole. */
export function findSlot(
  root: string,
  image: Pick<UkiFacts, 'imageId' | 'blocks' | 'salt'>,
): { readonly partition: string; readonly content: Uint8Array } | undefined {
  return slotsOf(root)
    .map(({ name, offset, bytes }) => ({
      partition: name,
      content: readDisk(root, offset, Math.min(mebibyte, bytes)),
    }))
    .find(({ content }) => verifiesFully(content, image))
}

/** The partitions of a host's disk; none if it has no table. */
export function partitionsOf(root: string): readonly PlannedPartition[] {
  const { header, entries } = primaryTable({ sizeBytes: 0, sectorBytes })
  const table = decodeGpt(
    readDisk(root, header.offset, header.bytes),
    readDisk(root, entries.offset, entries.bytes),
    1,
  )
  return (table?.partitions ?? []).map(({ name, type, firstLba, lastLba }) => ({
    name,
    type,
    offset: firstLba * sectorBytes,
    bytes: (lastLba - firstLba + 1) * sectorBytes,
  }))
}

export function slotsOf(root: string): readonly PlannedPartition[] {
  return partitionsOf(root).filter(
    ({ name }) => name === partitionNames.slotA || name === partitionNames.slotB,
  )
}

export function readDisk(root: string, offset: number, bytes: number): Buffer {
  using file = openFile(join(root, diskPath), 'r')
  const buffer = Buffer.alloc(bytes)
  readSync(file.fd, buffer, 0, bytes, offset)
  return buffer
}
