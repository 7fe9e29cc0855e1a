import type { NativeBytes } from './native-bytes.ts'
import { nativeBytes } from './native-bytes.ts'
import { socketAddressBytes } from './socket-address.ts'

// `struct msghdr` on 64-bit machines, and behind it what it points to: the other end's address, one piece of memory, and
// one control message. The numbers are those of linux/udp.h and sys/socket.h.
const nameSizeOffset = 8
const controlSizeOffset = 40
const addressOffset = 64
const vectorOffset = 128
const controlOffset = 192
const controlHeaderBytes = 16
const solUdp = 17
const udpSegment = 103
const udpGro = 104

/** The argument of `sendmsg` and `recvmsg`. */
export class MessageHeader {
  readonly #memory = nativeBytes(256)
  readonly #data: NativeBytes
  /** The other end's address in the kernel's form. */
  readonly name: Buffer = this.#memory.bytes.subarray(addressOffset, addressOffset + socketAddressBytes)

  /** @param data what is sent, or where to put what is received: all of it, until `setData` says otherwise */
  constructor(data: NativeBytes) {
    this.#data = data
    const { bytes, address } = this.#memory
    bytes.writeBigUInt64LE(BigInt(address + addressOffset), 0)
    bytes.writeBigUInt64LE(BigInt(address + vectorOffset), 16)
    bytes.writeBigUInt64LE(1n, 24)
    bytes.writeBigUInt64LE(BigInt(address + controlOffset), 32)
    this.setData(0, data.bytes.length)
    this.reset()
  }

  get address(): number {
    return this.#memory.address
  }

  setName(name: Uint8Array): void {
    this.name.set(name)
    this.#memory.bytes.writeUInt32LE(name.length, nameSizeOffset)
  }

  setData(at: number, size: number): void {
    const { bytes } = this.#memory
    const address = this.#data.address + at
    bytes.writeUInt32LE(address % 2 ** 32, vectorOffset)
    bytes.writeUInt32LE(Math.floor(address / 2 ** 32), vectorOffset + 4)
    bytes.writeUInt32LE(size, vectorOffset + 8)
  }

  /** Before each `recvmsg`: the room for the address and the control message. */
  reset(): void {
    const { bytes } = this.#memory
    bytes.writeUInt32LE(socketAddressBytes, nameSizeOffset)
    bytes.writeUInt32LE(64, controlSizeOffset)
  }

  /** Has the kernel cut the data into datagrams of this size; 0: it is one datagram. */
  setStep(step: number): void {
    const { bytes } = this.#memory
    bytes.writeUInt32LE(step === 0 ? 0 : controlHeaderBytes + 8, controlSizeOffset)
    bytes.writeUInt32LE(controlHeaderBytes + 2, controlOffset)
    bytes.writeInt32LE(solUdp, controlOffset + 8)
    bytes.writeInt32LE(udpSegment, controlOffset + 12)
    bytes.writeUInt16LE(step, controlOffset + controlHeaderBytes)
  }

  /** The size of the datagrams that the kernel joined; undefined if it is one. */
  get step(): number | undefined {
    const { bytes } = this.#memory
    const isJoined =
      bytes.readUInt32LE(controlSizeOffset) >= controlHeaderBytes + 4 &&
      bytes.readInt32LE(controlOffset + 8) === solUdp &&
      bytes.readInt32LE(controlOffset + 12) === udpGro
    return isJoined ? bytes.readInt32LE(controlOffset + controlHeaderBytes) : undefined
  }
}
