import { createHash, generateKeyPairSync, sign, verify } from 'node:crypto'
import type { SmallImage } from '../../../../src/lab/machine/small-image.ts'
import { smallImage } from '../../../../src/lab/machine/small-image.ts'
import type { Architecture } from '../../../../src/os/model/manifest.ts'
import { encodeManifest } from '../../../../src/os/model/manifest.ts'

export { verifiesFully } from '../../../../src/lab/machine/small-image.ts'

// The small images of the lab, with a signature, and with bytes that follow from the version.

const blockBytes = 4_096
const { publicKey, privateKey } = generateKeyPairSync('ed25519')

export const verifySignature = (bytes: Uint8Array, signature: Uint8Array): boolean =>
  verify(null, bytes, publicKey, signature)

export interface FakeImage extends SmallImage {
  readonly manifestBytes: Uint8Array
  readonly signature: Uint8Array
  readonly root: Uint8Array
}

export interface FakeImageOptions {
  readonly version: string
  readonly epoch?: number
  readonly architecture?: Architecture
  /** Data blocks. */
  readonly blocks?: number
  /** How many of them are the same in all images. */
  readonly commonBlocks?: number
  readonly level?: number
  readonly hasXfs?: boolean
}

/** An image whose bytes follow from its version. */
export function fakeImage({
  version,
  epoch = 1,
  architecture = 'x86_64',
  blocks = 5,
  commonBlocks = 0,
  level,
  hasXfs,
}: FakeImageOptions): FakeImage {
  const image = smallImage({
    level,
    hasXfs,
    version,
    epoch,
    architecture,
    data: Buffer.concat(
      Array.from({ length: blocks }, (_, index) =>
        fill(
          index < commonBlocks
            ? `block ${index}`
            : `${version}${architecture === 'x86_64' ? '' : architecture} ${epoch} block ${index}`,
          blockBytes,
        ),
      ),
    ),
    kernel: fill(`kernel ${version} ${epoch}`, 6_000),
    loader: fill(`loader ${version}`, 3_000),
  })
  return withManifest(image)
}

/** The image with its manifest encoded and signed. */
export function withManifest(image: SmallImage): FakeImage {
  const manifestBytes = encodeManifest(image.manifest)
  return {
    ...image,
    manifestBytes,
    signature: new Uint8Array(sign(null, manifestBytes, privateKey)),
    root: image.files['root.img'],
  }
}

export function sha256(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}

/** Bytes that follow from a text, and are nowhere alike. */
function fill(text: string, bytes: number): Buffer {
  const parts = Array.from({ length: Math.ceil(bytes / 32) }, (_, index) =>
    createHash('sha256').update(`${text} ${index}`).digest(),
  )
  return Buffer.concat(parts).subarray(0, bytes)
}
