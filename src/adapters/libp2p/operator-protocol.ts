// Between an operator's computer and a node, on a connection that has proved a token:
//
//   session stream    ◀── nonce ──      ── signer, signature ──▶      ◀── verdict ──      then pings and their echoes
//   tunnel streams    ── target ──▶     ◀── empty, or an error ──     then the bytes of the target
import type { Stream } from '@libp2p/interface'
import { lpStream } from '@libp2p/utils'
import type { Codec } from '../../core/model/codec.ts'
import { bytes, struct, text } from '../../core/model/codec.ts'
import type { ConnectProof } from '../../core/model/connect.ts'

export const sessionProtocol = '/muster/operator/1'
export const tunnelProtocol = '/muster/tunnel/1'

/** `no-plan`: the node is in no cluster yet, and trusts the key that its token names. */
export type SessionVerdict = 'welcome' | 'no-plan' | 'refused' | 'old-token'

export const proofCodec: Codec<ConnectProof> = struct({ signer: text(64), signature: bytes(64) })

/** kubectl and its plugins open a connection for each watch. */
export const tunnelsMax = 256

/** Short frames. Each begins with a space, since an empty one would not be sent. */
export function shortFrames(stream: Stream): {
  read(signal?: AbortSignal): Promise<Buffer>
  write(content: Uint8Array | string): Promise<void>
  unwrap(): Stream
} {
  const frames = lpStream(stream, { maxDataLength: 1_024, maxLengthLength: 2 })
  return {
    read: async (signal) => Buffer.from((await frames.read(signal && { signal })).subarray(1)),
    write: (content) => frames.write(Buffer.concat([Buffer.from(' '), Buffer.from(content)])),
    unwrap: () => frames.unwrap(),
  }
}
