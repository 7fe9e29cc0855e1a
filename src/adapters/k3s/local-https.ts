import { request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import type { RequestOptions } from 'node:https'
import { createSecureContext, type SecureContext } from 'node:tls'

/** What a local endpoint answered. */
export interface HttpsResponse {
  readonly status: number
  readonly body: string
}

/** One request to a server on this machine, or with `ca` to one elsewhere. */
export interface HttpsRequest {
  readonly url: string
  readonly method?: 'GET' | 'POST' | 'PATCH' | 'DELETE'
  readonly body?: string
  /** Of `body`; JSON by default. */
  readonly contentType?: string
  /** PEM: client certificate, and the CA to check the server with. */
  readonly cert?: string
  readonly key?: string
  readonly ca?: string
  /** Accepts a certificate of `ca` whatever names it has. */
  readonly isAnyName?: true
  /** The header of this name. */
  readonly authorization?: string
}

/** On a slow disk or a busy machine, a ready k3s may take seconds to respond: it first does a quorum read from etcd. */
const answerTimeoutMs = 5_000

const bytesMax = 16 * 1_024 * 1_024

/**
 * Asks a server on this machine. Undefined if it does not answer in time, or if certificate and key do not match: a
 * starting k3s writes one after the other. Without `ca` the server's certificate is not checked. Use that only for
 * questions where a false answer does no harm.
 */
export async function askLocal(query: HttpsRequest): Promise<HttpsResponse | undefined> {
  try {
    return await ask(query)
  } catch {
    return undefined
  }
}

/** The agent asks with the same few certificates every few seconds, and parsing them costs more than the request. */
const contexts = new Map<string, SecureContext>()
const contextsMax = 8

function contextOf({ cert, key, ca }: HttpsRequest): SecureContext {
  const id = JSON.stringify([cert, key, ca])
  const context = contexts.get(id) ?? createSecureContext({ cert, key, ca })
  if (!contexts.has(id) && contexts.size >= contextsMax) contexts.clear()
  contexts.set(id, context)
  return context
}

/** @throws where the certificates cannot be used */
function ask(query: HttpsRequest): Promise<HttpsResponse | undefined> {
  const { url, method = 'GET', body, contentType = 'application/json', ca, authorization } = query
  const options: RequestOptions = {
    method,
    agent: false,
    signal: AbortSignal.timeout(answerTimeoutMs),
    rejectUnauthorized: ca !== undefined,
    ...(url.startsWith('https:') && { secureContext: contextOf(query) }),
    ...(query.isAnyName === true ? { checkServerIdentity: () => undefined } : {}),
    headers: {
      // Without its length, the body of a DELETE would be taken for another request.
      ...(body === undefined
        ? {}
        : { 'content-type': contentType, 'content-length': Buffer.byteLength(body) }),
      ...(authorization === undefined ? {} : { authorization }),
    },
  }
  return new Promise((resolve) => {
    const send = url.startsWith('https:') ? httpsRequest : httpRequest
    const sent = send(url, options, (response) => {
      const chunks: Buffer[] = []
      let size = 0
      response.on('data', (chunk: Buffer) => {
        size += chunk.length
        if (size > bytesMax) response.destroy()
        else chunks.push(chunk)
      })
      response.on('error', () => resolve(undefined))
      response.on('end', () => {
        resolve({ status: response.statusCode ?? 0, body: Buffer.concat(chunks).toString('utf8') })
      })
      response.on('close', () => resolve(undefined))
    })
    sent.on('error', () => resolve(undefined))
    sent.end(body)
  })
}
