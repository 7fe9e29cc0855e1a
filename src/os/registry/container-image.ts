import { MusterError } from '../../errors/index.ts'
import type { RegistryOptions } from './connection.ts'
import { dockerAccess } from './docker-access.ts'
import { fieldsOf, parseJson, textOf } from '../../core/model/json.ts'
import type { Descriptor, OciArchitecture } from './manifest.ts'
import { parseReference } from './reference.ts'
import { Repository } from './repository.ts'

/** One layer of a container image: a tar archive of changes. */
export interface ContainerLayer {
  /** `sha256:…` of the bytes that `open` yields. */
  readonly digest: string
  readonly bytes: number
  readonly mediaType: string
  readonly compression: 'none' | 'gzip' | 'zstd'
  /** The layer as it is stored, still compressed. Read it to its end: only there a wrong digest throws. */
  open(): AsyncIterable<Uint8Array>
}

/** An ordinary container image in a registry, for one platform. */
export interface ContainerImage {
  /** What the tag pointed to. */
  readonly digest: string
  /** The image's configuration: `architecture`, `config`, `rootfs`, … */
  readonly config: Readonly<Record<string, unknown>>
  /** From the base up. */
  readonly layers: readonly ContainerLayer[]
  close(): Promise<void>
}

export interface ContainerImageOptions extends Partial<RegistryOptions> {
  readonly architecture: OciArchitecture
}

const configTypes = new Set([
  'application/vnd.oci.image.config.v1+json',
  'application/vnd.docker.container.image.v1+json',
])
const configBytesMax = 8 * 1_024 * 1_024

/**
 * Opens `oci:REGISTRY/REPOSITORY:TAG`, by default with the logins of Docker on this computer. Throws ERR_REGISTRY_*, and so
 * do the streams of its layers.
 */
export async function openContainerImage(
  reference: string,
  { architecture, access = dockerAccess(process.env), ...options }: ContainerImageOptions,
): Promise<ContainerImage> {
  const repository = new Repository(parseReference(reference), { ...options, access })
  const otherKind = (detail: string): MusterError =>
    new MusterError('ERR_REGISTRY_KIND', { reference, wanted: 'a container image', detail })
  const layerOf = (layer: Descriptor): ContainerLayer => {
    const { digest, size: bytes, mediaType } = layer
    const found = /\.tar(?:[+.](gzip|zstd))?$/.exec(mediaType)
    if (found === null) throw otherKind(`its layer ${digest} is not a tar archive`)
    const compression = (found[1] ?? 'none') as ContainerLayer['compression']
    return { digest, bytes, mediaType, compression, open: () => repository.blob(layer) }
  }
  try {
    const { digest, manifest } = await repository.resolve(architecture)
    if (!configTypes.has(manifest.config.mediaType) || manifest.config.size > configBytesMax)
      throw otherKind('it is another kind of artifact')
    const config = fieldsOf(parseJson(await repository.read(manifest.config)))
    const platform = { os: textOf(config['os']) ?? '', architecture: textOf(config['architecture']) ?? '' }
    if (platform.os !== 'linux' || platform.architecture !== architecture)
      throw repository.otherPlatform(architecture, [{ platform }])
    return { digest, config, layers: manifest.layers.map(layerOf), close: () => repository.close() }
  } catch (error) {
    await repository.close()
    throw error
  }
}
