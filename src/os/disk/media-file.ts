import { openFile } from '../../system/disposable.ts'
import { readIsoFiles } from '../model/iso9660.ts'
import { imageFiles } from '../model/layout.ts'
import { readAt } from '../../system/read-at.ts'

/**
 * Reads a file in the directory `muster` of an ISO, or of a device that holds one, without a mount. Undefined if the
 * medium cannot be read, or if the file is missing or larger than `bytesMax`.
 */
export function readMediaFile(path: string, name: string, bytesMax: number): Uint8Array | undefined {
  try {
    using medium = openFile(path, 'r')
    const read = (offset: number, bytes: number): Uint8Array | undefined => readAt(medium.fd, offset, bytes)
    const wanted = `${imageFiles.directory}/${name}`
    const found = readIsoFiles(read)?.find((file) => file.path === wanted)
    return found === undefined || found.bytes > bytesMax ? undefined : read(found.offset, found.bytes)
  } catch {
    // For example an empty drive or a scratched disc.
    return undefined
  }
}
