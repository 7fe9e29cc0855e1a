// A file, such as a backup, travels in chunks of equal size. Its index lists their hashes, and is a chunk itself,
// whose hash is the file's id.

/** Small enough not to delay the other messages on a slow link. The largest index then covers 16 GiB. */
export const fileChunkBytes: number = 256 * 1_024

const hashBytes = 32
const mark = Buffer.from('muster/backup-index/1'.padEnd(hashBytes))

export function indexOf(chunks: readonly string[]): Buffer {
  return Buffer.concat([mark, Buffer.from(chunks.join(''), 'hex')])
}

/** The chunks of an index; undefined if these bytes are something else. */
export function chunksOf(index: Uint8Array): readonly string[] | undefined {
  if (!mark.equals(index.subarray(0, hashBytes))) return undefined
  return Buffer.from(index.subarray(hashBytes)).toString('hex').match(/.{64}/g) ?? []
}

/** Where in the file a chunk begins; undefined if the index does not list it. */
export function offsetOf(index: Buffer, chunk: string): number | undefined {
  const at = index.indexOf(chunk, hashBytes, 'hex')
  return at === -1 || at % hashBytes !== 0 ? undefined : (at / hashBytes - 1) * fileChunkBytes
}
