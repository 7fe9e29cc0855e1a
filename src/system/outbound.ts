import { Agent } from 'node:http'
import { Agent as TlsAgent } from 'node:https'
import type { ConnectionOptions } from 'node:tls'
import { callbackify } from 'node:util'
import { trustingContext } from './authorities.ts'
import { type Environment, proxyOf, proxyUrl } from './proxy.ts'
import { Refusal } from './refusal.ts'
import { connectionFault, tunnel } from './tunnel.ts'

// Connections to servers outside the cluster: they trust the system's CAs, and go through the proxy.

export interface OutboundOptions extends Pick<ConnectionOptions, 'secureContext' | 'rejectUnauthorized'> {
  readonly environment: Environment
  /** These two end the wait for a proxy. */
  readonly signal: AbortSignal
  readonly silenceMs: number
  readonly keepAlive?: boolean
}

/** An agent for `sendRequest` that reaches the origin of this URL. */
export function outboundAgent(url: URL, { environment, signal, silenceMs, ...rest }: OutboundOptions): Agent {
  const proxy = proxyOf(url, environment)
  const options = { ...rest, timeout: silenceMs }
  if (url.protocol === 'http:')
    return new Agent({ ...options, proxyEnv: { HTTP_PROXY: proxy && proxyUrl(proxy).href } })
  const agent = new TlsAgent({ ...options, secureContext: rest.secureContext ?? trustingContext() })
  if (proxy === undefined) return agent
  // Node's own tunnel does not trust the system's CAs for the proxy, and quotes its password in errors.
  const startTls = agent.createConnection.bind(agent)
  const connect = callbackify(async (request: Parameters<typeof startTls>[0]) => {
    const limit = new AbortController()
    const timer = setTimeout(() => limit.abort(), silenceMs)
    const authority = `${url.hostname}:${url.port || 443}`
    const socket = await tunnel(proxy, authority, AbortSignal.any([signal, limit.signal])).finally(() =>
      clearTimeout(timer),
    )
    return startTls({ ...request, socket } as typeof request)!
  })
  agent.createConnection = (request, done) => {
    connect(request, done!)
    return undefined
  }
  return agent
}

/** The error for a request that got no response. It names the host, and the proxy on the way. */
export function unreached(url: URL, environment: Environment, cause: unknown): Error {
  const message = namingProxy(`${url.host}: ${connectionFault(cause)}`, url, environment)
  const ofProxy = (cause as Error).cause
  return ofProxy instanceof Refusal ? Object.assign(ofProxy, { message }) : new Error(message, { cause })
}

/** Adds the proxy to the description of a failed request, if it went through one. */
export function namingProxy(text: string, url: URL, environment: Environment): string {
  const host = URL.parse(proxyOf(url, environment) ?? '')?.host
  return host === undefined || text.includes(`proxy ${host}`) ? text : `${text} (through the proxy ${host})`
}
