import { onMachine } from '../../system/hardware.ts'
import { randomBytes, randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { copyApps } from '../../apps/iso-pack.ts'
import { type ConfigSource, readConfig } from '../../config/index.ts'
import { MusterError } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { readIfPossible } from '../../system/files.ts'
import { version } from '../../version.ts'
import { appsOffset, card, cardPartitions } from '../model/card.ts'
import { decodeGpt, primaryTable } from '../model/gpt.ts'
import { imageFiles, systemPaths } from '../model/layout.ts'
import { edgeBytes, type PlannedPartition } from '../model/partitions.ts'
import type { DiskTarget, InstallerComponents } from '../ports.ts'
import { createInstaller } from '../wiring/installer.ts'
import { chooseFileSystem } from './data-file-system.ts'
import { type CloudConfigFile, installImage } from './install-image.ts'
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
  /** The site's file and what the hypervisor says, checked by the caller. */
  readonly sources: readonly (ConfigSource & CloudConfigFile)[]
  /** Whether it is a disk for virtual machines, not a board's. */
  readonly isTemplate: boolean
  readonly say: (line: string) => void
}

/**
 * Turns a disk that a card image was written to into an installed one. Until the new partition table is written, it
 * touches only unused space, so an interrupted setup starts over. Throws ERR_CARD, ERR_ENCRYPTION, and as `installImage`.
 */
export async function setUpCard(
  { root, directory, device, sources, isTemplate, say }: CardSetup,
  installer: InstallerComponents = createInstaller(),
): Promise<void> {
  const { options } = readInstallOptions(
    readConfig(onMachine(sources, root), 'machine').config?.machine.install,
  )
  if (options.encrypt !== 'none')
    throw cannotEncrypt(
      isTemplate
        ? 'only an installation from the ISO can do that'
        : 'a board that boots from a card has no Secure Boot',
    )
  const { espBytes, slotBytes, ...wishes } = options.partitions
  if ((espBytes ?? slotBytes) !== undefined)
    say('warning: the sizes of the boot partition and the slots cannot be set for a card image or a template')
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
  const bytes = isTemplate ? Number(readFileSync(join(directory, card.templateFile), 'utf8')) : 0
  const apps = { path: device, offset: appsOffset(setup), bytes }
  let last = ''
  await installImage(
    { disk, image, fileSystems: installer.fileSystems },
    {
      architecture: manifest.architecture,
      isCard: true,
      wishes,
      cloudConfig: sources.map(({ name, text }) => ({ name, text })),
      ...(isTemplate && {
        fileSystem: options.fileSystem ?? (await chooseFileSystem(installer.run, 'running', say)),
        machineUuid: await virtualUuid(root, installer),
      }),
      fillData: bytes > 0 ? (data) => copyApps(apps, data) : undefined,
      machineId: randomBytes(16).toString('hex'),
      newGuid: randomUUID,
      installer: version,
      onProgress({ title }) {
        if (title !== last) say(title)
        last = title
      },
    },
  )
  // A slot still has the site's file, the backup of the old table, and the applications.
  for (let at = setup.offset; at < apps.offset + bytes; at += edgeBytes)
    await disk.write(at, new Uint8Array(edgeBytes))
  await disk.flush()
}

/** Undefined on hardware, whose disk may move to another board. */
async function virtualUuid(root: string, { run }: InstallerComponents): Promise<string | undefined> {
  const found = await run(['systemd-detect-virt', '--vm']).catch(() => undefined)
  return found?.exitCode === 0
    ? readIfPossible(join(root, '/sys/class/dmi/id/product_uuid'))?.trim()
    : undefined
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
