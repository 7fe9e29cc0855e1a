import type { Duplex } from 'node:stream'
import type { UdpEndpoint } from '../../core/overlay/path.ts'
import type { NativeBytes } from './native-bytes.ts'
import { nativeBytes } from './native-bytes.ts'

const lengthBytes = 2
const datagramBytesMax = 65_535
/** Beyond this, datagrams are dropped as on a full link: a long queue would only delay the TCP inside them. */
const queuedBytesMax = 512 * 1_024

/** Where all streams put a datagram while it is handed over, and gather those that they send. */
const inbox = nativeBytes(datagramBytesMax)
const batch = Buffer.allocUnsafeSlow(lengthBytes + datagramBytesMax)

export interface FrameStreamEvents {
  /** The datagram is valid during the call only. */
  onDatagram(inbox: NativeBytes, size: number, stream: FrameStream): void
  /** All datagrams that have arrived were handed over. */
  onDrained(): void
  onClosed(stream: FrameStream): void
}

/** Datagrams on a TCP connection or a WebSocket, for networks that block UDP. Each has its length before it. */
export class FrameStream {
  /** The stream whose datagrams are in `batch`. */
  static #sender: FrameStream | undefined
  static #batched = 0
  /** The other end's address. */
  readonly from: UdpEndpoint
  readonly #stream: Duplex
  readonly #events: FrameStreamEvents
  /** The beginning of a datagram. */
  #rest: Buffer = Buffer.alloc(0)

  constructor(stream: Duplex, from: UdpEndpoint, events: FrameStreamEvents) {
    this.from = from
    this.#stream = stream
    this.#events = events
    stream.on('data', (chunk: Buffer) => this.#onData(chunk))
    stream.on('error', () => this.close())
    stream.once('end', () => this.close())
    stream.once('close', () => events.onClosed(this))
  }

  /** Writes the datagrams that wait. */
  static flush(): void {
    const sender = FrameStream.#sender
    if (sender === undefined) return
    const bytes = Buffer.from(batch.subarray(0, FrameStream.#batched))
    FrameStream.#sender = undefined
    FrameStream.#batched = 0
    if (sender.#stream.writable) sender.#stream.write(bytes)
  }

  /** Sends a datagram, with the next `flush` at the latest. False if it was dropped. */
  send(bytes: Buffer, at: number, size: number): boolean {
    if (size > datagramBytesMax || this.#stream.writableLength > queuedBytesMax) return false
    if (FrameStream.#sender !== this || FrameStream.#batched + lengthBytes + size > batch.length)
      FrameStream.flush()
    FrameStream.#sender = this
    const start = batch.writeUInt16BE(size, FrameStream.#batched)
    FrameStream.#batched = start + bytes.copy(batch, start, at, at + size)
    return true
  }

  close(): void {
    this.#stream.destroy()
  }

  #onData(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    let at = 0
    while (at + lengthBytes <= bytes.length && !this.#stream.destroyed) {
      const end = at + lengthBytes + bytes.readUInt16BE(at)
      if (end > bytes.length) break
      this.#events.onDatagram(inbox, bytes.copy(inbox.bytes, 0, at + lengthBytes, end), this)
      at = end
    }
    this.#rest = bytes.subarray(at)
    this.#events.onDrained()
  }
}
