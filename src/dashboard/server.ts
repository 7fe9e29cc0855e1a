import { randomBytes, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { messageOf, MusterError } from '../errors/index.ts'
import type { SiteView } from '../site-view/view.ts'
import type { Board } from './board.ts'
import type { Action, Message, Outcome } from './messages.ts'
import { pageFiles } from './page-files.ts'

// Serves the page on loopback. Other users of this computer, and every website that the operator visits, can reach that
// port too. docs/reference/security.md explains each check. Nothing here forwards a request to an agent.

export interface PageOptions {
  readonly board: Board
  /** 0: any free port. */
  readonly port: number
  /** Receives a link that works once: at the start, and again after each use. */
  readonly onLink: (link: string) => void
  readonly perform?: (action: Action) => Promise<string>
  /** The views of a simulated run. */
  readonly frames?: readonly SiteView[]
}

const heartbeatMs = 5_000
const bodyBytesMax = 4_096
/** A tab that has stopped reading is disconnected at this backlog, and starts over when it wakes up. */
const backlogBytesMax = 16_000_000

const safetyHeaders = {
  'content-security-policy':
    "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'same-origin',
  'cache-control': 'no-store',
}

class Refusal extends Error {
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** Serves until the signal aborts. Throws ERR_DASHBOARD_PORT. */
export async function servePage(options: PageOptions, signal: AbortSignal): Promise<void> {
  const files = await pageFiles()
  const server = createServer()
  await once(server.listen(options.port, '127.0.0.1'), 'listening').catch((error: NodeJS.ErrnoException) => {
    throw new MusterError('ERR_DASHBOARD_PORT', { port: options.port, detail: error.code ?? error.message })
  })
  const { host, origin } = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const tokens: string[] = []
  let code = ''
  const renewCode = (): void => options.onLink(`${origin}/#code=${(code = newSecret())}`)

  const route = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    checkSender(request, host, origin)
    const { method, url = '', headers } = request
    const file = method === 'GET' ? files.get(url) : undefined
    if (file !== undefined) return void response.writeHead(200, { 'content-type': file.type }).end(file.text)
    if (method === 'POST' && url === '/api/session') {
      if (!isSame((await readJson(request))['code'], code))
        throw new Refusal(401, 'This link is no longer valid.')
      tokens.push(newSecret())
      renewCode()
      return reply(response, 200, { token: tokens.at(-1) })
    }
    if (!tokens.some((token) => isSame(headers.authorization, `Bearer ${token}`)))
      throw new Refusal(401, 'Open the link that the command has printed.')
    if (method === 'GET' && url === '/api/stream') return stream(options.board, response)
    if (method === 'POST' && url === '/api/action') {
      const action = actionIn(await readJson(request))
      if (options.perform === undefined) throw new Refusal(403, 'This dashboard is read-only.')
      return reply(response, 200, { ok: true, message: await options.perform(action) } satisfies Outcome)
    }
    const frame = options.frames?.[Number(/^\/api\/frames\/(\d+)$/.exec(url)?.[1])]
    if (method !== 'GET' || frame === undefined) throw new Refusal(404, 'There is no such page.')
    reply(response, 200, frame)
  }
  server.on('request', (request, response) => {
    response.setHeaders(new Map(Object.entries(safetyHeaders)))
    route(request, response).catch((error: unknown) => {
      const message = messageOf(error)
      reply(response, error instanceof Refusal ? error.status : 409, { ok: false, message } satisfies Outcome)
    })
  })
  renewCode()
  if (!signal.aborted) await once(signal, 'abort')
  server.close()
  server.closeAllConnections()
}

/** A name that an attacker resolves to 127.0.0.1 is in Host and Origin alike, so both must match exactly. */
function checkSender({ method, url, headers }: IncomingMessage, host: string, origin: string): void {
  if (headers.host !== host) throw new Refusal(421, `This dashboard responds only at ${origin}.`)
  const isForeign = headers.origin === undefined ? method !== 'GET' : headers.origin !== origin
  const isCrossSite =
    url?.startsWith('/api/') && (headers['sec-fetch-site'] ?? 'same-origin') !== 'same-origin'
  if (isForeign || isCrossSite) throw new Refusal(403, 'The request does not come from the dashboard.')
}

function stream(board: Board, response: ServerResponse): void {
  const send = (message: Message): void => {
    if (response.writableLength > backlogBytesMax) response.destroy()
    else response.write(`${JSON.stringify(message)}\n`)
  }
  response.writeHead(200, { 'content-type': 'application/x-ndjson' })
  for (const message of board.snapshot) send(message)
  const stop = board.listen(send)
  const heartbeat = setInterval(send, heartbeatMs, { kind: 'heartbeat' })
  response.on('close', () => {
    stop()
    clearInterval(heartbeat)
  })
}

async function readJson(request: IncomingMessage): Promise<Readonly<Record<string, unknown>>> {
  if (request.headers['content-type'] !== 'application/json') throw new Refusal(415, 'The body must be JSON.')
  if (!(Number(request.headers['content-length']) <= bodyBytesMax))
    throw new Refusal(413, 'The body is too long.')
  const text = Buffer.concat(await request.toArray()).toString()
  try {
    return { ...(JSON.parse(text) as object) }
  } catch {
    throw new Refusal(400, 'The body must be JSON.')
  }
}

const fieldsOf: Readonly<Record<Action['verb'], readonly string[]>> = {
  admit: ['site', 'node'],
  ban: ['site', 'node'],
  remove: ['site', 'node'],
  pause: ['site'],
  resume: ['site'],
  abort: ['site'],
  kill: ['host'],
  start: ['host'],
  cut: ['host'],
  observe: ['host'],
  heal: [],
  add: [],
}

function actionIn(body: Readonly<Record<string, unknown>>): Action {
  const [, fields] = Object.entries(fieldsOf).find(([verb]) => verb === body['verb']) ?? []
  const isExact =
    Object.keys(body).length - 1 === fields?.length && fields.every((name) => typeof body[name] === 'string')
  if (!isExact) throw new Refusal(400, 'There is no such action.')
  return body as Action
}

function reply(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
}

function newSecret(): string {
  return randomBytes(18).toString('base64url')
}

function isSame(given: unknown, secret: string): boolean {
  if (typeof given !== 'string' || Buffer.byteLength(given) !== secret.length) return false
  return timingSafeEqual(Buffer.from(given), Buffer.from(secret))
}
