import { setImmediate } from 'node:timers/promises'
import type { Stream } from '@libp2p/interface'
import { byteStream } from '@libp2p/utils'
import { CodecError } from '../../core/model/codec.ts'
import type { Hash } from '../../core/model/ids.ts'
import { chunkBytesMax } from '../../core/model/limits.ts'
import { joinInTransit } from '../../system/transit-buffers.ts'

// The wire format of a chunk stream. A request is the digest of a chunk. Each gets one response, in order: its kind,
// its length, and the chunk. (The frames of `peer-link.ts` read their length byte by byte, which takes longer than
// hashing a chunk.)

export const chunksProtocol = '/muster/pieces/1'

const answerKinds = ['chunk', 'absent', 'busy'] as const

const digestBytes = 32
const headBytes = 5

export type Answer = Uint8Array | 'absent' | 'busy'

export function encodeAnswer(answer: Answer): Uint8Array {
  const chunk = typeof answer === 'string' ? new Uint8Array(0) : answer
  const head = Buffer.alloc(headBytes)
  head.writeUInt8(answerKinds.indexOf(typeof answer === 'string' ? answer : 'chunk'))
  head.writeUInt32BE(chunk.byteLength, 1)
  return Buffer.concat([head, chunk])
}

/** One end of a stream of chunks. */
export class ChunkFrames {
  readonly #stream: Stream
  readonly #bytes: ReturnType<typeof byteStream<Stream>>
  readonly #unsent: Hash[] = []

  constructor(stream: Stream) {
    this.#stream = stream
    this.#bytes = byteStream(stream, { maxBufferSize: 2 * chunkBytesMax })
  }

  /** The requests of one turn of the event loop share a packet. */
  async request(chunk: Hash): Promise<void> {
    if (this.#unsent.push(chunk) > 1) return
    await setImmediate()
    this.#stream.send(Buffer.from(this.#unsent.splice(0).join(''), 'hex'))
  }

  async readRequest(): Promise<Hash> {
    return Buffer.from(await this.#read(digestBytes)).toString('hex')
  }

  /** Throws a `CodecError` for anything else. */
  async readAnswer(): Promise<Answer> {
    const head = Buffer.from(await this.#read(headBytes))
    const kind = answerKinds[head.readUInt8()]
    const length = head.readUInt32BE(1)
    if (kind === undefined || length > (kind === 'chunk' ? chunkBytesMax : 0))
      throw new CodecError('', 'a known kind of response')
    return kind === 'chunk' ? joinInTransit([...(await this.#bytes.read({ bytes: length }))]) : kind
  }

  async #read(bytes: number): Promise<Uint8Array> {
    return (await this.#bytes.read({ bytes })).subarray()
  }
}
