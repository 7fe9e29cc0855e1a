// A node proves a public address by having another machine connect to it and send a nonce. Only the node itself can
// tell that the nonce arrived: the same address and port may lead to a neighbour.
import { connect } from 'node:net'

const prefix = 'muster-dial-back '

export const dialBackNonceBytes = 16

export function encodeDialBack(port: number, nonce: Uint8Array): Uint8Array {
  return Uint8Array.of(port >> 8, port & 0xff, ...nonce)
}

/** Answers a request. `host` must be where the request came from, so that nobody can aim this at another machine. */
export function dialBack(host: string, request: Uint8Array, timeoutMs: number): void {
  const bytes = Buffer.from(request)
  if (bytes.length !== 2 + dialBackNonceBytes || bytes.readUInt16BE() === 0) return
  const socket = connect({ host, port: bytes.readUInt16BE(), signal: AbortSignal.timeout(timeoutMs) })
  socket.on('error', () => undefined).unref()
  socket.end(`${prefix}${bytes.toString('hex', 2)}\n`).resume()
}

/** The nonce in hex, if these first bytes of a connection are a dial-back. */
export function nonceIn(firstBytes: Buffer): string | undefined {
  const line = firstBytes.toString('latin1', 0, prefix.length + 2 * dialBackNonceBytes)
  return line.startsWith(prefix) ? line.slice(prefix.length) : undefined
}
