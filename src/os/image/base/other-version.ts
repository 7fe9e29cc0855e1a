import { createHash, hash } from 'node:crypto'
import { readSync } from 'node:fs'
import { readAt } from '../../../system/read-at.ts'
import { imageFiles, kernelParameters } from '../../model/layout.ts'
import type { FileDigest, ImageManifest } from '../../model/manifest.ts'
import { writeAll } from '../inject.ts'
import { fileOf, type InstallMedia } from '../media.ts'
import { unusable } from './header.ts'

// Gives the ISO of a base another version, in place. Rollouts only go up, and machines know an image by its root hash. So
// the boot entries get the version, and the root gets a hash tree with another salt. Its files stay as they are.

const blockBytes = 4_096
const blocksAtOnce = 256
const sectorBytes = 2_048

/** In dm-verity's superblock, which lies between the data and the tree. */
const saltOffset = 88

/**
 * Rewrites the root's hash tree, and the file by which the live system finds its media.
 * @param difference what tells this image from others with the same root
 */
export function saltAgain(
  media: InstallMedia,
  fd: number,
  { blocks, salt: before }: ImageManifest,
  difference: string,
): Pick<ImageManifest, 'imageId' | 'salt'> {
  const salt = hash('sha256', `${before} ${difference}`, 'buffer')
  const { offset } = fileOf(media, imageFiles.root)
  const salted = Buffer.concat([salt], salt.length + blockBytes)
  const hashesOf = (data: Uint8Array): Buffer[] =>
    Array.from({ length: data.length / blockBytes }, (_, at) => {
      salted.set(data.subarray(at * blockBytes, (at + 1) * blockBytes), salt.length)
      return hash('sha256', salted, 'buffer')
    })
  let hashes: Buffer[] = []
  for (let at = 0; at < blocks; at += blocksAtOnce)
    hashes.push(
      ...hashesOf(readAt(fd, offset + at * blockBytes, Math.min(blocksAtOnce, blocks - at) * blockBytes)!),
    )
  const levels: Buffer[] = []
  do {
    levels.unshift(Buffer.concat(hashes, Math.ceil((hashes.length * 32) / blockBytes) * blockBytes))
    hashes = hashesOf(levels[0]!)
  } while (hashes.length > 1)
  const superblock = offset + blocks * blockBytes
  writeAll(fd, salt, superblock + saltOffset)
  writeAll(fd, Buffer.concat(levels), superblock + blockBytes)
  const imageId = hashes[0]!.toString('hex')
  writeAll(fd, Buffer.from(imageId), fileOf(media, imageFiles.id).offset)
  return { imageId, salt: salt.toString('hex') }
}

/** Edits the os-release and the command line of a boot entry, without changing their length. Throws ERR_BASE_IMAGE. */
export function withVersion(source: string, text: string, from: ImageManifest, to: ImageManifest): string {
  if (from === to) return text
  const { root, salt } = kernelParameters
  return text
    .replaceAll(`${root}=${from.imageId}`, `${root}=${to.imageId}`)
    .replaceAll(`${salt}=${from.salt}`, `${salt}=${to.salt}`)
    .replaceAll(
      /IMAGE_VERSION=(.*)\n(?:VERSION_ID=.*\n)?PRETTY_NAME="(.*)"\n+/g,
      (lines, version, name: string) => {
        if (version !== from.version) return lines
        const title = name.replace(` ${from.version}`, '')
        const choices = [`${title} ${to.version}`, title].map(
          (each) => `IMAGE_VERSION=${to.version}\nPRETTY_NAME="${each}"\n`,
        )
        const fitting = choices.find(({ length }) => length <= lines.length)
        if (fitting === undefined)
          throw unusable(source, `it has no room for a version as long as ${to.version}`)
        return fitting.padEnd(lines.length, '\n')
      },
    )
}

/** The manifest stays within its sector. The ISO has one directory as a disc, and another as a partition. */
export function resizeManifest(source: string, media: InstallMedia, fd: number, bytes: number): void {
  const bothOrders = (value: number): Buffer => {
    const field = Buffer.alloc(8)
    field.writeUInt32LE(value)
    field.writeUInt32BE(value, 4)
    return field
  }
  const before = fileOf(media, imageFiles.manifest).bytes
  if (Math.ceil(bytes / sectorBytes) !== Math.ceil(before / sectorBytes))
    throw unusable(source, 'its manifest has no room for another version')
  const firstFile = Math.min(...[...media.files.values()].map(({ offset }) => offset))
  const directories = Buffer.from(readAt(fd, 0, firstFile)!)
  // In a directory record, the name begins 23 bytes after the size (ECMA-119, 9.1).
  for (let at = 0; (at = directories.indexOf(bothOrders(before), at + 1)) !== -1;)
    if (/^manifest\.j/i.test(directories.toString('latin1', at + 23, at + 33)))
      writeAll(fd, bothOrders(bytes), at)
}

export function digestOf(fd: number, { offset, bytes }: ReturnType<typeof fileOf>): FileDigest {
  const [digest, buffer] = [createHash('sha256'), Buffer.alloc(2 ** 18)]
  for (let done = 0; done < bytes; done += buffer.length) {
    const count = readSync(fd, buffer, 0, Math.min(buffer.length, bytes - done), offset + done)
    digest.update(buffer.subarray(0, count))
  }
  return { bytes, sha256: digest.digest('hex') }
}
