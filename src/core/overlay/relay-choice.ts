import { parseAddress } from '../addresses/ip.ts'
import { contains, parsePrefix } from '../addresses/prefix.ts'
import type { MemberRecord } from '../model/member.ts'
import type { OverlayPeer } from './intent.ts'
import { isPrivate, isRoutable, multiaddrHost } from './path.ts'

/** A node keeps this many members as relays, so that one may die. */
const relaysKept = 2
/** While a peer has no path, it tries this many. */
const relaysTried = 16

/**
 * What a node's paths ask for. `none`: all are on its LAN. `standby`: some cross a NAT, or are relayed. `search`: a
 * peer has no path.
 */
export type RelayNeed = 'none' | 'standby' | 'search'

/** What a node knows of a member as a relay. */
export interface RelayExperience {
  /** There is a direct path to it. */
  readonly isReached: boolean
  /** It was tried in vain. */
  readonly isDown: boolean
  /** Frames come through it. */
  readonly carries: boolean
}

/** Whether a member has an address that other places may reach. */
export function relayKindOf({ facts, endpoints }: MemberRecord): OverlayPeer['relay'] {
  const own = facts.localNetworks.flatMap((network) => parsePrefix(network) ?? [])
  const isPublic = (host: string): boolean => {
    const address = parseAddress(host)
    // Most machines with a global IPv6 address are behind a firewall.
    if (address?.family !== 4 || !isRoutable(host)) return false
    return !isPrivate(host) || (own.length > 0 && !own.some((network) => contains(network, address)))
  }
  return endpoints.some((endpoint) => isPublic(multiaddrHost(endpoint) ?? '')) ? 'public' : 'private'
}

/**
 * The members at which a node registers. Two nodes need a common one, so all choose in the same order: that of the ids,
 * and those with a public address first.
 */
export function chooseRelays(
  peers: readonly OverlayPeer[],
  need: RelayNeed,
  experienceOf: (peer: OverlayPeer) => RelayExperience,
): readonly OverlayPeer[] {
  const all = peers.flatMap((peer) => (peer.relay === undefined ? [] : [{ peer, ...experienceOf(peer) }]))
  const open = all.filter(({ peer }) => peer.relay === 'public')
  const chosen = new Set(all.filter(({ carries }) => carries))
  if (need === 'standby') {
    let working = 0
    for (const one of open.slice(0, relaysTried)) {
      if (working === relaysKept) break
      chosen.add(one)
      if (!one.isDown) working++
    }
  } else if (need === 'search') {
    const others = all.filter(({ peer }) => peer.relay === 'private')
    const reached = others.filter(({ isReached }) => isReached)
    // Without UDP, no member is reached.
    const likely =
      reached.length > 0 ? reached.slice(0, open.every(({ isDown }) => isDown) ? 2 * relaysKept : 0) : others
    for (const one of [...open, ...likely].slice(0, relaysTried)) chosen.add(one)
  }
  return [...chosen].map(({ peer }) => peer)
}
