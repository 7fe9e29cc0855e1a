import type { Condition } from '../../core/model/condition.ts'
import { podBaseline, podRegression } from '../../core/model/readiness.ts'
import type { HealthBaseline } from './records.ts'

// Whether a boot is healthy. A new image only has to do what the machine could do before: an outage of the site or of the
// internet must not undo a good upgrade.

/** One directory that has to be writable, on a partition of the disk. */
export interface MountHealth {
  readonly path: string
  /** Why the partition that belongs here is not mounted; empty: it is, or this is a directory on one. */
  readonly fault: string
  readonly writable: boolean
  /** Part of the space that is free, 0 to 1. */
  readonly freeShare: number
}

/** What the agent reports; undefined if it does not answer. */
export interface AgentHealth {
  /** Node ids of the machines that are connected now. */
  readonly connected: readonly string[]
  /** Node ids of machines that answer but are not connected. Checked only if none is connected. */
  readonly answering: readonly string[]
  /** Relays that answer, although the agent is connected to no relay and no peer. */
  readonly answeringRelays?: readonly string[]
  readonly k3sReady: boolean
  /** Those of pods are compared with the baseline. */
  readonly conditions?: readonly Condition[]
  /** Servers of the newest plan, and how many of them seem alive, this one included. */
  readonly servers: number
  readonly serversAlive: number
  /** Message of the first thing that the agent is waiting for. */
  readonly waiting: string
}

/** The state of the machine's own links, without the overlay and the links that k3s creates. */
export interface NetworkHealth {
  /** Physical links, how many of them are switched on, and how many of those have a carrier. */
  readonly links: number
  readonly linksOn: number
  readonly linksUp: number
  /** Names of those that are switched on without a carrier. */
  readonly dark: readonly string[]
  /** Set if a wireless link is connected. */
  readonly wireless?: true
  /** Whether there is an address that is not only link-local. */
  readonly addressed: boolean
  /** Whether there is a default route. */
  readonly routed: boolean
  /** Names of the links with a default route. */
  readonly ways: readonly string[]
}

/** The machine at one moment. */
export interface HealthObservation extends NetworkHealth {
  /** Whether the configuration of this boot is valid. */
  readonly configured: boolean
  readonly mounts: readonly MountHealth[]
  /** Whether sshd is running. Undefined: not checked. */
  readonly sshd?: boolean
  /** The wall clock, milliseconds since 1970. */
  readonly wallClock: number
  readonly agent: AgentHealth | undefined
  /** Why the agent refuses to run with this image. No wait changes that. */
  readonly refusal?: string | undefined
}

export type TierName = 'machine' | 'network' | 'k3s'

/**
 * From the best to the worst. `enough`: not everything works, but no image could do better; good when the time is over,
 * not before. `excused`: an outage, during which the image cannot be judged. `waiting`: speaks against the image when
 * the time is over.
 */
export type HealthState = (typeof healthStates)[number]

const healthStates = ['good', 'enough', 'excused', 'waiting'] as const

/** One tier of the judgement. */
export interface TierVerdict {
  readonly tier: TierName
  readonly state: HealthState
  /** One sentence each. */
  readonly reasons: readonly string[]
}

export interface HealthVerdict {
  /** The worst of all tiers. */
  readonly verdict: HealthState
  readonly tiers: readonly TierVerdict[]
  /** What is awaited, in one line; empty: nothing. */
  readonly awaited: string
}

/** A disk with less free space than this counts as full. */
const freeShareMin = 0.02
/** Most node ids in a baseline: one of them is enough. */
const baselinePeersMax = 32
/** Midnight of 2024-01-01 UTC. The project is younger, so an earlier clock was never set. */
const clockUnsetBefore = 1_704_067_200_000

/** What is remembered of the machine before an upgrade. */
export function baselineOf(observation: HealthObservation): HealthBaseline {
  const { agent } = observation
  return {
    agent: agent !== undefined,
    sshd: observation.sshd ?? false,
    peers: [...new Set(agent?.connected ?? [])].toSorted().slice(0, baselinePeersMax).join(','),
    k3sReady: agent?.k3sReady ?? false,
    ...podBaseline(agent?.conditions ?? []),
    links: observation.links,
    linksUp: observation.linksUp,
    addressed: observation.addressed,
    routed: observation.routed,
    ...(observation.wireless && { wireless: true }),
    ways: observation.ways.join(','),
    full: pathsOf(observation, isFull),
    lost: pathsOf(observation, isLost),
  }
}

function pathsOf({ mounts }: HealthObservation, isSo: (mount: MountHealth) => boolean): string {
  return mounts
    .filter(isSo)
    .map(({ path }) => path)
    .join(',')
}

/**
 * The baseline for a new configuration, which can give a node the wrong address or network. If no peer is reachable, the
 * configuration is rolled back even though an outage is just as likely: trying the previous one costs only a reboot.
 */
export function forConfig(baseline: HealthBaseline): HealthBaseline {
  return { ...baseline, config: true }
}

/** The better of two baselines: k3s or other machines may have been starting when one was taken. */
export function bestOf(first: HealthBaseline, second: HealthBaseline): HealthBaseline {
  const better = (key: string, value: HealthBaseline[string]): HealthBaseline[string] => {
    const other = first[key]
    if (typeof value === 'boolean') return value || other === true
    if (typeof value === 'number') return typeof other === 'number' ? Math.max(value, other) : value
    const [names, others] = [listOf(second, key), listOf(first, key)]
    // `full` and `lost` name faults.
    if (!['peers', 'ways'].includes(key)) return names.filter((name) => others.includes(name)).join(',')
    return [...new Set([...names, ...others])].slice(0, baselinePeersMax).join(',')
  }
  return Object.fromEntries(Object.entries(second).map(([key, value]) => [key, better(key, value)]))
}

/** Judges one observation. `baseline` null: the first boot after the installation, or lost records. */
export function judgeHealth(observation: HealthObservation, baseline: HealthBaseline | null): HealthVerdict {
  const { refusal } = observation
  if (refusal !== undefined)
    return {
      verdict: 'waiting',
      tiers: [{ tier: 'machine', state: 'waiting', reasons: [refusal] }],
      awaited: refusal,
    }
  const tiers = [
    judgeMachine(observation, baseline),
    judgeNetwork(observation, baseline),
    judgeK3s(observation, baseline),
  ]
  const open = tiers.filter(({ state }) => state !== 'good')
  return {
    verdict: healthStates.findLast((state) => tiers.some((each) => each.state === state))!,
    tiers,
    awaited: open.map(({ tier, reasons }) => `${tier}: ${reasons.join('; ')}`).join(' | '),
  }
}

function judgeMachine(observation: HealthObservation, baseline: HealthBaseline | null): TierVerdict {
  const reasons: string[] = []
  const [fullBefore, lostBefore] = [listOf(baseline, 'full'), listOf(baseline, 'lost')]
  const notes = observation.wallClock < clockUnsetBefore ? ['the clock is not set (not a failure)'] : []
  for (const mount of observation.mounts) {
    if (isLost(mount) && lostBefore.includes(mount.path)) {
      notes.push(`${mount.path} was already unavailable before the upgrade`)
      continue
    }
    // Such a directory is in memory, and its content lost at the next boot.
    if (mount.fault !== '')
      reasons.push(`${mount.path} is not mounted: ${mount.fault}; see \`journalctl -k -g muster\``)
    else if (!mount.writable) reasons.push(`${mount.path} is not writable`)
    else if (isFull(mount) && !fullBefore.includes(mount.path)) reasons.push(`${mount.path} is full`)
  }
  if (baseline?.['sshd'] === true && observation.sshd === false)
    reasons.push('sshd was running before and is down now: SSH logins are impossible')
  if (reasons.length > 0) return { tier: 'machine', state: 'waiting', reasons }
  if (observation.agent === undefined) {
    // What the previous image could read, this one must be able to read.
    if (!observation.configured && baseline?.['agent'] !== true) {
      const reason = 'there is no valid configuration, so the agent cannot run'
      return { tier: 'machine', state: 'enough', reasons: [reason, ...notes] }
    }
    return { tier: 'machine', state: 'waiting', reasons: ['the agent is not responding'] }
  }
  return {
    tier: 'machine',
    state: 'good',
    reasons: ['the disk is writable and the agent responds', ...notes],
  }
}

function judgeNetwork(observation: HealthObservation, baseline: HealthBaseline | null): TierVerdict {
  const { agent, links } = observation
  const known = listOf(baseline, 'peers')
  if (baseline === null) {
    return { tier: 'network', state: 'good', reasons: ['no known peers to compare with'] }
  }
  if (known.length === 0) return judgeWithoutPeers(observation, baseline)
  const seen = known.filter((id) => agent?.connected.includes(id))
  if (seen.length > 0) {
    const reason = `${seen.length} of ${known.length} known peers are connected`
    return { tier: 'network', state: 'good', reasons: [reason] }
  }
  if (isUnplugged(observation, baseline)) return { tier: 'network', state: 'excused', reasons: [unplugged] }
  // Behind NAT, no peer can be probed.
  const [relay] = agent?.answeringRelays ?? []
  if (relay !== undefined) {
    const reason = `none of the ${known.length} known peers is connected, nor relay ${relay}, which is reachable`
    return { tier: 'network', state: 'waiting', reasons: [reason] }
  }
  const answering = known.filter((id) => agent?.answering.includes(id))
  const missing = numberOf(baseline, 'links') - links
  // A baseline of an older version does not say what the links had.
  const isSound = 'addressed' in baseline && missing <= 0 && lostLinks(observation, baseline).length === 0
  if (agent !== undefined && answering.length === 0 && isSound) {
    const reason = `none of the ${known.length} known peers is reachable, but the local network interfaces are unchanged`
    // Any connection proves that the network works.
    const state = agent.connected.length > 0 ? 'enough' : baseline['config'] === true ? 'waiting' : 'excused'
    return { tier: 'network', state, reasons: [reason] }
  }
  if (answering.length === 0 && isUplinkUnplugged(observation, baseline))
    return { tier: 'network', state: 'excused', reasons: [uplinkUnplugged] }
  const reason = `none of the ${known.length} known peers is connected`
  const more = [
    ...(answering.length > 0 ? [`${answering.length} of them reachable`] : []),
    ...(missing > 0 ? [`${missing} of ${numberOf(baseline, 'links')} network interfaces are missing`] : []),
  ]
  return { tier: 'network', state: 'waiting', reasons: [reason, ...more] }
}

/** For a machine that was alone before: its own links must have what they had. */
function judgeWithoutPeers(observation: HealthObservation, baseline: HealthBaseline): TierVerdict {
  const lost = lostLinks(observation, baseline)
  if (lost.length === 0) {
    const reason = 'the node had no peers before, and its network interfaces are unchanged'
    return { tier: 'network', state: 'good', reasons: [reason] }
  }
  if (isUnplugged(observation, baseline)) return { tier: 'network', state: 'excused', reasons: [unplugged] }
  return isUplinkUnplugged(observation, baseline)
    ? { tier: 'network', state: 'excused', reasons: [uplinkUnplugged] }
    : { tier: 'network', state: 'waiting', reasons: lost }
}

/** What the machine's own links had before and have no longer, one sentence each. */
function lostLinks(observation: HealthObservation, baseline: HealthBaseline): readonly string[] {
  const { links, linksUp, addressed, routed } = observation
  const linksBefore = numberOf(baseline, 'links')
  // A baseline of an older version has no carriers, addresses and routes, so none are required.
  const upBefore = numberOf(baseline, 'linksUp')
  const lost: string[] = []
  if (linksBefore > 0 && links === 0) lost.push(`all ${linksBefore} network interfaces are missing`)
  else if (upBefore > 0 && linksUp === 0) lost.push(`no interface has a carrier; ${upBefore} had one before`)
  if (baseline['addressed'] === true && !addressed) lost.push('no interface has an address any more')
  if (baseline['routed'] === true && !routed) lost.push('the default route is gone')
  return lost
}

function judgeK3s(observation: HealthObservation, baseline: HealthBaseline | null): TierVerdict {
  const { agent } = observation
  if (agent?.k3sReady === true) {
    const regression = podRegression(agent.conditions ?? [], baseline ?? {})
    return {
      tier: 'k3s',
      state: regression === undefined ? 'good' : 'waiting',
      reasons: [regression ?? 'k3s is ready'],
    }
  }
  if (baseline?.['k3sReady'] !== true) {
    const reason = 'k3s is not ready, and was not known to be ready before'
    return { tier: 'k3s', state: 'good', reasons: [reason] }
  }
  // A machine that never had a cable was ready without one.
  if (baseline['linksUp'] !== 0 && isUnplugged(observation, baseline)) {
    return {
      tier: 'k3s',
      state: 'excused',
      reasons: ['k3s needs the network, but no interface has a carrier'],
    }
  }
  if (agent !== undefined && agent.servers > 0 && agent.serversAlive * 2 <= agent.servers) {
    const reason = `only ${agent.serversAlive} of ${agent.servers} servers are online, so etcd has no quorum`
    return { tier: 'k3s', state: 'excused', reasons: [reason] }
  }
  const awaited = agent === undefined || agent.waiting === '' ? '' : `: ${agent.waiting}`
  return { tier: 'k3s', state: 'waiting', reasons: [`k3s was ready before but is not ready yet${awaited}`] }
}

const unplugged = 'no interface has a carrier: check the cable and the switch'
const uplinkUnplugged =
  'the interfaces with the default route have no carrier: check the cable and the switch'

/** The links are there and switched on, but have no carrier: another image would not help. */
function isUnplugged(
  { links, linksOn, linksUp, wireless }: HealthObservation,
  baseline: HealthBaseline | null,
): boolean {
  if (hasLostWifi(wireless, baseline)) return false
  return linksOn > 0 && linksUp === 0 && links >= numberOf(baseline, 'links')
}

/** The same for links with a default route: one to a BMC or a storage switch may keep its carrier. */
function isUplinkUnplugged({ dark, wireless }: HealthObservation, baseline: HealthBaseline): boolean {
  if (hasLostWifi(wireless, baseline)) return false
  const ways = listOf(baseline, 'ways')
  return ways.length > 0 && ways.every((link) => dark.includes(link))
}

/** Unlike that of a cable, the carrier of a wireless link depends on the image and the configuration. */
function hasLostWifi(wireless: true | undefined, baseline: HealthBaseline | null): boolean {
  return baseline?.['wireless'] === true && !wireless
}

function isFull({ freeShare }: MountHealth): boolean {
  return freeShare < freeShareMin
}

/** Whether what is written there is lost. */
function isLost({ fault, writable }: MountHealth): boolean {
  return fault !== '' || !writable
}

function numberOf(baseline: HealthBaseline | null, key: string): number {
  const value = baseline?.[key]
  return typeof value === 'number' ? value : 0
}

function listOf(baseline: HealthBaseline | null, key: string): readonly string[] {
  const value = baseline?.[key]
  return typeof value === 'string' ? value.split(',').filter(Boolean) : []
}
