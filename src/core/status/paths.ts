import type { NodeId } from '../model/ids.ts'
import { shortId, sortedIds } from '../model/ids.ts'
import { membersById } from '../model/member.ts'
import { shownUnreached } from '../model/paths.ts'
import { multiaddrHost } from '../overlay/path.ts'
import { serversOf } from '../planner/evidence.ts'
import { largestOdd, serverBlocker } from '../planner/fitness.ts'
import { placesOf } from '../planner/places.ts'
import { togetherUnder } from '../planner/together.ts'
import { type ConditionDraft, draft } from './condition-log.ts'
import { are, counted, listed, namesOf } from './phrases.ts'
import type { StatusInput } from './types.ts'

/** What machines behind NAT need to reach each other. */
export const natRemedy: string =
  "Across NAT, one machine must be reachable for all others: forward muster's TCP and UDP ports to it and set `muster.listen.announce` there, or run `muster relay` on a public server and name it in the token. `muster netcheck` shows what a machine's network allows."

/** A peer that boots, or has died, is without a link for a while: so many probes, and at least so long. */
const patienceProbes = 20
const patienceMinMs = 20_000

type PathsInput = Pick<StatusInput, 'now' | 'view' | 'spec' | 'missingLinks' | 'refused'>

/** Peers that others see alive, and to which this node has had no link for too long although it dials them. */
export function unreachedPeers({ now, view, spec, missingLinks, refused }: PathsInput): readonly NodeId[] {
  const patienceMs = Math.max(patienceMinMs, patienceProbes * (spec?.timers.probeIntervalMs ?? 0))
  const members = membersById(view)
  return sortedIds(
    [...(missingLinks ?? [])].flatMap(([id, since]) => {
      // `PeersTrusted` reports a peer that answers and is refused.
      const isThere = members.get(id)?.liveness === 'alive' && !refused.some(({ peer }) => peer === id)
      return isThere && now - since >= patienceMs ? [id] : []
    }),
  )
}

/** Pairs of live nodes without a link: those of this node, then those that the records of others show. */
export function peersReachable(input: StatusInput): readonly ConditionDraft[] {
  // Without any link, this node cannot know who is alive, and `PeersFound` says so.
  if (input.connected.length === 0) return []
  const name = namesOf(input)
  const own = unreachedPeers(input)
  const lines = [
    ...own.map((id) => `${name(input.self)} cannot connect to ${name(id)}, ${attemptsText(input, id)}`),
    ...othersPairs(input).map(([a, b]) => `${name(a)} cannot connect to ${name(b)}`),
  ]
  if (lines.length === 0) return []
  const more = lines.length > 3 ? `; and ${counted(lines.length - 3, 'more pair')}` : ''
  const hint = `${own.length === 0 ? '`muster why` on these nodes shows what they tried. ' : ''}On one network, check the firewalls between them. ${natRemedy}`
  const message = `Nodes are up, but have no path between them: ${lines.slice(0, 3).join('; ')}${more}.`
  return [draft('PeersReachable', 'false', 'NoPath', message, hint)]
}

/** Where machines have proven the token by their beacon, but have never accepted a connection. */
export function heardAddresses({ dials = [], view, connected, refused }: StatusInput): readonly string[] {
  const members = membersById(view)
  return dials.flatMap(({ id, via, endpoint, lastError }) => {
    const hasAnswered = members.has(id) || connected.includes(id) || refused.some(({ peer }) => peer === id)
    return via === 'beacon' && lastError !== '' && !hasAnswered ? (multiaddrHost(endpoint) ?? []) : []
  })
}

/** Only for a site that names a relay. */
export function relaysConnected({ relays = [] }: StatusInput): readonly ConditionDraft[] {
  if (relays.length === 0) return []
  const failed = relays.filter(({ state }) => state === 'failed')
  if (failed.length > 0) {
    const message = failed.map(({ name, error }) => `No connection to the relay ${name}: ${error}.`).join(' ')
    const hint =
      "Check the relay's name, that `muster relay` runs there with this network's key, and that its firewall allows the port."
    return [draft('RelaysConnected', 'false', 'Failed', message, hint)]
  }
  const names = listed(relays.map(({ name }) => name))
  return relays.every(({ state }) => state === 'connected')
    ? [draft('RelaysConnected', 'true', 'Connected', `Connected to ${names}.`)]
    : [draft('RelaysConnected', 'unknown', 'Connecting', `Connecting to ${names}.`)]
}

function othersPairs({ view, self }: StatusInput): readonly (readonly [NodeId, NodeId])[] {
  const alive = view.members.filter(({ record, liveness }) => liveness === 'alive' && record.nodeId !== self)
  const ids = new Map(alive.map(({ record }) => [shortId(record.nodeId), record.nodeId]))
  const pairs = new Map<string, readonly [NodeId, NodeId]>()
  for (const { record } of alive) {
    for (const other of shownUnreached(record).flatMap((id) => ids.get(id) ?? [])) {
      const key = sortedIds([record.nodeId, other]).join()
      if (!pairs.has(key)) pairs.set(key, [record.nodeId, other])
    }
  }
  return [...pairs.values()]
}

/** The addresses that were dialled, and the last error. */
function attemptsText({ view, dials }: StatusInput, id: NodeId): string {
  const dial = dials?.find((one) => one.id === id)
  const endpoints = [...(membersById(view).get(id)?.record.endpoints ?? []), dial?.endpoint ?? '']
  const addresses = [...new Set(endpoints.filter((one) => one !== '').map(addressText))]
  if (addresses.length > 0 && addresses.every((address) => dial?.lastError.includes(`${address}: `)))
    return `tried at ${dial?.lastError}`
  const tried = addresses.length === 0 ? 'which has no address' : `tried at ${listed(addresses, 3)}`
  return dial === undefined || dial.lastError === '' ? tried : `${tried}: ${dial.lastError}`
}

/** A multiaddr as `host:port`. */
export function addressText(endpoint: string): string {
  const host = multiaddrHost(endpoint) ?? /^\/dns[46]?\/([^/]+)/.exec(endpoint)?.[1]
  const port = /\/tcp\/(\d+)/.exec(endpoint)?.[1]
  if (host === undefined || port === undefined) return endpoint
  const address = `${host.includes(':') ? `[${host}]` : host}:${port}`
  return endpoint.includes('/p2p-circuit') ? `the relay at ${address}` : address
}

/** Whether servers and voters reach each other without a relay. Only for a site with remote nodes. */
export function serversTogether(input: StatusInput): readonly ConditionDraft[] {
  const { view } = input
  const plan = input.plan?.plan
  const places = plan && placesOf(view)
  if (plan === undefined || places === undefined) return []
  const name = namesOf(input)
  const members = membersById(view)
  const isAlive = (id: NodeId): boolean => members.get(id)?.liveness === 'alive'
  const servers = serversOf(plan.body.assignments)
    .map(({ nodeId }) => nodeId)
    .filter(isAlive)
  const circle = sortedIds([...servers, ...plan.header.voters.filter(isAlive)])
  const relayed = circle.flatMap((a, index) =>
    circle
      .slice(index + 1)
      .flatMap((b) => (places.shows('relayed', a, b) ? `${name(a)} with ${name(b)}` : [])),
  )
  if (relayed.length > 0) {
    const message = `Servers or voters talk only through a relay: ${listed(relayed, 3)}. The control plane now depends on it.`
    const hint =
      'Restore the direct connection: check the cables, firewalls and forwarded ports between them with `muster netcheck`. muster moves no role for this.'
    return [draft('ServersTogether', 'false', 'Relayed', message, hint)]
  }
  const together = togetherUnder(view, plan)
  const remote = plan.body.assignments.filter(({ nodeId, role }) => {
    const facts = members.get(nodeId)?.record.facts
    const isAble = facts !== undefined && serverBlocker(facts) === undefined
    return role === 'worker' && isAble && isAlive(nodeId) && !together(nodeId)
  })
  const wanted = largestOdd(plan.body.spec.controlPlane)
  if (remote.length === 0 || servers.length >= wanted)
    return [draft('ServersTogether', 'true', 'Direct', 'No server or voter needs a relay to reach another.')]
  const message = `The cluster has ${servers.length} of ${counted(wanted, 'server')}, and ${listed(remote.map((one) => one.name))} ${are(remote.length)} too remote to be promoted: see \`muster plan explain ${remote[0]?.name}\`.`
  return [draft('ServersTogether', 'true', 'RemoteWorkers', message)]
}

/** Peers without a link that are silent on the overlay, although they have been alive with an address for long enough. */
export function silentWithoutLink(input: StatusInput): readonly NodeId[] {
  const { view, now, overlay, connected, missingLinks } = input
  if (connected.length === 0) return []
  const unreached = unreachedPeers(input)
  return (overlay?.peers ?? []).flatMap(({ id, isSilent }) => {
    const member = isSilent && !connected.includes(id) ? membersById(view).get(id) : undefined
    if (member?.liveness !== 'alive' || now - member.since < patienceMinMs) return []
    // A peer that has lost its link a moment ago may have died.
    if (missingLinks?.has(id) === true && !unreached.includes(id)) return []
    return ['waiting', 'chartered', 'stopped'].includes(member.record.phase) ? [] : id
  })
}
