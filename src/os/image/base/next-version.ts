import { openFile } from '../../../system/disposable.ts'
import { imageFiles } from '../../model/layout.ts'
import { encodeManifest, type ImageManifest } from '../../model/manifest.ts'
import { ukiHeadBytes } from '../../model/uki.ts'
import { writeAll } from '../inject.ts'
import { inspectImage } from '../inspect.ts'
import { fileOf, openMedia } from '../media.ts'
import { signBytes, type SigningKey } from '../signing.ts'
import { digestOf, resizeManifest, saltAgain, withVersion } from './other-version.ts'

/**
 * Turns an ISO into an upgrade for its own machines, in place. It is only good for a test: the ISO cannot boot afterwards,
 * and its entries lose their signatures for Secure Boot.
 */
export function makeNextVersion(iso: string, key: SigningKey): ImageManifest {
  const [media, { manifest: before }] = [openMedia(iso), inspectImage(iso)]
  using file = openFile(iso, 'r+')
  const version = `${before.version}.1`
  const after = { ...before, version, ...saltAgain(media, file.fd, before, version) }
  const entries = [imageFiles.installed, imageFiles.recovery]
  for (const name of entries) {
    const head = withVersion(iso, media.read(name, ukiHeadBytes).toString('latin1'), before, after)
    writeAll(file.fd, Buffer.from(head, 'latin1'), fileOf(media, name).offset)
  }
  const digests = [...entries, imageFiles.root].map(
    (name) => [name, digestOf(file.fd, fileOf(media, name))] as const,
  )
  const manifest = { ...after, files: { ...before.files, ...Object.fromEntries(digests) } }
  const encoded = encodeManifest(manifest)
  resizeManifest(iso, media, file.fd, encoded.length)
  writeAll(file.fd, encoded, fileOf(media, imageFiles.manifest).offset)
  writeAll(file.fd, signBytes(encoded, key), fileOf(media, imageFiles.signature).offset)
  return manifest
}
