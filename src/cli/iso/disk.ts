import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { appsOnMedia } from '../../apps/iso-pack.ts'
import { usage } from '../../errors/index.ts'
import { type DiskFormat, diskFormats, writeTemplate } from '../../os/image/card/write-template.ts'
import { provideTools } from '../../os/image/tools.ts'
import type { Invocation } from '../command.ts'
import type { Needs } from '../commands/image-build.ts'
import { giveToCaller } from '../image-output.ts'

// `muster iso --disk`.

/** Says before the long work why there can be no disk. Throws ERR_USAGE, ERR_IMAGE_TOOLS. */
export async function prepareDisk({ terminal }: Invocation, format: DiskFormat, needs: Needs): Promise<void> {
  if (needs.secureBoot)
    throw usage(
      'the configuration encrypts disks, which only an installation from the ISO does: leave out --disk',
    )
  await provideTools((line) => void terminal.stderr.write(`${line}\n`), ['raw', format])
}

/** Makes the disk of the ISO in a directory, and warns about any other. */
export async function renewDisks(
  { terminal }: Invocation,
  directory: string,
  wanted: DiskFormat | undefined,
): Promise<void> {
  for (const format of diskFormats) {
    const path = join(directory, `muster.${format}`)
    if (format === wanted) {
      const iso = join(directory, 'muster.iso')
      await writeTemplate(iso, path, format, await appsOnMedia(iso))
      giveToCaller([path], terminal)
      terminal.stderr.write(
        `${path} is a template for virtual machines with UEFI. Clone it before it has ever booted.\n`,
      )
    } else if (existsSync(path))
      terminal.stderr.write(`warning: ${path} is from an earlier ISO: add --disk ${format} to renew it\n`)
  }
}
