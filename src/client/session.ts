import { setTimeout as sleep } from 'node:timers/promises'
import { type AgentSocket, callRoute } from '../api/call.ts'
import type { SignedRequestBody, SignedRequestResource } from '../api/resources.ts'
import type { CallRoute, RequestOf, ResponseOf } from '../api/routes.ts'
import type { Condition } from '../core/model/condition.ts'
import { conflictMessage } from '../core/model/statement.ts'
import { MusterError } from '../errors/index.ts'
import type { KeyFile } from './operator.ts'
import type { Destination } from './ssh/destination.ts'
import type { ClientEvent, RequestOptions, SigningReview, WarningCode } from './types.ts'

/** An agent that has not responded after this long is reported as slow. */
export const slowAfterMs = 10_000

/** What all calls of one client share. */
export interface Connection {
  readonly socket: AgentSocket
  /** Undefined for a local agent. */
  readonly destination: Destination | undefined
  /** The operator key, or the key in another file. Throws ERR_USAGE if there is none. */
  readonly key: (path?: string) => Promise<KeyFile>
  /** Throws ERR_NOT_CONFIRMED unless the caller approves. */
  readonly confirm: (review: SigningReview) => Promise<void>
}

/** How long to wait for the plan that applies a request. Busy voters that have lost their leader need several ballots. */
const appliedWithinMs = 60_000
const quorumCheckMs = 5_000

/** How often the agent is polled until a plan has applied a request. */
const pollIntervalMs = 250

/** One call of a client: its connection, its signal and its listener. Every use case takes one. */
export class Session implements Connection {
  readonly socket: AgentSocket
  readonly destination: Destination | undefined
  readonly key: Connection['key']
  readonly confirm: Connection['confirm']
  readonly signal: AbortSignal
  readonly emit: (event: ClientEvent) => void
  readonly onToken: RequestOptions['onToken']

  constructor(
    { socket, destination, key, confirm }: Connection,
    { signal, onEvent, onToken }: RequestOptions = {},
  ) {
    this.socket = socket
    this.destination = destination
    this.key = key
    this.confirm = confirm
    this.signal = signal ?? new AbortController().signal
    this.onToken = onToken
    this.emit = onEvent ?? (() => undefined)
  }

  /** Calls a route. After an abort, throws the signal's reason and not the broken connection. */
  async call<R extends CallRoute>(
    route: R,
    ...[request]: RequestOf<R> extends undefined ? [] : [RequestOf<R>]
  ): Promise<ResponseOf<R>> {
    const { socket, signal } = this
    signal.throwIfAborted()
    const call = callRoute<CallRoute>(socket, route, request, { signal })
    try {
      // A remote call may be waiting at a prompt of ssh, which no message should disturb.
      if (typeof socket === 'string' && (await isSlow(call)))
        this.emit({
          type: 'waiting',
          message: `waiting for the agent at ${socket} to respond`,
          status: undefined,
        })
      return await call
    } catch (error) {
      signal.throwIfAborted()
      throw error
    }
  }

  submit(body: SignedRequestBody): Promise<SignedRequestResource> {
    this.beforeSubmit()
    return this.call('POST /v1/order', body)
  }

  /** Announces a request that may take effect whatever becomes of this call. */
  beforeSubmit(): void {
    this.signal.throwIfAborted()
    this.emit({ type: 'submitting' })
  }

  warn(code: WarningCode, message: string): void {
    this.emit({ type: 'warning', code, message })
  }

  /** Throws the signal's reason after an abort. */
  async sleep(ms: number): Promise<void> {
    await sleep(ms, undefined, { signal: this.signal }).catch(() => this.signal.throwIfAborted())
  }

  /** Polls until `isDone`, at most for `timeoutMs`. Returns the last value either way. */
  async poll<T>(read: () => Promise<T>, isDone: (value: T) => boolean, timeoutMs: number): Promise<T> {
    const giveUpAt = performance.now() + timeoutMs
    for (;;) {
      const value = await read()
      if (isDone(value) || performance.now() >= giveUpAt) return value
      await this.sleep(pollIntervalMs)
    }
  }

  /** Polls until the voters have applied a request, unless they have lost their quorum. */
  async pollVoters<T>(read: () => Promise<T>, isDone: (value: T) => boolean): Promise<T> {
    for (let waitedMs = quorumCheckMs; ; waitedMs += quorumCheckMs) {
      const value = await this.poll(read, isDone, quorumCheckMs)
      if (isDone(value) || waitedMs >= appliedWithinMs || (await this.lostQuorum())) return value
    }
  }

  /** The condition that reports that the voters cannot apply requests; undefined if they have quorum. */
  async lostQuorum(): Promise<Condition | undefined> {
    const { conditions } = await this.call('GET /v1/status')
    return conditions.find(({ type, status }) => type === 'VotersQuorum' && status === 'false')
  }
}

/** Throws ERR_NO_OPERATOR if the cluster has no operator key, so that no request can be signed. */
export function requireOperator({
  operatorKey = 'none',
  operators = [operatorKey],
}: {
  readonly operatorKey?: string
  readonly operators?: readonly string[]
}): void {
  if (operators.every((key) => key === 'none')) throw new MusterError('ERR_NO_OPERATOR')
}

/** ERR_ORDER_REFUSED for a request that lost against another one with the same serial. */
export function conflict(): MusterError {
  return new MusterError('ERR_ORDER_REFUSED', { detail: conflictMessage })
}

function isSlow(call: Promise<unknown>): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>()
  const timer = setTimeout(resolve, slowAfterMs, true)
  return Promise.race([promise, call.then(() => false)]).finally(() => clearTimeout(timer))
}
