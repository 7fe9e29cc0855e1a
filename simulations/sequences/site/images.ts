import { hash } from 'node:crypto'
import { newOperatorKey, signRequest } from '../../../src/components/keys.ts'
import type { PublishedImage } from '../../../src/components/registry.ts'
import type { Release } from '../../../src/core/model/rollout.ts'

/** An image is one chunk: the text of its version. */
export function imageOf(version: string): Release {
  const id = hash('sha256', version)
  return { id, version, pieces: id, bytes: version.length, k3sVersion: '' }
}

export function chunkOf(versions: readonly string[], chunk: string): Uint8Array | undefined {
  return versions.map((version) => Buffer.from(version)).find((bytes) => hash('sha256', bytes) === chunk)
}

export const repository = 'oci:registry.example.com/os'

/** Has every version under its own tag, and one of them under `stable` too. */
export class Registry {
  stable = '1.0.0'
  readonly #key = newOperatorKey()
  readonly publicPem = `-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA${Buffer.from(this.#key.publicKey, 'hex').toString('base64')}\n-----END PUBLIC KEY-----\n`

  readonly open = async (reference: string): Promise<PublishedImage> => {
    const tag = reference.slice(repository.length + 1)
    const resolve = (): string => (tag === 'stable' ? this.stable : tag)
    const image = imageOf(resolve())
    return {
      image,
      signature: signRequest(this.#key.privateKeyText, image, 'muster/release/1').signature,
      key: this.#key.publicKey,
      pinned: `${repository}:${image.version}`,
      architecture: 'x86_64',
      rootBytes: image.bytes,
      read: async (chunk) => chunkOf([image.version], chunk),
      isCurrent: async () => resolve() === image.version,
      close: async () => undefined,
    }
  }
}
