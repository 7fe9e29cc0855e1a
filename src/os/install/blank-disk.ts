import { edgeBytes } from '../model/partitions.ts'
import type { DiskRegion, DiskTarget } from '../ports.ts'
import type { ReadableDisk } from './read-table.ts'

// A disk without a signature may still hold data. It is empty only if it is blank, or if muster has given up its content.

const blockBytes = 4_096

/** In the last block before the first partition. It stands from the erasing of a table until the next one is whole. */
export const erasedMark: { readonly offset: number; readonly bytes: Uint8Array } = {
  offset: edgeBytes - blockBytes,
  bytes: Buffer.concat([Buffer.from('muster has erased this disk\n')], blockBytes),
}

/** Beyond the superblock of every file system. */
const endBytes = 131_072

/** Each costs a seek. */
const samples = 64

/** Whether nothing on a disk without a signature is worth keeping. Throws ERR_DISK. */
export async function isBlank(disk: ReadableDisk): Promise<boolean> {
  if (await isMarked(disk)) return true
  for (const { offset, bytes } of sampled(disk)) {
    const found = await disk.read(offset, bytes)
    // Erased flash reads as ones.
    if (![0, 0xff].some((fill) => Buffer.alloc(bytes, fill).equals(found))) return false
  }
  return true
}

/** Sets or removes the mark, durably. Throws ERR_DISK. */
export async function markErased(disk: DiskTarget, isErased: boolean): Promise<void> {
  if (disk.sizeBytes < edgeBytes) return
  await disk.write(erasedMark.offset, isErased ? erasedMark.bytes : new Uint8Array(blockBytes))
  await disk.flush()
}

async function isMarked(disk: ReadableDisk): Promise<boolean> {
  const { offset, bytes } = erasedMark
  return disk.sizeBytes >= edgeBytes && Buffer.compare(await disk.read(offset, blockBytes), bytes) === 0
}

/** Both ends, where a first partition begins, and blocks that are spread over the rest. */
function sampled({ sizeBytes, sectorBytes }: ReadableDisk): readonly DiskRegion[] {
  const end = sizeBytes - (sizeBytes % sectorBytes)
  const step = Math.floor(end / samples / blockBytes) * blockBytes
  return [
    { offset: 0, bytes: edgeBytes + endBytes },
    { offset: Math.max(0, end - endBytes), bytes: endBytes },
    ...Array.from({ length: samples - 1 }, (_, index) => ({ offset: (index + 1) * step, bytes: blockBytes })),
  ].map(({ offset, bytes }) => ({ offset, bytes: Math.min(bytes, end - offset) }))
}
