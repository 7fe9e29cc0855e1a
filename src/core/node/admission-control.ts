import type { Chain } from '../consensus/chain.ts'
import type { TicketRule } from '../model/access.ts'
import { accessOf, presentedTicket, writeTicket } from '../model/access.ts'
import type { Codec } from '../model/codec.ts'
import { decodeTree, ownState, text } from '../model/codec.ts'
import type { Instant, NodeId } from '../model/ids.ts'
import { sortedIds } from '../model/ids.ts'
import type { MemberRecord, MembershipView, SignedRecord } from '../model/member.ts'
import type { Message } from '../model/message.ts'
import { Memo } from '../model/memo.ts'
import type { ClusterPlan } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import { sameData } from '../model/same-data.ts'
import { TokenBuckets } from '../model/token-bucket.ts'
import type { SignedStatement, Statement } from '../model/statement.ts'
import { awaitsPlan } from '../model/statement.ts'
import { admitNewcomers, genuineTicketOf } from '../planner/access.ts'
import type { TicketFault } from '../planner/notes.ts'
import type { AdmissionView, PendingNode } from '../status/types.ts'
import { BlockedAddresses } from './blocked-addresses.ts'
import type { NodeContext } from './outbox.ts'
import { fingerprintOf, refusedMembers } from './pending-nodes.ts'

/** Signed requests that admission control acts on. */
const accessRequests: ReadonlySet<Statement['kind']> = new Set(['access', 'ban', 'admit'])

/** How often a pending node is asked for its record or sent its ticket again, since messages can be lost. */
const resendMs = 3_000

/** Rate limit for answers to a pending node: per second, and burst. An honest one asks a few times a minute. */
const answersPerSecond = 10
const answersAtOnce = 50

/** The reason with which a pending node's request for the plan is refused. */
const notLetIn = 'NotLetIn'

/** The reason of a refusal for each fault. */
const refusalReasons: Readonly<Record<TicketFault, string>> = {
  'no-pass': notLetIn,
  'used-before': 'PassUsed',
  'voucher-full': 'VoucherUsedUp',
  'voucher-over': 'VoucherExpired',
}

/** The value under the state key `pass`: this machine's join ticket. */
const ticketCodec: Codec<{ readonly pass: string }> = ownState({ pass: text(256) })

/** What admission control reads from the rest of the node. */
export interface AdmissionSources {
  readonly chain: () => Chain
  readonly record: (id: NodeId) => MemberRecord | undefined
  readonly own: () => SignedRecord
}

interface PendingPeer {
  readonly since: Instant
  record: MemberRecord | undefined
  sentAt: Instant
}

/**
 * Knows who belongs to the cluster, and what a pending node may do: show its record, and ask for the plan. With `admission:
 * open` everybody with the token belongs to it. Otherwise it takes a place in the plan, or a join ticket (docs/internals/protocol.md).
 *
 * ```
 *   connected ─▶ a place in the plan, or a valid ticket ─▶ member: all messages count
 *           └──▶ neither ──▶ pending ── ticket, or plan ──▶ member
 *   banned   ─▶ no link, no record, no place
 * ```
 */
export class AdmissionControl {
  readonly #context: NodeContext
  readonly #sources: AdmissionSources
  readonly #pending = new Map<NodeId, PendingPeer>()
  readonly #assigned = new Memo<ReadonlySet<NodeId>>()
  readonly #ruled = new Memo<TicketRule>()
  readonly #banned = new Memo<readonly NodeId[]>()
  readonly #members = new Memo<readonly NodeId[]>()
  readonly #inside = new Memo<readonly NodeId[]>()
  readonly #idle = new Memo<boolean>()
  readonly #answers = new TokenBuckets(answersPerSecond, answersAtOnce)
  readonly #blocked: BlockedAddresses
  #published: { readonly banned: readonly NodeId[]; readonly members: readonly NodeId[] } | undefined
  #shown: readonly unknown[] = []
  /** Why a cluster has refused this node. */
  #refusal: TicketFault | undefined
  #fingerprint: string | undefined

  constructor(context: NodeContext, sources: AdmissionSources) {
    this.#context = context
    this.#sources = sources
    this.#blocked = new BlockedAddresses(context)
  }

  /** Whether this node has a place in its plan. One that got a plan while admission was open may have none. */
  get #isAssigned(): boolean {
    const plan = this.#plan
    return plan !== undefined && assignmentOf(plan.body, this.#context.init.self) !== undefined
  }

  get #plan(): ClusterPlan | undefined {
    return this.#sources.chain().newest?.plan
  }

  /**
   * Who must have signed a join ticket: taken from the plan or, before there is one, from this machine's configuration.
   */
  get #rule(): TicketRule {
    const { networkId, operatorKey, admission = 'open' } = this.#context.init
    const body = this.#plan?.body
    return this.#ruled.of(0, [body], () => {
      if (body !== undefined) return { ...accessOf(body), networkId }
      return { networkId, admission, operators: operatorKey === 'none' ? [] : [operatorKey] }
    })
  }

  /** Whether joining needs more than the token. */
  get isClosed(): boolean {
    return this.#rule.admission !== 'open'
  }

  /** Whether a node belongs to the cluster, or may join. */
  isInside(id: NodeId): boolean {
    return !this.isClosed || id === this.#context.init.self || this.#belongs(id, this.#sources.record(id))
  }

  /** Whether this machine is admitted, or admission is open. */
  get isLetIn(): boolean {
    const { self } = this.#context.init
    return !this.isClosed || this.#belongs(self, this.#sources.own().record)
  }

  #belongs(id: NodeId, record: MemberRecord | undefined): boolean {
    const plan = this.#plan
    const assigned = this.#assigned.of(
      0,
      [plan],
      () => new Set(plan?.body.assignments.map(({ nodeId }) => nodeId)),
    )
    return assigned.has(id) || this.#faultOf(record) === undefined
  }

  /** Why a node that is not in the plan may not join. A used-up or expired ticket is not valid. */
  #faultOf(record: MemberRecord | undefined): TicketFault | undefined {
    const { init, moment } = this.#context
    const { networkId, crypto } = init
    if (record === undefined || genuineTicketOf(record, this.#rule, crypto) === undefined) return 'no-pass'
    const body = this.#plan?.body
    if (body === undefined) return undefined
    const input = { access: accessOf(body), networkId, retired: body.retired, crypto, clock: moment.clock }
    return admitNewcomers({ ...input, recordOf: () => record }, [record.nodeId]).refused[0]?.fault
  }

  /** Those of the connected peers that are inside. The same object as long as nothing changes. */
  insiders(connected: readonly NodeId[], view: object): readonly NodeId[] {
    if (!this.isClosed) return connected
    return this.#inside.of(0, [connected, this.#rule, view], () =>
      connected.filter((id) => !this.#pending.has(id) && this.isInside(id)),
    )
  }

  /**
   * Whether membership may send this. A node whose ticket is no longer valid gets no probes or gossip, even if a member
   * asks.
   */
  maySend(to: NodeId, { kind }: Message): boolean {
    return kind === 'hello' || kind === 'records-request' || this.isInside(to)
  }

  isPending(id: NodeId): boolean {
    return this.#pending.has(id)
  }

  /** Registers a peer that is not admitted as pending, and sends it this node's record. */
  greet(peer: NodeId): void {
    const { outbox, moment } = this.#context
    this.#pending.set(peer, { since: moment.now, record: undefined, sentAt: moment.now })
    outbox.send(peer, { kind: 'hello', record: this.#sources.own() })
  }

  /** A peer has gone, or belongs to the cluster by now. */
  forget(peer: NodeId): void {
    this.#pending.delete(peer)
  }

  /** Whether admission is open and there is no ban, rotation or pending request, so `settle` has nothing to do. */
  isIdle(statements: readonly SignedStatement[]): boolean {
    if (this.isClosed || this.#pending.size + this.banned.length > 0) return false
    const body = this.#plan?.body
    return this.#idle.of(0, [body, statements], () => {
      const isSettled = body === undefined || accessOf(body).secret === ''
      return isSettled && !statements.some(({ statement }) => accessRequests.has(statement.kind))
    })
  }

  /** Whether a new plan or record has made a pending node a member. */
  isPromoted(id: NodeId): boolean {
    const pending = this.#pending.get(id)
    if (pending === undefined || this.banned.includes(id)) return false
    return !this.isClosed || this.#belongs(id, pending.record)
  }

  promoted(): readonly NodeId[] {
    return [...this.#pending.keys()].filter((id) => this.isPromoted(id))
  }

  /**
   * Filters a pending node's message; undefined drops it. A pending node may show its record, exchange plans (which are
   * self-certifying), and forward an `admit` request.
   */
  hear(from: NodeId, message: Message): Message | undefined {
    const { init } = this.#context
    switch (message.kind) {
      case 'hello':
        return this.#takeRecord(from, message.record, message)
      case 'gossip': {
        const own = message.records.find(({ record }) => record.nodeId === from)
        return own && this.#takeRecord(from, own, { kind: 'hello', record: own })
      }
      case 'ping':
        this.#answer(from, { kind: 'ack', nonce: message.nonce, claims: [] })
        return undefined
      case 'records-request':
        if (message.ids.includes(init.self))
          this.#answer(from, { kind: 'hello', record: this.#sources.own() })
        return undefined
      case 'plan-request':
        if (this.#mayReadPlan(from)) return message
        this.#answer(from, refusalOf(init.self, message.fromGeneration, this.#reasonFor(from)))
        return undefined
      case 'plan-announce':
      case 'plan-chain':
        return message
      case 'refuse':
        this.noteRefusal(message)
        return undefined
      case 'statement':
        return message.signed.statement.kind === 'admit' ? message : undefined
      default:
        return undefined
    }
  }

  /**
   * Resends this node's record to a peer that still forwards its `admit` request, and so has not seen the ticket in it.
   * Gossip may not reach that peer, because others may have declared it dead.
   */
  resendRecord(peer: NodeId, message: Message): void {
    if (message.kind !== 'statement') return
    const { statement } = message.signed
    const own = this.#sources.own()
    const isForUs = statement.kind === 'admit' && statement.subject === this.#context.init.self
    if (isForUs && statement.serial <= (presentedTicket(own.record)?.pass.serial ?? -1))
      this.#answer(peer, { kind: 'hello', record: own })
  }

  /** Answers a peer, rate-limited so that it cannot cause a message storm. */
  #answer(peer: NodeId, message: Message): void {
    const { moment, outbox } = this.#context
    if (this.#answers.take(peer, 1, moment.now)) outbox.send(peer, message)
  }

  /** Records a refusal which says that this machine is not admitted. */
  noteRefusal(message: Message): void {
    if (message.kind !== 'refuse' || this.#isAssigned) return
    const faults = Object.keys(refusalReasons) as TicketFault[]
    this.#refusal = faults.find((fault) => refusalReasons[fault] === message.reason) ?? this.#refusal
  }

  #reasonFor(pending: NodeId): string {
    const record = this.#pending.get(pending)?.record
    return record === undefined ? notLetIn : refusalReasons[this.#faultOf(record) ?? 'no-pass']
  }

  /** Filters a member's gossip down to the records of members and of machines with a join ticket. */
  filterGossip(message: Message): Message {
    if (message.kind !== 'gossip' || !this.isClosed) return message
    const records = message.records.filter(({ record }) => {
      const { nodeId } = record
      return this.#sources.record(nodeId) !== undefined || this.#belongs(nodeId, record)
    })
    return records.length === message.records.length ? message : { ...message, records }
  }

  #takeRecord(from: NodeId, { record }: SignedRecord, message: Message): Message | undefined {
    const pending = this.#pending.get(from)
    if (pending === undefined || record.nodeId !== from) return undefined
    pending.record = record
    return this.#belongs(from, record) ? message : undefined
  }

  /** A retired node must learn that it was retired. */
  #mayReadPlan(id: NodeId): boolean {
    return this.#plan?.body.retired.some(({ nodeId }) => nodeId === id) === true
  }

  /** Nodes that are banned, by the plan or by a pending request. Sorted. */
  get banned(): readonly NodeId[] {
    return this.#banned.last ?? []
  }

  /** The addresses of banned nodes that the firewall blocks, sorted. */
  barredAddresses(view: MembershipView, statements: readonly SignedStatement[]): readonly string[] {
    this.#blocked.update(this.#plan, this.banned, view, statements)
    return this.#blocked.addresses
  }

  /** Takes the operator's bans. Returns the nodes that are banned since the last call. */
  ban(statements: readonly SignedStatement[]): readonly NodeId[] {
    const before = this.banned
    const plan = this.#plan
    const now = this.#banned.of(0, [plan, statements], () => {
      const requested = statements.flatMap(({ statement }) =>
        statement.kind === 'ban' && !awaitsPlan(statement, plan?.header.epoch) ? statement.subjects : [],
      )
      const all = sortedIds([...(plan === undefined ? [] : accessOf(plan.body).banned), ...requested])
      return sameData(all, before) ? before : all
    })
    return now === before ? [] : now.filter((id) => !before.includes(id))
  }

  /** Publishes the members and the banned nodes to the network, if they changed. */
  publishAccessList(): void {
    const plan = this.#plan
    const members = this.#members.of(
      0,
      [plan],
      () => plan?.body.assignments.map(({ nodeId }) => nodeId) ?? [],
    )
    const accessList = { banned: this.banned, members }
    if (!sameData(accessList, this.#published ?? { banned: [], members: [] }))
      this.#context.outbox.push({ kind: 'door', door: accessList })
    this.#published = accessList
  }

  /** Sends pending nodes their `admit` requests, and asks for the records that are missing. */
  settle(statements: readonly SignedStatement[]): void {
    const { outbox, moment } = this.#context
    this.#resendChangedRecord()
    for (const [id, pending] of this.#pending) {
      if (moment.now < pending.sentAt + resendMs) continue
      pending.sentAt = moment.now
      if (pending.record === undefined) outbox.send(id, { kind: 'records-request', ids: [id] })
      else for (const signed of admitRequestsFor(id, statements)) outbox.send(id, signed)
    }
  }

  /** Resends this node's record to pending peers when its ticket or version changes: they may be the cluster. */
  #resendChangedRecord(): void {
    const record = this.#sources.own()
    const { specKeys, facts } = record.record
    const isKnown = sameData([specKeys, facts.version], this.#shown)
    this.#shown = [specKeys, facts.version]
    if (isKnown) return
    for (const id of this.#pending.keys()) this.#context.outbox.send(id, { kind: 'hello', record })
  }

  /** When `settle` next has to send something to a pending node. */
  nextDeadline(): Instant {
    let next = Number.POSITIVE_INFINITY
    for (const { sentAt: toldAt } of this.#pending.values()) next = Math.min(next, toldAt + resendMs)
    return next
  }

  /** Persists a new join ticket for this machine from these statements. Returns the record's new `specKeys`, if any. */
  takeTicket(statements: readonly SignedStatement[]): MemberRecord['specKeys'] | undefined {
    const { init, outbox } = this.#context
    const { record } = this.#sources.own()
    for (const { statement, signer, signature } of statements) {
      if (statement.kind !== 'admit' || statement.subject !== init.self) continue
      const { serial } = statement
      if (serial <= (presentedTicket(record)?.pass.serial ?? -1)) continue
      const texts = writeTicket({
        pass: { nodeId: init.self, serial, signer, signature },
        voucher: undefined,
      })
      outbox.persist({ op: 'put', key: 'pass', value: texts })
      this.#refusal = undefined
      const { voucher: _, ...others } = record.specKeys
      return { ...others, ...texts }
    }
    return undefined
  }

  view(members: MembershipView): AdmissionView {
    const { init, moment } = this.#context
    const { self, crypto } = init
    const refused = this.isClosed ? refusedMembers(this.#plan, members, init, moment.clock) : []
    const refusal = this.#isAssigned ? undefined : this.#refusal
    // A node that has left stays connected until its agent is stopped, and does not ask to join.
    const asking = [...this.#pending].filter(([, { record }]) => record?.left !== true)
    const guests = asking.map(([nodeId, { record, since }]): PendingNode => {
      const hostname = record?.facts.hostname ?? ''
      const fault = this.#faultOf(record) ?? 'no-pass'
      const voucherUntil = record && presentedTicket(record)?.voucher?.until
      return { nodeId, fingerprint: fingerprintOf(nodeId, crypto), hostname, since, fault, voucherUntil }
    })
    return {
      admission: this.#rule.admission,
      fingerprint: (this.#fingerprint ??= fingerprintOf(self, crypto)),
      guests: [
        ...guests,
        ...refused.filter(
          ({ nodeId }) => nodeId !== self && !this.isPending(nodeId) && !this.banned.includes(nodeId),
        ),
      ],
      fault:
        refusal === 'no-pass' ? undefined : (refusal ?? refused.find(({ nodeId }) => nodeId === self)?.fault),
      isLetIn: this.isLetIn,
      isTurnedAway: refusal !== undefined,
      banned: this.banned,
      blocked: this.#blocked.owners,
    }
  }
}

/** The join ticket that a node starts with. One that the operator signed takes precedence over the voucher. */
export function firstTicket(
  stored: unknown,
  voucher: Readonly<Record<string, string>> | undefined,
): Readonly<Record<string, string>> {
  return stored === undefined ? (voucher ?? {}) : decodeTree(ticketCodec, stored)
}

function admitRequestsFor(id: NodeId, statements: readonly SignedStatement[]): readonly Message[] {
  return statements.flatMap((signed): readonly Message[] =>
    signed.statement.kind === 'admit' && signed.statement.subject === id
      ? [{ kind: 'statement', signed }]
      : [],
  )
}

/** An answer in a form that every release reads. */
function refusalOf(self: NodeId, generation: number, reason: string): Message {
  return {
    kind: 'refuse',
    generation,
    ballot: { number: 0, proposer: self },
    reason,
    message: 'the operator of this cluster has not admitted this machine',
    promised: null,
    view: [],
  }
}
