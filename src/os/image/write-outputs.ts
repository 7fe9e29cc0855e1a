import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { imageFiles, mediaConfigBytes, netbootFile } from '../model/layout.ts'
import { injectConfig } from './inject.ts'
import { paddedConfig } from './media.ts'
import { sbomFile } from './sbom/spdx.ts'
import { emptyDirectory, type LoaderFiles, makeEsp, makeIso } from './stages/iso.ts'

/** What a build made, in its own directory. */
export interface BuiltParts {
  /** Directory with the files of the image, by the names of `imageFiles`, the SBOM and `netbootFile`. */
  readonly directory: string
  /** systemd-boot. */
  readonly loader: string
  /** The unified kernel image of the live system. */
  readonly live: string
  readonly imageId: string
  readonly enrolment?: LoaderFiles['enrolment']
}

/** Files of an image that its machines get as well. The configuration belongs to the ISO alone. */
const imageFileNames = [...Object.values(imageFiles), sbomFile].filter(
  (name) => name !== imageFiles.directory && name !== imageFiles.config,
)

/**
 * Writes the ISO, and the directory that upgrades are made from. Only the ISO holds the configuration of the site, with
 * its token and passwords. It gets that last, and no other file of the build ever holds it: an interrupted build leaves
 * no secret.
 */
export async function writeOutputs(
  parts: BuiltParts,
  to: { readonly iso: string; readonly image: string },
  { config, epochSeconds }: { readonly config: string | undefined; readonly epochSeconds: number },
): Promise<void> {
  const at = (name: string): string => join(parts.directory, name)
  writeFileSync(at(imageFiles.id), `${parts.imageId}\n`)
  writeFileSync(at(imageFiles.config), paddedConfig('', mediaConfigBytes))
  const volumeId = parts.imageId.slice(0, 8)
  await makeEsp(parts, at('esp.img'), { epochSeconds, volumeId })
  const unfinished = `${to.iso}.part`
  try {
    const mode = config === undefined ? 0o644 : 0o600
    const medium = [...imageFileNames, imageFiles.config, netbootFile].map(at)
    await makeIso(medium, at('esp.img'), unfinished, { epochSeconds, volume: 'MUSTER', mode })
    emptyDirectory(to.image)
    for (const name of imageFileNames) renameSync(at(name), join(to.image, name))
    if (config !== undefined) injectConfig(unfinished, config)
    renameSync(unfinished, to.iso)
  } finally {
    rmSync(unfinished, { force: true })
  }
}
