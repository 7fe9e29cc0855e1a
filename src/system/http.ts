import { type ClientRequest, type IncomingMessage, request as plainRequest } from 'node:http'
import type { RequestOptions } from 'node:https'

// The HTTP client. Each caller chooses its own time limits, authorities and pool of connections. For servers
// outside the cluster, outbound.ts has the agent.

export interface Outgoing extends Omit<RequestOptions, 'timeout'> {
  /** Left out for a unix socket, or a connection that is already open. */
  readonly url?: string | URL
  /** A function writes the body itself, and ends the request. */
  readonly body?: string | Uint8Array | ((request: ClientRequest) => unknown) | undefined
  /** The request, or the reading of its response, fails with this message if nothing moves for so long. */
  readonly silence?: { readonly ms: number; readonly message: string }
}

/** Sends one request, and resolves when its response begins. The reader of the body gets any later error. */
export function sendRequest({ url, body, silence, ...rest }: Outgoing): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const options = { ...rest, ...(silence && { timeout: silence.ms }) }
    // Most commands only talk to the agent's socket, and start sooner without TLS.
    const send = String(url).startsWith('https:')
      ? process.getBuiltinModule('node:https').request
      : plainRequest
    const request = url === undefined ? send(options) : send(url, options)
    let response: IncomingMessage | undefined
    request
      .on('error', reject)
      .on(options.method === 'CONNECT' ? 'connect' : 'response', (message: IncomingMessage) => {
        response = message.on('error', () => undefined)
        resolve(message)
      })
    // The `timeout` option does not apply to a connection that is already open.
    if (silence)
      request.setTimeout(silence.ms, () =>
        (response ?? request).destroy(new Error(silence.message, { cause: timedOut() })),
      )
    if (typeof body === 'function') Promise.resolve(body(request)).catch(reject)
    else request.end(body)
  })
}

function timedOut(): Error {
  return Object.assign(new Error('timed out'), { code: 'ETIMEDOUT' })
}

/** The content of a `data:` URL. */
export async function readDataUrl(url: string): Promise<Buffer> {
  return Buffer.from(await (await fetch(url)).arrayBuffer())
}

/** Reads a body; undefined if it is longer than `bytesMax`. */
export async function readBody(
  body: AsyncIterable<Uint8Array>,
  bytesMax: number,
): Promise<Buffer | undefined> {
  const parts: Uint8Array[] = []
  let bytes = 0
  for await (const part of body) {
    bytes += part.byteLength
    if (bytes > bytesMax) return undefined
    parts.push(part)
  }
  return Buffer.concat(parts)
}
