/** One that answers or probes for a name. */
export interface Claimant {
  readonly address: string
  /** From muster's TXT record. A device that is no node has an empty `site` and `node`. */
  readonly site: string
  readonly node: string
  readonly priority: number
}

export type Message = 'query' | 'probe' | 'announcement'

/** RFC 6762 asks for three probes, this far apart. */
export const tickMs = 250
const probesNeeded = 3

/** A holder that has been quiet for this long is challenged. */
const recheckMs = { alive: 30_000, suspect: 2_000 }

/** A device must not lose its name while it reboots, nor another site while its holders change. */
const foreignGraceMs = 100_000

/** When quorum is lost, all priorities fall, but not at the same moment. */
const preemptAfterMs = 15_000

/**
 * One name on one network (RFC 6762, sections 8 and 9). The probes that find a conflict also elect the node that answers,
 * so that needs no quorum. It differs from the RFC in never choosing another name: it waits until its own is free.
 */
export class Claim {
  #own: Claimant
  #isHeld = false
  #other: (Claimant & { readonly heardAt: number; readonly hasDefended: boolean }) | undefined
  /** How many probes have been sent; undefined while not probing. */
  #probes: number | undefined
  #quietUntil = 0
  #queryAt = 0
  #notBetterAt = 0
  #announcementsDue = 0
  #announcedAt = Number.NEGATIVE_INFINITY

  constructor(own: Claimant) {
    this.#own = own
  }

  get isHeld(): boolean {
    return this.#isHeld
  }

  get holder(): Claimant | undefined {
    return this.#isHeld ? this.#own : this.#other
  }

  update(own: Claimant): void {
    if (own.address !== this.#own.address || own.priority !== this.#own.priority) this.#announcementsDue = 2
    this.#own = own
  }

  tick(now: number, isAlive: (node: string) => boolean): Message | undefined {
    // After a partition, a second holder answers this query.
    if (this.#isHeld)
      return this.#announce(now, 1_000) ?? this.#query(now, now - this.#announcedAt - recheckMs.alive)
    const other = this.#other
    if (other === undefined || other.priority >= this.#own.priority) this.#notBetterAt = now
    if (now < this.#quietUntil) return undefined
    if (this.#probes !== undefined || other === undefined) return this.#probe(now)
    const quietMs = now - other.heardAt
    if (other.site === this.#own.site) {
      const isOverdue = quietMs >= recheckMs[isAlive(other.node) ? 'alive' : 'suspect']
      return isOverdue || now - this.#notBetterAt >= preemptAfterMs ? this.#probe(now) : undefined
    }
    const graceMs = other.hasDefended ? foreignGraceMs : recheckMs.suspect
    return quietMs >= graceMs ? this.#probe(now) : this.#query(now, quietMs)
  }

  /** @param prober who wants the name for itself, if the question is a probe */
  asked(now: number, prober?: Claimant): Message | undefined {
    if (prober?.node === this.#own.node) return undefined
    if (this.#isHeld) {
      this.#announcementsDue ||= 1
      return this.#announce(now, prober === undefined ? 1_000 : tickMs)
    }
    // A device that probes at the same time may wait a second before it tries again.
    if (prober !== undefined && (prober.site === '' || this.#losesTo(prober))) {
      this.#probes = undefined
      this.#quietUntil = now + 3_000
    }
    return undefined
  }

  /** Another has answered for the name. */
  heard(now: number, other: Claimant): void {
    const own = this.#own
    if (other.node === own.node) return
    // A proxy on an access point may repeat an address of ours without the TXT record.
    const isOurs =
      other.address === own.address ||
      (this.#other?.site === own.site && other.address === this.#other.address)
    if (other.site === '' && isOurs) return
    // Only an answer to a probe is a defence.
    if (this.#probes === 0) return
    if (other.site !== own.site && this.#isHeld) {
      // The name stays here unless the other defends it.
      this.#isHeld = false
      this.#probes = 0
    } else if (this.#isHeld && !this.#losesTo(other)) this.#announcementsDue ||= 1
    else {
      const preempts =
        other.site === own.site && other.priority < own.priority && now - this.#notBetterAt >= preemptAfterMs
      const hasDefended =
        this.#probes !== undefined || (this.#other?.site === other.site && this.#other.hasDefended)
      if (this.#isHeld || !preempts) this.#probes = undefined
      this.#isHeld = false
      this.#other = { ...other, heardAt: now, hasDefended }
    }
  }

  #query(now: number, quietMs: number): Message | undefined {
    if (quietMs < recheckMs.alive || now < this.#queryAt) return undefined
    this.#queryAt = now + recheckMs.alive / 2
    return 'query'
  }

  #probe(now: number): Message | undefined {
    this.#probes = (this.#probes ?? 0) + 1
    if (this.#probes <= probesNeeded) return 'probe'
    this.#probes = undefined
    this.#isHeld = true
    this.#announcementsDue = 2
    return this.#announce(now, 0)
  }

  #announce(now: number, apartMs: number): Message | undefined {
    if (this.#announcementsDue === 0 || now - this.#announcedAt < apartMs) return undefined
    this.#announcementsDue -= 1
    this.#announcedAt = now
    return 'announcement'
  }

  #losesTo({ priority, node }: Claimant): boolean {
    return priority === this.#own.priority ? node > this.#own.node : priority > this.#own.priority
  }
}
