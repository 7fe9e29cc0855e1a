// Between an operator's computer and a live system, in an operator session:
//
//   ── nothing, or a signed request to erase a disk ──▶     ◀── the installer's status, or a refusal ──
import { createHmac } from 'node:crypto'
import type { Connection, Stream } from '@libp2p/interface'
import { lpStream } from '@libp2p/utils'
import { decodeStrict, encodeCanonical, nullable, struct, text, textOr } from '../../core/model/codec.ts'
import type { ConnectProof } from '../../core/model/connect.ts'
import type { InstallerStatus } from '../../core/model/installer.ts'
import { installerStatusCodec } from '../../core/model/installer.ts'
import { proofCodec } from './operator-protocol.ts'
import type { HandshakeKeys } from './settings.ts'

export const installerProtocol = '/muster/installer/1'

export interface EraseRequest {
  readonly disk: string
  readonly proof: ConnectProof
}

const requestCodec = struct({ erase: nullable(struct({ disk: text(64), proof: proofCodec })) })
const responseCodec = struct({ status: textOr(256, installerStatusCodec) })
const framing = { maxDataLength: 64 * 1_024 }
const timeoutMs = 20_000

/** Live systems are found under keys of their own, so that no node takes one for a peer. */
export function installerKeys(keys: HandshakeKeys): HandshakeKeys {
  const admissionKey = createHmac('sha256', keys.admissionKey).update('muster installer 1').digest()
  return { ...keys, admissionKey, discoveryTag: `${keys.discoveryTag}-i` }
}

/** Rejects with the refusal, if there is one. */
export async function askInstaller(
  connection: Connection,
  erase: EraseRequest | null,
): Promise<InstallerStatus> {
  const signal = AbortSignal.timeout(timeoutMs)
  const stream = await connection.newStream(installerProtocol, { signal })
  try {
    const frames = lpStream(stream, framing)
    await frames.write(encodeCanonical({ erase }), { signal })
    const { status } = decodeStrict(responseCodec, (await frames.read({ signal })).subarray())
    if (typeof status === 'string') throw new Error(status)
    return status
  } finally {
    stream.abort(new Error('the request is over'))
  }
}

/** @param respond returns a text to refuse the request */
export async function answerOperator(
  stream: Stream,
  respond: (erase: EraseRequest | null) => InstallerStatus | string,
): Promise<void> {
  const signal = AbortSignal.timeout(timeoutMs)
  const frames = lpStream(stream, framing)
  const { erase } = decodeStrict(requestCodec, (await frames.read({ signal })).subarray())
  await frames.write(encodeCanonical({ status: respond(erase) }), { signal })
}
