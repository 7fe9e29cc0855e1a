import { pipe } from 'it-pipe'
import { type IncomingMessage, request, type RequestOptions } from 'node:http'
import type { Duplex } from 'node:stream'
import { type ExitCode, MusterError } from '../errors/index.ts'
import type { ErrorResource } from './resources.ts'

/** Longest answer that is accepted. A plan of 1000 nodes with its reasons has less than 1 MiB. */
const answerBytesMax = 16 * 1024 * 1024

/** An error that the agent answered with: its message, hint, code and exit code. */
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
  /** Opens a new connection to it. Throws a `MusterError` if the machine cannot be reached. */
  connect(): Promise<Duplex>
}

/** Where an agent answers: the path of its unix socket, or the socket of another machine. */
export type AgentSocket = string | RemoteSocket

export interface CallOptions {
  readonly signal?: AbortSignal
  /** Silence after which the agent counts as unreachable. */
  readonly timeoutMs?: number
}

/**
 * Sends a request to the agent behind a socket. Throws `AgentError` if the agent refuses it, ERR_AGENT_UNREACHABLE
 * if there is no answer in time, and ERR_AGENT_RIGHTS if this user may not open the socket.
 * @param body sent as JSON; bytes as they are
 */
export async function callAgent<T>(
  socket: AgentSocket,
  method: 'GET' | 'POST',
  path: string,
  body?: object,
  options: CallOptions = {},
): Promise<T> {
  const timeoutMs = options.timeoutMs ?? 10_000
  const way = await wayTo(socket)
  const answer = await new Promise<{ status: number; text: string }>((resolve, reject) => {
    const call = request(
      {
        ...way,
        method,
        path,
        headers: { 'content-type': 'application/json', connection: 'close' },
        ...(options.signal === undefined ? {} : { signal: options.signal }),
        timeout: timeoutMs,
      },
      (response) => {
        let text = ''
        response.setEncoding('utf8')
        response.on('data', (part: string) => {
          text += part
          if (text.length > answerBytesMax) call.destroy(new Error('the answer is too long'))
        })
        response.on('end', () => resolve({ status: response.statusCode ?? 0, text }))
        response.on('error', reject)
      },
    )
    // The option alone does not count for a connection that is there already.
    call.setTimeout(timeoutMs, () => call.destroy(new Error('no answer in time')))
    call.on('error', reject)
    call.end(contentOf(body))
  }).catch((error: unknown) => {
    throw unreachable(socket, error)
  })
  return understood<T>(socket, answer.status, answer.text)
}

function contentOf(body: object | undefined): string | Uint8Array | undefined {
  return body === undefined || body instanceof Uint8Array ? body : JSON.stringify(body)
}

/** Yields each status that the agent reports from now on, until the signal aborts. Throws like `callAgent`. */
export function watchAgent<T>(socket: AgentSocket, signal: AbortSignal): AsyncGenerator<T> {
  return followAgent<T>(socket, 'GET', '/v1/watch', undefined, signal)
}

/** Yields the lines of an answer that goes on, until it ends or the signal aborts. Throws like `callAgent`. */
export async function* followAgent<T>(
  socket: AgentSocket,
  method: 'GET' | 'POST',
  path: string,
  body: object | undefined,
  signal: AbortSignal,
): AsyncGenerator<T> {
  const way = await wayTo(socket)
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const call = request({ ...way, method, path, signal }, resolve)
    call.on('error', reject)
    call.end(contentOf(body))
  }).catch((error: unknown) => {
    throw unreachable(socket, error)
  })
  response.setEncoding('utf8')
  if (response.statusCode !== 200) {
    let text = ''
    for await (const part of response) text += String(part)
    understood(socket, response.statusCode ?? 0, text)
  }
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

/** Parses JSON without control characters: texts of other machines are shown on a terminal. */
function parsed(text: string): unknown {
  return JSON.parse(text, (_, value: unknown) =>
    typeof value === 'string' ? value.replaceAll(/[^\P{Cc}\t\n]/gu, '?') : value,
  )
}

function understood<T>(socket: AgentSocket, status: number, text: string): T {
  let body: unknown
  try {
    body = parsed(text)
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

/** Options of a request that lead it to a socket. */
async function wayTo(socket: AgentSocket): Promise<RequestOptions> {
  if (typeof socket === 'string') return { socketPath: socket }
  try {
    const connection = await socket.connect()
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
