import { imageFiles } from '../model/layout.ts'
import { type ImageManifest, manifestFiles, parseManifest } from '../model/manifest.ts'
import { readUki } from '../model/uki.ts'
import { MusterError } from '../../errors/index.ts'
import { type InstallMedia, openMedia } from './media.ts'

/** What can be read from an image. */
export interface ImageFacts {
  readonly path: string
  readonly form: InstallMedia['form']
  readonly manifest: ImageManifest
  /** Differences between the manifest and the install media; empty where there are none. */
  readonly faults: readonly string[]
  /** Whether the install media has a configuration of its own. */
  readonly configured: boolean
}

/** How much of an entry is read: its section table, os-release and command line come before the kernel. */
const ukiHeadBytes = 1_024 * 1_024

/** Reads an ISO or a directory with an image's files, and checks it against its manifest. Throws ERR_IMAGE_UNKNOWN. */
export function inspectImage(path: string): ImageFacts {
  const medium = openMedia(path)
  const parsed = parseManifest(medium.read(imageFiles.manifest))
  if (!parsed.ok)
    throw new MusterError('ERR_IMAGE_UNKNOWN', { path, detail: `its manifest: ${parsed.detail}` })
  const { manifest } = parsed
  const config = medium.files.has(imageFiles.config) ? medium.read(imageFiles.config).toString('utf8') : ''
  return {
    path,
    form: medium.form,
    manifest,
    faults: findFaults(medium, manifest),
    configured: config.trim() !== '',
  }
}

function findFaults(medium: InstallMedia, manifest: ImageManifest): readonly string[] {
  const sizes = manifestFiles.flatMap((name) => {
    const found = medium.files.get(name)?.bytes
    const { bytes } = manifest.files[name]
    if (found === bytes) return []
    return [found === undefined ? `${name} is missing` : `${name} has ${found} bytes instead of ${bytes}`]
  })
  if (sizes.length > 0) return sizes
  const id = medium.read(imageFiles.id).toString('utf8').trim()
  const entries = [imageFiles.installed, imageFiles.recovery].flatMap((name) => {
    const facts = readUki(medium.read(name, ukiHeadBytes))
    return facts?.imageId === manifest.imageId ? [] : [`${name} boots another image`]
  })
  return [...(id === manifest.imageId ? [] : [`${imageFiles.id} names another image`]), ...entries]
}
