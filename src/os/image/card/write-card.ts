import { createReadStream, createWriteStream, readFileSync, renameSync, rmSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { MusterError } from '../../../errors/index.ts'
import { sha256 } from '../../../system/sha256.ts'
import { card, cardPartitions } from '../../model/card.ts'
import { freshEntryName } from '../../model/entry-name.ts'
import { encodeGpt } from '../../model/gpt.ts'
import { espLabel, espPaths, imageFiles, loaderPaths } from '../../model/layout.ts'
import { loaderConfig } from '../../model/loader-settings.ts'
import type { ImageManifest } from '../../model/manifest.ts'
import { asGptPartitions, edgeBytes, type PlannedPartition } from '../../model/partitions.ts'
import { runProgram } from '../run.ts'

export interface CardContent {
  /** The directory of a built image. */
  readonly image: string
  readonly manifest: ImageManifest
  /** What the board needs on its ESP, by name. */
  readonly firmware: ReadonlyMap<string, Buffer>
  readonly config: string | undefined
  readonly epochSeconds: number
}

const readme = [
  `Save your site's configuration here as ${card.configFile}, then boot the board from this card.`,
  'The first boot moves the file to another partition, and removes this one.',
  'If it fails, it writes the reason to error.txt.',
  '',
].join('\r\n')

type Files = readonly (readonly [path: string, content: Buffer | string])[]

/** Writes a card image as a sparse file. The same content gives the same bytes. Throws ERR_IMAGE_CONTENT, ERR_IMAGE_COMMAND. */
export async function writeCard(output: string, content: CardContent): Promise<void> {
  const { image, manifest, firmware, config, epochSeconds } = content
  const partitions = cardPartitions(manifest)
  if (partitions === undefined)
    throw new MusterError('ERR_IMAGE_CONTENT', { detail: 'its kernel and initrd are too large for a card' })
  const [esp, slot, setup] = partitions
  const read = (name: string): Buffer => readFileSync(join(image, name))
  const unfinished = `${output}.part`
  rmSync(unfinished, { force: true })
  try {
    await using file = await open(unfinished, 'w', config === undefined ? 0o644 : 0o600)
    const geometry = { sizeBytes: setup.offset + setup.bytes + edgeBytes, sectorBytes: card.sectorBytes }
    await file.truncate(geometry.sizeBytes)
    await writeFat(unfinished, esp, ['-F', '32', '-s', '8', '-n', espLabel], epochSeconds, [
      ...firmware,
      // Not at the fallback path: U-Boot would start it from there, and skip its script.
      [loaderPaths(manifest.architecture)[1], read(imageFiles.loader)],
      [espPaths.loaderConfig, loaderConfig],
      [espPaths.recovery, read(imageFiles.recovery)],
      [`${espPaths.entries}/${freshEntryName(manifest.version)}`, read(imageFiles.installed)],
    ])
    await pipeline(
      createReadStream(join(image, imageFiles.root)),
      createWriteStream(unfinished, { flags: 'r+', start: slot.offset }),
    )
    await writeFat(unfinished, setup, ['-F', '16', '-s', '4', '-n', 'MUSTER'], epochSeconds, [
      ['README.txt', readme],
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
