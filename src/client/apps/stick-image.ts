import { checkImage } from '../../api/check-image.ts'
import type { RolloutResource } from '../../api/resources.ts'
import { mayBeMixed } from '../../api/site-architectures.ts'
import { decodeChunks, type PackContent } from '../../apps/pack.ts'
import type { ReadChunk } from '../../apps/release.ts'
import { type Release, withStickImage } from '../../core/model/rollout.ts'
import type { Chunk } from '../../os/releases/chunk-list.ts'
import { readIndex } from '../../os/releases/image-set.ts'
import { architectureNamed } from '../../system/architectures.ts'
import { isImageSet } from '../../system/image-set-id.ts'
import { type KeyFile, signedRequest } from '../operator.ts'
import { openLocalImages } from '../rollout/local-images.ts'

interface ImageTerms {
  /** The site's rollout at any earlier time. The request repeats its settings. */
  readonly rollout: RolloutResource
  /** In PEM. */
  readonly imageKeys: readonly string[]
  readonly key: KeyFile
  readonly signal: AbortSignal
}

/** An OS image with a signed rollout request, for a stick. Throws ERR_SITE_*. */
export async function packOfImage(
  sources: readonly string[],
  { rollout, imageKeys, key, signal }: ImageTerms,
): Promise<PackContent & AsyncDisposable> {
  const { networkId, epoch, clusterId, generation, operators, without, items } = rollout
  const site = {
    keys: imageKeys,
    architecture: architectureNamed(items[0]?.arch) ?? 'x86_64',
    needsSet: mayBeMixed(rollout, without),
    signal,
  }
  const image = await openLocalImages(sources, site)
  try {
    const { release, architecture, rootBytes, offer } = image
    checkImage(image, rollout, without)
    // Seconds since 2026, so that one stick follows another without news from the site.
    const serial = Math.max(rollout.serial + 1, Math.floor((Date.now() - Date.UTC(2026, 0)) / 1_000))
    const request = {
      kind: 'rollout',
      networkId,
      epoch,
      clusterId,
      serial,
      generation,
      ...withStickImage(rollout, release),
    } as const
    await key.review(request, { ...rollout, kind: 'rollout' }, (await key.open(operators)).publicKey)
    const { signed } = await signedRequest(key, { operatorKey: 'none', operators }, request)
    const read: ReadChunk = async (id) => (await offer.read(id))!
    return {
      head: { apps: [], image: { signed, architecture, rootBytes } },
      chunks: await chunksOf(release, read),
      read,
      [Symbol.asyncDispose]: () => image.close(),
    }
  } catch (error) {
    await image.close()
    throw error
  }
}

async function chunksOf(release: Release, read: ReadChunk): Promise<readonly Chunk[]> {
  const list = await read(release.pieces)
  const below = isImageSet(release.id)
    ? await Promise.all(Object.values(readIndex(release, list)).map((each) => chunksOf(each, read)))
    : [decodeChunks(list)]
  return [{ id: release.pieces, bytes: list.length }, ...below.flat()]
}
