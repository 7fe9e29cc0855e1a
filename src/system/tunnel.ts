// Opens TCP connections, directly or through an HTTP proxy, with errors that say which step failed.
import type { IncomingMessage } from 'node:http'
import { connect, isIP, setDefaultAutoSelectFamilyAttemptTimeout, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { trustingContext } from './authorities.ts'
import { sendRequest } from './http.ts'
import { proxyUrl } from './proxy.ts'
import { printable, Refusal } from './refusal.ts'

/**
 * Node abandons each of a name's addresses but the last after this time. Its own 250 ms are less than a satellite's round
 * trip, while this allows for two lost SYNs. It is set for the process, because Node's own connection to a proxy has no option.
 */
const addressMsMax = 4_000
setDefaultAutoSelectFamilyAttemptTimeout(addressMsMax)

/** Runs one step of opening a connection. If it fails or is aborted, the socket is destroyed. */
export async function step<Result>(
  socket: Socket,
  name: string,
  signal: AbortSignal,
  run: (resolve: (result: Result) => void, reject: (error: Error) => void) => void,
): Promise<Result> {
  const { promise, resolve, reject } = Promise.withResolvers<Result>()
  const abort = (): void => reject(new Error('no response'))
  signal.addEventListener('abort', abort)
  socket.on('error', reject)
  try {
    run(resolve, reject)
    if (signal.aborted) abort()
    return await promise
  } catch (error) {
    socket.destroy()
    throw new Error(`${name}: ${connectionFault(error)}`, { cause: error })
  } finally {
    signal.removeEventListener('abort', abort)
  }
}

const reasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'network is unreachable',
  ENOTFOUND: 'the name does not resolve',
  EAI_AGAIN: 'the name does not resolve',
}

/** Why a connection failed, without Node's advice about its own flags. */
export function connectionFault(error: unknown): string {
  const { code = '', message, cause } = error as NodeJS.ErrnoException
  if (cause instanceof Error && cause.name === 'TimeoutError') return 'timed out'
  if (/wrong version number|packet length too long/.test(message)) return 'this port does not speak TLS'
  if (/SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)/.test(code))
    return `${message.split(';')[0]}: add its CA to the system's trust store`
  return reasons[code] ?? (message || code)
}

export function connected(socket: Socket, name: string, signal: AbortSignal): Promise<Socket> {
  return step(socket, name, signal, (resolve) => socket.once('connect', () => resolve(socket)))
}

/** A connection to `authority` through an HTTP proxy. Errors never show the proxy's credentials. */
export async function tunnel(proxy: string, authority: string, signal: AbortSignal): Promise<Socket> {
  const url = proxyUrl(proxy)
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1')
  const name = `proxy ${url.host}`
  const socket =
    url.protocol === 'https:'
      ? connectTls({
          host,
          port: Number(url.port || 443),
          secureContext: trustingContext(),
          ...(isIP(host) === 0 ? { servername: host } : {}),
        })
      : connect({ host, port: Number(url.port || 80) })
  await connected(socket, name, signal)
  return step(socket, name, signal, (resolve, reject) => {
    const login = Buffer.from(decodeURIComponent(`${url.username}:${url.password}`)).toString('base64')
    const headers = { host: authority, ...(url.username ? { 'proxy-authorization': `Basic ${login}` } : {}) }
    sendRequest({ method: 'CONNECT', path: authority, headers, createConnection: () => socket })
      .then((response) =>
        response.statusCode === 200 ? resolve(socket) : reject(refusalOf(response, authority)),
      )
      .catch(reject)
  })
}

function refusalOf(response: IncomingMessage, authority: string): Refusal {
  const { statusCode, statusMessage, headers } = response
  const logins = headers['proxy-authenticate'] ?? 'Basic'
  const reason = /\bbasic\b/i.test(logins)
    ? (headers['proxy-status'] ?? headers['x-squid-error'])
    : `it asks for a login by ${logins.split(/[ ,]/)[0]}, and only Basic is supported`
  const status = printable(
    `${statusCode} ${statusMessage}${reason === undefined ? '' : ` (${String(reason)})`}`,
  )
  return new Refusal(`it responded to CONNECT ${authority} with ${status}`, response)
}
