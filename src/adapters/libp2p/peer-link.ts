import { once } from 'node:events'
import type { Connection, Stream } from '@libp2p/interface'
import { type AbstractStream, lpStream } from '@libp2p/utils'
import { CodecError } from '../../core/model/codec.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { messageBytesMax } from '../../core/model/limits.ts'
import type { Message } from '../../core/model/message.ts'
import type { TokenBuckets } from '../../core/model/token-bucket.ts'
import { decodeMessage } from '../../core/model/wire.ts'
import type { LinkPath, RefusalCode } from '../../core/ports.ts'
import { messageOf } from '../../errors/index.ts'
import type { FrameStream } from './admission.ts'
import type { AddressReport } from './link-path.ts'
import type { SendQueue } from './send-queue.ts'
import type { NetworkLimits } from './settings.ts'

/** Messages are gathered into writes of about this size; small writes cost a Noise frame each. */
const batchBytes = 64 * 1_024

/** How long a replaced link may take to finish. */
const retireTimeoutMs = 5_000

/** First byte of each frame. Those after `retire` go only to a peer that sent an address report: others would hang up. */
const frameKind = { message: 0, ping: 1, pong: 2, retire: 3, dialBack: 4, unneeded: 5, release: 6 } as const

/** A stream of frames with a fixed 4-byte length: a varint decoder would wait forever on a row of 0xff. */
export type Frames = ReturnType<typeof lpStream>

/** Wraps a stream. Frames that are longer than a message are refused before they are read. */
export function framesOf(stream: Stream): Frames {
  return lpStream(stream, {
    maxDataLength: messageBytesMax + 1,
    maxLengthLength: 4,
    maxBufferSize: 2 * messageBytesMax + batchBytes,
    lengthEncoder: (length) => {
      const out = Buffer.alloc(4)
      out.writeUInt32BE(length)
      return out
    },
    lengthDecoder: (bytes) => {
      if (bytes.byteLength < 4) throw new RangeError('the length is not complete')
      const [a = 0, b = 0, c = 0, d = 0] = bytes.subarray(0, 4)
      return a * 0x100_0000 + b * 0x1_0000 + c * 0x100 + d
    },
  })
}

/**
 * Yamux answers every frame with a window update, which doubles the messages of a quiet link. This sends one for each
 * quarter of its window. Data is still delivered at once.
 */
function updateWindowRarely(stream: Stream): void {
  const updates = stream as AbstractStream
  let bytes = 0
  updates.sendPause()
  stream.addEventListener('message', ({ data }) => {
    bytes += data.byteLength
    if (bytes < batchBytes || stream.status !== 'open') return
    bytes = 0
    updates.sendResume()
    updates.sendPause()
  })
}

/** The admission's view of a stream: bounded frames, one time limit for all. */
export function admissionStream(frames: Frames, bytesMax: number, signal: AbortSignal): FrameStream {
  return {
    read: async () => {
      const frame = (await frames.read({ signal })).subarray()
      if (frame.byteLength > bytesMax) throw new CodecError('', 'a short admission frame')
      return frame
    },
    write: (frame) => frames.write(frame, { signal }),
  }
}

/** Rented servers each have a subnet of their own. Within this round trip, they count as one place. */
const nearMs = 10
/** Load only lengthens a round trip, so a new link gets several tries. */
const nearPings = 12
const nearPauseMs = 200

/** Why a link ended; `fault` is set when the peer is to blame. */
export interface LinkEnd {
  readonly reason: string
  readonly fault?: { readonly code: RefusalCode; readonly detail: string }
  /** Another link of the pair continues. */
  readonly replaced: boolean
}

export interface LinkCallbacks {
  readonly message: (link: PeerLink, message: Message) => void
  /** The peer continues on another link. Waiting messages have to go there. */
  readonly retired: (link: PeerLink) => void
  /** A link that was in doubt has answered, or one has turned out to be near. */
  readonly confirmed: (link: PeerLink) => void
  readonly dialBack: (link: PeerLink, request: Uint8Array) => void
  /** The peer has no use for this link, and would let this end close it. */
  readonly unneeded: (link: PeerLink) => void
  readonly ended: (link: PeerLink, end: LinkEnd) => void
}

export interface LinkInit {
  readonly peer: NodeId
  readonly opener: NodeId
  readonly session: string
  readonly path: LinkPath
  /** No NAT is between the two ends. */
  readonly isUntranslated?: boolean
  /** On a relayed path: the id of the member, or the name of the relay. */
  readonly relay: string | undefined
  /** What the peer said of addresses; undefined if its hello had no readable report. */
  readonly report: AddressReport | undefined
  readonly connection: Connection
  readonly stream: Stream
  readonly frames: Frames
  readonly queue: SendQueue
  readonly limits: NetworkLimits
  /** How much each peer may send on all its links together, including later ones. */
  readonly messages: TokenBuckets
  readonly bytes: TokenBuckets
  readonly callbacks: LinkCallbacks
  /** Factor on the times between pings, 1 or more: grows with the number of links. */
  readonly stretch: () => number
}

/**
 * One admitted stream to a peer: reads frames, writes what waits in the peer's queue.
 *
 *   open ──(we retire it)──▶ listening only ──(peer closes its end)──▶ ended
 *   open ──(peer retires it)──▶ last write done, end closed ──▶ ended
 *   any  ──(error, silence, fault, close)──▶ ended
 */
export class PeerLink {
  readonly peer: NodeId
  readonly opener: NodeId
  readonly session: string
  readonly endpoint: string
  readonly path: LinkPath
  readonly relay: string | undefined
  readonly report: AddressReport | undefined
  readonly connection: Connection
  /** Both ends have agreed to close it, and no other link continues. */
  isReleased = false
  /** The peer has dialled through a relay since this link last answered. */
  isInDoubt = false
  /** It joins public addresses without NAT, and is as quick as within one data centre. */
  isNear = false
  /** Protocol of its handshake. */
  readonly encryption: string | undefined
  /** The last measured round trip; undefined in the first seconds. */
  rttMs: number | undefined
  readonly #init: LinkInit
  readonly #control: Uint8Array[] = []
  #phase: 'open' | 'retired-by-us' | 'retired-by-peer' | 'ended' = 'open'
  #pumping = false
  /** When the current write began; undefined if there is none. */
  #writingAt: number | undefined
  #receivedAt = performance.now()
  /** When a keepalive ping was sent, if nothing has been received since. */
  #probedAt: number | undefined
  /** The newest ping, until its pong comes. */
  #pingedAt: number | undefined
  #measureAt = performance.now()
  #slowPongs = 0
  #watch: NodeJS.Timeout | undefined

  constructor(init: LinkInit) {
    this.#init = init
    this.peer = init.peer
    this.opener = init.opener
    this.session = init.session
    this.endpoint = init.connection.remoteAddr.toString()
    this.path = init.path
    this.relay = init.relay
    this.report = init.report
    this.connection = init.connection
    this.encryption = init.connection.encryption
  }

  /** True while messages may be sent on it. */
  get sending(): boolean {
    return this.#phase === 'open'
  }

  start(): void {
    updateWindowRarely(this.#init.stream)
    void this.#readAll()
    this.#watchSilence()
    if (this.#mayBeNear) this.#ping(performance.now())
    this.flush()
  }

  /** Sends what waits. */
  flush(): void {
    if (!this.#pumping && this.#phase !== 'ended') void this.#pump()
  }

  /** Pings the peer now, because the machine's addresses have changed and this link may be dead. */
  probe(): void {
    if (this.#phase === 'ended' || this.#probedAt !== undefined) return
    const now = performance.now()
    this.#probedAt = now
    this.#ping(now)
  }

  /** Asks the peer to finish what it is sending here, and to close: another link of this pair continues. */
  retire(): void {
    if (this.#phase !== 'open') return
    this.#phase = 'retired-by-us'
    this.#sendControl(this.isReleased ? frameKind.release : frameKind.retire)
    this.#endSoon()
  }

  /** Like `retire`, for a link that neither end needs. */
  release(): void {
    this.isReleased ||= this.sending
    this.retire()
  }

  /** Tells the peer that this end has no use for the link. */
  offerToClose(): void {
    this.#sendControl(frameKind.unneeded)
  }

  requestDialBack(request: Uint8Array): void {
    this.#sendControl(frameKind.dialBack, request)
  }

  #sendControl(kind: number, body: Uint8Array = new Uint8Array()): void {
    this.#control.push(Uint8Array.of(kind, ...body))
    this.flush()
  }

  /** Ends it now. The peer sees a reset. */
  end(end: LinkEnd): void {
    if (this.#phase === 'ended') return
    this.#phase = 'ended'
    clearTimeout(this.#watch)
    const { connection, stream } = this.#init
    if (end.fault === undefined) void closeQuietly(connection)
    else connection.abort(new Error(end.reason))
    stream.abort(new Error(end.reason))
    this.#init.callbacks.ended(this, end)
  }

  async #readAll(): Promise<void> {
    const { messages, bytes } = this.#init
    try {
      for (;;) {
        const frame = (await this.#init.frames.read()).subarray()
        if (this.#phase === 'ended') return
        this.#receivedAt = performance.now()
        this.#probedAt = undefined
        const isWithin = messages.take(this.peer, 1, this.#receivedAt)
        if (!isWithin || !bytes.take(this.peer, frame.byteLength, this.#receivedAt)) {
          this.#endWithFault('Flood', 'the peer exceeded the rate limit for messages or bytes')
          return
        }
        if (this.isInDoubt) {
          this.isInDoubt = false
          this.#init.callbacks.confirmed(this)
        }
        this.#receive(frame)
      }
    } catch (error) {
      if (isGarbage(error)) this.#endWithFault('Garbage', describe(error))
      else this.end({ reason: readEnd(error), replaced: this.#phase.startsWith('retired') })
    }
  }

  #receive(frame: Uint8Array): void {
    switch (frame[0]) {
      case frameKind.message:
        this.#init.callbacks.message(this, decodeMessage(frame.subarray(1)))
        return
      case frameKind.ping:
        // At most four control frames wait, however often the peer asks.
        if (this.#control.length < 4)
          this.#control.push(Uint8Array.of(frameKind.pong, ...frame.subarray(1, 9)))
        this.flush()
        return
      case frameKind.pong:
        this.#takePong(frame)
        return
      case frameKind.dialBack:
        return this.#init.callbacks.dialBack(this, frame.subarray(1))
      case frameKind.unneeded:
        return this.#init.callbacks.unneeded(this)
      case frameKind.release:
      case frameKind.retire:
        this.isReleased ||= frame[0] === frameKind.release
        if (this.#phase === 'open') this.#phase = 'retired-by-peer'
        this.flush()
        this.#init.callbacks.retired(this)
        this.#endSoon()
        return
      default:
        throw new CodecError('', 'a known kind of frame')
    }
  }

  async #pump(): Promise<void> {
    const { frames, stream } = this.#init
    this.#pumping = true
    try {
      for (let batch = this.#nextBatch(); batch.length > 0; batch = this.#nextBatch()) {
        this.#writingAt = performance.now()
        // Waits while the peer is slower than we are; meanwhile the queue limits itself. The stream has no limit, and
        // asks for more as soon as the peer takes a few bytes. So we wait until it is empty.
        await frames.writeV(batch)
        if (stream.writeBufferLength > 0) await once(stream, 'idle')
        this.#writingAt = undefined
      }
      if (this.#phase === 'retired-by-peer') await stream.close()
    } catch (error) {
      this.end({ reason: `write failed: ${describe(error)}`, replaced: this.#phase.startsWith('retired') })
    } finally {
      this.#pumping = false
    }
  }

  #nextBatch(): Uint8Array[] {
    const batch = this.#control.splice(0)
    if (this.#phase !== 'open') return this.#phase === 'ended' ? [] : batch
    let bytes = 0
    while (bytes < batchBytes) {
      const encoded = this.#init.queue.shift()
      if (encoded === undefined) break
      const frame = new Uint8Array(encoded.byteLength + 1)
      frame.set(encoded, 1)
      batch.push(frame)
      bytes += frame.byteLength
    }
    return batch
  }

  #watchSilence(): void {
    const { limits } = this.#init
    const stretch = this.#init.stretch()
    const idleMs = limits.linkIdleMs * stretch
    const periodMs = Math.min(idleMs, limits.linkAnswerMs) / 2
    // Links that await no response are checked at the same moments, so that a hundred of them wake the process once.
    const sinceTickMs = this.#probedAt === undefined ? Math.floor(performance.now() % periodMs) : 0
    this.#watch = setTimeout(() => {
      const now = performance.now()
      if (this.#probedAt !== undefined && now - this.#probedAt >= limits.linkAnswerMs) {
        this.end({
          reason: `no response for ${Math.round((now - this.#receivedAt) / 1_000)} s`,
          replaced: false,
        })
        return
      }
      if (this.#writingAt !== undefined && now - this.#writingAt >= limits.linkWriteMs) {
        // What waits is out of date, and the core repeats what it needs.
        this.#init.queue.clear()
        this.end({
          reason: `the peer has not read any data for ${Math.round((now - this.#writingAt) / 1_000)} s`,
          replaced: false,
        })
        return
      }
      const isSilent = this.#probedAt === undefined && now - this.#receivedAt >= idleMs
      if (isSilent) this.#probedAt = now
      // Measured apart from messages between members: their answers show how busy a node is, not how far away it is.
      if (isSilent || now >= this.#measureAt) {
        this.#measureAt = now + limits.roundTripMs * stretch
        this.#ping(now)
      }
      this.#watchSilence()
    }, periodMs - sinceTickMs)
  }

  #ping(now: number): void {
    this.#pingedAt = now
    const frame = new Uint8Array(9)
    frame[0] = frameKind.ping
    new DataView(frame.buffer).setFloat64(1, now)
    this.#control.push(frame)
    this.flush()
  }

  /** Only the answer to our newest ping counts, so that a peer cannot choose the time that we print. */
  #takePong(frame: Uint8Array): void {
    if (frame.byteLength !== 9 || this.#pingedAt === undefined) return
    if (new DataView(frame.buffer, frame.byteOffset).getFloat64(1) !== this.#pingedAt) return
    this.rttMs = performance.now() - this.#pingedAt
    this.#pingedAt = undefined
    if (!this.#mayBeNear) return
    if (this.rttMs <= nearMs) {
      this.isNear = true
      this.#init.callbacks.confirmed(this)
    } else if (++this.#slowPongs < nearPings)
      setTimeout(() => this.#ping(performance.now()), nearPauseMs).unref()
  }

  get #mayBeNear(): boolean {
    return this.path === 'direct' && this.#init.isUntranslated === true && !this.isNear
  }

  #endSoon(): void {
    const timer = setTimeout(
      () => this.end({ reason: 'replaced by another link', replaced: true }),
      retireTimeoutMs,
    )
    timer.unref()
  }

  #endWithFault(code: RefusalCode, detail: string): void {
    this.end({ reason: `${code}: ${detail}`, fault: { code, detail }, replaced: false })
  }
}

/** True for errors that only malice or a broken program can cause. */
export function isGarbage(error: unknown): boolean {
  if (error instanceof CodecError) return true
  return error instanceof Error && /^Invalid(Message|Data)Length/.test(error.name)
}

function readEnd(error: unknown): string {
  const name = error instanceof Error ? error.name : ''
  return name === 'UnexpectedEOFError'
    ? 'the peer closed the connection'
    : `connection lost: ${describe(error)}`
}

/** Closes a connection in order, or aborts it if that fails. Never rejects. */
export async function closeQuietly(connection: Connection): Promise<void> {
  try {
    await connection.close({ signal: AbortSignal.timeout(1_000) })
  } catch (error) {
    connection.abort(error instanceof Error ? error : new Error(String(error)))
  }
}

/** The message of an error, without a stack. Of several tries it gives what went wrong in each. */
export function describe(error: unknown): string {
  if (error instanceof AggregateError && error.errors.length > 0)
    return [...new Set(error.errors.map(describe))].slice(0, 3).join('; ')
  return messageOf(error)
}
