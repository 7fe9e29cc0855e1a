import { rmSync, writeFileSync } from 'node:fs'
import { replaceFile } from '../../../system/files.ts'
import { imageFiles } from '../../model/layout.ts'
import { inspectImage } from '../inspect.ts'
import { openMedia } from '../media.ts'
import { runProgram } from '../run.ts'
import { type Extent, writeCard } from './write-card.ts'

export const diskFormats = ['qcow2', 'raw'] as const
export type DiskFormat = (typeof diskFormats)[number]

/**
 * Writes a disk for virtual machines with the image, the configuration and the applications of an ISO. Like a card
 * image, it has no identity until its first boot. Throws as `writeCard` does.
 */
export async function writeTemplate(
  iso: string,
  output: string,
  format: DiskFormat,
  apps?: Extent,
): Promise<void> {
  const config = openMedia(iso).read(imageFiles.config).toString().trimEnd()
  const content = {
    image: iso,
    manifest: inspectImage(iso).manifest,
    config: config === '' ? undefined : `${config}\n`,
    apps,
    epochSeconds: Math.floor(Date.now() / 1_000),
  }
  if (format === 'raw') return writeCard(output, content)
  const raw = `${output}.raw`
  try {
    await writeCard(raw, content)
    await replaceFile(output, async (part) => {
      // It will contain the token. qemu-img keeps the mode of a file that exists.
      rmSync(part, { force: true })
      writeFileSync(part, '', { mode: 0o600 })
      await runProgram(['qemu-img', 'convert', '-f', 'raw', '-O', 'qcow2', raw, part])
    })
  } finally {
    rmSync(raw, { force: true })
  }
}
