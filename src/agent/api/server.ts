import { chmodSync, mkdirSync, rmSync } from 'node:fs'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { dirname } from 'node:path'
import type { Duplex } from 'node:stream'
import type { ErrorCode } from '../../errors/index.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { readRequest } from './read-request.ts'
import type { RequestOf, ResponseOf, Route, StreamRoute } from '../../api/routes.ts'
import { errorResource } from './respond.ts'

/** One handler per route of the table. A stream writes its own response. */
export type Handlers = {
  readonly [R in Route]: (
    request: RequestOf<R>,
    response: ServerResponse,
  ) => R extends StreamRoute ? void | Promise<void> : ResponseOf<R> | Promise<ResponseOf<R>>
}

/** HTTP on a unix socket that only its owner can open. GET only reads; POST asks the core to do something. */
export class ApiServer {
  readonly #handlers: Handlers
  readonly #socketPath: string
  readonly #server: Server

  constructor(handlers: Handlers, socketPath: string) {
    this.#handlers = handlers
    this.#socketPath = socketPath
    // The upload of a large backup can take any time.
    this.#server = createServer({ requestTimeout: 0 }, (request, response) => {
      this.#respond(request, response).catch((error: unknown) => fail(response, error))
    })
  }

  /** Starts listening. Throws ERR_PORT_IN_USE if another agent listens on this socket. */
  async start(): Promise<void> {
    const socketPath = this.#socketPath
    mkdirSync(dirname(socketPath), { recursive: true, mode: 0o755 })
    if (await isListening(socketPath)) throw new MusterError('ERR_PORT_IN_USE', { address: socketPath })
    // A stale socket of an earlier agent.
    rmSync(socketPath, { force: true })
    await new Promise<void>((resolve, reject) => {
      const before = process.umask(0o177)
      this.#server.once('error', reject)
      this.#server.listen(socketPath, resolve)
      process.umask(before)
    })
    chmodSync(socketPath, 0o600)
  }

  /** Serves a connection that did not come through the socket. */
  accept(connection: Duplex): void {
    this.#server.emit('connection', connection)
  }

  async stop(): Promise<void> {
    // If another agent is listening, the socket is not ours to remove.
    if (!this.#server.listening) return
    this.#server.closeAllConnections()
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve())
    })
    rmSync(this.#socketPath, { force: true })
  }

  async #respond(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(incoming.url ?? '/', 'http://agent')
    const name = `${incoming.method} ${url.pathname}`
    const route = name.replace(/^(POST \/v1\/releases\/)[0-9a-f]{64}$/, '$1{piece}')
    // Clients recognise a route that this agent does not have by this code.
    if (!this.#isRoute(route)) throw usage(`the agent has no route ${name}`)
    const body = await this.#handle(route, await readRequest(route, incoming, url), response)
    if (body !== undefined) send(response, response.statusCode, body)
  }

  #isRoute(name: string): name is Route {
    return Object.hasOwn(this.#handlers, name)
  }

  #handle<R extends Route>(route: R, request: RequestOf<R>, response: ServerResponse): unknown {
    return this.#handlers[route](request, response)
  }
}

function isListening(socketPath: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = connect(socketPath, () => {
      probe.destroy()
      resolve(true)
    })
    probe.on('error', () => resolve(false))
  })
}

function send(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { 'content-type': 'application/json' })
  response.end(`${JSON.stringify(body)}\n`)
}

const statusByCode: Partial<Record<ErrorCode, number>> = {
  ERR_USAGE: 400,
  ERR_NOT_READY: 404,
  ERR_ORDER_REFUSED: 409,
  ERR_APP_REFUSED: 409,
  ERR_APP_BUSY: 409,
}

function fail(response: ServerResponse, error: unknown): void {
  if (response.headersSent) return void response.end()
  const known = error instanceof MusterError ? error : undefined
  send(response, known === undefined ? 500 : (statusByCode[known.code] ?? 500), errorResource(error))
}
