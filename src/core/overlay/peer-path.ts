import type { Instant } from '../model/ids.ts'
import { PathProof, silentMs } from './path-proof.ts'
import type { UdpEndpoint } from './path.ts'
import { choosePath, isPrivate, isPrivateEndpoint, isRoutable, isSameEndpoint } from './path.ts'
import type { Probe } from './probe.ts'

/** A peer that was sent nothing for this long gets an empty frame. It keeps the NATs on the path open. */
const keepaliveMs = 10_000
/** A peer that moved sends frames to all our addresses in a row. This waits for the last one, which we answer. */
const answerDelayMs = 100
/** Searches begin at this interval. It doubles, but not while packets wait. */
const searchMinMs = 1_000
const searchMaxMs = 10_000
/** How often a better path is tried. */
const improveMs = 60_000
/** A call without an answer is repeated once, after this time. */
const callAgainMs = 2_000
/** Pings to a lost path leave entries in the peer's router, which must expire before a punch (30 s on Linux). */
const afterLossMs = 35_000
/** A failed punch may leave a mapping with a wrong port, which Linux copies to new ones until a minute after its end. */
const afterPunchMs = 120_000
/** A node that was called pings only after this time, so that the caller's pings have left its NAT by then. */
const calledDelayMs = 600
const punchRounds = 3
const punchEveryMs = 400
/** How often a route is pinged that the peer uses and this node does not. It is tried faster while there is no direct path. */
const echoEveryMs = 5_000
/** How long a ping is remembered, and how many. A late pong must count: the search would add to the load that delays it. */
const pingLastsMs = 30_000
const pingsMax = 128

/** A relay at which this node is registered. */
export interface Detour {
  /** The node id of a member, or the name of a `muster relay`. */
  readonly relay: string
}

/** Where a frame is sent, or came from. */
export type Route<D extends Detour> = UdpEndpoint | D

export function isDetour<D extends Detour>(route: Route<D>): route is D {
  return 'relay' in route
}

/** What a path knows of its own node. */
export interface PathContext<D extends Detour> {
  readonly relays: readonly D[]
  /** Where this node may be reached from beyond its NAT. */
  publicEndpoints(): readonly UdpEndpoint[]
  /** False for addresses inside the overlay, which must not carry itself. */
  isUnderlay(host: string): boolean
  /** The peer at `by` has seen this node at `endpoint`. */
  observed(by: UdpEndpoint, endpoint: UdpEndpoint): void
}

/** A frame to send: a probe, or an empty one. */
export interface Sending<D extends Detour> {
  readonly route: Route<D>
  readonly probe?: Probe
  /** It is to open this node's NAT, and to expire before it reaches the peer's. */
  readonly isShortLived?: true
}

interface Ping<D extends Detour> {
  readonly number: number
  readonly route: Route<D>
  readonly at: Instant
  /** It was sent because the peer uses this route. */
  readonly isEcho: boolean
}

/**
 * Finds, proves and chooses the path to one peer.
 *
 * ```
 *             pong through a relay            packets flow: call, ready, pings
 *  searching ─────────────────────▶ relayed ─────────────────────────────────▶ direct
 *     ▲ │◀────────── lost ─────────────┘                                        ▲ │
 *     │ └────────────────────── pong from an address ───────────────────────────┘ │
 *     └───────────────────────────────── lost ────────────────────────────────────┘
 * ```
 * While searching, packets go where the peer was last heard, or to its first address. It is pinged once it has
 * greeted or probed this node.
 */
export class PeerPath<D extends Detour> {
  readonly #context: PathContext<D>
  #announced: readonly UdpEndpoint[]
  #answersPings = false
  /** Where its newest frame came from, relays aside. */
  #heard: (UdpEndpoint & { at: Instant }) | undefined
  #heardAt: Instant | undefined
  #direct: PathProof<UdpEndpoint> | undefined
  #relayed: PathProof<D> | undefined
  #pings: readonly Ping<D>[] = []
  #pingCount = 0
  #usedAt: Instant = -Infinity
  #steppedAt: Instant = -Infinity
  #keepaliveAt: Instant
  #searchedAt: Instant = -Infinity
  #searchPauseMs = 0
  #improveAt: Instant = 0
  /** The last call, the earliest time for the next one, and whether that would repeat it. */
  #calledAt: Instant = -Infinity
  #callAt: Instant = -Infinity
  #isCalling = false
  #punch: { readonly to: readonly UdpEndpoint[]; at: Instant; rounds: number } | undefined
  #outbox: Sending<D>[] = []

  constructor(context: PathContext<D>, announced: readonly UdpEndpoint[], now: Instant) {
    this.#context = context
    this.#announced = announced
    this.#keepaliveAt = now + keepaliveMs
  }

  /** When anything last came from the peer. */
  get heardAt(): Instant | undefined {
    return this.#heardAt
  }

  /** The path in use, if it is proved. */
  get proof(): PathProof<UdpEndpoint> | PathProof<D> | undefined {
    return this.#direct ?? this.#relayed
  }

  /** Whether it is heard at a private address of its own. */
  get isOnLan(): boolean {
    const endpoint = this.#direct?.route ?? this.#heard
    return endpoint !== undefined && this.#isAnnounced(endpoint) && isPrivateEndpoint(endpoint)
  }

  /** Where the next frame goes. */
  route(now: Instant): Route<D> | undefined {
    return this.proof?.route ?? choosePath(this.#announced[0], this.#heard, now)
  }

  /** Whether no path is known to work. */
  isMissing(now: Instant): boolean {
    if (this.#answersPings) return this.proof?.isDoubtful ?? true
    return this.#heard === undefined || now - this.#heard.at >= silentMs
  }

  /** Whether it is being searched for although no packet waits. */
  isIdleSearch(now: Instant): boolean {
    return this.isMissing(now) && this.#usedAt <= this.#searchedAt
  }

  announce(endpoints: readonly UdpEndpoint[]): void {
    const isNew = endpoints.some((one) => !this.#isAnnounced(one))
    this.#announced = endpoints
    if (isNew) this.#searchPauseMs = 0
  }

  /** What its greeting said. */
  greeted(answersPings: boolean): void {
    if (answersPings === this.#answersPings) return
    this.#answersPings = answersPings
    this.#direct = undefined
    this.#relayed = undefined
    this.#searchPauseMs = 0
  }

  /** This node has another relay or public endpoint: what failed before may work now. */
  retry(): void {
    this.#searchPauseMs = 0
  }

  /** A packet was sent. Returns whether that may have moved `dueAt` forward: it is the first since the last step. */
  used(now: Instant): boolean {
    const isFirst = this.#usedAt <= this.#steppedAt
    this.#usedAt = now
    this.#keepaliveAt = now + keepaliveMs
    return isFirst
  }

  /** The socket took nothing of the last step. */
  refused(now: Instant): void {
    this.#keepaliveAt = Math.min(this.#keepaliveAt, now + searchMinMs + answerDelayMs)
  }

  /** A frame was opened. Returns whether a `step` is due. */
  heard(from: Route<D>, isNewest: boolean, now: Instant): boolean {
    this.#heardAt = now
    if (isDetour(from)) this.#answersPings = true
    else if (!isNewest || !this.#context.isUnderlay(from.host)) return false
    else if (this.#heard !== undefined && isSameEndpoint(this.#heard, from)) this.#heard.at = now
    else {
      this.#heard = { host: from.host, port: from.port, at: now }
      // It may have lost the address at which it knew this node.
      if (!this.#answersPings) this.#keepaliveAt = now + answerDelayMs
    }
    const { proof } = this
    if (proof !== undefined && isSameRoute(proof.route, from)) {
      proof.heardAt = now
      return false
    }
    return this.#answersPings ? this.#echo(from, now) : this.#keepaliveAt <= now + answerDelayMs
  }

  /** A probe was opened, after `heard`. A `step` is due. */
  probed({ kind, number, endpoints }: Probe, from: Route<D>, now: Instant): void {
    this.#answersPings = true
    if (kind === 'pong') this.#onPong(number, endpoints[0], now)
    else if (kind === 'ping') {
      if (!isDetour(from) && !this.#context.isUnderlay(from.host)) return
      const probe = { kind: 'pong', number, endpoints: isDetour(from) ? [] : [from] } as const
      this.#outbox.push({ route: from, probe })
      if (this.#direct === undefined && !isDetour(from)) this.#echo(from, now)
    } else if (isDetour(from)) this.#onCall(kind, endpoints, from, now)
  }

  /** The frames that are due. */
  step(now: Instant): readonly Sending<D>[] {
    this.#steppedAt = now
    if (this.#relayed !== undefined && !this.#context.relays.includes(this.#relayed.route)) {
      this.#relayed = undefined
      this.#searchPauseMs = 0
    }
    this.#check(now)
    if (now >= this.#searchDueAt(now)) this.#search(now)
    if (now >= this.#callDueAt()) this.#call(now)
    if (this.#punch !== undefined && now >= this.#punch.at) {
      for (const endpoint of this.#punch.to) this.#ping(endpoint, now)
      this.#punch.at = now + punchEveryMs
      if (--this.#punch.rounds === 0) this.#punch = undefined
    }
    const route = this.route(now)
    if (now >= this.#keepaliveAt) {
      if (route !== undefined && this.#outbox.length === 0) this.#outbox.push({ route })
      this.#keepaliveAt = now + keepaliveMs
    }
    return this.#outbox.splice(0)
  }

  /** When the next `step` is due, unless something happens. */
  dueAt(now: Instant): Instant {
    return Math.min(
      this.#keepaliveAt,
      this.proof?.dueAt(this.#usedAt) ?? Infinity,
      this.#searchDueAt(now),
      this.#callDueAt(),
      this.#punch?.at ?? Infinity,
    )
  }

  // -- proving

  #check(now: Instant): void {
    const { proof } = this
    if (proof === undefined || now < proof.dueAt(this.#usedAt)) return
    const wasDoubtful = proof.isDoubtful
    proof.pinged(now)
    if (proof.isLost) {
      if (proof === this.#relayed) this.#relayed = undefined
      else {
        this.#direct = undefined
        this.#callAt = now + afterLossMs
      }
      return
    }
    if (proof.isDoubtful && !wasDoubtful) this.retry()
    this.#ping(proof.route, now)
    if (this.#direct === undefined || now < this.#improveAt) return
    this.#improveAt = now + improveMs
    const rank = this.#rankOf(this.#direct.route)
    for (const endpoint of this.#announced) if (this.#rankOf(endpoint) < rank) this.#ping(endpoint, now)
  }

  /** Pings a route that the peer uses and this node does not. Returns false if that was done lately. */
  #echo(route: Route<D>, now: Instant): boolean {
    const pauseMs = this.#direct === undefined && !isDetour(route) ? punchEveryMs : echoEveryMs
    const isRecent = (ping: Ping<D>): boolean =>
      ping.isEcho && now - ping.at < pauseMs && isSameRoute(ping.route, route)
    if (this.#pings.some(isRecent)) return false
    this.proof?.check(now)
    this.#ping(route, now, true)
    return true
  }

  #ping(route: Route<D>, now: Instant, isEcho = false): void {
    const number = (this.#pingCount = (this.#pingCount + 1) >>> 0)
    const recent = this.#pings.filter(({ at }) => now - at < pingLastsMs).slice(1 - pingsMax)
    this.#pings = [...recent, { number, route, at: now, isEcho }]
    this.#outbox.push({ route, probe: { kind: 'ping', number, endpoints: [] } })
  }

  #onPong(number: number, observed: UdpEndpoint | undefined, now: Instant): void {
    const ping = this.#pings.find((one) => one.number === number)
    if (ping === undefined) return
    const { route } = ping
    const roundTripMs = now - ping.at
    if (isDetour(route)) this.#provedRelayed(route, ping.isEcho, now, roundTripMs)
    else {
      if (observed !== undefined) this.#context.observed(route, observed)
      this.#provedDirect(route, now, roundTripMs)
    }
  }

  #provedDirect(route: UdpEndpoint, now: Instant, roundTripMs: number): void {
    const direct = this.#direct
    if (direct !== undefined && isSameEndpoint(direct.route, route)) direct.answered(now, roundTripMs)
    else if (direct === undefined || direct.isDoubtful || this.#rankOf(route) <= this.#rankOf(direct.route)) {
      this.#direct = new PathProof({ host: route.host, port: route.port }, now, roundTripMs)
    }
    this.#relayed = undefined
    this.#punch = undefined
  }

  /** The first relay that answers is the nearest. If the two ends chose differently, the smaller name wins. */
  #provedRelayed(route: D, isEcho: boolean, now: Instant, roundTripMs: number): void {
    if (this.#direct?.isDoubtful === false) return
    const relayed = this.#relayed
    if (relayed?.route === route) relayed.answered(now, roundTripMs)
    else if (relayed === undefined || relayed.isDoubtful || (isEcho && route.relay < relayed.route.relay)) {
      this.#relayed = new PathProof(route, now, roundTripMs)
    }
  }

  /** Lower is better: private addresses in their announced order, then public ones, then those that a NAT made. */
  #rankOf(endpoint: UdpEndpoint): number {
    const index = this.#announced.findIndex((one) => isSameEndpoint(one, endpoint))
    const { length } = this.#announced
    if (index < 0) return 2 * length
    return isPrivate(endpoint.host) ? index : length + index
  }

  #isAnnounced(endpoint: UdpEndpoint): boolean {
    return this.#announced.some((one) => isSameEndpoint(one, endpoint))
  }

  // -- searching

  #searchDueAt(now: Instant): Instant {
    if (this.isMissing(now)) {
      const maxMs = this.#usedAt > this.#searchedAt ? searchMinMs : searchMaxMs
      return this.#searchedAt + Math.min(this.#searchPauseMs, maxMs)
    }
    if (this.#direct !== undefined) return Infinity
    if (this.#answersPings) return this.#searchedAt + this.#searchPauseMs
    return Math.max((this.#heard?.at ?? now) + silentMs, this.#searchedAt + searchMinMs)
  }

  /** Tries each address, and each relay unless one works. */
  #search(now: Instant): void {
    this.#searchedAt = now
    this.#searchPauseMs = Math.min(Math.max(2 * this.#searchPauseMs, searchMinMs), improveMs)
    const isMissing = this.isMissing(now)
    // Frames to an old port of the peer's NAT would keep that port from being used again. A relay is the safer way.
    const heard = this.#heard
    const isOld = this.#answersPings && this.#context.relays.length > 0 && now - (heard?.at ?? 0) > silentMs
    const others = isMissing && !isOld && heard !== undefined && !this.#isAnnounced(heard) ? [heard] : []
    // The best comes last: a peer that is not pinged answers the newest frame.
    for (const route of [...others, ...this.#announced.toReversed()]) {
      if (this.#answersPings) this.#ping(route, now)
      else this.#outbox.push({ route })
    }
    if (!isMissing) return
    for (const relay of this.#context.relays) this.#ping(relay, now)
    this.#keepaliveAt = now + keepaliveMs
  }

  // -- hole punching

  #callDueAt(): Instant {
    if (this.#direct !== undefined || this.#relayed === undefined || this.#usedAt <= this.#calledAt)
      return Infinity
    return this.#callAt
  }

  #call(now: Instant): void {
    this.#calledAt = now
    this.#callAt = now + (this.#isCalling ? improveMs : callAgainMs)
    this.#isCalling = !this.#isCalling
    const endpoints = this.#context.publicEndpoints()
    if (this.#relayed === undefined || endpoints.length === 0) return
    this.#outbox.push({ route: this.#relayed.route, probe: { kind: 'call', number: 0, endpoints } })
  }

  /**
   * A router that takes unasked packets makes an entry for each, and then gives its own machine another port. So the
   * called node opens its NAT with frames that never arrive, and only then does the caller ping.
   */
  #onCall(kind: 'call' | 'ready', endpoints: readonly UdpEndpoint[], from: D, now: Instant): void {
    const to = endpoints.filter(
      ({ host, port }) => port !== 0 && isRoutable(host) && this.#context.isUnderlay(host),
    )
    this.#calledAt = now
    this.#callAt = now + afterPunchMs
    this.#isCalling = false
    if (kind === 'ready') {
      this.#punch = { to, at: now, rounds: punchRounds }
      return
    }
    for (const route of to) this.#outbox.push({ route, isShortLived: true })
    const probe = { kind: 'ready', number: 0, endpoints: this.#context.publicEndpoints() } as const
    this.#outbox.push({ route: from, probe })
    this.#punch ??= { to, at: now + calledDelayMs + (this.#relayed?.roundTripMs ?? 0), rounds: punchRounds }
  }
}

function isSameRoute<D extends Detour>(a: Route<D>, b: Route<D>): boolean {
  return isDetour(a) || isDetour(b) ? a === b : isSameEndpoint(a, b)
}
