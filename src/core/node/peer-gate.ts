import type { Membership } from '../membership/membership.ts'
import { isOnOtherHistory } from '../model/epoch.ts'
import type { NodeId } from '../model/ids.ts'
import { shortId } from '../model/ids.ts'
import type { Message } from '../model/message.ts'
import type { Decisions } from './decisions.ts'
import type { AdmissionControl } from './admission-control.ts'
import type { History } from './history.ts'
import type { Keyring } from './keyring.ts'
import type { NodeContext } from './outbox.ts'
import type { Connectivity } from './connectivity.ts'
import type { Statements } from './statements.ts'

const epochMessages: ReadonlySet<Message['kind']> = new Set([
  'secrets-request',
  'secrets',
  'team-check',
  'team-check-reply',
])

/** The parts of the node that deal with members of the cluster only, and those that know who is one. */
export interface PeerGateParts {
  readonly admission: AdmissionControl
  readonly keyring: Keyring
  readonly membership: Membership
  readonly history: History
  readonly statements: Statements
  readonly decisions: Decisions
  readonly connectivity: Connectivity
}

/** Sits between the network and the node's parts, which learn of a peer only once it is admitted. */
export class PeerGate {
  readonly #context: NodeContext
  readonly #parts: PeerGateParts

  constructor(context: NodeContext, parts: PeerGateParts) {
    this.#context = context
    this.#parts = parts
  }

  peerUp(peer: NodeId): void {
    const { admission } = this.#parts
    if (admission.isInside(peer)) this.#welcome(peer)
    else admission.greet(peer)
  }

  peerDown(peer: NodeId): void {
    const { admission, membership, statements } = this.#parts
    if (admission.isPending(peer)) return admission.forget(peer)
    statements.peerDown(peer)
    membership.peerDown(peer, this.#context.moment.now)
  }

  /** The part of a message that counts; undefined: nothing of it does. */
  hear(from: NodeId, message: Message): Message | undefined {
    const { admission } = this.#parts
    if (admission.banned.includes(from)) return undefined
    if (this.#isFenced(from, message)) return undefined
    admission.resendRecord(from, message)
    if (!admission.isPending(from)) {
      admission.noteRefusal(message)
      return admission.filterGossip(message)
    }
    const filtered = admission.hear(from, message)
    if (admission.isPromoted(from)) this.#welcome(from)
    return filtered
  }

  /** Whether a message may come only from this node's epoch, and does not. Numbers of epochs and grants are not unique. */
  #isFenced(from: NodeId, message: Message): boolean {
    const isBound =
      message.kind === 'statement'
        ? !['ban', 'admit'].includes(message.signed.statement.kind) || 'after' in message.signed.statement
        : epochMessages.has(message.kind)
    const header = isBound ? this.#parts.history.plan?.header : undefined
    return header !== undefined && isOnOtherHistory(this.#parts.membership.member(from)?.record, header)
  }

  /** Admits and bans peers as the plan and signed requests say, and distributes the network secret. */
  settle(): void {
    const { admission, keyring, membership, history, connectivity } = this.#parts
    const { now } = this.#context.moment
    const statements = this.#parts.statements.all()
    const before = admission.banned
    const banned = admission.ban(statements)
    if (admission.banned !== before) this.#liftBans(before.filter((id) => !admission.banned.includes(id)))
    if (banned.length > 0) membership.ban(banned, now)
    admission.publishAccessList()
    // The keyring may still be handing out the secret of a request that was dropped.
    if (admission.isIdle(statements) && !keyring.isHandingOut) return
    for (const peer of admission.promoted()) this.#welcome(peer)
    for (const peer of connectivity.connected)
      if (!admission.isPending(peer) && !admission.isInside(peer)) this.#demote(peer)
    admission.settle(statements)
    const { plan } = history
    // The link of a node that was banned a moment ago is still up.
    const trusted = connectivity.connected.filter((id) => !admission.banned.includes(id))
    keyring.settle(plan, statements, membership.view(), trusted)
    const specKeys = admission.takeTicket(statements) ?? membership.own().record.specKeys
    const secret = plan && keyring.shown(plan)
    membership.update({ specKeys: secret === undefined ? specKeys : { ...specKeys, secret } }, now)
  }

  /** These nodes were banned by a request that no plan can apply any more. */
  #liftBans(ids: readonly NodeId[]): void {
    const { outbox, moment } = this.#context
    for (const id of ids) {
      this.#parts.membership.liftBan(id, moment.now)
      const message = `the ban of ${shortId(id)} became invalid before a plan included it: run \`muster node ban\` again`
      outbox.event('warn', 'BanLifted', message)
    }
  }

  /** A connected peer belongs to the cluster: all parts deal with it. */
  #welcome(peer: NodeId): void {
    const { admission, membership, decisions, history, statements } = this.#parts
    admission.forget(peer)
    membership.peerUp(peer, this.#context.moment.now)
    decisions.peerUp(peer)
    history.welcome(peer)
    statements.peerUp(peer)
  }

  /** A connected peer does not belong to the cluster any more. */
  #demote(peer: NodeId): void {
    const { admission, membership, statements } = this.#parts
    membership.peerDown(peer, this.#context.moment.now)
    statements.peerDown(peer)
    admission.greet(peer)
  }
}
