import { createHash } from 'node:crypto'
import { type FileHandle, open, rm } from 'node:fs/promises'
import { replaceFile } from '../../../system/files.ts'
import { readAt } from '../../../system/read-at.ts'
import { imageFiles, kernelParameters, mediaConfigBytes, netbootFile } from '../../model/layout.ts'
import { encodeManifest, type FileDigest, type ImageManifest, parseManifest } from '../../model/manifest.ts'
import { readSections, usedBytes } from '../../model/pe.ts'
import { ukiHeadBytes } from '../../model/uki.ts'
import { editRecipes, recipesSection } from '../../netboot/entry-recipes.ts'
import { writeAll } from '../inject.ts'
import { configFor, fileOf, type InstallMedia, openMedia, paddedConfig } from '../media.ts'
import { signBytes, type SigningKey } from '../signing.ts'
import { blankArguments, blankKey, keyText, unusable } from './header.ts'
import { digestOf, resizeManifest, saltAgain, withVersion } from './other-version.ts'
import type { OpenBase } from './read-base.ts'

export interface Owner {
  readonly key: SigningKey
  /** Cloud-config, checked by the caller. */
  readonly config: string
  /** By default, that of the base. */
  readonly version?: string
  /** The caller has checked that they fit. */
  readonly kernelArguments?: string
  /** May refuse the verified ISO, before that replaces the previous one. */
  readonly check: (iso: string) => Promise<void>
  readonly signal: AbortSignal
  readonly onProgress?: (share: number) => void
}

/** The disk starts to write after so many bytes, instead of idling until the end. */
const flushBytes = 32 * 2 ** 20

/**
 * Copies the ISO of a base image, verifies it, and fills in its blanks. Nothing changes its size or place, so no file
 * system is rewritten. A failure leaves the previous ISO. Throws ERR_BASE_IMAGE, ERR_IMAGE_CONFIG_SIZE.
 */
export async function writeOwnerIso(base: OpenBase, output: string, owner: Owner): Promise<ImageManifest> {
  // One that is too long is refused before the copy.
  paddedConfig(owner.config, mediaConfigBytes)
  return replaceFile(output, async (part) => {
    // A leftover file would keep its permissions.
    await rm(part, { force: true })
    await using file = await open(part, 'wx+', 0o600)
    const { flushed } = await copyVerified(base, file, owner)
    const media = openMedia(part)
    const manifest = fillEntries(base, media, file.fd, owner)
    await owner.check(part)
    const encoded = encodeManifest(manifest)
    if (manifest.version !== base.header.version) resizeManifest(base.name, media, file.fd, encoded.length)
    const files = {
      [imageFiles.manifest]: encoded,
      [imageFiles.signature]: signBytes(encoded, owner.key),
      [imageFiles.config]: paddedConfig(configFor(media, owner.config), mediaConfigBytes),
    }
    for (const [name, content] of Object.entries(files)) {
      const { offset, bytes } = fileOf(openMedia(part), name)
      if (bytes !== content.length) throw unusable(base.name, `its ${name} needs another version of muster`)
      writeAll(file.fd, content, offset)
    }
    await flushed
    await file.sync()
    return manifest
  })
}

/** The disk goes on writing while the caller works. Linux reports a failed write only once, so `flushed` must be awaited. */
async function copyVerified(
  base: OpenBase,
  file: FileHandle,
  { signal, onProgress }: Owner,
): Promise<{ flushed: Promise<unknown> }> {
  const { name, header } = base
  const hash = createHash('sha256')
  let [bytes, flushed] = [0, Promise.resolve()]
  for await (const chunk of base.iso()) {
    signal.throwIfAborted()
    if (bytes + chunk.length > header.bytes) throw unusable(name, 'it is longer than its signed size')
    const writing = file.write(chunk, { position: bytes })
    hash.update(chunk)
    const { bytesWritten } = await writing
    writeAll(file.fd, chunk.subarray(bytesWritten), bytes + bytesWritten)
    bytes += chunk.length
    onProgress?.(bytes / header.bytes)
    if (bytes % flushBytes >= chunk.length) continue
    flushed = flushed.then(() => file.datasync())
    flushed.catch(() => undefined)
  }
  if (bytes < header.bytes) throw unusable(name, `it is truncated: ${header.bytes - bytes} bytes are missing`)
  if (hash.digest('hex') !== header.sha256) throw unusable(name, 'its content does not match its signature')
  // The last flush starts at once: the caller may not yield for a while.
  const all = Promise.all([flushed, file.datasync()])
  all.catch(() => undefined)
  return { flushed: all }
}

/** An entry's os-release and command line lie within so many bytes before its blank. */
const textsBytes = 16_384

/** Puts the owner's public key, version and kernel arguments into every boot entry. Returns the manifest with their new digests. */
function fillEntries(
  { name, header }: OpenBase,
  media: InstallMedia,
  fd: number,
  { key, version = header.version, kernelArguments = '' }: Owner,
): ImageManifest {
  const parsed = parseManifest(media.read(imageFiles.manifest))
  const sections = readSections(media.read(imageFiles.installed, ukiHeadBytes))
  const section = sections?.find((each) => each.name === recipesSection)
  if (!parsed.ok || section === undefined) throw unusable(name, 'its ISO needs another version of muster')
  const room = header.argumentBytes ?? 0
  // The edits work on bytes.
  const own = Buffer.from(kernelArguments).toString('latin1').padEnd(room)
  const filled = `${own}${kernelParameters.key}=${keyText(key.privateKey)}`
  const before = parsed.manifest
  const after =
    version === before.version && kernelArguments === ''
      ? before
      : { ...before, version, ...saltAgain(media, fd, before, `${version} ${kernelArguments}`.trim()) }
  const edit = (text: string): string =>
    withVersion(name, text, before, after).replace(blankArguments(room) + blankKey, () => filled)
  for (const blank of header.blanks) {
    const start = Math.max(0, blank - textsBytes)
    const text = Buffer.from(readAt(fd, start, blank + blankKey.length - start)!).toString('latin1')
    writeAll(fd, Buffer.from(edit(text), 'latin1'), start)
  }

  // The installed entry describes two others, so its digest comes last.
  const digest = (file: string): FileDigest => digestOf(fd, fileOf(media, file))
  const recovery = digest(imageFiles.recovery)
  const hashes = { [imageFiles.recovery]: recovery.sha256, [netbootFile]: digest(netbootFile).sha256 }
  const offset = fileOf(media, imageFiles.installed).offset + section.fileOffset
  writeAll(fd, editRecipes(readAt(fd, offset, usedBytes(section))!, edit, hashes), offset)
  const changed = { [imageFiles.recovery]: recovery, [imageFiles.installed]: digest(imageFiles.installed) }
  const root = after === before ? {} : { [imageFiles.root]: digest(imageFiles.root) }
  return { ...after, files: { ...before.files, ...changed, ...root } }
}
