import { pipe } from 'it-pipe'
import type { IncomingMessage } from 'node:http'
import { type Duplex, Readable } from 'node:stream'
import { type ExitCode, MusterError } from '../errors/index.ts'
import { type Outgoing, readBody, sendRequest } from '../system/http.ts'
import type { BackupUpload, ChunkUpload, ErrorResource } from './resources.ts'
import type { CallRoute, RequestOf, ResponseOf, Route, StreamRoute } from './routes.ts'

/** The largest response that is accepted. A plan of 1000 nodes with its reasons is under 1 MiB. */
const responseBytesMax = 16 * 1024 * 1024

/** A stopped agent refuses the connection at once. A silent one is mostly slow, or waits up to 45 s for its slowest peer. */
export const silenceMsMax = 60_000

/** An error response of an agent. It has the same `code`, `hint` and `exitCode` as a `MusterError`. */
export class AgentError extends Error {
  override readonly name = 'AgentError'
  readonly code: string
  readonly hint: string
  readonly exitCode: ExitCode

  constructor(body: ErrorResource) {
    super(body.message)
    this.code = body.code
    this.hint = body.hint
    this.exitCode = exitCodeOf(body.exitCode)
  }
}

/** The socket of an agent on another machine. */
export interface RemoteSocket {
  /** Names it in errors, for example `admin@192.0.2.7:/run/muster/agent.sock`. */
  readonly path: string
  /** Opens a new connection to it. Throws a `MusterError` if the machine is unreachable. */
  connect(signal?: AbortSignal): Promise<Duplex>
  /** Called when the agent has fallen silent. The next connection should go to another one, if any will do. */
  abandon?(): void
}

/** Where an agent listens: the path of a local unix socket, or a socket on a remote machine. */
export type AgentSocket = string | RemoteSocket

export interface CallOptions {
  readonly signal?: AbortSignal
  /** The agent counts as unreachable after this much silence. Default: a minute. */
  readonly timeoutMs?: number
}

/** The request of a route, which may be left out if the route takes none, and the options. */
type CallArguments<R extends Route> =
  RequestOf<R> extends undefined
    ? [request?: undefined, options?: CallOptions]
    : [request: RequestOf<R>, options?: CallOptions]

/**
 * Calls a route of the agent behind a socket. Throws `AgentError` if the agent refuses, ERR_AGENT_UNREACHABLE if it does not
 * respond in time, and ERR_AGENT_RIGHTS if this user may not open the socket.
 */
export function callRoute<R extends CallRoute>(
  socket: AgentSocket,
  route: R,
  ...[input, options]: CallArguments<R>
): Promise<ResponseOf<R>> {
  return callAgent(socket, ...encode(route, input), options)
}

/** Yields the lines of a streaming route until it ends or the signal aborts. Throws like `callRoute`. */
export function streamRoute<R extends StreamRoute>(
  socket: AgentSocket,
  route: R,
  input: RequestOf<R>,
  signal: AbortSignal,
): AsyncGenerator<ResponseOf<R>> {
  return streamAgent(socket, ...encode(route, input), signal)
}

function encode(
  route: Route,
  input: object | undefined,
): [method: 'GET' | 'POST', path: string, body: object | undefined] {
  const path = route.slice(route.indexOf('/'))
  if (route === 'POST /v1/releases/{piece}') {
    const { piece, bytes } = input as ChunkUpload
    return ['POST', path.replace('{piece}', piece), bytes]
  }
  if (
    ['POST /v1/backups/import', 'POST /v1/volumes/import/file', 'POST /v1/volumes/errand'].includes(route)
  ) {
    const { parts, ...query } = input as BackupUpload
    return [
      'POST',
      `${path}?${new URLSearchParams(query).toString()}`,
      Readable.from(parts, { objectMode: false }),
    ]
  }
  if (route.startsWith('POST')) return ['POST', path, input ?? {}]
  const query = new URLSearchParams(input as Record<string, string> | undefined).toString()
  return ['GET', query === '' ? path : `${path}?${query}`, undefined]
}

/**
 * The untyped request below `callRoute`. It can also send what the route table forbids.
 * @param body sent as JSON; bytes and streams as they are
 */
export async function callAgent<T>(
  socket: AgentSocket,
  method: 'GET' | 'POST',
  path: string,
  body?: object,
  options: CallOptions = {},
): Promise<T> {
  const { signal, timeoutMs = silenceMsMax } = options
  const response = await send(socket, {
    method,
    path,
    signal,
    headers: { 'content-type': 'application/json', connection: 'close' },
    silence: { ms: timeoutMs, message: 'the request timed out' },
    body: contentOf(body),
  })
  return readResponse<T>(socket, response)
}

function contentOf(body: object | undefined): Outgoing['body'] {
  if (body instanceof Readable) return (call) => body.on('error', (error) => call.destroy(error)).pipe(call)
  return body === undefined || body instanceof Uint8Array ? body : JSON.stringify(body)
}

async function* streamAgent<T>(
  socket: AgentSocket,
  method: 'GET' | 'POST',
  path: string,
  body: object | undefined,
  signal: AbortSignal,
): AsyncGenerator<T> {
  const response = await send(socket, { method, path, signal, body: contentOf(body) })
  if (response.statusCode !== 200) await readResponse(socket, response)
  response.setEncoding('utf8')
  try {
    yield* pipe(response as AsyncIterable<string>, toLines, (lines) => toValues<T>(lines))
  } catch (error) {
    if (!signal.aborted) throw unreachable(socket, error)
  }
}

/** Splits a text that arrives in parts into lines. Drops a last line without an end. */
async function* toLines(parts: AsyncIterable<string>): AsyncGenerator<string> {
  let rest = ''
  for await (const part of parts) {
    const lines = `${rest}${part}`.split('\n')
    rest = lines.pop() ?? ''
    yield* lines
  }
}

/** Parses one JSON value per line. */
async function* toValues<T>(lines: AsyncIterable<string>): AsyncGenerator<T> {
  for await (const line of lines) if (line !== '') yield parsed(line) as T
}

/** Parses JSON without control characters: text from other nodes is printed on a terminal. */
function parsed(text: string): unknown {
  return JSON.parse(text, (_, value: unknown) =>
    typeof value === 'string' ? value.replaceAll(/[^\P{Cc}\t\n]/gu, '?') : value,
  )
}

async function readResponse<T>(socket: AgentSocket, response: IncomingMessage): Promise<T> {
  const status = response.statusCode ?? 0
  let body: unknown
  try {
    const bytes = await readBody(response, responseBytesMax)
    if (bytes === undefined) throw new Error('the response is too long')
    body = parsed(bytes.toString())
  } catch (error) {
    throw unreachable(socket, error)
  }
  if (status >= 200 && status < 300) return body as T
  if (isErrorResource(body)) throw new AgentError(body)
  throw unreachable(socket, new Error(`status ${status}`))
}

function isErrorResource(body: unknown): body is ErrorResource {
  return typeof body === 'object' && body !== null && 'code' in body && 'message' in body
}

function exitCodeOf(value: unknown): ExitCode {
  return value === 2 || value === 3 || value === 4 ? value : 1
}

async function send(socket: AgentSocket, request: Outgoing): Promise<IncomingMessage> {
  const target = await connectionOptions(socket, request.signal)
  return sendRequest({ ...target, ...request }).catch((error: unknown) => {
    throw unreachable(socket, error)
  })
}

async function connectionOptions(socket: AgentSocket, signal: AbortSignal | undefined): Promise<Outgoing> {
  if (typeof socket === 'string') return { socketPath: socket }
  try {
    const connection = await socket.connect(signal)
    return { createConnection: () => connection }
  } catch (error) {
    throw error instanceof MusterError ? error : unreachable(socket, error)
  }
}

function unreachable(socket: AgentSocket, cause: unknown): MusterError {
  const path = typeof socket === 'string' ? socket : socket.path
  const isForbidden = cause instanceof Error && 'code' in cause && cause.code === 'EACCES'
  return new MusterError(isForbidden ? 'ERR_AGENT_RIGHTS' : 'ERR_AGENT_UNREACHABLE', { path }, { cause })
}
