import { parseAddress } from '../addresses/ip.ts'
import type { Prefix } from '../addresses/prefix.ts'
import { contains, parsePrefix } from '../addresses/prefix.ts'
import type { NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import { invariant } from '../model/invariant.ts'
import type { MemberRecord, MembershipView } from '../model/member.ts'
import { membersById } from '../model/member.ts'
import type { NodeAssignment, PlanBody } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import type { OverlayIntent, OverlayPeer } from './intent.ts'
import { flannelHeaderBytes, overlayMtuMin } from './mtu.ts'
import type { UdpEndpoint } from './path.ts'
import { isRoutable, multiaddrHost } from './path.ts'
import { relayKindOf } from './relay-choice.ts'
import { isOverlayKey } from './session-key.ts'

/** What the overlay of a node depends on. */
export interface OverlayIntentSource {
  readonly self: NodeId
  /** Body of the newest certified plan. */
  readonly body: PlanBody
  readonly view: MembershipView
  /** Banned nodes are no peers, even while the plan still assigns them a role: no plan may follow the ban. */
  readonly banned: readonly NodeId[]
  /** Remote multiaddr of each admitted connection. */
  readonly connections: ReadonlyMap<NodeId, string>
  readonly device: string
  readonly mtu: number
}

/**
 * The overlay that this node should have, or undefined while the plan assigns it nothing. Peers without a usable record
 * are left out until one comes. Silent ones stay: routes do not depend on liveness.
 */
export function buildOverlayIntent(source: OverlayIntentSource): OverlayIntent | undefined {
  const { self, body, view, banned, connections, device, mtu } = source
  invariant(mtu >= overlayMtuMin, `the overlay's MTU is at least ${overlayMtuMin}`)
  const own = assignmentOf(body, self)
  if (own === undefined) return undefined
  const prefix4 = parsePrefix(body.spec.addresses.ipv4)
  const prefix6 = parsePrefix(body.prefix6)
  invariant(prefix4 !== undefined && prefix6 !== undefined, 'a certified plan has both overlay prefixes')
  const peers: OverlayPeer[] = []
  const members = membersById(view)
  for (const assignment of body.assignments) {
    const { nodeId } = assignment
    const record = members.get(nodeId)?.record
    if (nodeId === self || record === undefined || banned.includes(nodeId)) continue
    const peer = knownPeer(assignment, record, connections.get(nodeId), body, [prefix4, prefix6])
    if (peer !== undefined) peers.push(peer)
  }
  return {
    device,
    address4: own.address4,
    prefix4: prefix4.bits,
    address6: own.address6,
    prefix6: prefix6.bits,
    mtu,
    // IPv6 pods need an MTU of 1280 as well, after flannel has subtracted its headers.
    mtuMin: body.spec.k3s.clusterCidr.includes(':') ? overlayMtuMin + flannelHeaderBytes : overlayMtuMin,
    serviceNetworks: body.spec.k3s.serviceCidr.split(','),
    peers: isSorted(peers) ? peers : peers.toSorted((a, b) => compareIds(a.id, b.id)),
  }
}

interface KnownPeer {
  readonly assignment: NodeAssignment
  readonly port: number
  readonly key: string
  readonly version: string
  readonly remote: string | undefined
  readonly prefix4: string
  readonly prefix6: string
  readonly peer: OverlayPeer | undefined
}

/** The last result for each announced list of endpoints, used again as long as nothing else differs. */
const announcedPeers = new WeakMap<MemberRecord['endpoints'], KnownPeer>()
const connectedPeers = new WeakMap<MemberRecord['endpoints'], KnownPeer>()

function knownPeer(
  assignment: NodeAssignment,
  record: MemberRecord,
  remote: string | undefined,
  body: PlanBody,
  overlays: readonly Prefix[],
): OverlayPeer | undefined {
  const { overlayPort: port, overlayKey: key, endpoints } = record
  const { version } = record.facts
  const memory = remote === undefined ? announcedPeers : connectedPeers
  const { prefix6 } = body
  const prefix4 = body.spec.addresses.ipv4
  const before = memory.get(endpoints)
  if (
    before !== undefined &&
    sameAddress(before.assignment, assignment) &&
    before.port === port &&
    before.key === key &&
    before.version === version &&
    before.remote === remote &&
    before.prefix4 === prefix4 &&
    before.prefix6 === prefix6
  ) {
    return before.peer
  }
  const peer = overlayPeer(assignment, record, remote, overlays)
  memory.set(endpoints, { assignment, port, key, version, remote, prefix4, prefix6, peer })
  return peer
}

function isSorted(peers: readonly OverlayPeer[]): boolean {
  return peers.every(({ id }, index) => index === 0 || id >= (peers[index - 1] as OverlayPeer).id)
}

function sameAddress(a: NodeAssignment, b: NodeAssignment): boolean {
  return a === b || (a.nodeId === b.nodeId && a.address4 === b.address4 && a.address6 === b.address6)
}

function overlayPeer(
  assignment: NodeAssignment,
  record: MemberRecord,
  remote: string | undefined,
  overlays: readonly Prefix[],
): OverlayPeer | undefined {
  if (!isOverlayKey(record.overlayKey)) return undefined
  const { nodeId, address4, address6 } = assignment
  const endpoints = endpointsOf(record, remote, overlays)
  const relay = relayKindOf(record)
  return { id: nodeId, address4, address6, key: record.overlayKey, endpoints, ...(relay && { relay }) }
}

/** First the address of the connection, which is known to work, then those of the record. */
function endpointsOf(
  record: MemberRecord,
  remote: string | undefined,
  overlays: readonly Prefix[],
): readonly UdpEndpoint[] {
  const port = record.overlayPort
  if (port === 0) return []
  // Frames to an overlay address would go through the overlay itself, in an endless loop.
  const isUsable = (host: string | undefined): host is string => {
    const address = host === undefined ? undefined : parseAddress(host.split('%')[0] ?? '')
    return address !== undefined && !overlays.some((network) => contains(network, address))
  }
  const connected = remote === undefined ? undefined : multiaddrHost(remote)
  const announced = record.endpoints
    .map(multiaddrHost)
    .filter((host) => isUsable(host))
    .filter((host) => isRoutable(host))
  // If the other side dialled, a link-local address lacks its zone, and could lead out of the wrong link.
  const isWhole = connected === undefined || !/^fe[89ab][^%]*$/i.test(connected)
  const hosts = new Set(isWhole && isUsable(connected) ? [connected, ...announced] : announced)
  return [...hosts].map((host) => ({ host, port }))
}
