import type { KeyObject } from 'node:crypto'
import { MusterError } from '../../errors/index.ts'
import type { ImageManifest } from '../model/manifest.ts'
import { artifactType, titleAnnotation, versionAnnotation } from './artifact.ts'
import type { RegistryOptions } from './connection.ts'
import { pushCosignSignature } from './cosign.ts'
import type { Descriptor } from './manifest.ts'
import { mediaTypes } from './manifest.ts'
import { parseReference, referenceText } from './reference.ts'
import type { Blob } from './uploader.ts'
import { blobOf, Uploader } from './uploader.ts'
import { architectures } from '../../system/architectures.ts'
import { closing } from '../../system/disposable.ts'

export interface Artifact extends Pick<ImageManifest, 'version' | 'architecture'> {
  readonly files: ReadonlyMap<string, Blob>
  /** More files if the tag has this version for another architecture, whose reference it is given. */
  readonly filesBeside?: (sibling: string) => Promise<ReadonlyMap<string, Blob>>
  /** The image key, for cosign's signature. */
  readonly key: KeyObject
}

/** Where a push can go: a tag. Throws ERR_REGISTRY_REFERENCE. */
export function parseDestination(text: string): ReturnType<typeof parseReference> & { readonly tag: string } {
  const { tag, ...reference } = parseReference(text)
  if (tag !== undefined && reference.digest === undefined) return { ...reference, tag }
  throw new MusterError('ERR_REGISTRY_REFERENCE', {
    reference: text,
    detail: 'a push needs a tag, not a digest',
  })
}

/**
 * Pushes an image, and returns its reference with the digest. The tag moves last, so it never points to an image that is
 * incomplete or lacks its signature. Other architectures of the same version stay under the tag. Throws ERR_REGISTRY_*.
 */
export async function pushArtifact(
  destination: string,
  { version, architecture, files, filesBeside, key }: Artifact,
  options: RegistryOptions,
): Promise<string> {
  const reference = parseDestination(destination)
  await using uploader = closing(new Uploader(reference, options))
  const layers: Descriptor[] = []
  const put = async (named: Artifact['files']): Promise<void> => {
    for (const [name, blob] of named)
      layers.push({ ...(await uploader.putBlob(blob)), annotations: { [titleAnnotation]: name } })
  }
  await put(files)
  const platform = { os: 'linux', architecture: architectures[architecture].name }
  const present = (await uploader.manifest(reference.tag))?.content
  const others = (present !== undefined && 'manifests' in present ? present.manifests : []).filter(
    (entry) =>
      entry.annotations?.[versionAnnotation] === version &&
      entry.platform?.architecture !== platform.architecture,
  )
  const [sibling] = others
  if (sibling !== undefined && filesBeside !== undefined)
    await put(await filesBeside(referenceText({ ...reference, digest: sibling.digest })))
  const config = await uploader.putBlob(blobOf('application/vnd.oci.empty.v1+json', Buffer.from('{}')))
  const annotations = { [versionAnnotation]: version }
  const about = { schemaVersion: 2, artifactType, annotations }
  const manifest = { ...about, mediaType: mediaTypes.manifest, config, layers }
  const own = { ...(await uploader.putManifest(manifest)), annotations, platform }
  const manifests = [...others, own].toSorted((a, b) => (a.digest < b.digest ? -1 : 1))
  const index = { ...about, mediaType: mediaTypes.index, manifests }
  const { digest } = await uploader.putManifest(index)
  await pushCosignSignature(uploader, reference, digest, key)
  await uploader.putManifest(index, reference.tag)
  return referenceText({ ...reference, digest })
}
