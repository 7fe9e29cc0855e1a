import type { Stream } from '@libp2p/interface'
import { byteStream } from '@libp2p/utils'
import type { NodeId } from '../../core/model/ids.ts'
import type { SiteExchange, SiteResponder } from '../../core/model/site-ports.ts'
import { siteRequestBytesMax, siteResponseBytesMax } from '../../core/model/site-ports.ts'
import { ended, type MemberGater, MemberProtocol } from './member-protocol.ts'

// One stream for each request. Request and response are a length of four bytes and the content. A peer that is not a member
// gets an empty response.
export const siteProtocol = '/muster/site/1'

/** A protocol of requests and responses. */
export interface ExchangeProtocol {
  readonly id: string
  readonly requestBytesMax: number
}

export const recoveryKeysProtocol: ExchangeProtocol = {
  id: '/muster/recovery-keys/1',
  requestBytesMax: 64 * 1_024,
}

export const volumesProtocol: ExchangeProtocol = { id: '/muster/volumes/1', requestBytesMax: 256 * 1_024 }
export const appsProtocol: ExchangeProtocol = { id: '/muster/apps/1', requestBytesMax: 1_024 * 1_024 }

/** A stream ends after this long, whatever the peer does. */
const streamTimeoutMs = 10_000

/** Per connection. A node has at most 8 requests of its own under way, and passes on those of others. */
const streamsMax = 16

type Bytes = ReturnType<typeof byteStream<Stream>>

/** Port `SiteExchange` on the connections that the network keeps, relayed ones included. */
export class Libp2pSite extends MemberProtocol implements SiteExchange {
  readonly #protocol: ExchangeProtocol
  #respond: SiteResponder | undefined

  constructor(
    gater: MemberGater,
    protocol: ExchangeProtocol = { id: siteProtocol, requestBytesMax: siteRequestBytesMax },
  ) {
    super(gater, protocol.id, {
      maxInboundStreams: streamsMax,
      maxOutboundStreams: streamsMax,
      runOnLimitedConnection: true,
    })
    this.#protocol = protocol
  }

  serve(respond: SiteResponder): void {
    this.#respond = respond
  }

  async request(peer: NodeId, request: Uint8Array, signal: AbortSignal): ReturnType<SiteExchange['request']> {
    return this.ask(peer, signal, async (stream) => {
      const bytes = byteStream(stream, { maxBufferSize: 2 * siteResponseBytesMax })
      await bytes.write(framed(request), { signal })
      const response = await readFrame(bytes, siteResponseBytesMax, signal)
      return response.byteLength === 0 ? 'refused' : response
    })
  }

  protected async answer(stream: Stream, peer: NodeId, isAllowed: () => boolean): Promise<void> {
    const timeout = new AbortController()
    const timer = setTimeout(() => {
      timeout.abort()
      stream.abort(ended)
    }, streamTimeoutMs).unref()
    stream.addEventListener('close', () => clearTimeout(timer), { once: true })
    try {
      const { signal } = timeout
      const { requestBytesMax } = this.#protocol
      const bytes = byteStream(stream, { maxBufferSize: 2 * requestBytesMax })
      const request = await readFrame(bytes, requestBytesMax, signal)
      const response = isAllowed() ? await this.#respond?.(request, peer) : new Uint8Array(0)
      if (response === undefined) return stream.abort(ended)
      // The peer may have been banned in the meantime. It ends the stream when it has read the response.
      await bytes.write(framed(isAllowed() ? response : new Uint8Array(0)), { signal })
    } catch {
      stream.abort(ended)
    }
  }
}

function framed(content: Uint8Array): Uint8Array {
  const head = Buffer.alloc(4)
  head.writeUInt32BE(content.byteLength)
  return Buffer.concat([head, content])
}

async function readFrame(bytes: Bytes, bytesMax: number, signal: AbortSignal): Promise<Uint8Array> {
  const length = Buffer.from((await bytes.read({ bytes: 4, signal })).subarray()).readUInt32BE()
  if (length > bytesMax) throw new Error('the frame is too long')
  return length === 0 ? new Uint8Array(0) : (await bytes.read({ bytes: length, signal })).subarray()
}
