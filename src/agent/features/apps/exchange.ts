import type { AppDiff, AppItem } from '../../../api/app-resources.ts'
import { apiVersion } from '../../../api/resources.ts'
import { refused } from '../../../apps/release.ts'
import type { Submission } from '../../../apps/request.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import { fieldsOf, parseJson, textOf } from '../../../core/model/json.ts'
import { hasCode, messageOf, MusterError } from '../../../errors/index.ts'
import { timeout } from '../../../system/time.ts'
import { notYet } from '../../api/respond.ts'
import type { Uses } from '../../runtime/feature.ts'
import { causeOf, isRefusal } from './faults.ts'
import type { Situated } from './situation.ts'
import {
  type Announcement,
  clipped,
  diffCodec,
  itemsCodec,
  type Question,
  questionCodec,
  type Report,
  reportCodec,
} from './wire.ts'

/** Shorter than a client waits for this node. */
const answerMs = 8_000

interface Handlers {
  announce(announcement: Announcement): Promise<Report>
  submit(submission: Submission, isDryRun: boolean): Promise<readonly AppItem[]>
  diff(submission: Submission): Promise<AppDiff | 'pending'>
  list(): Promise<readonly AppItem[]>
}

type ExchangeInit = Situated & Uses<'appExchange' | 'self' | 'time' | 'signal'>

/** Both ends of the protocol. A question to this node itself takes no detour. */
export class Exchange {
  readonly #init: ExchangeInit
  #handlers!: Handlers

  constructor(init: ExchangeInit) {
    this.#init = init
  }

  serve(handlers: Handlers): void {
    this.#handlers = handlers
  }

  async announce(to: NodeId, announcement: Announcement): Promise<Report> {
    return reportCodec.read(await this.#ask(to, { kind: 'announce', announcement }), '')
  }

  /** Throws ERR_APP_REFUSED, ERR_APP_BUSY, ERR_NOT_READY. */
  async submit(submission: Submission, isDryRun = false): Promise<readonly AppItem[]> {
    return itemsCodec.read(await this.#askCoordinator({ kind: 'submit', submission, isDryRun }), '')
  }

  async list(): Promise<readonly AppItem[]> {
    return itemsCodec.read(await this.#askCoordinator({ kind: 'list' }), '')
  }

  async diff(submission: Submission): Promise<AppDiff> {
    for (;;) {
      this.#init.signal.throwIfAborted()
      const answer = await this.#askCoordinator({ kind: 'diff', submission })
      if (answer !== 'pending') return { apiVersion, kind: 'AppDiff', ...diffCodec.read(answer, '') }
    }
  }

  async answer(request: Uint8Array, from: NodeId): Promise<Uint8Array> {
    const answer = await this.#handle(questionCodec.read(parseJson(request), ''), from).then(
      (value) => ({ value }),
      (error: unknown) => {
        if (hasCode(error, 'ERR_APP_BUSY')) return { busy: (error as MusterError).details['name'] }
        return isRefusal(error) ? { refusal: causeOf(error) } : { failure: messageOf(error) }
      },
    )
    return Buffer.from(JSON.stringify(answer))
  }

  async #handle(question: Question, from: NodeId): Promise<unknown> {
    if (question.kind === 'list') return this.#handlers.list()
    if (question.kind === 'diff') return this.#handlers.diff(question.submission)
    if (question.kind === 'submit') return this.#handlers.submit(question.submission, question.isDryRun)
    if (!this.#init.situation()?.nodes.some(({ id, isServer }) => id === from && isServer))
      throw refused('only a server announces applications')
    return this.#handlers.announce(question.announcement)
  }

  async #askCoordinator(question: Question): Promise<unknown> {
    const { coordinator } = this.#init.situation() ?? notYet('There is no cluster yet.')
    return this.#ask(coordinator ?? notYet('No server is ready.'), question)
  }

  async #ask(to: NodeId, question: Question): Promise<unknown> {
    const { self, appExchange, time } = this.#init
    if (to === self) return this.#handle(question, self)
    const response = await appExchange.request(
      to,
      Buffer.from(JSON.stringify(question)),
      timeout(time, answerMs),
    )
    if (typeof response === 'string') notYet('The server that applies releases is not responding.')
    const { value, busy, refusal, failure } = fieldsOf(parseJson(response))
    if (typeof busy === 'string') throw new MusterError('ERR_APP_BUSY', { name: clipped(busy) })
    if (typeof refusal === 'string') throw refused(clipped(refusal))
    return value ?? notYet(clipped(textOf(failure) ?? 'The response is invalid.'))
  }
}
