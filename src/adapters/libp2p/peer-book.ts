import { compareIds } from '../../core/model/ids.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { endpointsMax, membersMax } from '../../core/model/limits.ts'
import { multiaddrHost } from '../../core/overlay/path.ts'
import type { DiscoveredVia, FailedDial, PeerStatus } from '../../core/ports.ts'
import type { PeerLink } from './peer-link.ts'
import { SendQueue } from './send-queue.ts'

/** Limit for a peer's addresses that only mDNS reported: a machine has few, but an outsider can invent any number. */
const unverifiedMax = 8

/** Everything known of one peer. */
export interface PeerRecord {
  readonly id: NodeId
  /** How it was heard of first. */
  via: DiscoveredVia
  /** Addresses to dial, the newest first: reported by members, or known to have worked. */
  endpoints: readonly string[]
  /** The addresses in its latest record. Earlier ones are dropped, because each dead address adds seconds to a dial. */
  announced: readonly string[]
  /** Addresses that only mDNS reported. Any host on the link can forge them, so they never displace an endpoint. */
  unverified: readonly string[]
  /** The core wants a connection. */
  kept: boolean
  /** When discovery last named it, on the monotonic clock. */
  foundAtMs: number
  /** Admitted links, oldest first. More than one only while a pair settles on one. */
  links: PeerLink[]
  readonly queue: SendQueue
  /** This peer has been reported to the core. */
  isReported: boolean
  /** Number of consecutive short-lived links. */
  shortLivedLinks: number
  lastEndpoint: string
  /** Why the last link ended or was refused; empty once a dial has failed since. */
  lastError: string
  /** Of the last direct dial, and of the last one through relays. */
  failedDials: readonly FailedDial[]
  failedCircuits: readonly FailedDial[]
  /** A direct dial has reached a machine, and will probably succeed. */
  isHandshaking: boolean
  /** When a message that needs this peer in particular was last sent or received. */
  usedAtMs: number
  /** Its link was closed because neither end needed it. Discovery does not open it again. */
  isSpare: boolean
  /** The path and the address that the core was last told of. */
  reported: string | undefined
  /** When it was last connected or disconnected. */
  sinceMs: number
}

/** All peers that were heard of in this run. Limited: the least useful ones are dropped first. */
export class PeerBook {
  readonly #records = new Map<NodeId, PeerRecord>()

  get(id: NodeId): PeerRecord | undefined {
    return this.#records.get(id)
  }

  all(): readonly PeerRecord[] {
    return [...this.#records.values()].toSorted((a, b) => compareIds(a.id, b.id))
  }

  /** Peers with an admitted link, sorted. */
  linked(): readonly PeerRecord[] {
    const linked = [...this.#records.values()].filter(({ links }) => links.length > 0)
    return linked.toSorted((a, b) => compareIds(a.id, b.id))
  }

  /** Number of peers with an admitted link. */
  get connectedCount(): number {
    let count = 0
    for (const record of this.#records.values()) if (record.links.length > 0) count++
    return count
  }

  /** Whether a member with a link has this address too, whatever the port. */
  hasLinkWith(address: string): boolean {
    const host = hostIn(address)
    if (host === undefined) return false
    return [...this.#records.values()].some(
      ({ links, endpoints }) =>
        links.length > 0 &&
        [...links.map(({ endpoint }) => endpoint), ...endpoints].some((each) => hostIn(each) === host),
    )
  }

  /** Notes a peer and where it is. */
  note(
    id: NodeId,
    endpoints: readonly string[],
    via: DiscoveredVia,
    nowMs: number,
    isVerified = via !== 'mdns',
  ): PeerRecord {
    const record = this.#records.get(id) ?? this.#add(id, via, nowMs)
    if (!isVerified)
      record.unverified = [...new Set([...record.unverified, ...endpoints])].slice(-unverifiedMax)
    else {
      // A record without addresses comes from a machine that has just started or lost its link.
      const isAnnouncement = via === 'membership' && endpoints.length > 0
      const gone = isAnnouncement ? record.announced : []
      const others = record.endpoints.filter((endpoint) => !gone.includes(endpoint))
      record.endpoints = [...new Set([...endpoints, ...others])].slice(0, endpointsMax)
      if (isAnnouncement) record.announced = endpoints
    }
    // Only a beacon proves the token, whichever of the two came first.
    if (record.via === 'mdns' && via === 'beacon' && record.links.length === 0) record.via = via
    record.foundAtMs = nowMs
    return record
  }

  #add(id: NodeId, via: DiscoveredVia, nowMs: number): PeerRecord {
    if (this.#records.size >= membersMax) this.#evictOne()
    const record: PeerRecord = {
      id,
      via,
      endpoints: [],
      announced: [],
      unverified: [],
      kept: false,
      foundAtMs: nowMs,
      links: [],
      queue: new SendQueue(),
      isReported: false,
      shortLivedLinks: 0,
      lastEndpoint: '',
      lastError: '',
      failedDials: [],
      failedCircuits: [],
      isHandshaking: false,
      usedAtMs: nowMs,
      isSpare: false,
      reported: undefined,
      sinceMs: nowMs,
    }
    this.#records.set(id, record)
    return record
  }

  #evictOne(): void {
    const idle = [...this.#records.values()].filter(({ kept, links }) => !kept && links.length === 0)
    const least = idle.find(isUnverified) ?? idle[0]
    if (least !== undefined) this.#records.delete(least.id)
  }
}

/** A peer that only mDNS or a relay has reported: it may not exist. */
export function isUnverified(record: PeerRecord): boolean {
  return !record.isReported && !record.kept
}

/**
 * The next mDNS address to try. Only one per dial: a series of dead ones would delay the addresses that members report.
 */
export function takeUnverified(record: PeerRecord): string | undefined {
  const next = record.unverified.find((endpoint) => !record.endpoints.includes(endpoint))
  if (next !== undefined)
    record.unverified = [...record.unverified.filter((endpoint) => endpoint !== next), next]
  return next
}

/** The link for outgoing messages: of those that still accept them, the newest direct one, or else the newest. */
export function activeLink(record: PeerRecord): PeerLink | undefined {
  const direct = directLink(record)
  return direct?.isInDoubt === false ? direct : record.links.findLast((link) => link.sending)
}

/** The newest link without a relay that still accepts messages. */
export function directLink(record: PeerRecord | undefined): PeerLink | undefined {
  return record?.links.findLast((link) => link.sending && link.path !== 'relayed')
}

/** The path of a link, as events and `get peers` show it. */
export function shownPath({ path, relay, isNear }: PeerLink): Pick<PeerStatus, 'path' | 'relay'> {
  if (isNear) return { path: 'lan' }
  return relay === undefined ? { path } : { path, relay }
}

/** One line of `get peers`. */
export function peerStatus(record: PeerRecord, nowMs: number, retryInMs: number | undefined): PeerStatus {
  const link = directLink(record) ?? record.links.at(-1)
  const tried =
    link === undefined
      ? [...record.failedDials, ...record.failedCircuits]
      : link.path === 'relayed'
        ? record.failedDials
        : []
  const failures = tried.map(({ address, error }) => `${address}: ${error}`).join('; ')
  return {
    id: record.id,
    connected: link !== undefined,
    via: record.via,
    endpoint: link?.endpoint ?? (record.lastEndpoint || (record.endpoints[0] ?? record.unverified[0] ?? '')),
    rttMs: link?.rttMs,
    lastError: link === undefined ? record.lastError || failures : '',
    sinceMs: nowMs - record.sinceMs,
    retryInMs: link === undefined ? retryInMs : undefined,
    ...(link === undefined ? {} : shownPath(link)),
    tried,
  }
}

/** The IP address in a multiaddr, without its zone, which is one of another machine in what others announce. */
function hostIn(address: string): string | undefined {
  return multiaddrHost(address)?.split('%')[0]
}
