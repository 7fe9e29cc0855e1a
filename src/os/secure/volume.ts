import { createCipheriv } from 'node:crypto'
import { luksHeaderBytes, volumeSectorBytes } from '../model/layout.ts'
import type { FileSystemImage } from '../ports.ts'

/** An encrypted partition that is about to be written. */
export interface Volume {
  /** 64 bytes, for AES-256 in XTS mode. */
  readonly key: Uint8Array
  /** Its LUKS2 header, with all key slots. */
  readonly header: Uint8Array
}

/** The bytes of a partition: the header, and behind it a file system as dm-crypt would have written it. */
export function encryptedImage({ key, header }: Volume, plain?: FileSystemImage): FileSystemImage {
  return {
    async *parts() {
      yield { offset: 0, bytes: header }
      for await (const { offset, bytes } of plain?.parts() ?? [])
        yield { offset: luksHeaderBytes + offset, bytes: encrypt(key, offset, bytes) }
    },
    close: async () => plain?.close(),
  }
}

/** `aes-xts-plain64`. A last sector that is not full is filled with zeroes. */
function encrypt(key: Uint8Array, offset: number, bytes: Uint8Array): Buffer {
  const sectors = Buffer.alloc(Math.ceil(bytes.byteLength / volumeSectorBytes) * volumeSectorBytes)
  sectors.set(bytes)
  const tweak = Buffer.alloc(16)
  for (let at = 0; at < sectors.length; at += volumeSectorBytes) {
    // The kernel counts in units of 512 bytes, whatever the sectors are.
    tweak.writeUIntLE((offset + at) / 512, 0, 6)
    const sector = sectors.subarray(at, at + volumeSectorBytes)
    sector.set(createCipheriv('aes-256-xts', key, tweak).update(sector))
  }
  return sectors
}
