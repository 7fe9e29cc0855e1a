import type { IncomingMessage, RequestListener } from 'node:http'
import { createSecureServer } from 'node:http2'
import { createServer } from 'node:https'
import type { Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import type { Server, TlsOptions, TLSSocket } from 'node:tls'
import { userOf } from './access.ts'
import { serveApi } from './api.ts'
import type { Passwords } from './bootstrap-data.ts'
import { agentCertificates, readBootstrap, signForAgent } from './certificates.ts'
import type { Etcd } from './etcd.ts'
import { apiServers } from './etcd-only.ts'
import type { Objects } from './objects.ts'
import { ApiError } from './objects.ts'
import type { Settings } from './options.ts'
import { passwordFits } from './passwords.ts'
import { log, loopback, read, runsPods } from './process.ts'
import { servingCopy } from './serving.ts'
import type { Store } from './store.ts'
import { basicAuth } from './token.ts'
import { apiServerAddress, FrontProxy } from './upstream/front-proxy.ts'

export interface SupervisorInit {
  readonly tls: string
  readonly passwords: Passwords
  readonly settings: Settings
  readonly hasApi: boolean
  readonly etcd: Etcd
  readonly store: Store
  readonly objects: Objects
  /** Whether the API server runs: it starts after etcd, and never with `disable-apiserver`. */
  readonly api: { readonly serves: boolean }
}

type Reply = readonly [status: number, body: string]
const forbidden: Reply = [403, 'forbidden']
const notReady: Reply = [503, 'etcd is not ready']

/** What k3s serves on port 6443: the supervisor's paths, and the small part of the API that is needed here. */
export function createSupervisor(init: SupervisorInit): Server {
  const { certificate, key } = servingCopy(init.tls) ?? {}
  const supervisor = createPort(init, certificate, key)
  if (!init.hasApi) return supervisor
  // The API server itself listens on the next port, for this machine only, with a certificate of its own.
  const own = `${init.tls}/serving-kube-apiserver`
  createPort(init, read(`${own}.crt`), read(`${own}.key`))
    .on('error', (error) => log('error', `apiserver: ${error.message}`))
    .listen({ host: loopback, port: 6444 })
    .unref()
  return supervisor
}

function createPort(init: SupervisorInit, cert: string | undefined, key: string | undefined): Server {
  const tls = {
    cert,
    key,
    ca: read(`${init.tls}/client-ca.crt`),
    requestCert: true,
    rejectUnauthorized: false,
  }
  const reply: RequestListener = (request, response) => {
    void answer(init, request)
      .catch((error: unknown): Reply => {
        if (error instanceof ApiError) return [error.code, error.body]
        return [503, error instanceof Error ? error.message : String(error)]
      })
      .then(([status, body]) => {
        response.writeHead(status, {
          'content-type': body.startsWith('{') ? 'application/json' : 'text/plain',
        })
        response.end(body)
      })
  }
  const server = runsPods ? createProxyPort(init, tls, reply) : createServer(tls, reply)
  // k3s keeps an idle connection open between two polls. Node would close it after 5 s.
  return Object.assign(server, { keepAliveTimeout: 90_000 })
}

/** A port in front of a real API server. It speaks HTTP/2, whose pings tell Kubernetes' clients that a server is dead. */
function createProxyPort(init: SupervisorInit, tls: TlsOptions, reply: RequestListener): Server {
  const proxy = new FrontProxy(init.tls)
  const route: RequestListener = (request, response) => {
    if (/^\/(ping|cacerts|db\/|v1-k3s\/)/.test(request.url ?? '')) reply(request, response)
    else if (init.api.serves) proxy.forward(request, response)
    else response.writeHead(503).end('runtime core not ready')
  }
  const server: Server = createSecureServer({ ...tls, allowHTTP1: true, noDelay: true })
  return server
    .on('request', route)
    .on('upgrade', proxy.tunnel.bind(proxy))
    .on('connection', (socket: Socket) => {
      // While the API server does not listen, its address leads here.
      if (socket.localAddress?.endsWith(apiServerAddress.host) === true) socket.destroy()
    })
}

async function answer(init: SupervisorInit, request: IncomingMessage): Promise<Reply> {
  const url = new URL(request.url ?? '/', 'https://k3s')
  const { pathname } = url
  if (pathname === '/ping') return [200, 'pong']
  if (pathname === '/cacerts') return [200, read(`${init.tls}/server-ca.crt`) ?? '']
  const who = identify(init, request)
  if (pathname === '/db/info') return databaseInfo(init, request, who)
  if (pathname.startsWith('/v1-k3s/')) return supervise(init, request, pathname.slice(8), who)
  // The API server knows no anonymous clients (k3s pkg/daemons/control/server.go, anonymous-auth=false).
  const user = userOf(request.socket as TLSSocket)
  if (user === undefined) return [401, 'Unauthorized']
  if (!init.api.serves) return [503, 'runtime core not ready']
  if (pathname === '/readyz' || pathname === '/livez')
    return (await init.store.answers()) ? [200, 'ok'] : notReady
  const contentType = request.headers['content-type'] ?? ''
  const { method = 'GET' } = request
  const [status, body] = await serveApi(init.objects, {
    ...{ user, method, url, contentType },
    body: await text(request),
  })
  return [status, JSON.stringify(body)]
}

/** The user of the basic credentials. The user `node` may have the agents' password or the servers'. */
function identify(init: SupervisorInit, request: IncomingMessage): 'server' | 'node' | undefined {
  const given = request.headers.authorization
  const { server, agent } = init.passwords
  if (given === basicAuth({ user: 'server', password: server })) return 'server'
  const asNode = [server, agent].map((password) => basicAuth({ user: 'node', password }))
  return given !== undefined && asNode.includes(given) ? 'node' : undefined
}

async function databaseInfo(
  init: SupervisorInit,
  request: IncomingMessage,
  who: string | undefined,
): Promise<Reply> {
  const local = request.socket.remoteAddress === request.socket.localAddress
  if (!local && who !== 'server') return forbidden
  return [200, JSON.stringify({ members: await init.etcd.members() })]
}

async function supervise(
  init: SupervisorInit,
  request: IncomingMessage,
  path: string,
  who: 'server' | 'node' | undefined,
): Promise<Reply> {
  if (who === undefined) return [401, 'Unauthorized']
  if (path === 'config') return [200, JSON.stringify(init.settings)]
  if (path === 'client-ca.crt') return [200, read(`${init.tls}/${path}`) ?? '']
  if (path === 'server-bootstrap') {
    return who === 'server' ? [200, JSON.stringify(readBootstrap(init.tls))] : forbidden
  }
  if (!(await init.store.answers())) return notReady
  if (path === 'readyz') return [200, 'ok']
  if (path === 'apiservers') return [200, JSON.stringify(await apiServers(init.etcd, init.store))]
  const certificate = agentCertificates.find((each) => path === `${each}.crt`)
  if (certificate !== undefined) {
    const name = header(request, 'k3s-node-name')
    const fits = await passwordFits(init.objects, name, header(request, 'k3s-node-password'))
    if (!fits) return [403, `unable to verify password for node ${name}`]
    const addresses = header(request, 'k3s-node-ip').split(',').filter(Boolean)
    return [200, JSON.stringify(signForAgent(init.tls, certificate, name, addresses))]
  }
  return [404, 'not found']
}

function header(request: IncomingMessage, name: string): string {
  const value = request.headers[name]
  return typeof value === 'string' ? value : ''
}
