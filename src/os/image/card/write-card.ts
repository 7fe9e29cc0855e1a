import { createReadStream, createWriteStream, renameSync, rmSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { MusterError, usage } from '../../../errors/index.ts'
import { sha256 } from '../../../system/sha256.ts'
import { appsOffset, card, cardPartitions } from '../../model/card.ts'
import { freshEntryName } from '../../model/entry-name.ts'
import { encodeGpt } from '../../model/gpt.ts'
import { espLabel, espPaths, imageFiles, loaderPaths } from '../../model/layout.ts'
import { loaderConfig } from '../../model/loader-settings.ts'
import type { ImageManifest } from '../../model/manifest.ts'
import { asGptPartitions, edgeBytes, type PlannedPartition } from '../../model/partitions.ts'
import { biosNotice } from '../bios-notice.ts'
import { fileOf, openMedia } from '../media.ts'
import { runProgram } from '../run.ts'

/** A part of a file. */
export interface Extent {
  readonly path: string
  readonly offset: number
  readonly bytes: number
}

export interface CardContent {
  /** The directory of a built image, or an ISO. */
  readonly image: string
  readonly manifest: ImageManifest
  /** What the board needs on its ESP, by name. Missing for a template, whose firmware is the hypervisor's. */
  readonly firmware?: ReadonlyMap<string, Buffer>
  readonly apps?: Extent | undefined
  readonly config: string | undefined
  readonly epochSeconds: number
}

const readme = [
  `Save your site's configuration here as ${card.configFile}, then boot the board from this card.`,
  'The first boot moves the file to another partition, and removes this one.',
  'If it fails, it writes the reason to error.txt.',
  '',
].join('\r\n')

/** A hypervisor can enlarge a disk, but not shrink it. */
const templateBytesMin = 16 * 2 ** 30

type Files = readonly (readonly [path: string, content: Buffer | string])[]

/** Writes a card image as a sparse file. The same content gives the same bytes. Throws ERR_IMAGE_CONTENT, ERR_IMAGE_COMMAND. */
export async function writeCard(output: string, content: CardContent): Promise<void> {
  const { image, manifest, firmware, apps, config, epochSeconds } = content
  const partitions = cardPartitions(manifest)
  if (partitions === undefined)
    throw new MusterError('ERR_IMAGE_CONTENT', { detail: 'its kernel and initrd are too large for a card' })
  const [esp, slot, setup] = partitions
  const media = openMedia(image)
  const { read } = media
  const room = slot.bytes - setup.bytes - 2 * edgeBytes
  if (apps !== undefined && apps.bytes > room)
    throw usage(
      `a disk has room for ${Math.floor(room / 2 ** 20)} MiB of applications: leave out --app, and use \`muster app apply\``,
    )
  const [fallback, listed] = loaderPaths(manifest.architecture)
  const unfinished = `${output}.part`
  rmSync(unfinished, { force: true })
  try {
    await using file = await open(unfinished, 'w', config === undefined ? 0o644 : 0o600)
    const geometry = { sizeBytes: setup.offset + setup.bytes + edgeBytes, sectorBytes: card.sectorBytes }
    await file.truncate(firmware ? geometry.sizeBytes : Math.max(templateBytesMin, 10 * slot.bytes))
    await writeFat(unfinished, esp, ['-F', '32', '-s', '8', '-n', espLabel], epochSeconds, [
      // A board has no loader at the fallback path: U-Boot would start it from there, and skip its script.
      ...(firmware ?? [[fallback, read(imageFiles.loader)] as const]),
      [listed, read(imageFiles.loader)],
      [espPaths.loaderConfig, loaderConfig],
      [espPaths.recovery, read(imageFiles.recovery)],
      [`${espPaths.entries}/${freshEntryName(manifest.version)}`, read(imageFiles.installed)],
    ])
    const copy = ({ path, offset, bytes }: Extent, start: number): Promise<void> =>
      pipeline(
        createReadStream(path, { start: offset, end: offset + bytes - 1 }),
        createWriteStream(unfinished, { flags: 'r+', start }),
      )
    await copy(
      {
        ...fileOf(media, imageFiles.root),
        path: media.form === 'iso' ? image : join(image, imageFiles.root),
      },
      slot.offset,
    )
    if (apps !== undefined) await copy(apps, appsOffset(setup))
    await writeFat(unfinished, setup, ['-F', '16', '-s', '4', '-n', 'MUSTER'], epochSeconds, [
      firmware ? ['README.txt', readme] : [card.templateFile, String(apps?.bytes ?? 0)],
      ...[imageFiles.manifest, imageFiles.signature].map(
        (name) => [`${imageFiles.directory}/${name}`, read(name)] as const,
      ),
      ...(config === undefined ? [] : [[card.configFile, config] as const]),
    ])
    const newGuid = guidsOf(manifest.imageId)
    const table = encodeGpt(
      { diskId: newGuid(), partitions: asGptPartitions(partitions, geometry, newGuid) },
      geometry,
    )
    for (const { offset, bytes } of Object.values({ ...table }))
      await file.write(bytes, 0, bytes.byteLength, offset)
    if (firmware === undefined) await file.write(biosNotice, 0, biosNotice.length, 0)
    renameSync(unfinished, output)
  } finally {
    rmSync(unfinished, { force: true })
  }
}

async function writeFat(
  disk: string,
  { offset, bytes }: PlannedPartition,
  options: readonly string[],
  epochSeconds: number,
  files: Files,
): Promise<void> {
  const start = String(offset / card.sectorBytes)
  await runProgram([
    'mkfs.vfat',
    '--invariant',
    ...options,
    '-h',
    start,
    '--offset',
    start,
    disk,
    String(bytes / 1_024),
  ])
  const environment = { SOURCE_DATE_EPOCH: String(epochSeconds), MTOOLS_SKIP_CHECK: '1' }
  const volume = ['-i', `${disk}@@${offset}`]
  const directories = files.flatMap(([path]) =>
    [...path.matchAll(/\//g)].map(({ index }) => `::/${path.slice(0, index)}`),
  )
  await runProgram(['mmd', ...volume, ...new Set(directories)], { environment })
  for (const [path, content] of files)
    await runProgram(['mcopy', ...volume, '-', `::/${path}`], {
      environment,
      input: Readable.from([content]),
    })
}

/** Ids that follow from the image. The first boot replaces them with random ones. */
function guidsOf(imageId: string): () => string {
  let count = 0
  return () =>
    sha256(`${imageId} ${count++}`).replace(/^(.{8})(.{4})(.{3})(.{3})(.{12}).*/, '$1-$2-4$3-8$4-$5')
}
