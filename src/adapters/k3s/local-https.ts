import type { ClientRequest } from 'node:http'
import { Agent } from 'node:https'
import type { Duplex } from 'node:stream'
import { createSecureContext, type SecureContext } from 'node:tls'
import { type Outgoing, readBody, sendRequest } from '../../system/http.ts'

/** What a local endpoint answered. */
export interface HttpsResponse {
  readonly status: number
  readonly body: string
}

/** One request to a server on this machine, or with `ca` to one elsewhere. */
export interface HttpsRequest {
  readonly url: string
  readonly method?: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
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
  /** It changes nothing and goes straight to this machine's own k3s or etcd, so it may use an open connection. */
  readonly isPoll?: boolean
  /** The header of this name. */
  readonly accept?: string | undefined
  readonly timeoutMs?: number | undefined
}

/** On a slow disk or a busy machine, a ready k3s may take seconds to respond: it first does a quorum read from etcd. */
export const answerTimeoutMs = 5_000

const bytesMax = 16 * 1_024 * 1_024

/**
 * Asks a server on this machine. Undefined if it does not answer in time, or if certificate and key do not match: a
 * starting k3s writes one after the other. Without `ca` the server's certificate is not checked. Use that only for
 * questions where a false answer does no harm.
 */
export async function askLocal(query: HttpsRequest): Promise<HttpsResponse | undefined> {
  let sent: ClientRequest | undefined
  try {
    const response = await sendRequest({
      ...optionsOf(query),
      body: (request) => (sent = request.end(query.body)),
    })
    const body = await readBody(response, bytesMax).catch(() => undefined)
    return body && { status: response.statusCode ?? 0, body: body.toString() }
  } catch (error) {
    // The server may have closed the connection just as it was used again.
    const wasStale = sent?.reusedSocket === true && (error as Error).name !== 'AbortError'
    return wasStale ? askLocal({ ...query, isPoll: false }) : undefined
  }
}

/** Only a handshake checks the certificates, so a connection is not used for long. */
const connectionMs = { idle: 15_000, life: 60_000 }

/** The agent polls with the same few certificates. Parsing them, and a handshake, each cost more than the request. */
class TlsClient extends Agent {
  readonly context: SecureContext
  readonly #firstUsedAt = new WeakMap<Duplex, number>()

  constructor({ cert, key, ca }: HttpsRequest) {
    super({ keepAlive: true, timeout: connectionMs.idle, maxCachedSessions: 0 })
    this.context = createSecureContext({ cert, key, ca })
  }

  override keepSocketAlive(socket: Duplex): unknown {
    const since = this.#firstUsedAt.get(socket) ?? performance.now()
    this.#firstUsedAt.set(socket, since)
    return performance.now() - since < connectionMs.life && super.keepSocketAlive(socket)
  }
}

const clients = new Map<string, TlsClient>()
const clientsMax = 8

function clientOf(query: HttpsRequest): TlsClient {
  const id = JSON.stringify([query.cert, query.key, query.ca, query.isAnyName])
  const client = clients.get(id) ?? new TlsClient(query)
  if (!clients.has(id) && clients.size >= clientsMax) clients.clear()
  clients.set(id, client)
  return client
}

/** @throws where the certificates cannot be used */
function optionsOf(query: HttpsRequest): Outgoing {
  const { url, method = 'GET', body, contentType = 'application/json', ca, authorization, accept } = query
  const client = url.startsWith('https:') ? clientOf(query) : undefined
  return {
    url,
    method,
    agent: (query.isPoll && client) ?? false,
    signal: AbortSignal.timeout(query.timeoutMs ?? answerTimeoutMs),
    rejectUnauthorized: ca !== undefined,
    ...(client && { secureContext: client.context }),
    ...(query.isAnyName === true ? { checkServerIdentity: () => undefined } : {}),
    headers: {
      // Without its length, the body of a DELETE would be taken for another request.
      ...(body === undefined
        ? {}
        : { 'content-type': contentType, 'content-length': Buffer.byteLength(body) }),
      ...(authorization === undefined ? {} : { authorization }),
      ...(accept === undefined ? {} : { accept }),
    },
  }
}
