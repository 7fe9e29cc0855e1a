import type { LocalAnswer } from '../effect.ts'
import type { LocalRequest } from '../input.ts'
import type { Membership } from '../membership/membership.ts'
import { attachedTo, bannedBy } from '../model/epoch.ts'
import type { AdmissionControl } from './admission-control.ts'
import { mayLeave } from './departure.ts'
import { type HeaderRequest, isHeaderRequest } from '../planner/epoch.ts'
import type { Epochs } from './epochs.ts'
import type { History } from './history.ts'
import type { Keyring } from './keyring.ts'
import { operatorOnly, refuseRequest } from './signed-requests.ts'
import type { NodeContext } from './outbox.ts'
import type { Statements } from './statements.ts'

/** The parts of the node that requests concern. */
export interface RequestParts {
  readonly admission: AdmissionControl
  readonly epochs: Epochs
  readonly history: History
  readonly keyring: Keyring
  readonly membership: Membership
  readonly statements: Statements
}

const otherSecret: LocalAnswer = {
  accepted: false,
  reason: 'OtherSecret',
  message: 'the secret does not match the signed request',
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
      case 'order': {
        const { tickets = [] } = request
        const [refusal] = tickets.flatMap(({ statement }) => refuseRequest(statement, plan, view) ?? [])
        if (refusal !== undefined) return { accepted: false, ...refusal }
        const answer = this.#submit(request)
        if (answer.accepted) for (const ticket of tickets) this.#parts.statements.submit(ticket, view)
        return answer
      }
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
    if (isHeaderRequest(signed)) return this.#submitToHeader(signed, secret)
    const { plan } = this.#parts.history
    const answer = this.#parts.statements.submit(signed, this.#parts.membership.view(), isForced)
    if (!answer.accepted || secret === undefined) return answer
    return this.#parts.keyring.take(secret, plan, this.#parts.statements.all()) ? answer : otherSecret
  }

  #submitToHeader(request: HeaderRequest, secret: string | undefined): LocalAnswer {
    const { admission, epochs, history, keyring } = this.#parts
    if (secret === undefined) return epochs.submit(request)
    const { self, crypto } = this.#context.init
    const digest = crypto.digest('muster/secret/1', { secret })
    if (
      !attachedTo(request).some(({ statement }) => statement.kind === 'access' && statement.secret === digest)
    )
      return otherSecret
    const answer = epochs.submit(request)
    const { statement } = request
    const { voters } = history.plan?.header ?? { voters: [] }
    const holders =
      statement.kind === 'epoch'
        ? [statement.first, ...voters.filter((id) => !statement.lost.includes(id))]
        : voters
    const excluded = [self, ...admission.banned, ...bannedBy(request)]
    if (answer.accepted)
      keyring.expect(
        secret,
        [...new Set(holders)].filter((id) => !excluded.includes(id)),
      )
    return answer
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
