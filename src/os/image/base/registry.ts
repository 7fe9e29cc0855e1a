import type { KeyObject } from 'node:crypto'
import { createReadStream, statSync } from 'node:fs'
import { MusterError } from '../../../errors/index.ts'
import { type Architecture, architectures } from '../../../system/architectures.ts'
import { closing, openFile } from '../../../system/disposable.ts'
import { readAt } from '../../../system/read-at.ts'
import type { RegistryOptions } from '../../registry/connection.ts'
import { dockerAccess } from '../../registry/docker-access.ts'
import { mediaTypeOf, titleAnnotation } from '../../registry/artifact.ts'
import { pushArtifact } from '../../registry/push.ts'
import { parseReference } from '../../registry/reference.ts'
import { Repository } from '../../registry/repository.ts'
import { sha256Of } from '../stages/verity.ts'
import { baseFile, type BaseHeader, headerBytes, isBase, keyText, parseHeader, unusable } from './header.ts'

// In a registry, a base image is an artifact with one layer.

type User = Pick<RegistryOptions, 'signal' | 'say'>

/** The caller verifies the bytes. Throws ERR_REGISTRY_*. */
export async function* pullBase(
  reference: string,
  { architecture, signal, say }: User & { readonly architecture: Architecture },
): AsyncGenerator<Uint8Array> {
  const options = { access: dockerAccess(process.env), signal, say }
  await using repository = closing(new Repository(parseReference(reference), options))
  const { manifest } = await repository.resolve(architectures[architecture].name)
  const layer = manifest.layers.find(({ annotations }) => annotations?.[titleAnnotation] === baseFile)
  if (layer === undefined) throw unusable(reference, 'it is another kind of image')
  yield* repository.range(layer, { offset: 0, bytes: layer.size })
}

/** Undefined if the file is not a base image. Throws ERR_BASE_IMAGE. */
export function headerOfFile(path: string): BaseHeader | undefined {
  using file = openFile(path, 'r')
  const start = readAt(file.fd, 0, headerBytes)
  return start && isBase(start) ? parseHeader(path, start) : undefined
}

/** Returns the reference with its digest. Throws ERR_BASE_IMAGE, ERR_PUSH_KEY, ERR_REGISTRY_*. */
export async function pushBase(
  path: string,
  header: BaseHeader,
  { destination, key, ...user }: User & { readonly destination: string; readonly key: KeyObject },
): Promise<string> {
  const { size } = statSync(path)
  if (header.publisher !== keyText(key)) throw new MusterError('ERR_PUSH_KEY', { source: path })
  if (size < headerBytes + header.bytes) throw unusable(path, 'it is truncated')
  const digest = `sha256:${await sha256Of(path)}`
  const blob = { mediaType: mediaTypeOf(baseFile), digest, size, open: () => createReadStream(path) }
  user.say?.(`uploading base image ${header.version}`)
  const artifact = { ...header, files: new Map([[baseFile, blob]]), key }
  return pushArtifact(destination, artifact, { ...user, access: dockerAccess(process.env) })
}
