import { titleAnnotation, versionAnnotation } from '../os/registry/artifact.ts'
import type { RegistryOptions } from '../os/registry/connection.ts'
import type { Descriptor } from '../os/registry/manifest.ts'
import { parseDestination, putArtifactManifest } from '../os/registry/push.ts'
import { parseReference, referenceText } from '../os/registry/reference.ts'
import { Repository } from '../os/registry/repository.ts'
import { blobOf, Uploader } from '../os/registry/uploader.ts'
import { collect } from '../os/releases/offer.ts'
import { closing } from '../system/disposable.ts'
import { decodeChunks, headerOf, openPack, packOf, streamChunks } from './pack.ts'
import type { OpenPack } from './ports.ts'
import { type AppRelease, blobsOf, type ReadChunk } from './release.ts'

// In a registry, a release is its pack, split so that each blob is a layer. A push skips those that the repository has.

const artifactType = 'application/vnd.muster.app.v1'
const mediaType = 'application/vnd.muster.app.blob.v1'

/** Returns the reference with its digest. The tag moves last. Throws ERR_REGISTRY_*. */
export async function pushRelease(
  destination: string,
  release: AppRelease,
  read: ReadChunk,
  options: RegistryOptions,
): Promise<string> {
  const reference = parseDestination(destination)
  await using uploader = closing(new Uploader(reference, options))
  const [pack, blobs] = [await packOf(release, read), blobsOf(release)]
  const head = Buffer.concat([
    headerOf(pack),
    await collect(streamChunks(pack.chunks.slice(0, blobs.length + 1), read)),
  ])
  const layers: Descriptor[] = [await uploader.putBlob(blobOf(mediaType, head))]
  for (const { sha256, bytes: size, list } of blobs) {
    const chunks = decodeChunks(await read(list))
    layers.push(
      await uploader.putBlob({
        mediaType,
        digest: `sha256:${sha256}`,
        size,
        open: () => streamChunks(chunks, read),
      }),
    )
  }
  const about = {
    annotations: { [titleAnnotation]: release.name, [versionAnnotation]: release.version },
    platform: { os: 'linux', architecture: release.architectures[0]! },
  }
  const { stored } = await putArtifactManifest(uploader, layers, about, artifactType, reference.tag)
  return referenceText({ ...reference, digest: stored.digest })
}

/** Chunks are read by range. Undefined if the tag still has the `known` digest. Throws ERR_REGISTRY_*, ERR_APP_RELEASE. */
export async function openPublishedPack(
  reference: string,
  options: RegistryOptions,
  known = '',
): Promise<(OpenPack & { readonly digest: string }) | undefined> {
  await using stack = new AsyncDisposableStack()
  const repository = stack.use(closing(new Repository(parseReference(reference), options)))
  if (known !== '' && (await repository.currentDigest()) === known) return undefined
  const { digest, manifest } = await repository.resolve('amd64', true)
  const pack = await openPack(
    reference,
    manifest.layers.map((layer) => ({
      bytes: layer.size,
      read: (offset, bytes) => collect(repository.range(layer, { offset, bytes })),
    })),
  )
  stack.move()
  return { ...pack, digest, [Symbol.asyncDispose]: () => repository.close() }
}
