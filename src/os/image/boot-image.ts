import { statSync } from 'node:fs'
import { MusterError } from '../../errors/index.ts'
import { imageFiles, netbootFile } from '../model/layout.ts'
import { manifestFiles, parseManifest } from '../model/manifest.ts'
import type { BootImage } from '../netboot/boot-image.ts'
import { fileOf, openMedia } from './media.ts'

/** What an ISO has for a network boot, and its configuration. Throws ERR_IMAGE_UNKNOWN, ERR_NETBOOT. */
export function bootImageOfIso(path: string): { readonly image: BootImage; readonly config: string } {
  const media = openMedia(path)
  if (!media.files.has(netbootFile))
    throw new MusterError('ERR_NETBOOT', {
      detail: `${path} has no ${netbootFile}`,
      remedy: 'Use an ISO that muster 0.3.0 or later has built.',
    })
  const parsed = parseManifest(media.read(imageFiles.manifest))
  if (!parsed.ok)
    throw new MusterError('ERR_IMAGE_UNKNOWN', { path, detail: `its manifest is invalid: ${parsed.detail}` })
  const files = [imageFiles.manifest, imageFiles.signature, ...manifestFiles].map((name) => {
    const { offset, bytes } = fileOf(media, name)
    if (offset + bytes > statSync(path).size)
      throw new MusterError('ERR_IMAGE_UNKNOWN', { path, detail: `${name} is truncated` })
    return [name, { path, offset, bytes }] as const
  })
  return {
    image: { manifest: parsed.manifest, installer: media.read(netbootFile), files: new Map(files) },
    config: media.read(imageFiles.config).toString().trimEnd(),
  }
}
