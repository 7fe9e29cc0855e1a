// Finds data without a known signature: by signatures alone, such a disk would count as empty.

/** How much of a disk's beginning `unmarkedData` looks at. */
export const headBytes = 8_192

/** How much of it the entropy test uses. */
const sampleBytes = 1_024

/** The first bytes of both ids that the superblock of a bcachefs can have. libblkid 2.38 knows only one of the ids. */
const bcachefsMagic = { offset: 4_096 + 24, bytes: [0xc6, 0x85, 0x73, 0xf6] } as const

/** A random sample has an entropy of 7.82 ± 0.02 bits a byte; programs, tables and text have less than 7. */
const randomBitsMin = 7.7

/** Names data at the beginning of a disk without a signature, for a list; undefined: none. */
export function unmarkedData(head: Uint8Array): string | undefined {
  if (new TextDecoder('latin1').decode(head.subarray(0, 8)) === 'SPDKBLOB') return 'an SPDK blobstore'
  if (new TextDecoder('latin1').decode(head.subarray(257, 262)) === 'ustar') return 'a tar archive'
  if (bcachefsMagic.bytes.every((byte, index) => head[bcachefsMagic.offset + index] === byte))
    return 'a bcachefs file system'
  // dm-crypt without a header, VeraCrypt, LUKS with its header elsewhere: all look random from the first byte on.
  return entropyOf(head.subarray(0, sampleBytes)) >= randomBitsMin ? 'data that looks encrypted' : undefined
}

/** Shannon entropy in bits per byte. */
function entropyOf(bytes: Uint8Array): number {
  const counts = new Map<number, number>()
  for (const byte of bytes) counts.set(byte, (counts.get(byte) ?? 0) + 1)
  let bits = 0
  for (const count of counts.values()) bits -= (count / bytes.length) * Math.log2(count / bytes.length)
  return bits
}
