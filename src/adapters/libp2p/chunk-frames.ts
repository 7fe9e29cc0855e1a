import { once } from 'node:events'
import type { Stream } from '@libp2p/interface'
import { byteStream } from '@libp2p/utils'
import { CodecError } from '../../core/model/codec.ts'
import type { Hash } from '../../core/model/ids.ts'
import { chunkBytesMax } from '../../core/model/limits.ts'

// The wire format of a chunk stream. A request is the digest of a chunk. Each gets one response, in order: its kind,
// its length, and the chunk. (The frames of `peer-link.ts` read their length byte by byte, which takes longer than
// hashing a chunk.)

export const chunksProtocol = '/muster/pieces/1'

const answerKinds = ['chunk', 'absent', 'busy'] as const

const digestBytes = 32
const headBytes = 5

export type Answer = Uint8Array | 'absent' | 'busy'

/** One end of a stream of chunks. */
export class ChunkFrames {
  readonly #stream: Stream
  readonly #bytes: ReturnType<typeof byteStream<Stream>>

  constructor(stream: Stream) {
    this.#stream = stream
    this.#bytes = byteStream(stream, { maxBufferSize: 2 * chunkBytesMax })
  }

  async request(chunk: Hash): Promise<void> {
    await this.#bytes.write(Buffer.from(chunk, 'hex'))
  }

  async readRequest(): Promise<Hash> {
    return Buffer.from(await this.#read(digestBytes)).toString('hex')
  }

  /** Resolves when the peer has read the response, or the stream has ended. */
  async answer(answer: Answer): Promise<void> {
    const chunk = typeof answer === 'string' ? new Uint8Array(0) : answer
    const head = Buffer.alloc(headBytes)
    head.writeUInt8(answerKinds.indexOf(typeof answer === 'string' ? answer : 'chunk'))
    head.writeUInt32BE(chunk.byteLength, 1)
    await this.#bytes.write(Buffer.concat([head, chunk]))
    if (this.#stream.writeBufferLength > 0) await once(this.#stream, 'idle')
  }

  /** Throws a `CodecError` for anything else. */
  async readAnswer(): Promise<Answer> {
    const head = Buffer.from(await this.#read(headBytes))
    const kind = answerKinds[head.readUInt8()]
    const length = head.readUInt32BE(1)
    if (kind === undefined || length > (kind === 'chunk' ? chunkBytesMax : 0))
      throw new CodecError('', 'a known kind of response')
    return kind === 'chunk' ? this.#read(length) : kind
  }

  async #read(bytes: number): Promise<Uint8Array> {
    return (await this.#bytes.read({ bytes })).subarray()
  }
}
