import type { Crypto } from '../model/crypto.ts'
import { clusterIdDigits } from '../model/epoch.ts'
import type { Hash, Instant, NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import { membersMax, recordBytesMax } from '../model/limits.ts'
import type { Liveness, MemberRecord, MemberView, MembershipView, SignedRecord } from '../model/member.ts'
import { sameData } from '../model/same-data.ts'
import type { DigestMessage } from '../model/message.ts'
import type { PeerAddress } from '../model/peer.ts'
import type { Random } from '../model/random.ts'
import { compareOffer, contentDigest, mergeRecords } from './record-merge.ts'

/** The version of one record, as an anti-entropy digest lists it. */
export type RecordVersion = DigestMessage['versions'][number]

interface Entry {
  signed: SignedRecord
  version: RecordVersion
  liveness: Liveness
  since: Instant
  /** When the member, or something new about it, was last heard, in whole milliseconds. For display only. */
  lastHeard: Instant
  /** The node that first called the member suspect or dead. */
  accuser: NodeId
  /** The clone that was reported last (two boot nonces, or a digest and a nonce), so that it is reported once. */
  clone: string
  view: MemberView | undefined
  address: PeerAddress | undefined
}

/** The offered record is the one that the table holds. */
const heardAgain: OfferResult = { kind: 'known', order: 'same', clone: '' }

/** The result of offering a record to the table. */
export type OfferResult =
  | {
      readonly kind: 'accepted'
      /** Whether the member was known, and neither dead nor gone. */
      readonly wasLiving: boolean
      readonly current: MemberView
      /** The member is new or has a higher incarnation (another start or a refutation): earlier suspicions are void. */
      readonly renewed: boolean
      readonly clone: string
    }
  /** Nothing new. If `clone` is not empty, it describes verified proof of two starts with one key. */
  | { readonly kind: 'known'; readonly order: 'same' | 'older'; readonly clone: string }
  | { readonly kind: 'refused'; readonly fault: 'forged' | 'oversized' | 'foreign' | 'full' }

/**
 * The newest record and the liveness of every member, as this node knows them. Merging is commutative, associative and
 * idempotent: the greater version wins in any order of arrival. Signatures are verified only for records that would
 * change something or prove a clone.
 */
export class RecordTable {
  readonly #crypto: Crypto
  readonly #random: Random
  readonly #self: NodeId
  readonly #networkId: Hash
  readonly #entries = new Map<NodeId, Entry>()
  /** `#ids` and `#sorted` are sorted by id. `#ranked` has this node's own random order, given by `#ranks`. */
  readonly #ids: NodeId[] = []
  readonly #sorted: Entry[] = []
  readonly #ranked: NodeId[] = []
  readonly #ranks: number[] = []
  #view: MembershipView | undefined
  #whole: Hash | undefined
  /** The sum of the digests of all versions. */
  readonly #sum = { high: 0, low: 0 }
  #living = 0
  readonly #banned = new Set<NodeId>()
  #ways: object = {}

  constructor(own: SignedRecord, crypto: Crypto, random: Random, now: Instant) {
    this.#crypto = crypto
    this.#random = random
    this.#self = own.record.nodeId
    this.#networkId = own.record.networkId
    this.#put(own, now)
  }

  /** Members that are neither dead nor have left, this node included. */
  get living(): number {
    return this.#living
  }

  /** Whether no member is dead or has left. */
  get isComplete(): boolean {
    return this.#living === this.#ids.length
  }

  /** All known ids, sorted. */
  get ids(): readonly NodeId[] {
    return this.#ids
  }

  /** All known ids in this node's own random order, which does not change as others come and go. */
  byRank(): readonly NodeId[] {
    return this.#ranked
  }

  has(id: NodeId): boolean {
    return this.#entries.has(id)
  }

  signed(id: NodeId): SignedRecord | undefined {
    return this.#entries.get(id)?.signed
  }

  liveness(id: NodeId): Liveness | undefined {
    return this.#entries.get(id)?.liveness
  }

  /** Whether a member is neither dead nor has left. */
  isLiving(id: NodeId): boolean {
    const liveness = this.#entries.get(id)?.liveness
    return liveness === 'alive' || liveness === 'suspect'
  }

  /** Whether a member is dead or has left; false if it is unknown. */
  isGone(id: NodeId): boolean {
    const liveness = this.#entries.get(id)?.liveness
    return liveness === 'dead' || liveness === 'left'
  }

  accuser(id: NodeId): NodeId {
    return this.#entries.get(id)?.accuser ?? this.#self
  }

  /** Merges a record that another node sent. Must not be called with a record of this node's own key. */
  offer(signed: SignedRecord, now: Instant): OfferResult {
    const { record } = signed
    const id = record.nodeId
    const entry = this.#entries.get(id)
    // By far the most frequent case: gossip delivers the same record many times.
    if (entry?.signed === signed) return heardAgain
    const comparison = compareOffer(entry?.signed, signed)
    if (comparison === 'same' || comparison === 'older')
      return { kind: 'known', order: comparison, clone: '' }
    if (record.networkId !== this.#networkId) return { kind: 'refused', fault: 'foreign' }
    if (entry === undefined && this.#entries.size >= membersMax) return { kind: 'refused', fault: 'full' }
    if (isOversized(record)) return { kind: 'refused', fault: 'oversized' }
    if (!this.isGenuine(signed)) return { kind: 'refused', fault: 'forged' }
    if (entry === undefined) {
      const current = this.#put(signed, now)
      return { kind: 'accepted', wasLiving: false, current, renewed: true, clone: '' }
    }
    const clone = comparison === 'conflict' ? this.#cloneEvidence(entry, signed) : ''
    if (mergeRecords(signed, entry.signed, this.#crypto) !== signed || clone === 'none') {
      return { kind: 'known', order: 'older', clone: clone === 'none' ? '' : clone }
    }
    const wasLiving = countsAsLiving(entry.liveness) === 1
    const renewed = record.incarnation > entry.signed.record.incarnation
    if (!sameWays(entry.signed.record, record)) this.#ways = {}
    this.#replace(entry, signed)
    const isGone = record.left || this.#banned.has(id)
    const liveness = isGone ? 'left' : renewed || entry.liveness === 'left' ? 'alive' : entry.liveness
    entry.lastHeard = Math.round(now)
    this.#settle(entry, liveness, now)
    return { kind: 'accepted', wasLiving, current: this.#viewOf(entry), renewed, clone }
  }

  /** Whether the owner signed it. */
  isGenuine(signed: SignedRecord): boolean {
    return this.#crypto.verify(signed.record.nodeId, 'muster/record/1', signed.record, signed.signature)
  }

  /** Replaces this node's own record. */
  replaceOwn(signed: SignedRecord, now: Instant): MemberView {
    const entry = this.#entry(this.#self)
    if (!sameWays(entry.signed.record, signed.record)) this.#ways = {}
    this.#replace(entry, signed)
    this.#settle(entry, signed.record.left ? 'left' : 'alive', now)
    return this.#viewOf(entry)
  }

  /** Sets what this node believes of a member; `accuser`: who suspects it. */
  setLiveness(id: NodeId, liveness: Liveness, accuser: NodeId, now: Instant): MemberView {
    const entry = this.#entry(id)
    entry.accuser = accuser
    this.#settle(entry, liveness, now)
    return this.#viewOf(entry)
  }

  /** This node is out permanently, whatever is said of it. Its record still says where it was; undefined: there is none. */
  ban(id: NodeId, now: Instant): MemberView | undefined {
    if (id === this.#self) return undefined
    this.#banned.add(id)
    return this.#entries.has(id) ? this.setLiveness(id, 'left', this.#self, now) : undefined
  }

  /** Undoes `ban`. Undefined: the node is unknown, or has left. */
  liftBan(id: NodeId, now: Instant): MemberView | undefined {
    const isBack = this.#banned.delete(id) && this.signed(id)?.record.left === false
    return isBack ? this.setLiveness(id, 'dead', this.#self, now) : undefined
  }

  /** Notes that something was heard from a member. */
  touch(id: NodeId, now: Instant): void {
    const entry = this.#entries.get(id)
    if (entry !== undefined) entry.lastHeard = Math.round(now)
  }

  /** Where a member is reached. The same object until its endpoints change. */
  address(id: NodeId): PeerAddress {
    const entry = this.#entry(id)
    const { endpoints } = entry.signed.record
    if (entry.address?.endpoints !== endpoints) entry.address = { id, endpoints }
    return entry.address
  }

  /** When a member, or something new about it, was last heard. */
  lastHeard(id: NodeId): Instant | undefined {
    return this.#entries.get(id)?.lastHeard
  }

  /** Versions of all records, sorted by id. */
  versions(): RecordVersion[] {
    return this.#sorted.map(({ version }) => version)
  }

  /**
   * One digest over all versions: equal tables have equal digests. It is computed from the sum of the versions'
   * digests, so that a changed record costs one new digest. A collision merely delays a comparison.
   */
  whole(): Hash {
    this.#whole ??= this.#crypto.digest('muster/digest/2', { count: this.#ids.length, ...this.#sum })
    return this.#whole
  }

  member(id: NodeId): MemberView | undefined {
    const entry = this.#entries.get(id)
    return entry === undefined ? undefined : this.#viewOf(entry)
  }

  /** All members, sorted by id. The same object as long as nothing changed. */
  view(): MembershipView {
    this.#view ??= {
      self: this.#self,
      members: this.#sorted.map((entry) => this.#viewOf(entry)),
    }
    return this.#view
  }

  /**
   * A token for the members, the addresses and keys by which they are reached, and whether each lives, is dead or has
   * left: a new object when any of these changes, and the same one while members only report progress or are suspected.
   */
  get ways(): object {
    return this.#ways
  }

  /** Whether a view is up to date. */
  isShownBy(view: MembershipView): boolean {
    return this.#view === view
  }

  #entry(id: NodeId): Entry {
    return this.#entries.get(id) as Entry
  }

  #replace(entry: Entry, signed: SignedRecord): void {
    this.#addVersion(entry.signed, -1)
    this.#addVersion(signed, 1)
    entry.signed = signed
    entry.version = versionOf(signed)
  }

  #addVersion(signed: SignedRecord, sign: 1 | -1): void {
    const [high, low] = versionDigest(signed, this.#crypto)
    this.#sum.high = (this.#sum.high + sign * high + wordsEnd) % wordsEnd
    this.#sum.low = (this.#sum.low + sign * low + wordsEnd) % wordsEnd
    this.#whole = undefined
  }

  #put(signed: SignedRecord, now: Instant): MemberView {
    const id = signed.record.nodeId
    const liveness = signed.record.left || this.#banned.has(id) ? 'left' : 'alive'
    const entry: Entry = {
      signed,
      version: versionOf(signed),
      liveness,
      since: now,
      lastHeard: Math.round(now),
      accuser: id,
      clone: '',
      view: undefined,
      address: undefined,
    }
    this.#entries.set(id, entry)
    const index = lowerBound(this.#ids.length, (at) => compareIds(this.#ids[at] as NodeId, id))
    this.#ids.splice(index, 0, id)
    this.#sorted.splice(index, 0, entry)
    const rank = this.#random.next()
    const place = lowerBound(this.#ranks.length, (at) => (this.#ranks[at] ?? 0) - rank)
    this.#ranked.splice(place, 0, id)
    this.#ranks.splice(place, 0, rank)
    if (liveness === 'alive') this.#living++
    this.#addVersion(signed, 1)
    this.#ways = {}
    this.#view = undefined
    return this.#viewOf(entry)
  }

  #settle(entry: Entry, liveness: Liveness, now: Instant): void {
    if (liveness !== entry.liveness) {
      const [before, after] = [countsAsLiving(entry.liveness), countsAsLiving(liveness)]
      this.#living += after - before
      // A suspect is reached like any other.
      if (before + after < 2) this.#ways = {}
      entry.liveness = liveness
      entry.since = now
    }
    this.#forgetViews(entry)
  }

  /** Describes proof of a second start with one key. `none`: only the signature differs. Empty: already reported. */
  #cloneEvidence(entry: Entry, offered: SignedRecord): string {
    const held = entry.signed
    const ours = contentDigest(held, this.#crypto)
    const theirs = contentDigest(offered, this.#crypto)
    if (ours === theirs) return 'none'
    const sign = offered.record.bootNonce === held.record.bootNonce ? theirs : offered.record.bootNonce
    const pair = [sign, held.record.bootNonce].toSorted(compareIds).join(' ')
    if (entry.clone === pair) return ''
    entry.clone = pair
    const { incarnation, sequence, bootNonce } = offered.record
    return offered.record.bootNonce === held.record.bootNonce
      ? `two contents of version ${incarnation}.${sequence}`
      : `boot nonces ${held.record.bootNonce} and ${bootNonce} in incarnation ${incarnation}`
  }

  #viewOf(entry: Entry): MemberView {
    entry.view ??= {
      record: entry.signed.record,
      liveness: entry.liveness,
      since: entry.since,
    }
    return entry.view
  }

  #forgetViews(entry: Entry): void {
    entry.view = undefined
    this.#view = undefined
  }
}

const utf8 = new TextEncoder()

const oversized = new WeakMap<MemberRecord, boolean>()

/** Whether a record is too long. Measures JSON, which is never shorter than CBOR and five times cheaper to write. */
function isOversized(record: MemberRecord): boolean {
  let known = oversized.get(record)
  if (known === undefined) {
    known = utf8.encode(JSON.stringify(record)).byteLength > recordBytesMax
    oversized.set(record, known)
  }
  return known
}

function versionOf({ record: { nodeId: id, incarnation, sequence } }: SignedRecord): RecordVersion {
  return { id, incarnation, sequence }
}

/** 48 bits: two of them add up exactly. */
const wordsEnd = 2 ** 48

const versionDigests = new WeakMap<SignedRecord, readonly [number, number]>()

/** The digest of one version, as two numbers of 48 bits, made once for each record. */
function versionDigest(signed: SignedRecord, crypto: Crypto): readonly [number, number] {
  const known = versionDigests.get(signed)
  if (known !== undefined) return known
  const hash = crypto.digest('muster/version/1', versionOf(signed))
  const made = [Number.parseInt(hash.slice(0, 12), 16), Number.parseInt(hash.slice(12, 24), 16)] as const
  versionDigests.set(signed, made)
  return made
}

/** Whether two records of a node have the same endpoints, overlay port and overlay key. */
function sameWays(before: MemberRecord, after: MemberRecord): boolean {
  return (
    before.overlayPort === after.overlayPort &&
    before.overlayKey === after.overlayKey &&
    (before.plan.clusterId === after.plan.clusterId || isFirstPlan(before, after)) &&
    sameData(before.endpoints, after.endpoints)
  )
}

/** A node's first plan changes no overlay in the first epoch, which has routes to nodes without a plan too. */
function isFirstPlan(before: MemberRecord, after: MemberRecord): boolean {
  return before.plan.clusterId === '' && after.plan.clusterId.length <= clusterIdDigits
}

function countsAsLiving(liveness: Liveness): number {
  return liveness === 'alive' || liveness === 'suspect' ? 1 : 0
}

/** First index whose item does not come before the wanted one. */
function lowerBound(length: number, compare: (index: number) => number): number {
  let low = 0
  let high = length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compare(middle) < 0) low = middle + 1
    else high = middle
  }
  return low
}
