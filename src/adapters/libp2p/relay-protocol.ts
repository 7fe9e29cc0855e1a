// Between a node and a `muster relay`, on the WebSocket at `/link`:
//
//   ── tag of the network ──▶
//   ◀── served or not ───────
//   Noise and Yamux, then the admission handshake on a control stream: both prove the relay key
//   control frames, and circuits on streams of their own
import { createHmac } from 'node:crypto'
import type { Connection, Stream } from '@libp2p/interface'
import type { NodeId } from '../../core/model/ids.ts'
import { admissionFrameBytesMax, admit, drawSession } from './admission.ts'
import type { Frames } from './peer-link.ts'
import { admissionStream, framesOf } from './peer-link.ts'

export const linkPath = '/link'
export const controlProtocol = '/muster/relay/1'
export const tagBytes = 16

/** The relay's reply to a tag. */
export const tagReply = { unknown: 0, served: 1 } as const

/** First byte of each control frame. Unknown ones are ignored. The last three list node ids, with spaces. */
export const controlKind = { ping: 1, pong: 2, dialBack: 3, present: 4, gone: 5, installers: 6 } as const

/**
 * The extension of a client's hello. A visitor is not announced, and no circuit leads to it. An installer is announced
 * only to visitors.
 */
export type ClientRole = 'node' | 'visitor' | 'installer'

export interface RelayLinkKeys {
  readonly tag: Buffer
  readonly noisePrologue: Uint8Array
  readonly admissionKey: Uint8Array
}

export function relayLinkKeys(relayKey: Uint8Array): RelayLinkKeys {
  const derive = (label: string): Buffer =>
    createHmac('sha256', relayKey).update(`muster relay link 1 ${label}`).digest()
  return {
    tag: derive('tag').subarray(0, tagBytes),
    noisePrologue: derive('prologue'),
    admissionKey: derive('admission'),
  }
}

export interface ControlTerms {
  readonly self: NodeId
  readonly keys: RelayLinkKeys
  /** A client sends its role; the relay sends the address at which it sees the client. */
  readonly extension: string
  readonly signal: AbortSignal
}

/** Runs the handshake on a control stream. Returns the other end's extension. Rejects if it lacks the relay key. */
export async function openControl(
  stream: Stream,
  connection: Connection,
  { self, keys, extension, signal }: ControlTerms,
): Promise<{ readonly frames: Frames; readonly extension: string }> {
  const frames = framesOf(stream)
  const result = await admit(admissionStream(frames, admissionFrameBytesMax, signal), {
    self,
    peer: connection.remotePeer.toString(),
    role: stream.direction === 'outbound' ? 'opener' : 'answerer',
    key: keys.admissionKey,
    version: 1,
    session: drawSession(),
    extension: Buffer.from(extension),
  })
  if (result.kind === 'refused') throw new Error(result.detail)
  return { frames, extension: Buffer.from(result.extension).toString() }
}

/** Sends a control frame. A failure shows where the stream is read. */
export function sendControl(frames: Frames, kind: number, body: Uint8Array | string = ''): void {
  frames.write(Buffer.concat([Uint8Array.of(kind), Buffer.from(body)])).catch(() => undefined)
}
