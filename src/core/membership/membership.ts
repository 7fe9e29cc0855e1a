import { Memo } from '../model/memo.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Instant, NodeId } from '../model/ids.ts'
import { sortedIds, withId } from '../model/ids.ts'
import { invariant } from '../model/invariant.ts'
import type {
  LivenessClaim,
  MemberRecord,
  MembershipView,
  MemberView,
  SignedRecord,
} from '../model/member.ts'
import type { HelloMessage, MembershipMessage } from '../model/message.ts'
import type { PeerAddress } from '../model/peer.ts'
import type { Random } from '../model/random.ts'
import type { SpecTimers } from '../model/spec.ts'
import { Allowances } from './allowance.ts'
import { claimAgainst, packRecords } from './anti-entropy.ts'
import { Awareness } from './awareness.ts'
import { Comparisons } from './comparisons.ts'
import { chooseContacts, fullMeshMax } from './contacts.ts'
import { DeadRetries } from './dead-retries.ts'
import type { MembershipInit, MembershipOutput } from './contract.ts'
import { sendLimit } from './dissemination.ts'
import { FailureDetector } from './failure-detector.ts'
import { Gossip } from './gossip.ts'
import type { OwnChanges } from './own-record.ts'
import { changedRecord, refutingRecord, signRecord } from './own-record.ts'
import { compareOffer, contentDigest } from './record-merge.ts'
import { isLarge, RecordThrottle, ViewThrottle, paceMs } from './throttle.ts'
import { RecordTable } from './record-table.ts'
import { Strangers } from './strangers.ts'
import { suspicionLimits, Suspicions } from './suspicion.ts'

/** Peers that get news in each gossip interval (memberlist's LAN profile). */
const gossipFanout = 3

const nobody: readonly NodeId[] = []

/** Dead members that are pinged in one probe interval, in case they are back. */
const knocksPerInterval = 3

/**
 * Knows the members and which of them seem alive: SWIM with Lifeguard over signed records, without IO. Messages and
 * deadlines come in with the current time; `drain` returns what is to be sent.
 *
 * No claim makes a member dead at once. Even the claim that it is dead only starts the shortest wait, in which it can
 * answer. So the halves of a healed partition do not declare each other's living members dead.
 */
export class Membership {
  readonly #self: NodeId
  readonly #crypto: Crypto
  readonly #random: Random
  readonly #table: RecordTable
  readonly #detector: FailureDetector
  readonly #awareness = new Awareness()
  readonly #suspicions = new Suspicions()
  readonly #retries: DeadRetries
  readonly #gossip = new Gossip()
  readonly #allowances = new Allowances()
  readonly #strangers = new Strangers()
  readonly #comparisons: Comparisons
  readonly #paced: ViewThrottle
  readonly #throttledOwn = new RecordThrottle()
  readonly #contacts = new Memo<readonly PeerAddress[]>()
  #chosen: readonly NodeId[] = []
  /** The chosen peers and the companions, sorted. */
  #wanted: readonly NodeId[] = []
  #expected = 0
  #timers: SpecTimers
  #own: SignedRecord
  /** Sorted. */
  #connected: readonly NodeId[] = []
  #outputs: MembershipOutput[] = []
  #now: Instant
  readonly #twin = new Twin()

  constructor(init: MembershipInit) {
    invariant(init.own.nodeId === init.self, 'a node writes its own record only')
    invariant(init.own.networkId === init.networkId, 'the own record belongs to the own network')
    this.#self = init.self
    this.#crypto = init.crypto
    this.#random = init.random
    this.#timers = init.timers
    this.#now = init.now
    this.#own = signRecord(init.crypto, init.own)
    this.#table = new RecordTable(this.#own, init.crypto, init.random, init.now)
    this.#paced = new ViewThrottle(this.#table)
    this.#retries = new DeadRetries(init.random)
    this.#comparisons = new Comparisons(
      {
        send: (to, message) => this.#send(to, message),
        sendRecords: (to, ids) => this.#sendRecords(to, ids),
        timers: () => this.#timers,
        audience: () => this.#audience(),
        dead: () => this.#retries.ids,
      },
      this.#table,
      init.random,
      init.now,
    )
    this.#detector = new FailureDetector(
      {
        send: (to, message) => this.#send(to, message),
        claimsFor: (target) => this.#claimsFor(target),
        candidates: () =>
          (this.#isFullMesh ? this.#table.ids : this.#wanted).filter(
            (id) => id !== this.#self && this.#table.isLiving(id),
          ),
        isLiving: (id) => this.#table.isLiving(id),
        isWatched: (id) => this.#isWatched(id),
        connected: () => this.#inUse(this.#connected),
        timers: () => this.#timers,
        failed: (id) => this.#probeFailed(id),
      },
      init.random,
      this.#awareness,
      init.now,
    )
  }

  /** An admitted peer is connected. Both sides send their record; the one with the lower id may compare tables. */
  peerUp(peer: NodeId, now: Instant): void {
    this.#now = now
    const connected = withId(this.#connected, peer)
    if (peer === this.#self || connected === this.#connected) return
    this.#connected = connected
    this.#send(peer, { kind: 'hello', record: this.#own })
    if (this.#self < peer) this.#comparisons.peerUp(peer, this.#connected.length, now)
    if (this.#table.has(peer)) this.#notifyAccused(peer)
    else this.#strangers.add(peer, now, this.#timers.probeIntervalMs)
  }

  /** These nodes are out permanently: they count as gone at once, whatever is said of them. */
  ban(ids: readonly NodeId[], now: Instant): void {
    this.#now = now
    for (const id of ids) {
      const current = this.#table.ban(id, now)
      this.#forgetCharges(id)
      if (current !== undefined) this.#changed(id, current)
    }
  }

  /** A ban is void. The node counts as dead until it answers. */
  liftBan(id: NodeId, now: Instant): void {
    this.#now = now
    const current = this.#table.liftBan(id, now)
    if (current === undefined) return
    this.#changed(id, current)
    this.#retries.add(id, now, this.#timers.probeIntervalMs)
  }

  /** A connection was lost. That does not make the peer dead, but it is probed next. */
  peerDown(peer: NodeId, now: Instant): void {
    this.#now = now
    this.#connected = this.#connected.filter((id) => id !== peer)
    this.#strangers.delete(peer)
    if (this.#isWatched(peer)) this.#detector.probeSoon(peer, now)
  }

  /** A message of an admitted peer. */
  handle(from: NodeId, message: MembershipMessage, now: Instant): void {
    this.#now = now
    if (from === this.#self) return
    if (!this.#allowances.spend(from, message, this.#table.ids.length, now)) {
      this.#misconduct(from, 'Flood', `too many ${message.kind} messages`)
      return
    }
    this.#table.touch(from, now)
    this.#retries.heard(from, now)
    switch (message.kind) {
      case 'hello':
        return this.#onHello(from, message)
      case 'ping':
        this.#onClaims(from, message.claims)
        return this.#send(from, { kind: 'ack', nonce: message.nonce, claims: this.#claimsFor(from) })
      case 'ack': {
        const answered = this.#detector.ack(from, message.nonce)
        if (answered !== undefined) this.#table.touch(answered, now)
        return this.#onClaims(from, message.claims)
      }
      case 'ping-request':
        return this.#detector.relay(from, message.nonce, message.subject, now)
      case 'nack':
        return this.#detector.nack(from, message.nonce)
      case 'gossip':
        for (const signed of message.records) if (!this.#learn(from, signed)) return
        return this.#onClaims(from, message.claims)
      case 'digest':
        return this.#comparisons.answer(from, message, now)
      case 'records-request':
        return this.#sendRecords(from, sortedIds(message.ids))
    }
  }

  /** Changes our own record, signs it with the next sequence number and spreads it. Does nothing if nothing changes. */
  update(changes: OwnChanges, now: Instant): void {
    this.#now = now
    const record = changedRecord(this.#own.record, changes)
    if (record === undefined) return
    this.#publish(record)
    // A node that leaves will not be there for the next gossip.
    if (record.left) for (const peer of this.#connected) this.#sendRecords(peer, [this.#self])
  }

  /** Does what is due. Early calls do no harm. */
  handleDeadline(now: Instant): void {
    const lateMs = now - this.nextDeadline()
    this.#now = now
    // This node did not run for a while (busy or paused). What it missed is no evidence against others.
    if (lateMs > this.#timers.probeTimeoutMs) {
      this.#awareness.worsen(1)
      this.#detector.postpone(lateMs, now)
      this.#suspicions.postpone(lateMs)
      this.#retries.postpone(lateMs)
    }
    for (const id of this.#suspicions.due(now)) this.#declareDead(id)
    this.#detector.advance(now)
    this.#knockAtDead()
    for (const id of this.#strangers.take(now, this.#timers.probeIntervalMs)) {
      this.#send(id, { kind: 'records-request', ids: [id] })
    }
    this.#spreadOwn()
    if (now >= this.#gossip.nextDeadline()) this.#sendGossip()
    this.#comparisons.advance(now)
    this.view()
  }

  /** When `handleDeadline` must be called next. */
  nextDeadline(): Instant {
    return Math.min(
      this.#detector.nextDeadline(),
      this.#suspicions.nextDeadline(),
      this.#retries.nextDeadline(),
      this.#strangers.nextDeadline(),
      this.#paced.nextDeadline(),
      this.#throttledOwn.nextDeadline(this.#table.ids.length),
      this.#gossip.nextDeadline(),
      this.#comparisons.nextDeadline(),
    )
  }

  /** Returns the outputs since the last call, in order. */
  drain(): MembershipOutput[] {
    const outputs = this.#outputs
    this.#outputs = []
    return outputs
  }

  /** Uses other timers from now on. Waits that have begun end at their old time, or earlier. */
  setTimers(timers: SpecTimers, now: Instant): void {
    this.#now = now
    this.#timers = timers
    this.#detector.retime(this.#now)
    this.#comparisons.retime(this.#now)
  }

  /**
   * All members that this node knows, sorted by id. The same object as long as nothing changed; in a large network,
   * changes appear up to `paceMs` late.
   */
  view(): MembershipView {
    return this.#paced.of(this.#now)
  }

  /** A token for the view's members, their addresses and which of them live: a new object when one of these changes. */
  ways(): object {
    return this.#paced.ways(this.#now)
  }

  /** Whether the network is so large that the view shows changes late. */
  get isPaced(): boolean {
    return isLarge(this.#table.ids.length)
  }

  /** How late the view may show a change. */
  get paceMs(): number {
    return paceMs(this.#table.ids.length)
  }

  member(id: NodeId): MemberView | undefined {
    return this.#table.member(id)
  }

  isAlive(id: NodeId): boolean {
    return this.#table.liveness(id) === 'alive'
  }

  /** When a member, or something new about it, was last heard. For display only. */
  lastHeard(id: NodeId): Instant | undefined {
    return this.#table.lastHeard(id)
  }

  own(): SignedRecord {
    return this.#own
  }

  /**
   * Peers to stay connected to, sorted: all in a small network, a selection in a large one (`chooseContacts`). The same
   * list until an address or a liveness changes.
   * @param companions nodes to which this one needs a connection in any case
   * @param expected how many members the network has, if that is known from elsewhere
   */
  contacts(companions: readonly NodeId[] = nobody, expected = 0): readonly PeerAddress[] {
    this.#expected = expected
    return this.#contacts.of(this.#now, [this.ways(), companions, expected > fullMeshMax], () => {
      this.#chosen = chooseContacts(this.#self, this.#table, this.#chosen, this.#isFullMesh)
      let ids = this.#chosen
      for (const id of companions) if (id !== this.#self && this.#table.has(id)) ids = withId(ids, id)
      this.#wanted = ids
      return ids.map((id) => this.#table.address(id))
    })
  }

  get #isFullMesh(): boolean {
    return Math.max(this.#table.ids.length, this.#expected) <= fullMeshMax
  }

  /** Whether this node probes a member: in a large network, only the peers that it wants. A probe would open a link. */
  #isWatched(id: NodeId): boolean {
    return this.#table.isLiving(id) && (this.#isFullMesh || this.#wanted.includes(id))
  }

  /**
   * Those of these connected peers with which this node starts exchanges. In a large network, a link that neither end wants
   * then falls idle, and the network closes it.
   */
  #inUse(connected: readonly NodeId[]): readonly NodeId[] {
    if (this.#isFullMesh) return connected
    const wanted = connected.filter((id) => this.#wanted.includes(id))
    return wanted.length < gossipFanout ? connected : wanted
  }

  #onHello(from: NodeId, { record: signed }: HelloMessage): void {
    if (signed.record.nodeId !== from) {
      return this.#misconduct(from, 'Garbage', `hello with the record of ${signed.record.nodeId}`)
    }
    const held = this.#table.signed(from)
    if (!this.#learn(from, signed)) return
    // The peer has an older record of itself than we do. If its disk was rolled back, it must learn this.
    if (held !== undefined && compareOffer(held, signed) === 'older') this.#sendRecords(from, [from])
    this.#notifyAccused(from)
  }

  /** Merges one record. Returns false if it proves that the peer is dishonest: the rest of its message is dropped. */
  #learn(from: NodeId, signed: SignedRecord): boolean {
    const { nodeId: id, incarnation } = signed.record
    if (id === this.#self) return this.#learnOwn(from, signed)
    const wasSuspect = this.#table.liveness(id) === 'suspect'
    const offer = this.#table.offer(signed, this.#now)
    if (offer.kind === 'refused') {
      if (offer.fault === 'full') return true
      if (offer.fault === 'foreign') this.#misconduct(from, 'Replay', `record of ${id} for another network`)
      else this.#misconduct(from, 'Garbage', `${offer.fault} record of ${id}`)
      return false
    }
    if (offer.clone !== '')
      this.#outputs.push({ kind: 'clone', answers: 0, id, incarnation, detail: offer.clone })
    if (offer.kind === 'known') {
      // Records of a start or a refutation are always passed on in full: without them, a living node seems dead.
      const isProgress = signed.record.sequence > 0
      if (offer.order === 'same' && isProgress && this.isPaced) this.#gossip.heardAgain(id)
      return true
    }
    const { wasLiving, current, renewed } = offer
    this.#strangers.delete(id)
    // Others wait for what a server lists, and a suspect has only seconds.
    const isUrgent = signed.record.etcd.length > 0 || signed.record.left || (renewed && wasSuspect)
    if (!this.#comparisons.accepted(id, this.#now) || isUrgent) this.#spreadRecord(signed, from)
    this.#changed(id, current)
    if (renewed || current.liveness === 'left') {
      const wasDead = this.#forgetCharges(id)
      if (wasDead && current.liveness === 'alive') this.#revived(from, id)
    }
    if (current.liveness === 'alive' && !wasLiving && this.#isWatched(id)) this.#detector.add(id)
    return true
  }

  /** Handles a record signed with our own key: an old one of ours, or one of another machine that has the key. */
  #learnOwn(from: NodeId, signed: SignedRecord): boolean {
    const comparison = compareOffer(this.#own, signed)
    if (comparison === 'same' || comparison === 'older') return true
    if (!this.#table.isGenuine(signed)) {
      this.#misconduct(from, 'Garbage', `forged record of ${this.#self}`)
      return false
    }
    const { incarnation, sequence, bootNonce } = signed.record
    if (contentDigest(signed, this.#crypto) === contentDigest(this.#own, this.#crypto)) return true
    const answers = this.#twin.heard(bootNonce, this.#now)
    if (answers === undefined) return true
    const detail = `another machine signed version ${incarnation}.${sequence} with this node's key (boot nonce ${bootNonce})`
    this.#outputs.push({ kind: 'clone', answers, id: this.#self, incarnation, detail })
    return true
  }

  /** Another machine signed a newer record with our key: signs an even newer one, or the others would ignore ours. */
  outbid(heard: number): void {
    const { record } = this.#own
    this.#publish(refutingRecord({ ...record, incarnation: Math.max(record.incarnation, heard) }))
  }

  #onClaims(from: NodeId, claims: readonly LivenessClaim[]): void {
    const charges = claims.filter(({ liveness }) => liveness === 'suspect' || liveness === 'dead')
    // Only one accusation of ourselves per message counts: rising incarnations would make us refute each of them.
    const accusation = charges.find(({ subject }) => subject === this.#self)
    for (const claim of charges) {
      if (claim === accusation) this.#onAccusation(from, claim)
      else if (claim.subject !== this.#self) this.#onClaim(from, claim)
    }
  }

  #onClaim(from: NodeId, claim: LivenessClaim): void {
    const { subject, by, incarnation, liveness } = claim
    // Claims are not signed, so one about an incarnation that we do not hold is ignored.
    if (this.#table.signed(subject)?.record.incarnation !== incarnation || !this.#table.isLiving(subject))
      return
    let isNews = true
    if (this.#table.liveness(subject) === 'alive') this.#suspect(subject, by)
    else isNews = this.#suspicions.confirm(subject, by, this.#now)
    if (liveness === 'dead') isNews = this.#suspicions.condemn(subject, this.#now) || isNews
    if (isNews) this.#spreadClaim(claim, from)
  }

  /** A peer says that we are suspect or dead. Only a higher incarnation of our own record refutes this. */
  #onAccusation(from: NodeId, { incarnation }: LivenessClaim): void {
    const { record } = this.#own
    if (incarnation > record.incarnation) return
    if (incarnation === record.incarnation && !record.left) {
      this.#awareness.worsen(1)
      this.#publish(refutingRecord(record))
    }
    // Sent even if we refuted this before: the peer has missed it.
    this.#sendRecords(from, [this.#self])
  }

  #probeFailed(subject: NodeId): void {
    const isNew = this.#table.liveness(subject) === 'alive'
    if (isNew) this.#suspect(subject, this.#self)
    else if (!this.#suspicions.confirm(subject, this.#self, this.#now)) return
    const { incarnation } = (this.#table.signed(subject) as SignedRecord).record
    this.#spreadClaim({ subject, incarnation, liveness: 'suspect', by: this.#self }, this.#self)
    // The suspect is told first, so that it can answer (Lifeguard's buddy system).
    if (isNew) this.#notifyAccused(subject)
  }

  #suspect(subject: NodeId, accuser: NodeId): void {
    const limits = suspicionLimits(this.#table.living, this.#timers.probeIntervalMs)
    this.#suspicions.start(subject, accuser, limits, this.#now)
    this.#changed(subject, this.#table.setLiveness(subject, 'suspect', accuser, this.#now))
  }

  #declareDead(subject: NodeId): void {
    const isSpreading = this.#suspicions.isCondemned(subject)
    this.#suspicions.clear(subject)
    this.#changed(subject, this.#table.setLiveness(subject, 'dead', this.#table.accuser(subject), this.#now))
    this.#retries.add(subject, this.#now, 2 * this.#timers.probeIntervalMs)
    const claim = claimAgainst(subject, this.#table)
    if (claim !== undefined && !isSpreading) this.#spreadClaim({ ...claim, by: this.#self }, this.#self)
  }

  /** Drops suspicion, retries and claims. True if the member was dead. */
  #forgetCharges(id: NodeId): boolean {
    this.#suspicions.clear(id)
    this.#gossip.dropClaim(id)
    return this.#retries.remove(id)
  }

  /** A dead member is back. Perhaps a partition healed: we soon ping other dead members, and compare tables. */
  #revived(from: NodeId, id: NodeId): void {
    this.#retries.hasten(this.#now, this.#retries.ids.length * this.#timers.probeIntervalMs)
    if (from === id) this.#comparisons.with(id, this.#now)
  }

  #knockAtDead(): void {
    const { probeIntervalMs, antiEntropyIntervalMs } = this.#timers
    // In a large network many nodes ping the same dead member, so each does it less often.
    const longestMs = antiEntropyIntervalMs * Math.max(1, this.#table.ids.length / fullMeshMax)
    const taken = this.#retries.take(this.#now, knocksPerInterval, probeIntervalMs, longestMs)
    for (const id of taken) this.#detector.knock(id)
  }

  #sendGossip(): void {
    const targets = this.#random.sample(this.#audience(), gossipFanout)
    const limit = sendLimit(this.#table.living)
    const batch = this.#gossip.batch(targets, limit, this.#now, this.#timers.gossipIntervalMs)
    for (const { to, message } of batch) this.#send(to, message)
  }

  #publish(record: MemberRecord): void {
    this.#own = signRecord(this.#crypto, record)
    this.#changed(this.#self, this.#table.replaceOwn(this.#own, this.#now))
    this.#throttledOwn.put(this.#own)
    this.#spreadOwn()
  }

  #spreadOwn(): void {
    const own = this.#throttledOwn.take(this.#now, this.#table.ids.length)
    if (own !== undefined) this.#spreadRecord(own, this.#self)
  }

  #spreadRecord(signed: SignedRecord, source: NodeId): void {
    this.#gossip.addRecord(signed, source, this.#now, this.#timers.gossipIntervalMs)
  }

  #spreadClaim(claim: LivenessClaim, source: NodeId): void {
    this.#gossip.addClaim(claim, source, this.#now, this.#timers.gossipIntervalMs)
  }

  #notifyAccused(peer: NodeId): void {
    const claim = claimAgainst(peer, this.#table)
    if (claim !== undefined) this.#send(peer, { kind: 'gossip', records: [], claims: [claim] })
  }

  #claimsFor(target: NodeId): LivenessClaim[] {
    const charge = claimAgainst(target, this.#table)
    const news = this.#gossip.piggyback(target, sendLimit(this.#table.living))
    return charge === undefined ? news : [charge, ...news.filter((claim) => claim.subject !== target)]
  }

  #sendRecords(to: NodeId, ids: readonly NodeId[]): void {
    for (const message of packRecords(ids, this.#table)) this.#send(to, message)
  }

  /** Connected peers that are neither dead nor have left. */
  #audience(): readonly NodeId[] {
    return this.#inUse(
      this.#table.isComplete ? this.#connected : this.#connected.filter((id) => !this.#table.isGone(id)),
    )
  }

  #changed(id: NodeId, current: MemberView): void {
    this.#outputs.push({ kind: 'changed', id, current })
  }

  #misconduct(peer: NodeId, code: 'Garbage' | 'Flood' | 'Replay', detail: string): void {
    this.#outputs.push({ kind: 'misconduct', peer, code, detail })
  }

  #send(to: NodeId, message: MembershipMessage): void {
    this.#outputs.push({ kind: 'send', to, message })
  }
}

/** Shortest wait between two answers to a clone of our key, doubled each time so that two live ones calm down. */
const againMs = 10_000

/** Another machine that has this node's key, and signs records with it. */
class Twin {
  #boot = ''
  #answers = 0
  #heardAt: Instant = Number.NEGATIVE_INFINITY

  /** How often this start of the twin has answered before; undefined: it is too early to answer it again. */
  heard(boot: string, now: Instant): number | undefined {
    const isKnown = boot === this.#boot
    if (isKnown && now < this.#heardAt + againMs * 2 ** Math.min(this.#answers, 8)) return undefined
    this.#answers = isKnown ? this.#answers + 1 : 0
    this.#boot = boot
    this.#heardAt = now
    return this.#answers
  }
}
