import type { NodeId } from './ids.ts'
import { shortId } from './ids.ts'

/**
 * How the first plan, the charter, is decided. Machines of one network must agree on it before they vote
 * (docs/internals/protocol.md). `single: true` in a configuration is `expect` with 1.
 */
export type BootstrapSetting =
  | { readonly mode: 'expect'; readonly expect: number }
  | { readonly mode: 'tolerate'; readonly expect: number; readonly tolerate: number; readonly slack: number }
  | { readonly mode: 'voters'; readonly voters: readonly NodeId[] }
  | { readonly mode: 'auto' }

/** Most node ids that a message lists. */
const listedMax = 5

/** A bootstrap setting as the configuration spells it, and short enough for a message. */
export function describeBootstrap(setting: BootstrapSetting): string {
  switch (setting.mode) {
    case 'expect':
      return setting.expect === 1 ? 'single: true' : `expect: ${setting.expect}`
    case 'tolerate':
      return `expect: ${setting.expect}, tolerate: ${setting.tolerate}, slack: ${setting.slack}`
    case 'voters': {
      const ids = setting.voters.toSorted().map(shortId)
      const more = ids.length > listedMax ? [`${ids.length - listedMax} more`] : []
      return `voters: [${[...ids.slice(0, listedMax), ...more].join(', ')}]`
    }
    case 'auto':
      return 'bootstrap auto'
  }
}

/** Every timer of the protocol, in milliseconds, so that sites can adapt and tests shorten them. */
export interface SpecTimers {
  /** SWIM: one peer is probed in each interval. */
  readonly probeIntervalMs: number
  /** SWIM: a direct probe without an answer by then is tried through others. */
  readonly probeTimeoutMs: number
  /** News is sent in batches, one in each interval, if there is any. */
  readonly gossipIntervalMs: number
  /** Full comparison of digests with one random peer. */
  readonly antiEntropyIntervalMs: number
  /** A leader that is silent for this long is replaced by the next voter in rank. */
  readonly leaderTimeoutMs: number
  /** A voter that accepted and sees no certificate starts a higher ballot (doubles, jittered). */
  readonly acceptTimeoutMs: number
  /** The initialiser's time to show progress before its grant is revoked (doubles with each revocation). */
  readonly initTimeoutMs: number
  /** Silence after which a majority of voters may attest that a node is dead. */
  readonly deadAfterMs: number
  /** How long a node must be healthy before it is promoted. */
  readonly promoteAfterMs: number
  /** Bootstrap `auto`: time without a new identity before a charter is proposed. */
  readonly settleMs: number
  /** Nobody is judged dead for this long after the agent's start, and at most this long after a pause. */
  readonly bootGraceMs: number
}

/** The timers for machines in one local network. Those of membership are memberlist's LAN profile. */
export const defaultTimers: SpecTimers = {
  probeIntervalMs: 1_000,
  probeTimeoutMs: 500,
  gossipIntervalMs: 200,
  antiEntropyIntervalMs: 30_000,
  leaderTimeoutMs: 3_000,
  acceptTimeoutMs: 2_000,
  initTimeoutMs: 300_000,
  deadAfterMs: 300_000,
  promoteAfterMs: 60_000,
  settleMs: 60_000,
  bootGraceMs: 60_000,
}

/** The shortest allowed. Below them, a ballot ends before an answer can come, and no new plan could repair that. */
export const shortestTimers: SpecTimers = {
  probeIntervalMs: 100,
  probeTimeoutMs: 50,
  gossipIntervalMs: 20,
  antiEntropyIntervalMs: 1_000,
  leaderTimeoutMs: 500,
  acceptTimeoutMs: 100,
  initTimeoutMs: 1_000,
  deadAfterMs: 1_000,
  promoteAfterMs: 1,
  settleMs: 1,
  bootGraceMs: 1,
}

/**
 * Settings of k3s, the same on all machines. The charter freezes those that k3s compares when a server joins
 * (`CriticalControlArgs`).
 */
export interface K3sSpec {
  /** Version that servers should have, for example `v1.36.8+k3s1`; empty: any. */
  readonly version: string
  readonly clusterCidr: string
  readonly serviceCidr: string
  readonly clusterDns: string
  readonly clusterDomain: string
  readonly flannelBackend: string
  /** Packaged components that are not deployed, sorted. */
  readonly disable: readonly string[]
  /** More subject names for the API certificate, sorted. */
  readonly tlsSan: readonly string[]
  /** Extra long flags for servers, as `name` -> values, without dashes. */
  readonly serverArgs: Readonly<Record<string, readonly string[]>>
  /** Extra long flags for agents. */
  readonly agentArgs: Readonly<Record<string, readonly string[]>>
}

/** The addresses that nodes get on their LAN. */
export interface LanSpec {
  /** The first and the last, for example `192.0.2.11-192.0.2.19`. */
  readonly addresses: string
  /** Prefix length of the subnet. */
  readonly prefix: number
  /** Empty: none. */
  readonly gateway: string
  readonly dns: readonly string[]
}

/** The settings of the cluster. Once founded, only a certified plan changes them. */
export interface ClusterSpec {
  /** Wanted number of control-plane nodes (k3s servers), 1 to 7. */
  readonly controlPlane: number
  readonly addresses: {
    /** Overlay IPv4 prefix, for example `10.144.0.0/16`. */
    readonly ipv4: string
  }
  readonly k3s: K3sSpec
  readonly timers: SpecTimers
  /** From level 6 on. */
  readonly lan?: LanSpec
}

/** The spec without any configuration. */
export const defaultSpec: ClusterSpec = {
  controlPlane: 3,
  addresses: { ipv4: '10.144.0.0/16' },
  k3s: {
    version: '',
    clusterCidr: '10.42.0.0/16',
    serviceCidr: '10.43.0.0/16',
    clusterDns: '10.43.0.10',
    clusterDomain: 'cluster.local',
    flannelBackend: 'vxlan',
    disable: [],
    tlsSan: [],
    serverArgs: {},
    agentArgs: {},
  },
  timers: defaultTimers,
}
