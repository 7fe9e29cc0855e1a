import type { ServerResponse } from 'node:http'
import { apiVersion, type ErrorResource, type SignedRequestResource } from '../../api/resources.ts'
import type { LocalAnswer } from '../../core/effect.ts'
import type { LocalRequest } from '../../core/input.ts'
import { errorText, MusterError } from '../../errors/index.ts'
import { type Time, within } from '../../system/time.ts'
import { type Agent, unsaved } from '../agent.ts'

/** A line is sent this often, so that the client knows that the node is alive. */
const heartbeatMs = 5_000

/** Begins a response of one JSON value per line. Returns a function that sends one, and says whether there is room for more. */
export function openLines(response: ServerResponse): (line: object) => boolean {
  response.writeHead(200, { 'content-type': 'application/x-ndjson' }).flushHeaders()
  return (line) => response.destroyed || response.write(`${JSON.stringify(line)}\n`)
}

/** Responds with the lines that `work` sends, and last with its error. The signal aborts when the client hangs up. */
export async function streamLines<Line extends object>(
  response: ServerResponse,
  time: Time,
  work: (send: (line: Line) => boolean, signal: AbortSignal) => Promise<unknown>,
  heartbeat: () => object = () => ({ kind: 'Heartbeat' }),
): Promise<void> {
  const ending = new AbortController()
  response.on('close', () => ending.abort(new Error('the client disconnected')))
  const send = openLines(response)
  const done = work(send, ending.signal)
    .catch((error: unknown) => send(errorResource(error)))
    .then(() => true)
  while ((await within(time, heartbeatMs, done)) === undefined)
    if (!response.writableNeedDrain) send(heartbeat())
  response.end()
}

/** Throws ERR_NOT_READY. */
export function notYet(detail: string): never {
  throw new MusterError('ERR_NOT_READY', { detail })
}

/** Hands a request to the core, unless the client hangs up first. */
export async function submit(
  agent: Agent,
  request: LocalRequest,
  response: ServerResponse,
): Promise<SignedRequestResource> {
  return acceptedOrThrow(await agent.request(request, () => !response.destroyed))
}

/** Throws ERR_ORDER_REFUSED if the core has refused a request, and ERR_PENDING if the disk has. */
export function acceptedOrThrow({ accepted, reason, message }: LocalAnswer): SignedRequestResource {
  if (!accepted) throw new MusterError('ERR_ORDER_REFUSED', { detail: message })
  if (reason === unsaved)
    throw new MusterError('ERR_PENDING', {
      detail: `This node cannot write the request to its disk: ${message.replace(/\.( Nothing was changed\.)?$/, '')}`,
      remedy:
        'The request takes effect when the disk is repaired, which `muster why` shows. To withdraw it, reboot the node first.',
    })
  return { apiVersion, kind: 'OrderAnswer', accepted, reason, message }
}

export function errorResource(error: unknown): ErrorResource {
  const known = error instanceof MusterError ? error : undefined
  return {
    apiVersion,
    kind: 'Error',
    code: known?.code ?? 'ERR_INTERNAL',
    message: known?.message ?? errorText(error),
    hint: known?.hint ?? 'This is a bug in muster. Please report it with the agent’s log.',
    exitCode: known?.exitCode ?? 1,
  }
}
