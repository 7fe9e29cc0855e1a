import type { KeyObject } from 'node:crypto'
import { createHash, createPrivateKey, createPublicKey, sign } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { imageFiles } from '../../os/model/layout.ts'
import type { ImageManifest } from '../../os/model/manifest.ts'
import { encodeManifest, parseManifest } from '../../os/model/manifest.ts'
import { MusterError } from '../../errors/index.ts'
import { smallImage } from './small-image.ts'

// Images for the hosts of a lab. To every command they are real ones. What starts on a host is the program of the lab, so
// all that they hold is what is wrong with them.

/** What can be wrong with an image: what a host does that starts it. */
export const labFaults = {
  panic: 'the kernel panics',
  hang: 'the kernel hangs',
  'no-network': 'the network driver is missing',
  'no-k3s': 'k3s exits immediately',
  'no-pods': 'pods have no network',
} as const

export type LabFault = keyof typeof labFaults

/** What lies in the slot of a host. */
export interface LabImage {
  readonly version: string
  /** The k3s that it claims to contain. */
  readonly k3sVersion?: string
  /**
   * What is wrong with it on the first host that starts it (1), on the second one (2), and so on; 0: on all others. Left out:
   * nothing.
   */
  readonly faults: Readonly<Record<number, LabFault>>
}

/** These images are only for trying things out. So everybody may sign them, and only hosts of labs trust the key. */
export const labSigningKey: KeyObject = createPrivateKey({
  key: Buffer.concat([
    Buffer.from('302e020100300506032b657004220420', 'hex'),
    createHash('sha256').update('images for labs of muster').digest(),
  ]),
  format: 'der',
  type: 'pkcs8',
})

/** What hosts of labs trust, in PEM. */
export const labImageKey: string = createPublicKey(labSigningKey)
  .export({ type: 'spki', format: 'pem' })
  .toString()

/** Large enough to be transferred in several chunks. */
const kernelBytesDefault = 4 * 1_024 * 1_024

export function isEmptyDirectory(path: string): boolean {
  return !existsSync(path) || readdirSync(path).length === 0
}

/** Writes an image into a new directory. Half of its kernel is the same in all images, and need not travel. */
export function writeLabImage(
  directory: string,
  image: LabImage,
  kernelBytes: number = kernelBytesDefault,
): void {
  const { manifest, files } = smallImage({
    version: image.version,
    k3sVersion: image.k3sVersion,
    epoch: 1,
    architecture: process.arch === 'arm64' ? 'aarch64' : 'x86_64',
    data: Buffer.from(`${JSON.stringify(image)}\n`),
    kernel: Buffer.concat([noise('kernel', kernelBytes / 2), noise(image.version, kernelBytes / 2)]),
    loader: noise('loader', 4_096),
    hasRecipes: true,
  })
  const encoded = encodeManifest(manifest)
  mkdirSync(directory, { recursive: true })
  for (const [name, bytes] of Object.entries(files)) writeFileSync(join(directory, name), bytes)
  writeFileSync(join(directory, imageFiles.signature), sign(null, encoded, labSigningKey))
  writeFileSync(join(directory, imageFiles.manifest), encoded)
}

/** Reads the files of an image that a host is to start with. Throws ERR_IMAGE_SOURCE if it is not one for labs. */
export function readLabImage(directory: string): {
  readonly manifest: ImageManifest
  readonly root: Uint8Array
  readonly entry: Uint8Array
} {
  try {
    const read = (file: string): Uint8Array => readFileSync(join(directory, file))
    const parsed = parseManifest(read(imageFiles.manifest))
    if (!parsed.ok) throw new Error(parsed.detail)
    const root = read(imageFiles.root)
    labImageIn(root)
    return { manifest: parsed.manifest, root, entry: read(imageFiles.installed) }
  } catch (error) {
    const detail = `it is not a lab image (${(error as Error).message}); create one with \`muster lab image\``
    throw new MusterError('ERR_IMAGE_SOURCE', { source: directory, detail }, { cause: error })
  }
}

/** What a slot says. Throws if it does not hold an image for labs. */
export function labImageIn(slot: Uint8Array): LabImage {
  const end = slot.indexOf(0x0a)
  return JSON.parse(Buffer.from(slot.subarray(0, Math.max(0, end))).toString()) as LabImage
}

/** Bytes that follow from a text, and are nowhere alike. */
function noise(text: string, bytes: number): Buffer {
  return createHash('shake256', { outputLength: bytes }).update(text).digest()
}
