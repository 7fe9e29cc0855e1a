import { MusterError } from '../../errors/index.ts'

// Format of QEMU's `-netdev stream`: each Ethernet frame follows its length (4 bytes, big-endian).

/** Bytes of the length before each frame. */
export const frameHeaderBytes = 4

/** Largest accepted frame: QEMU's own limit for one packet (NET_BUFSIZE: 64 KiB of GSO payload and headers). */
const frameBytesMax: number = 4_096 + 65_536

/** Smallest frame: two addresses and a type. */
export const frameBytesMin = 14

/**
 * Splits a stream into frames, in whatever parts it arrives. Frames keep their length in front, so that they can be
 * forwarded unchanged.
 */
export class FrameReader {
  #pending: Buffer = Buffer.alloc(0)

  /** Returns the frames that this part completes. Throws ERR_VM_SWITCH if a length is too large. */
  push(part: Buffer): Buffer[] {
    let rest = this.#pending.length === 0 ? part : Buffer.concat([this.#pending, part])
    const frames: Buffer[] = []
    while (rest.length >= frameHeaderBytes) {
      const length = rest.readUInt32BE(0)
      if (length > frameBytesMax) {
        throw new MusterError('ERR_VM_SWITCH', { detail: `invalid frame length: ${length} bytes` })
      }
      const end = frameHeaderBytes + length
      if (rest.length < end) break
      frames.push(rest.subarray(0, end))
      rest = rest.subarray(end)
    }
    // A copy, because a slice would keep the whole part in memory.
    this.#pending = rest.length === 0 ? Buffer.alloc(0) : Buffer.from(rest)
    return frames
  }
}

/** A frame with its length in front. */
export function withLength(frame: Buffer): Buffer {
  const header = Buffer.alloc(frameHeaderBytes)
  header.writeUInt32BE(frame.length)
  return Buffer.concat([header, frame])
}
