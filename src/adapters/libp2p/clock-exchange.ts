import type { Stream } from '@libp2p/interface'
import { byteStream } from '@libp2p/utils'
import type { NodeId } from '../../core/model/ids.ts'
import type { ClockReport } from '../../core/model/time-choice.ts'
import { clockQualities } from '../../core/model/time-choice.ts'
import type { ClockExchange } from '../../core/model/time-ports.ts'
import { type MemberGater, MemberProtocol } from './member-protocol.ts'

// Opening a stream is the request. The response is the time in milliseconds as a double, the index of its quality, and
// whether it is confirmed.
const clockProtocol = '/muster/clock/1'
const reportBytes = 10

/** Also limits the error of a reading, to half of this. */
const responseTimeoutMs = 2_000

/** Port `ClockExchange` on the connections that the network keeps. Only nodes of the plan get an answer. */
export class Libp2pClocks extends MemberProtocol implements ClockExchange {
  #report: (() => ClockReport) | undefined

  constructor(gater: MemberGater) {
    super(gater, clockProtocol, { maxInboundStreams: 2 })
  }

  serve(report: () => ClockReport): void {
    this.#report = report
  }

  async read(peer: NodeId): Promise<ClockReport | 'unsupported' | undefined> {
    const signal = AbortSignal.timeout(responseTimeoutMs)
    const askedAt = performance.now()
    const report = await this.ask(peer, signal, async (stream) => {
      const bytes = await byteStream(stream).read({ bytes: reportBytes, signal })
      const tookMs = performance.now() - askedAt
      // A process that was suspended may see the answer before its timer.
      return tookMs > responseTimeoutMs ? undefined : decode(Buffer.from(bytes.subarray()), tookMs / 2)
    })
    return report === 'silent' ? undefined : report
  }

  protected async answer(stream: Stream, _: NodeId, isAllowed: () => boolean): Promise<void> {
    if (!isAllowed() || this.#report === undefined) return stream.abort(new Error('not a node of the plan'))
    stream.send(encode(this.#report()))
    await stream.close({ signal: AbortSignal.timeout(responseTimeoutMs) })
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
