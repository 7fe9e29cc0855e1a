/**
 * A packet that is larger than its path travels in fragments, each in a frame of its own:
 *
 * ```
 *  0          2          4                6
 *  ├──────────┼──────────┼────────────────┼──────────
 *  │ number   │ offset   │ size of packet │ its part
 *  └──────────┴──────────┴────────────────┴──────────
 * ```
 * Senders are asked for smaller packets too, but IPv6 never goes below 1280 bytes, and a client may not get the request.
 */
const headerBytes = 6
/** A packet that so many others have overtaken has probably lost a fragment. This bounds a peer's memory too. */
const reorderedMax = 16

interface Incomplete {
  readonly bytes: Uint8Array
  missingBytes: number
}

/** Splits the packets to one peer, and reassembles those from it. The replay window has removed duplicates. */
export class Fragments {
  readonly #incomplete = new Map<number, Incomplete>()
  #number = 0;

  /** Writes one fragment after another to the start of `to`, and yields its size. */
  *split(packet: Uint8Array, limit: number, to: Uint8Array): Generator<number> {
    const header = new DataView(to.buffer, to.byteOffset, headerBytes)
    // Equal parts leave in one system call.
    const step = Math.ceil(packet.length / Math.ceil(packet.length / (limit - headerBytes)))
    this.#number = (this.#number + 1) & 0xff_ff
    for (let offset = 0; offset < packet.length; offset += step) {
      const part = packet.subarray(offset, offset + step)
      header.setUint16(0, this.#number)
      header.setUint16(2, offset)
      header.setUint16(4, packet.length)
      to.set(part, headerBytes)
      yield headerBytes + part.length
    }
  }

  /** The packet that this fragment completes. Never throws. */
  add(fragment: Uint8Array): Uint8Array | 'incomplete' | 'malformed' {
    if (fragment.length <= headerBytes) return 'malformed'
    const header = new DataView(fragment.buffer, fragment.byteOffset, headerBytes)
    const [number, offset, size] = [header.getUint16(0), header.getUint16(2), header.getUint16(4)]
    const part = fragment.subarray(headerBytes)
    if (offset + part.length > size) return 'malformed'
    let packet = this.#incomplete.get(number)
    if (packet?.bytes.length !== size) packet = { bytes: new Uint8Array(size), missingBytes: size }
    packet.bytes.set(part, offset)
    packet.missingBytes -= part.length
    this.#forgetFarFrom(number)
    if (packet.missingBytes > 0) {
      this.#incomplete.set(number, packet)
      return 'incomplete'
    }
    this.#incomplete.delete(number)
    return packet.bytes
  }

  /** Numbers wrap around, so the rest of an old packet must not wait for a new one with its number. */
  #forgetFarFrom(number: number): void {
    for (const other of this.#incomplete.keys()) {
      const distance = Math.min((number - other) & 0xff_ff, (other - number) & 0xff_ff)
      if (distance > reorderedMax) this.#incomplete.delete(other)
    }
  }
}
