import type { Libp2p, Stream } from '@libp2p/interface'
import { byteStream } from '@libp2p/utils'
import type { NodeId } from '../../core/model/ids.ts'
import type { ClockReport } from '../../core/model/time-choice.ts'
import { clockQualities } from '../../core/model/time-choice.ts'
import type { ClockExchange } from '../../core/model/time-ports.ts'
import type { ConnectionGater } from './connection-gater.ts'

// Opening a stream is the request. The response is the time in milliseconds as a double, the index of its quality, and
// whether it is confirmed.
const clockProtocol = '/muster/clock/1'
const reportBytes = 10

/** Also limits the error of a reading, to half of this. */
const responseTimeoutMs = 2_000

type Gater = Pick<ConnectionGater, 'isMember' | 'refusal'>

/** Port `ClockExchange` on the connections that the network keeps. Only nodes of the plan get an answer. */
export class Libp2pClocks implements ClockExchange {
  readonly #gater: Gater
  #libp2p: Libp2p | undefined
  #report: (() => ClockReport) | undefined

  constructor(gater: Gater) {
    this.#gater = gater
  }

  async start(libp2p: Libp2p): Promise<void> {
    this.#libp2p = libp2p
    await libp2p.handle(
      clockProtocol,
      async (stream, { remotePeer, encryption }) => {
        const peer = remotePeer.toString()
        const isAllowed = this.#gater.isMember(peer) && this.#gater.refusal(peer, encryption) === undefined
        if (!isAllowed || this.#report === undefined) return stream.abort(new Error('not a node of the plan'))
        stream.send(encode(this.#report()))
        await stream.close({ signal: AbortSignal.timeout(responseTimeoutMs) })
      },
      { maxInboundStreams: 2 },
    )
  }

  serve(report: () => ClockReport): void {
    this.#report = report
  }

  async read(peer: NodeId): Promise<ClockReport | 'unsupported' | undefined> {
    const connection = this.#libp2p
      ?.getConnections()
      .findLast((one) => one.remotePeer.toString() === peer && one.status === 'open')
    if (connection === undefined) return undefined
    const signal = AbortSignal.timeout(responseTimeoutMs)
    const askedAt = performance.now()
    let stream: Stream | undefined
    try {
      stream = await connection.newStream(clockProtocol, { signal })
      const bytes = await byteStream(stream).read({ bytes: reportBytes, signal })
      const tookMs = performance.now() - askedAt
      // A process that was suspended may see the answer before its timer.
      return tookMs > responseTimeoutMs ? undefined : decode(Buffer.from(bytes.subarray()), tookMs / 2)
    } catch (error) {
      return error instanceof Error && error.name === 'UnsupportedProtocolError' ? 'unsupported' : undefined
    } finally {
      // Not a graceful close, which would leave it to the peer how long the stream stays.
      stream?.abort(new Error('the clock was read'))
    }
  }
}

function encode({ timeMs, quality, isConfirmed }: ClockReport): Uint8Array {
  const bytes = Buffer.alloc(reportBytes)
  bytes.writeDoubleBE(timeMs)
  bytes.writeUInt8(clockQualities.indexOf(quality), 8)
  bytes.writeUInt8(Number(isConfirmed), 9)
  return bytes
}

function decode(bytes: Buffer, ageMs: number): ClockReport | undefined {
  const timeMs = bytes.readDoubleBE() + ageMs
  const quality = clockQualities[bytes.readUInt8(8)]
  if (!Number.isFinite(timeMs) || quality === undefined) return undefined
  return { timeMs, quality, isConfirmed: bytes.readUInt8(9) === 1 }
}
