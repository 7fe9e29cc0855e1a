import { MusterError } from '../../errors/index.ts'
import { headOf, paddingOf, tarBytes, tarEnd } from '../../system/tar.ts'
import { imageFiles } from '../../os/model/layout.ts'
import type { ImageManifest } from '../../os/model/manifest.ts'
import { manifestBytesMax, manifestFiles, parseManifest, signatureBytes } from '../../os/model/manifest.ts'
import type { ImageSource } from '../../os/ports.ts'

/** An image as an archive that `muster upgrade --source file:…` of any version reads. */
export interface ImageArchive {
  readonly manifest: ImageManifest
  /** Size of `whole`. */
  readonly bytes: number
  whole(): AsyncIterable<Uint8Array>
  /** An archive with only the manifest and its signature. */
  label(): AsyncIterable<Uint8Array>
}

/** Opens an image as an archive. Its signature is checked where it is installed. Throws ERR_IMAGE_SOURCE. */
export async function archiveOf(source: ImageSource): Promise<ImageArchive> {
  const encoded = await source.read(imageFiles.manifest, manifestBytesMax)
  const signature = await source.read(imageFiles.signature, signatureBytes + 1)
  const parsed = encoded === undefined ? undefined : parseManifest(encoded)
  if (encoded === undefined || signature === undefined || parsed?.ok !== true) {
    const detail = 'it has no signed manifest'
    throw new MusterError('ERR_IMAGE_SOURCE', { source: source.name, detail })
  }
  const { manifest } = parsed
  const names = Buffer.concat([
    tarBytes(entryOf(imageFiles.manifest, encoded), 0),
    tarBytes(entryOf(imageFiles.signature, signature), 0),
  ])
  const sizes = manifestFiles.map((file) => manifest.files[file].bytes)
  const content = sizes.reduce(
    (sum, size) => sum + headOf(entryOf('file'), size, 0).length + size + paddingOf(size),
    0,
  )
  return {
    manifest,
    bytes: names.length + content + tarEnd.length,
    async *label() {
      yield Buffer.concat([names, tarEnd])
    },
    async *whole() {
      yield names
      for (const file of manifestFiles) {
        const { bytes } = manifest.files[file]
        yield headOf(entryOf(file), bytes, 0)
        yield* source.open(file)
        yield Buffer.alloc(paddingOf(bytes))
      }
      yield tarEnd
    },
  }
}

function entryOf(path: string, content?: Uint8Array): Parameters<typeof tarBytes>[0] {
  const entry = { path, kind: 'file', mode: 0o644 } as const
  return content === undefined ? entry : { ...entry, content: Buffer.from(content) }
}
