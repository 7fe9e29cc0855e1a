import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { Agent, request } from 'node:https'
import type { Duplex } from 'node:stream'
import { pipeline } from 'node:stream'
import type { ConnectionOptions, TLSSocket } from 'node:tls'
import { connect } from 'node:tls'
import { read } from '../process.ts'
import { servername } from './client.ts'

/**
 * Where the API server listens. It publishes its own port in the endpoints of the Service `kubernetes`, so that must be
 * 6443. It shares the port with the supervisor, which has all other addresses.
 */
export const apiServerAddress = { host: '127.0.0.2', port: 6_443 } as const

/**
 * Passes requests from the supervisor's port to the API server; k3s does that within one process. The subject of a
 * client certificate travels in headers, as from any authenticating proxy.
 */
export class FrontProxy {
  readonly #target: ConnectionOptions
  readonly #agent: Agent

  constructor(tls: string) {
    const [ca, cert, key] = ['server-ca.crt', 'client-auth-proxy.crt', 'client-auth-proxy.key'].map((name) =>
      read(`${tls}/${name}`),
    )
    this.#target = { ...apiServerAddress, servername, ca, cert, key }
    this.#agent = new Agent({ ...this.#target, keepAlive: true })
  }

  forward(incoming: IncomingMessage, response: ServerResponse): void {
    const { method, url: path } = incoming
    const headers = headersOf(incoming)
    const sent = request({ ...apiServerAddress, agent: this.#agent, method, path, headers }, (answer) => {
      const { connection: _, 'transfer-encoding': __, ...passed } = answer.headers
      response.writeHead(answer.statusCode ?? 502, passed)
      // A watch may have nothing to say for minutes.
      if (passed['content-length'] === undefined) response.flushHeaders()
      answer.on('error', () => response.destroy()).pipe(response)
    })
    sent.on('error', () => response.destroy())
    response.on('close', () => sent.destroy())
    incoming.pipe(sent)
  }

  /** For `kubectl exec`, `attach` and `port-forward`. */
  tunnel(incoming: IncomingMessage, client: Duplex, head: Buffer): void {
    const lines = Object.entries(headersOf(incoming)).flatMap(([name, values]) =>
      [values].flat().map((value) => `${name}: ${value}\r\n`),
    )
    const server = connect(this.#target)
    server.write(`${incoming.method} ${incoming.url} HTTP/1.1\r\n${lines.join('')}\r\n`)
    server.write(head)
    pipeline(client, server, client, () => server.destroy())
  }
}

function headersOf({ rawHeaders, socket }: IncomingMessage): OutgoingHttpHeaders {
  const headers: Record<string, string[]> = {}
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at]!.toLowerCase()
    if (!/^(:|x-remote-)/.test(name)) headers[name] = [...(headers[name] ?? []), rawHeaders[at + 1]!]
  }
  const tls = socket as TLSSocket
  const { CN, O = [] } = tls.authorized ? tls.getPeerCertificate().subject : {}
  return {
    ...headers,
    host: servername,
    ...(CN === undefined ? {} : { 'x-remote-user': CN, 'x-remote-group': O }),
  }
}
