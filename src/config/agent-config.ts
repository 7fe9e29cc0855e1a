import type { Admission } from '../core/model/access.ts'
import type { NodeRole } from '../core/model/plan.ts'
import type { BootstrapSetting, ClusterSpec } from '../core/model/spec.ts'
import type { ApiAddressConfig } from './api-address.ts'
import type { LogLevel } from './schema/muster.ts'
import type { InstallBlock } from './schema/install.ts'
import type { StageStep } from './schema/stages.ts'
import type { User, WriteFile } from './schema/system.ts'

/** The configuration of one machine: checked, complete, with all defaults filled in. */
export interface AgentConfig {
  /** Text of the network token, not yet parsed. Undefined if `tokenFile` is set, or if there is no token. */
  readonly token: string | undefined
  /** A file that holds the token. Never set together with `token`. */
  readonly tokenFile: string | undefined
  /** Who may join the cluster that this machine founds or joins. */
  readonly admission: Admission
  /** Text of the voucher, not yet parsed; undefined: there is none. */
  readonly voucher: string | undefined
  /** May contain a template (see `renderTemplate`). Undefined: keep the machine's own name. */
  readonly hostname: string | undefined
  /** Failure domain; empty: none. */
  readonly zone: string
  /** Roles that this machine may have. */
  readonly roles: readonly NodeRole[]
  /** The spec with which this machine would found a cluster. */
  readonly spec: ClusterSpec
  /** Undefined: what the token says, else `auto`. */
  readonly bootstrap: BootstrapSetting | undefined
  /** Time after the agent's start before it votes on a charter. */
  readonly bootstrapDelayMs: number
  readonly discovery: DiscoveryConfig
  /** 0: any free port. */
  readonly listen: { readonly port: number; readonly overlayPort: number }
  /** `mtu` undefined: what the links allow. */
  readonly overlay: { readonly mtu: number | undefined }
  readonly k3s: K3sConfig
  readonly stateDirectory: string
  /** Path of the agent's unix socket. */
  readonly socket: string
  readonly logLevel: LogLevel
  readonly machine: MachineConfig
  readonly saidBy: SetBy
}

/** For settings that a token can contain too: the key that set them. Undefined: none did, and the default applies. */
export interface SetBy {
  readonly token: string | undefined
  readonly bootstrap: string | undefined
  readonly controlPlane: string | undefined
  readonly ipv4: string | undefined
}

/** How other machines are found. */
export interface DiscoveryConfig {
  readonly mdns: boolean
  readonly beacon: boolean
  readonly dht: boolean
  /** Multiaddrs to dial first, in the order of the configuration. */
  readonly staticPeers: readonly string[]
}

/** Settings of k3s for this machine alone. Those that must be the same everywhere are in the spec. */
export interface K3sConfig {
  readonly enabled: boolean
  /** Path of the binary. */
  readonly path: string
  /** Addresses at which others reach this machine, in the format of k3s; empty: its own. */
  readonly externalIp: string
  /** The address that one of the servers holds for the API; undefined: there is none. */
  readonly apiAddress: ApiAddressConfig | undefined
  /** Networks that may reach the API and the kubelet of this machine, besides the cluster; undefined: everybody may. */
  readonly apiFrom: readonly string[] | undefined
  /** Networks that may be routed to pods, services and the overlay through this node; left out: none. */
  readonly routedFrom?: readonly string[]
  /** Environment of k3s, on a server and on a worker, without the variables that k3s itself reads (`K3S_…`). */
  readonly serverEnvironment: Readonly<Record<string, string>>
  readonly agentEnvironment: Readonly<Record<string, string>>
}

/** Keys for the machine itself: checked here, and applied by `muster machine apply` and the installer. */
export interface MachineConfig {
  readonly users: readonly User[]
  readonly sshAuthorizedKeys: readonly string[]
  /** Whether passwords work over SSH. Undefined: what the image says. */
  readonly sshPasswords: boolean | undefined
  /** A name of the time zone database. Undefined: what the image says. */
  readonly timeZone: string | undefined
  readonly locale: string | undefined
  readonly writeFiles: readonly WriteFile[]
  readonly runCommands: readonly (string | readonly string[])[]
  readonly stages: Readonly<Record<string, readonly StageStep[]>>
  readonly install: InstallBlock | undefined
}
