import type { Instant, NodeId } from '../model/ids.ts'
import { claimsPerMessageMax } from '../model/limits.ts'
import type { DigestMessage, MembershipMessage } from '../model/message.ts'
import type { Random } from '../model/random.ts'
import type { SpecTimers } from '../model/spec.ts'
import { claimAgainst, compareVersions } from './anti-entropy.ts'
import type { RecordTable, RecordVersion } from './record-table.ts'
import { Surge } from './surge.ts'
import { paceMs } from './throttle.ts'

/** Up to this many connections, each new one begins with a comparison of tables. */
const comparedConnections = 4

/** What `Comparisons` needs from its owner. */
export interface ComparisonHost {
  send(to: NodeId, message: MembershipMessage): void
  sendRecords(to: NodeId, ids: readonly NodeId[]): void
  timers(): SpecTimers
  /** Connected peers that are neither dead nor have left, sorted. */
  audience(): readonly NodeId[]
  /** Members that this node considers dead. */
  dead(): readonly NodeId[]
}

/** Decides when to compare tables, and with whom. `anti-entropy.ts` shows the exchange of messages. */
export class Comparisons {
  readonly #host: ComparisonHost
  readonly #table: RecordTable
  readonly #random: Random
  readonly #surge = new Surge()
  /** As of the last connection or comparison. */
  #peers = 0
  #dueAt: Instant
  #lastAt: Instant = -Infinity

  constructor(host: ComparisonHost, table: RecordTable, random: Random, now: Instant) {
    this.#host = host
    this.#table = table
    this.#random = random
    this.#dueAt = now + random.between(0.5, 1) * host.timers().antiEntropyIntervalMs
  }

  /**
   * A peer was connected. Each of the first few connections begins with a comparison. Further ones would show the same
   * differences, so at most one per probe timeout does.
   */
  peerUp(peer: NodeId, connections: number, now: Instant): void {
    const { probeTimeoutMs } = this.#host.timers()
    this.#peers = connections
    if (connections <= comparedConnections || now >= this.#lastAt + probeTimeoutMs) this.with(peer, now)
  }

  /** A new record was accepted. Returns whether comparisons spread it, so that gossip need not. */
  accepted(id: NodeId, now: Instant): boolean {
    this.#surge.accepted(id, this.#table.ids.length, this.#roundMs, now)
    if (!this.#surge.isOn(now)) return false
    this.#dueAt = Math.min(this.#dueAt, Math.max(now, this.#lastAt + this.#roundMs))
    return true
  }

  /** The time between comparisons in a surge. With few peers it is longer, or one of them would see a flood. */
  get #roundMs(): number {
    const roundMs = this.#host.timers().probeIntervalMs + paceMs(this.#table.ids.length)
    return roundMs * Math.max(1, comparedConnections / Math.max(1, this.#peers))
  }

  /** Compares with somebody if it is time. */
  advance(now: Instant): void {
    if (now < this.#dueAt) return
    const audience = this.#host.audience()
    this.#peers = audience.length
    const intervalMs = this.#surge.isOn(now) ? this.#roundMs : this.#host.timers().antiEntropyIntervalMs
    this.#dueAt = now + intervalMs * this.#random.between(0.9, 1.1)
    for (const peer of this.#random.sample(audience, 1)) this.with(peer, now)
  }

  /** Compares tables with a peer. Digests cover only the records, so claims about dead members are sent as well. */
  with(peer: NodeId, now: Instant): void {
    this.#lastAt = now
    this.#host.send(peer, { kind: 'digest', whole: this.#table.whole(), versions: [], ask: true })
    const claims = this.#random
      .sample(this.#host.dead(), claimsPerMessageMax)
      .flatMap((id) => claimAgainst(id, this.#table) ?? [])
    if (claims.length > 0) this.#host.send(peer, { kind: 'gossip', records: [], claims })
  }

  /** Answers a digest: not at all if the tables are equal, else with our versions, or with the records that differ. */
  answer(from: NodeId, message: DigestMessage, now: Instant): void {
    const whole = this.#table.whole()
    if (message.whole === whole) return
    if (message.versions.length === 0) {
      if (!message.ask) return
      this.#host.send(from, { kind: 'digest', whole, versions: this.#table.versions(), ask: false })
      return
    }
    const { lacking, surplus } = compareVersions(this.#table.versions(), message.versions)
    const isSurge = this.#surge.isOn(now)
    // In a surge the peer fetches what it lacks, perhaps from another node just now.
    this.#host.sendRecords(from, isSurge ? [] : surplus)
    const ids = isSurge ? this.#dueOf(lacking, message, now) : lacking
    if (ids.length > 0) this.#host.send(from, { kind: 'records-request', ids })
  }

  /** Only progress can wait: without the record of a start or a refutation, a living node seems dead. */
  #dueOf(lacking: readonly NodeId[], { versions }: DigestMessage, now: Instant): readonly NodeId[] {
    const isRestart = ({ id, incarnation }: RecordVersion): boolean =>
      this.#table.signed(id)?.record.incarnation !== incarnation
    const wanted = new Set(lacking)
    return versions
      .filter(({ id }) => wanted.delete(id))
      .filter(
        (one) => isRestart(one) || !this.#surge.defers(one.id, this.#table.ids.length, this.#roundMs, now),
      )
      .map(({ id }) => id)
  }

  /** The timers have changed: brings the next comparison forward if they are shorter. */
  retime(now: Instant): void {
    this.#dueAt = Math.min(this.#dueAt, now + this.#host.timers().antiEntropyIntervalMs)
  }

  nextDeadline(): Instant {
    return this.#dueAt
  }
}
