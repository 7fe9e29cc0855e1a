import { randomBytes, randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { readConfig } from '../../config/index.ts'
import { MusterError } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { version } from '../../version.ts'
import { card, cardPartitions } from '../model/card.ts'
import { decodeGpt, primaryTable } from '../model/gpt.ts'
import { imageFiles, systemPaths } from '../model/layout.ts'
import { edgeBytes, type PlannedPartition } from '../model/partitions.ts'
import type { DiskTarget, InstallerComponents } from '../ports.ts'
import { createInstaller } from '../wiring/installer.ts'
import { installImage } from './install-image.ts'
import { readInstallOptions } from './install-options.ts'
import { openImage } from './open-image.ts'
import { cannotEncrypt } from './prepare-encryption.ts'
import { regionOf } from './read-table.ts'
import { chunkBytesDefault, readRegion } from './stages.ts'

export interface CardSetup {
  readonly root: string
  /** A copy of the files on the card's setup partition. */
  readonly directory: string
  readonly device: string
  /** The site's file, checked by the caller. */
  readonly config: string
  readonly say: (line: string) => void
}

/**
 * Turns a disk that a card image was written to into an installed one. Until the new partition table is written, it
 * touches only unused space, so an interrupted setup starts over. Throws ERR_CARD, ERR_ENCRYPTION, and as `installImage`.
 */
export async function setUpCard(
  { root, directory, device, config, say }: CardSetup,
  installer: InstallerComponents = createInstaller(),
): Promise<void> {
  const { options } = readInstallOptions(
    readConfig([{ path: card.configFile, text: config }], 'machine').config?.machine.install,
  )
  if (options.encrypt !== 'none') throw cannotEncrypt('a board that boots from a card has no Secure Boot')
  const { espBytes, slotBytes, ...wishes } = options.partitions
  if ((espBytes ?? slotBytes) !== undefined)
    say('warning: the sizes of the boot partition and the slots are fixed on a card')
  const verify = await installer.readKeys([join(root, systemPaths.imageKeys)])
  const source = await installer.openSource(`dir:${join(directory, imageFiles.directory)}`)
  const signed = await openImage(source, verify)
  await source.close()
  const { manifest } = signed
  const partitions = cardPartitions(manifest)
  await using disk = closing(await installer.openDisk(device, 'claim'))
  if (partitions === undefined || !(await hasExactly(disk, partitions)))
    throw new MusterError('ERR_CARD', { detail: 'its partitions are not those of the card image' })
  const [, slot, setup] = partitions
  // Only the root is copied. The installer verifies both copies against the manifest.
  const inSlot = { offset: slot.offset, bytes: manifest.files[imageFiles.root].bytes }
  const image = { ...signed, open: () => readRegion(disk, inSlot, chunkBytesDefault) }
  let last = ''
  await installImage(
    { disk, image, fileSystems: installer.fileSystems },
    {
      architecture: manifest.architecture,
      isCard: true,
      wishes,
      cloudConfig: [{ name: '20_medium.yaml', text: config }],
      machineId: randomBytes(16).toString('hex'),
      newGuid: randomUUID,
      installer: version,
      onProgress({ title }) {
        if (title !== last) say(title)
        last = title
      },
    },
  )
  // Slot b now starts with the site's file, followed by the backup of the old table.
  await disk.write(setup.offset, new Uint8Array(setup.bytes + edgeBytes))
  await disk.flush()
}

async function hasExactly(disk: DiskTarget, partitions: readonly PlannedPartition[]): Promise<boolean> {
  const { header, entries } = primaryTable(disk)
  const table = decodeGpt(
    await disk.read(header.offset, header.bytes),
    await disk.read(entries.offset, entries.bytes),
    1,
  )
  return (
    table?.partitions.length === partitions.length &&
    partitions.every(({ name, offset }) => regionOf(table, name, disk)?.offset === offset)
  )
}
