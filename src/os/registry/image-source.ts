import { MusterError } from '../../errors/index.ts'
import { imageFiles } from '../model/layout.ts'
import type { Architecture } from '../model/manifest.ts'
import { manifestFiles } from '../model/manifest.ts'
import type { ImageSource } from '../ports.ts'
import { titleAnnotation } from './artifact.ts'
import type { RegistryOptions } from './connection.ts'
import { parseReference, referenceText } from './reference.ts'
import { Repository } from './repository.ts'
import { architectures } from '../../system/architectures.ts'

/** A muster image in a registry. */
export interface RegistrySource extends ImageSource {
  /** Its reference with the digest, which names this image even after the tag has moved. */
  readonly pinned: string
  /** Whether the tag still points to it, as far as one cheap request can tell. */
  isCurrent(): Promise<boolean>
  /** `sha256:…` of a file; undefined if there is none. */
  digestOf(file: string): string | undefined
}

export interface RegistrySourceOptions extends RegistryOptions {
  /** The image is only looked at, so one of another architecture will do. */
  readonly takesAnyArchitecture?: boolean
}

/** Opens `oci:REGISTRY/REPOSITORY:TAG`. It and its methods throw ERR_REGISTRY_* and ERR_IMAGE_SOURCE. */
export async function openRegistrySource(
  name: string,
  architecture: Architecture,
  { takesAnyArchitecture, ...options }: RegistrySourceOptions,
): Promise<RegistrySource> {
  const reference = parseReference(name)
  const repository = new Repository(reference, options)
  const unreadable = (detail: string): MusterError =>
    new MusterError('ERR_IMAGE_SOURCE', { source: name, detail })
  try {
    const { digest, manifest } = await repository.resolve(
      architectures[architecture].name,
      takesAnyArchitecture,
    )
    const layers = new Map(manifest.layers.map((layer) => [layer.annotations?.[titleAnnotation], layer]))
    if (!layers.has(imageFiles.manifest)) {
      const detail = `it has no ${imageFiles.manifest}, and is probably a container image`
      throw new MusterError('ERR_REGISTRY_KIND', { reference: name, wanted: 'a muster image', detail })
    }
    return {
      name,
      pinned: referenceText({ ...reference, digest }),
      isCurrent: async () => (await repository.currentDigest()) === digest,
      digestOf: (file) => layers.get(file)?.digest,
      async read(file, bytesMax) {
        const layer = layers.get(file)
        if (layer !== undefined && layer.size > bytesMax)
          throw unreadable(`${file} is larger than ${bytesMax} bytes`)
        return layer && repository.read(layer)
      },
      open(file, part) {
        const layer = layers.get(file)
        if (layer === undefined) throw unreadable(`it does not contain ${file}`)
        // `openImage` checks these against the signed manifest as they stream. A second hash would halve the speed.
        const isSigned = manifestFiles.some((signed) => signed === file)
        if (part === undefined && !isSigned) return repository.blob(layer)
        return repository.range(layer, part ?? { offset: 0, bytes: layer.size })
      },
      close: () => repository.close(),
    }
  } catch (error) {
    await repository.close()
    throw error
  }
}
