import type { Admission } from '../core/model/access.ts'
import type { NodeRole } from '../core/model/plan.ts'
import type { RelayAddress } from '../core/model/relay.ts'
import type { BootstrapSetting, ClusterSpec } from '../core/model/spec.ts'
import type { ApiAddressConfig } from './api-address.ts'
import type { AlertsConfig } from './alerts.ts'
import type { BackupConfig, VolumeSettings } from './backup.ts'
import type { LogLevel } from './defaults.ts'
import type { MetricsConfig } from './metrics.ts'
import type { InstallBlock } from './schema/install.ts'
import type { RegistryAuthBlock } from './schema/registry-auth.ts'
import type { StageStep } from './schema/stages.ts'
import type { User, WriteFile } from './schema/system.ts'
import type { WifiBlock } from './schema/wifi.ts'

/** The configuration of one machine: checked, complete, with all defaults filled in. */
export interface AgentConfig {
  /** Text of the network token, not yet parsed. Undefined if `tokenFile` is set, or if there is no token. */
  readonly token: string | undefined
  /** A file that holds the token. Never set together with `token`. */
  readonly tokenFile: string | undefined
  /** Who may join the cluster. */
  readonly admission: Admission
  /** Text of the voucher, not yet parsed; undefined: there is none. */
  readonly voucher: string | undefined
  /** May contain a template (see `renderTemplate`). Undefined: keep the machine's own name. */
  readonly hostname: string | undefined
  /** Of the Kubernetes Node. */
  readonly labels?: Readonly<Record<string, string>>
  /** Where a person finds the machine. */
  readonly location?: string
  /** Failure domain; empty: none. */
  readonly zone: string
  /** Roles that this machine may have. */
  readonly roles: readonly NodeRole[]
  /** In either role it runs no pods, and as a server only etcd. */
  readonly isWitness?: boolean
  /** It may be a server or a voter although it is on another network than the others. */
  readonly mayStretch?: boolean
  /** Whether `NODE.muster.internal` resolves. Left out: it does. */
  readonly hasNames?: boolean
  /** Kairos' name for one of several clusters that share a token. Left out: the default one. */
  readonly subnetwork?: string
  /** The spec that this node proposes if it bootstraps a cluster. */
  readonly spec: ClusterSpec
  /** Undefined: the token's setting, or else `auto`. */
  readonly bootstrap: BootstrapSetting | undefined
  /** How long the agent waits after starting before it votes on an initial plan. */
  readonly bootstrapDelayMs: number
  /** The last day on which a new machine gets the right to bootstrap, such as 2027-03-01. */
  readonly bootstrapUntil?: string
  readonly discovery: DiscoveryConfig
  /** A port of 0 is any free one. `announce`: multiaddrs at which others reach this node, besides its own. */
  readonly listen: {
    readonly port: number
    readonly overlayPort: number
    readonly announce: readonly string[]
    /** Whether the router is asked to forward the ports. */
    readonly portMapping: boolean
  }
  /** Whether this node relays for others, and how much for each sender. */
  readonly relay: { readonly enabled: boolean; readonly bytesPerSecond: number }
  /** Left out: transfers between nodes have no cap. */
  readonly transferBytesPerSecond?: number
  /** `mtu` undefined: derived from the underlying links. */
  readonly overlay: { readonly mtu: number | undefined }
  readonly k3s: K3sConfig
  /** Left out: no off-site copies. */
  readonly backup?: BackupConfig
  readonly volumes?: VolumeSettings
  /** The virtual IP of the applications. */
  readonly siteAddress?: ApiAddressConfig
  /** Without `.local`, or `none`. Left out: the name in the token. */
  readonly mdnsName?: string
  /** Left out: this node sends no alerts. */
  readonly alerts?: AlertsConfig
  /** Left out: no metrics are served. */
  readonly metrics?: MetricsConfig
  /** Whether the agent may set the clock. Left out: only on a muster image. */
  readonly setClock?: boolean
  readonly stateDirectory: string
  /** Path of the agent's unix socket. */
  readonly socket: string
  readonly logLevel: LogLevel
  readonly machine: MachineConfig
  readonly saidBy: SetBy
}

/** The key that set each of these. Undefined: none did, and the token or the default applies. */
export interface SetBy {
  readonly token: string | undefined
  readonly bootstrap: string | undefined
  readonly admission: string | undefined
  readonly controlPlane: string | undefined
  readonly ipv4: string | undefined
}

/** How other machines are found. */
export interface DiscoveryConfig {
  readonly mdns: boolean
  readonly beacon: boolean
  readonly dht: boolean
  /** Undefined: the public DHT is not used. `bootstrap`: multiaddrs of its servers. */
  readonly publicDht: { readonly bootstrap: readonly string[] } | undefined
  /** Multiaddrs to dial first, in the order of the configuration. */
  readonly staticPeers: readonly string[]
  /** In addition to those of the token. */
  readonly relays: readonly RelayAddress[]
}

/** Per-node k3s settings. Cluster-wide ones are in the spec. */
export interface K3sConfig {
  readonly enabled: boolean
  /** Path of the binary. */
  readonly path: string
  /** Addresses at which others reach this machine, in the format of k3s; empty: its own in the LAN. Or `none`. */
  readonly externalIp: string
  /** How long pods stay on a node that is not ready; left out: the default. */
  readonly evictAfterMs?: number
  /** False: readiness does not depend on pods, and no probe pod runs. */
  readonly checksPods?: boolean
  /** The virtual IP of the API, held by one of the servers; undefined: none is configured. */
  readonly apiAddress: ApiAddressConfig | undefined
  /** Left out: true. */
  readonly hasServiceFailover?: boolean
  /** Networks that may reach this node's API and kubelet, besides the cluster; undefined: unrestricted. */
  readonly apiFrom: readonly string[] | undefined
  /** Networks that may be routed to pods, services and the overlay through this node; left out: none. */
  readonly routedFrom?: readonly string[]
  /** Environment of k3s, on a server and on a worker, without the variables that k3s itself reads (`K3S_…`). */
  readonly serverEnvironment: Readonly<Record<string, string>>
  readonly agentEnvironment: Readonly<Record<string, string>>
}

/** Keys for the machine itself: checked here, and applied by `muster machine apply` and the installer. */
export interface MachineConfig {
  /** `upgrade.allow-insecure-registries`. */
  readonly allowsInsecureUpgrades?: true
  /** `upgrade.registry-auth`. */
  readonly upgradeLogin?: RegistryAuthBlock
  readonly users: readonly User[]
  readonly sshAuthorizedKeys: readonly string[]
  /** Whether SSH accepts passwords. Undefined: the image's default. */
  readonly sshPasswords: boolean | undefined
  /** A name from the time zone database. Undefined: the image's default. */
  readonly timeZone: string | undefined
  readonly locale: string | undefined
  readonly writeFiles: readonly WriteFile[]
  readonly runCommands: readonly (string | readonly string[])[]
  readonly stages: Readonly<Record<string, readonly StageStep[]>>
  readonly install: InstallBlock | undefined
  readonly wifi?: WifiBlock
}
