import type { LocalAnswer } from '../effect.ts'
import type { LocalRequest } from '../input.ts'
import type { Membership } from '../membership/membership.ts'
import { mayLeave } from './departure.ts'
import { isHeaderRequest } from '../planner/epoch.ts'
import type { Epochs } from './epochs.ts'
import type { History } from './history.ts'
import type { Keyring } from './keyring.ts'
import { operatorOnly } from './signed-requests.ts'
import type { NodeContext } from './outbox.ts'
import type { Statements } from './statements.ts'

/** The parts of the node that requests concern. */
export interface RequestParts {
  readonly epochs: Epochs
  readonly history: History
  readonly keyring: Keyring
  readonly membership: Membership
  readonly statements: Statements
}

/** Executes what root asks for over the local API. */
export class Requests {
  readonly #context: NodeContext
  readonly #parts: RequestParts

  constructor(context: NodeContext, parts: RequestParts) {
    this.#context = context
    this.#parts = parts
  }

  /** Answers a request that came in over the local API. */
  answer(request: LocalRequest): LocalAnswer {
    const view = this.#parts.membership.view()
    const { plan } = this.#parts.history
    switch (request.kind) {
      case 'order':
        return this.#submit(request)
      case 'keep-identity': {
        if ((plan?.body.operatorKey ?? this.#context.init.operatorKey) !== 'none') return operatorOnly
        if (!this.#context.quarantine.isActive)
          return { accepted: false, reason: 'Trusted', message: 'this node is not quarantined' }
        this.#context.quarantine.confirmHere()
        return { accepted: true, reason: 'Kept', message: 'this machine keeps its key' }
      }
      case 'go-on-without':
        return this.#parts.statements.submitWithout(request.without, view)
      case 'leave':
        return this.#leave(request.cancel)
    }
  }

  #submit({ signed, secret, isForced }: Extract<LocalRequest, { kind: 'order' }>): LocalAnswer {
    if (isHeaderRequest(signed)) return this.#parts.epochs.submit(signed)
    const { plan } = this.#parts.history
    const answer = this.#parts.statements.submit(signed, this.#parts.membership.view(), isForced)
    if (!answer.accepted || secret === undefined) return answer
    return this.#parts.keyring.take(secret, plan, this.#parts.statements.all())
      ? answer
      : { accepted: false, reason: 'OtherSecret', message: 'the secret does not match the signed request' }
  }

  #leave(cancel: boolean): LocalAnswer {
    const { left } = this.#parts.membership.own().record
    const answer: LocalAnswer = cancel
      ? {
          accepted: true,
          reason: 'Staying',
          message: 'this node stays; if it was already removed, it rejoins',
        }
      : left
        ? { accepted: true, reason: 'Leaving', message: 'this node is already leaving, or has left' }
        : mayLeave(this.#context.init.self, this.#parts.history.plan, this.#parts.membership.view())
    if (answer.accepted && left === cancel) {
      this.#context.outbox.persist({ op: 'put', key: 'leaving', value: { leaving: !cancel } })
      this.#parts.membership.update({ left: !cancel }, this.#context.moment.now)
      this.#context.outbox.event('info', answer.reason, answer.message)
    }
    return answer
  }
}
