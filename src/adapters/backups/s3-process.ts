import { type ChildProcess, spawn } from 'node:child_process'
import { addAbortListener } from 'node:events'
import { messageOf } from '../../errors/index.ts'
import { Refusal } from '../../system/refusal.ts'
import { thisProgram } from '../../system/this-program.ts'
import type { S3Call, S3Calls, S3Sender } from './s3-calls.ts'

// Loaded code stays in memory, and AWS's client is large. So an agent runs it in a child process, which ends when it is idle.

/** The child outlasts the gaps between the files of one backup. */
const idleMs = 5_000

/** A call, the request for the next bytes of its body, or its end. Only the first two are answered. */
type Question = { readonly id: number } & ({ readonly call: S3Call } | { readonly step: 'read' | 'end' })

interface Answer {
  readonly id: number
  readonly value?: unknown
  readonly fault?: Fault
}

/** What decides whether an error is retried. */
interface Fault {
  readonly message: string
  readonly code: string | undefined
  readonly refusal: Pick<Refusal, 'status' | 'afterMs'> | undefined
}

export class S3Process implements S3Sender {
  #child: Child | undefined

  async send<Kind extends keyof S3Calls>(call: S3Call<Kind>, signal: AbortSignal): Promise<S3Calls[Kind][1]> {
    if (this.#child?.isUsable !== true) this.#child = new Child()
    const exchange = this.#child.begin(signal)
    try {
      const value = await exchange.ask({ call: { ...call, environment: { ...call.environment } } })
      if (call.kind === 'get')
        return { ...(value as S3Calls['get'][1]), body: bodyOf(exchange) } as S3Calls[Kind][1]
      exchange.end()
      return value as S3Calls[Kind][1]
    } catch (error) {
      exchange.end()
      throw error
    }
  }
}

interface Exchange {
  ask(question: { readonly call: S3Call } | { readonly step: 'read' }): Promise<unknown>
  end(): void
}

async function* bodyOf(exchange: Exchange): AsyncGenerator<Uint8Array> {
  try {
    for (let bytes; (bytes = await exchange.ask({ step: 'read' })) !== undefined;) yield bytes as Uint8Array
  } finally {
    exchange.end()
  }
}

class Child {
  readonly #process: ChildProcess
  /** The exchanges that have not ended, and the answer that each waits for. */
  readonly #open = new Map<number, PromiseWithResolvers<unknown> | undefined>()
  #lastId = 0
  #failure: Error | undefined
  #idle: NodeJS.Timeout | undefined

  constructor() {
    const [program = '', ...words] = thisProgram()
    this.#process = spawn(program, [...words, 'bucket-client'], {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      serialization: 'advanced',
    })
      .on('message', ({ id, value, fault }: Answer) =>
        fault === undefined ? this.#open.get(id)?.resolve(value) : this.#open.get(id)?.reject(errorOf(fault)),
      )
      .on('error', (error) => this.#fail(error.message))
      .on('exit', (code, killedBy) => this.#fail(String(killedBy ?? code)))
  }

  get isUsable(): boolean {
    return this.#failure === undefined && this.#process.connected
  }

  begin(signal: AbortSignal): Exchange {
    const id = ++this.#lastId
    const end = (): void => {
      listener[Symbol.dispose]()
      this.#open.get(id)?.reject(signal.reason)
      if (!this.#open.delete(id)) return
      this.#post({ id, step: 'end' })
      if (this.#open.size === 0) this.#setBusy(false)
    }
    const listener = addAbortListener(signal, end)
    this.#open.set(id, undefined)
    this.#setBusy(true)
    const ask: Exchange['ask'] = async (question) => {
      signal.throwIfAborted()
      if (this.#failure !== undefined) throw this.#failure
      const answer = Promise.withResolvers<unknown>()
      this.#open.set(id, answer)
      this.#post({ id, ...question })
      return answer.promise
    }
    return { ask, end }
  }

  /** An idle child does not keep its parent alive. */
  #setBusy(isBusy: boolean): void {
    clearTimeout(this.#idle)
    for (const handle of [this.#process, this.#process.channel]) handle?.[isBusy ? 'ref' : 'unref']()
    if (!isBusy) this.#idle = setTimeout(() => this.isUsable && this.#process.disconnect(), idleMs).unref()
  }

  #post(question: Question): void {
    // If the child has ended, its exit says so.
    if (this.#process.connected) this.#process.send(question, () => undefined)
  }

  /** As after a reset, the request is repeated, and a new child takes it. */
  #fail(reason: string): void {
    const message = `the process that reaches the bucket has ended (${reason})`
    this.#failure = errorOf({ message, code: 'EPIPE', refusal: undefined })
    for (const answer of this.#open.values()) answer?.reject(this.#failure)
  }
}

/** The child's side. It exits when its parent disconnects or ends. */
export function serveS3(parent: NodeJS.Process, sender: S3Sender): void {
  const open = new Map<number, { readonly ending: AbortController; body?: AsyncIterator<Uint8Array> }>()
  const answer = async (question: Question): Promise<unknown> => {
    if ('step' in question) return (await open.get(question.id)?.body?.next())?.value as unknown
    const ending = new AbortController()
    open.set(question.id, { ending })
    const value = await sender.send(question.call, ending.signal)
    if (question.call.kind !== 'get' || ending.signal.aborted)
      return ending.signal.aborted ? undefined : value
    const { body, ...rest } = value as S3Calls['get'][1]
    open.set(question.id, { ending, body: body[Symbol.asyncIterator]() })
    return rest
  }
  const post = (message: Answer): void => void (parent.connected && parent.send?.(message, () => undefined))
  parent.once('disconnect', () => parent.exit())
  parent.on('message', (question: Question) => {
    const { id } = question
    if ('step' in question && question.step === 'end') {
      open.get(id)?.ending.abort()
      open.delete(id)
    } else
      answer(question).then(
        (value) => post({ id, value }),
        (error: unknown) => post({ id, fault: faultOf(error) }),
      )
  })
}

function faultOf(error: unknown): Fault {
  const codeOf = (each: unknown): string | undefined =>
    each instanceof Error ? ((each as NodeJS.ErrnoException).code ?? codeOf(each.cause)) : undefined
  const refusal = error instanceof Refusal ? { status: error.status, afterMs: error.afterMs } : undefined
  return { message: messageOf(error), code: codeOf(error), refusal }
}

function errorOf({ message, code, refusal }: Fault): Error {
  if (refusal === undefined) return new Error(message, { cause: Object.assign(new Error(message), { code }) })
  const headers = refusal.afterMs === undefined ? {} : { 'retry-after': String(refusal.afterMs / 1_000) }
  return new Refusal(message, { statusCode: refusal.status, headers })
}
