import { addToSum, checksumOf, foldSum } from './checksum.ts'
import {
  checksumPlace,
  completeChecksum,
  offloadEcn,
  offloadHeaderBytes,
  offloadKinds,
  offloadPartial,
} from './offload.ts'

const headerBytesMax = 256
const tcp = 6
const tcpChecksumOffset = 16
// Flags of TCP that only the first or only the last packet of several has.
const cwr = 0x80
const finOrPush = 0x09

/**
 * Makes packets for the wire of what the kernel hands over: cuts joined ones, in place, and completes checksums.
 *
 * ```
 *  │ offload │ header │ payload 1 │ payload 2 │ payload 3 │
 *            │ header │ payload 1 │                            first
 *                        │ header │ payload 2 │                second: the header lies over what is sent already
 * ```
 */
export class PacketCutter {
  readonly bytes: Uint8Array
  /** Where the current packet begins. */
  at = 0
  size = 0
  /** Its checksum is partial. */
  isPartial = false
  readonly #view: DataView
  readonly #header = new Uint8Array(headerBytesMax)
  #end = 0
  /** Where the payload of the next packet begins; of one that is not joined, where the packet does. */
  #next = 0
  /** Payload of each packet; 0: it is not joined. */
  #step = 0
  #headerBytes = 0
  #hasPartialSum = false
  #start = 0
  #offset = 0
  #isIpv4 = false
  /** Sums of what is the same in each header. */
  #ipSum = 0
  #pseudoSum = 0

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  }

  /** Begins with a packet and its offload header, together `size` bytes. False if they contradict one another. */
  take(at: number, size: number): boolean {
    const { bytes } = this
    const packet = at + offloadHeaderBytes
    const packetBytes = size - offloadHeaderBytes
    this.#next = packet
    this.#end = at + size
    this.#step = 0
    this.#hasPartialSum = (bytes[at]! & offloadPartial) !== 0
    this.#start = this.#view.getUint16(at + 6, true)
    this.#offset = this.#view.getUint16(at + 8, true)
    if (packetBytes < 20) return false
    if (this.#hasPartialSum && this.#start + this.#offset + 2 > packetBytes) return false
    const kind = bytes[at + 1]! & ~offloadEcn
    return kind === offloadKinds.single || this.#takeJoined(kind, packet, packetBytes, at)
  }

  /** Size of the largest packet that `next` will make. */
  get largest(): number {
    const rest = this.#end - this.#next
    return this.#step === 0 ? rest : this.#headerBytes + Math.min(this.#step, rest)
  }

  /** Finds the next packet; false after the last one. */
  next(allowsPartial: boolean): boolean {
    if (this.#next >= this.#end) return false
    if (this.#step > 0) {
      this.#cut(allowsPartial)
      return true
    }
    this.at = this.#next
    this.size = this.#end - this.#next
    this.#next = this.#end
    this.isPartial = this.#hasPartialSum && allowsPartial && this.#isUsual(this.at, this.size)
    if (this.#hasPartialSum && !this.isPartial)
      completeChecksum(this.#view, this.at, this.size, { start: this.#start, offset: this.#offset })
    return true
  }

  /** Whether the receiver finds the checksum by itself. */
  #isUsual(at: number, size: number): boolean {
    const place = checksumPlace(this.bytes, at, size)
    return place !== undefined && place.start === this.#start && place.offset === this.#offset
  }

  #takeJoined(kind: number, packet: number, packetBytes: number, at: number): boolean {
    const { bytes } = this
    const start = this.#start
    this.#isIpv4 = kind === offloadKinds.tcp4
    if (!this.#isIpv4 && kind !== offloadKinds.tcp6) return false
    if (!this.#hasPartialSum || this.#offset !== tcpChecksumOffset) return false
    if (bytes[packet]! >>> 4 !== (this.#isIpv4 ? 4 : 6) || start < (this.#isIpv4 ? 20 : 40)) return false
    this.#headerBytes = start + (bytes[packet + start + 12]! >>> 4) * 4
    this.#step = this.#view.getUint16(at + 4, true)
    if (this.#headerBytes < start + 20 || this.#headerBytes > Math.min(packetBytes, headerBytesMax))
      return false
    if (this.#step === 0) return false
    for (let index = 0; index < this.#headerBytes; index++) this.#header[index] = bytes[packet + index]!
    this.#next = packet + this.#headerBytes
    const addresses = this.#isIpv4 ? packet + 12 : packet + 8
    this.#pseudoSum = addToSum(tcp, this.#view, addresses, this.#isIpv4 ? 8 : 32)
    if (this.#isIpv4) {
      // All but the length, the id and the checksum itself.
      const sum = addToSum(this.#view.getUint16(packet), this.#view, packet + 6, 4)
      this.#ipSum = addToSum(sum, this.#view, packet + 12, start - 12)
    }
    return true
  }

  #cut(allowsPartial: boolean): void {
    const { bytes } = this
    const view = this.#view
    const header = this.#header
    const headerBytes = this.#headerBytes
    const payloadEnd = Math.min(this.#next + this.#step, this.#end)
    const at = this.#next - headerBytes
    const size = payloadEnd - at
    const transport = at + this.#start
    for (let index = 0; index < headerBytes; index++) bytes[at + index] = header[index]!
    if (this.#isIpv4) {
      view.setUint16(at + 2, size)
      view.setUint16(at + 10, checksumOf(this.#ipSum + size + view.getUint16(at + 4)))
    } else view.setUint16(at + 4, size - 40)
    if (payloadEnd < this.#end) bytes[transport + 13]! &= ~finOrPush
    const pseudo = foldSum(this.#pseudoSum + size - this.#start)
    view.setUint16(transport + tcpChecksumOffset, pseudo)
    this.at = at
    this.size = size
    this.isPartial = allowsPartial && this.#isUsual(at, size)
    if (!this.isPartial) completeChecksum(view, at, size, { start: this.#start, offset: tcpChecksumOffset })
    this.#next = payloadEnd
    this.#turn(payloadEnd - at - headerBytes)
  }

  /** Makes the header that of the next packet. */
  #turn(payloadBytes: number): void {
    const header = this.#header
    const sequence = this.#start + 4
    let carry = payloadBytes
    for (let index = sequence + 3; index >= sequence; index--) {
      carry += header[index]!
      header[index] = carry & 255
      carry >>>= 8
    }
    header[this.#start + 13]! &= ~cwr
    if (!this.#isIpv4) return
    const id = ((header[4]! << 8) | header[5]!) + 1
    header[4] = (id >>> 8) & 255
    header[5] = id & 255
  }
}
