import { createHash } from 'node:crypto'
import { encodeRecipes, recipeOf, recipesSection } from '../../components/netboot.ts'
import { levelMax } from '../../core/model/level.ts'
import { k3sVersionName, kernelParameters, levelName, netbootFile } from '../../os/model/layout.ts'
import type { Architecture, ImageManifest } from '../../os/model/manifest.ts'
import { xfsMark } from '../../os/model/xfs.ts'
import { sha256 } from '../../system/sha256.ts'

// Small images with everything a real one has, except a signature: a hash tree of one level, and unified kernel images as
// PE files.

const blockBytes = 4_096
/** A hash tree of one level has one block of hashes. */
const blocksMax = blockBytes / 32

/** Files of an image, beside its manifest. */
export type ImageBytes = Readonly<
  Record<'root.img' | 'installed.efi' | 'recovery.efi' | 'loader.efi', Uint8Array>
>

export interface SmallImage {
  readonly manifest: ImageManifest
  readonly files: ImageBytes
}

export interface SmallImageParts {
  readonly version: string
  readonly epoch: number
  readonly architecture: Architecture
  /** What a machine sees in its slot, at most 512 KiB. */
  readonly data: Uint8Array
  readonly kernel: Uint8Array
  readonly loader: Uint8Array
  /** The protocol level that it claims to support; by default that of this muster, which lab hosts run. */
  readonly level?: number | undefined
  /** The k3s that it claims to contain. */
  readonly k3sVersion?: string | undefined
  /** Whether it claims to support XFS. */
  readonly hasXfs?: boolean | undefined
  /** Whether `installed.efi` says how to rebuild the other boot entries, which network boot needs. */
  readonly hasRecipes?: boolean
}

/** An image with this content. The same content always makes the same bytes. */
export function smallImage(parts: SmallImageParts): SmallImage {
  const { version, epoch, architecture, data, kernel, loader } = parts
  const blocks = Math.ceil(data.length / blockBytes)
  if (blocks > blocksMax) throw new RangeError(`a small image has at most ${blocksMax} blocks, not ${blocks}`)
  const padded = Buffer.alloc(blocks * blockBytes)
  padded.set(data)
  const salt = sha256(Buffer.from(`salt ${version}`))
  const tree = treeOf(padded, blocks, salt)
  const imageId = hashBlock(salt, tree).toString('hex')
  const root = Buffer.concat([padded, Buffer.alloc(blockBytes, 'verity superblock'), tree])
  const k3s = parts.k3sVersion === undefined ? '' : `${k3sVersionName}=${parts.k3sVersion}\n`
  const entry = (mode: string, name: string, more: readonly Section[] = []): Buffer =>
    smallUki(
      `ID=debian\nVERSION_ID="12"\nIMAGE_ID=${name}\nIMAGE_VERSION=${version}\n${levelName}=${parts.level ?? levelMax}\n${parts.hasXfs === true ? `${xfsMark}\n` : ''}${k3s}`,
      [
        `${kernelParameters.mode}=${mode}`,
        `${kernelParameters.root}=${imageId}`,
        `${kernelParameters.blocks}=${blocks}`,
        `${kernelParameters.salt}=${salt}`,
        'panic=5',
      ].join(' '),
      kernel,
      more,
    )
  const recovery = entry('recovery', 'muster-recovery')
  const recipes = parts.hasRecipes === true ? [recipesOf(recovery, entry('live', 'muster'), kernel)] : []
  const files: ImageBytes = {
    'root.img': root,
    'installed.efi': entry('installed', 'muster', recipes),
    'recovery.efi': recovery,
    'loader.efi': loader,
  }
  const digest = (bytes: Uint8Array): { readonly bytes: number; readonly sha256: string } => ({
    bytes: bytes.length,
    sha256: sha256(bytes),
  })
  const digests = {
    'root.img': digest(files['root.img']),
    'installed.efi': digest(files['installed.efi']),
    'recovery.efi': digest(files['recovery.efi']),
    'loader.efi': digest(files['loader.efi']),
  }
  const manifest = { format: 1, version, epoch, architecture, imageId, blocks, salt, files: digests } as const
  return { manifest, files }
}

interface Section {
  readonly name: string
  readonly bytes: Uint8Array
}

function recipesOf(recovery: Buffer, installer: Buffer, kernel: Uint8Array): Section {
  const shared = [[{ section: '.linux' }, Buffer.from(kernel)]] as const
  const recipes = { 'recovery.efi': recipeOf(recovery, shared), [netbootFile]: recipeOf(installer, shared) }
  return { name: recipesSection, bytes: encodeRecipes(recipes) }
}

/** A PE file with the sections that matter. */
export function smallUki(
  release: string,
  commandLine: string,
  kernel: Uint8Array,
  more: readonly Section[],
): Buffer {
  const sections = [
    { name: '.osrel', bytes: Buffer.from(release) },
    { name: '.cmdline', bytes: Buffer.from(commandLine) },
    { name: '.linux', bytes: kernel },
    ...more,
  ]
  const head = Buffer.alloc(1_024)
  head.write('MZ')
  head.writeUInt32LE(0x80, 0x3c)
  head.write('PE\0\0', 0x80)
  head.writeUInt16LE(sections.length, 0x86)
  let offset = head.length
  for (const [index, { name, bytes }] of sections.entries()) {
    const at = 0x98 + index * 40
    head.write(name, at)
    head.writeUInt32LE(bytes.length, at + 8)
    head.writeUInt32LE(bytes.length, at + 16)
    head.writeUInt32LE(offset, at + 20)
    offset += bytes.length
  }
  return Buffer.concat([head, ...sections.map(({ bytes }) => bytes)])
}

/** Whether every block of a slot is what the root hash says: what the kernel checks. */
export function verifiesFully(
  slot: Uint8Array,
  { imageId, blocks, salt }: Pick<ImageManifest, 'imageId' | 'blocks' | 'salt'>,
): boolean {
  const tree = slot.subarray((blocks + 1) * blockBytes, (blocks + 2) * blockBytes)
  return (
    isTopOfTree(tree, { imageId, salt }) &&
    treeOf(slot.subarray(0, blocks * blockBytes), blocks, salt).equals(tree)
  )
}

/** Whether this is the block of an image's hash tree whose hash is the image's id. */
export function isTopOfTree(
  block: Uint8Array,
  { imageId, salt }: Pick<ImageManifest, 'imageId' | 'salt'>,
): boolean {
  return hashBlock(salt, block).toString('hex') === imageId
}

/** The hashes of all blocks, in one block. */
function treeOf(data: Uint8Array, blocks: number, salt: string): Buffer {
  const tree = Buffer.alloc(blockBytes)
  for (let index = 0; index < blocks; index++)
    hashBlock(salt, data.subarray(index * blockBytes, (index + 1) * blockBytes)).copy(tree, index * 32)
  return tree
}

function hashBlock(salt: string, block: Uint8Array): Buffer {
  return createHash('sha256').update(Buffer.from(salt, 'hex')).update(block).digest()
}
