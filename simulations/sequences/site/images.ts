import { hash } from 'node:crypto'
import { newOperatorKey, signRequest } from '../../../src/components/keys.ts'
import type { PublishedImage } from '../../../src/components/registry.ts'
import type { Release } from '../../../src/core/model/rollout.ts'
import type { Installations } from '../../../src/core/ports.ts'
import { createTextFile } from '../../../src/os/disk/text-file.ts'
import { ConfigPart } from '../../../src/os/install/config-part.ts'
import { type ReleasePart, releasesOfMachine } from '../../../src/os/install/release-parts.ts'
import { digestOf } from '../../../src/os/site-config/site-config.ts'
import type { Machine } from './machine.ts'

/** An image is one chunk: the text of its version. */
export function imageOf(version: string): Release {
  const id = hash('sha256', version)
  return { id, version, pieces: id, bytes: version.length, k3sVersion: '' }
}

function chunkOf(versions: readonly string[], chunk: string): Uint8Array | undefined {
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

/** Two slots in memory, and the production code for the site's configuration. */
export function installationsOf(machine: Machine): Installations {
  const { slots, siteConfig: site } = machine
  const image: ReleasePart = {
    look: async ({ version }) => ({
      state: version === slots.running ? 'done' : version === slots.spare ? 'ready' : 'getting',
      detail: '',
    }),
    async prepare({ version, pieces }, { fetch }) {
      if (version !== slots.running && version !== slots.spare)
        slots.spare = Buffer.from(await fetch(pieces)).toString()
    },
    start: async ({ version }) => void (slots.next = version),
  }
  const config = new ConfigPart({
    site,
    nextImage: async () => imageOf(slots.next).id,
    look: async () => null,
  })
  let isUnderWay = false
  const restart = {
    isUnderWay: async () => isUnderWay,
    begin: async () => void (isUnderWay = true),
    cancel: async () => void (isUnderWay = false),
    perform: () => new Promise<never>(() => machine.rebootForRollout()),
  }
  return {
    ...releasesOfMachine({
      image,
      config,
      restart,
      restarted: createTextFile(machine.path('/config/restarted')),
      isOnTrial: async () => machine.isOnTrial,
      say: () => undefined,
    }),
    readChunk: async (chunk) => chunkOf([slots.running, slots.spare], chunk) ?? config.readChunk(chunk),
    running: async () => ({
      version: slots.running,
      imageId: imageOf(slots.running).id,
      configId:
        (await site.tried())?.id ?? ((await site.records()).present || digestOf((await site.own())!.text)),
      roomBytes: 2 ** 30,
    }),
  }
}
