import type { KeyObject } from 'node:crypto'
import { MusterError } from '../../errors/index.ts'
import { Refusal } from '../../system/refusal.ts'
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
  const annotations = { [versionAnnotation]: version }
  const { stored, about } = await putArtifactManifest(
    uploader,
    layers,
    { annotations, platform },
    artifactType,
  )
  const own = { ...stored, annotations, platform }
  const manifests = [...others, own].toSorted((a, b) => (a.digest < b.digest ? -1 : 1))
  const index = { ...about, mediaType: mediaTypes.index, manifests }
  const { digest } = await uploader.putManifest(index)
  await pushCosignSignature(uploader, reference, digest, key)
  await uploader.putManifest(index, reference.tag)
  return referenceText({ ...reference, digest })
}

/**
 * Stores the manifest of one architecture, and returns the fields that the index shares with it. GitLab and Quay accept
 * only media types on their lists, and get those of a container image. Nodes find the files by their titles either way.
 */
export async function putArtifactManifest(
  uploader: Uploader,
  layers: readonly Descriptor[],
  { annotations, platform }: Required<Pick<Descriptor, 'annotations' | 'platform'>>,
  type: string,
  tag?: string,
): Promise<{ readonly stored: Descriptor; readonly about: object }> {
  const put = async (about: object, config: Blob, typed = layers): ReturnType<typeof putArtifactManifest> => {
    const manifest = {
      ...about,
      mediaType: mediaTypes.manifest,
      config: await uploader.putBlob(config),
      layers: typed,
    }
    return { stored: await uploader.putManifest(manifest, tag), about }
  }
  try {
    const empty = blobOf('application/vnd.oci.empty.v1+json', Buffer.from('{}'))
    return await put({ schemaVersion: 2, artifactType: type, annotations }, empty)
  } catch (error) {
    const { cause } = error as Error
    if (!(cause instanceof Refusal && [400, 415].includes(cause.status))) throw error
  }
  const rootfs = { type: 'layers', diff_ids: layers.map(({ digest }) => digest) }
  const settings = Buffer.from(JSON.stringify({ ...platform, config: {}, rootfs }))
  return put(
    { schemaVersion: 2, annotations },
    blobOf('application/vnd.oci.image.config.v1+json', settings),
    layers.map((layer) => ({ ...layer, mediaType: 'application/vnd.oci.image.layer.v1.tar' })),
  )
}
