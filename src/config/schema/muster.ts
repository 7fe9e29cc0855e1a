import { z } from 'zod'
import type { Admission } from '../../core/model/access.ts'
import * as limits from '../../core/model/limits.ts'
import { defaultSpec, defaultTimers } from '../../core/model/spec.ts'
import type { SpecTimers } from '../../core/model/spec.ts'
import { defaults, type LogLevel } from '../defaults.ts'
import { type AlertsBlock, alertsSchema } from './alerts.ts'
import type { BackupBlock, VolumesBlock } from './backup.ts'
import { backupSchema, volumesSchema } from './backup.ts'
import { duration, flag, oneOf, path, text, texts, whole } from './fields.ts'

/** How the cluster is bootstrapped: one of `expect`, `voters`, `single`, `auto`. */
export interface BootstrapBlock {
  expect?: number | undefined
  tolerate?: number | undefined
  slack?: number | undefined
  voters?: string[] | undefined
  single?: boolean | undefined
  auto?: boolean | undefined
  delay?: string | undefined
  until?: string | undefined
}

/** Addresses for a LAN without DHCP. */
export interface LanBlock {
  addresses: string
  prefix?: number | undefined
  gateway?: string | undefined
  dns?: string[] | undefined
}

/** muster's own keys for k3s. */
export interface OwnK3sBlock {
  enabled?: boolean | undefined
  path?: string | undefined
  external_ip?: string | undefined
  evict_after?: string | undefined
  pod_checks?: boolean | undefined
  service_failover?: boolean | undefined
  api_address?: string | undefined
  api_interface?: string | undefined
  api_vrrp_id?: number | undefined
  api_from?: string[] | undefined
  routed_from?: string[] | undefined
  version?: string | undefined
  cluster_cidr?: string | undefined
  service_cidr?: string | undefined
  cluster_dns?: string | undefined
  cluster_domain?: string | undefined
  flannel_backend?: string | undefined
  disable?: string[] | undefined
  tls_san?: string[] | undefined
  server_args?: string[] | undefined
  agent_args?: string[] | undefined
}

/** Keys of the timers in a file, for example `probe_interval` for `probeIntervalMs`. */
export type TimerKey =
  | 'probe_interval'
  | 'probe_timeout'
  | 'gossip_interval'
  | 'anti_entropy_interval'
  | 'leader_timeout'
  | 'accept_timeout'
  | 'init_timeout'
  | 'dead_after'
  | 'promote_after'
  | 'settle'
  | 'boot_grace'

/** Key of a timer in a file, to its name in the spec. */
export const timerFields: Readonly<Record<TimerKey, keyof SpecTimers>> = {
  probe_interval: 'probeIntervalMs',
  probe_timeout: 'probeTimeoutMs',
  gossip_interval: 'gossipIntervalMs',
  anti_entropy_interval: 'antiEntropyIntervalMs',
  leader_timeout: 'leaderTimeoutMs',
  accept_timeout: 'acceptTimeoutMs',
  init_timeout: 'initTimeoutMs',
  dead_after: 'deadAfterMs',
  promote_after: 'promoteAfterMs',
  settle: 'settleMs',
  boot_grace: 'bootGraceMs',
}

/** Everything under `muster:`. */
export interface MusterBlock {
  token?: string | undefined
  token_file?: string | undefined
  admission?: Admission | undefined
  voucher?: string | undefined
  bootstrap?: BootstrapBlock | undefined
  control_plane?: number | undefined
  addresses?: { ipv4?: string | undefined } | undefined
  lan?: LanBlock | undefined
  discovery?:
    | {
        mdns?: boolean | undefined
        beacon?: boolean | undefined
        relays?: string[] | undefined
        dht?: boolean | 'public' | undefined
        dht_bootstrap?: string[] | undefined
      }
    | undefined
  peers?: string[] | undefined
  zone?: string | undefined
  stretch?: boolean | undefined
  dns?: boolean | undefined
  roles?: ('control-plane' | 'worker' | 'master' | 'witness')[] | undefined
  listen?:
    | {
        port?: number | undefined
        overlay_port?: number | undefined
        announce?: string[] | undefined
        port_mapping?: boolean | undefined
      }
    | undefined
  relay?: { enabled?: boolean | undefined; rate?: string | undefined } | undefined
  transfer?: { rate?: string | undefined } | undefined
  overlay?: { mtu?: number | undefined } | undefined
  k3s?: OwnK3sBlock | undefined
  backup?: BackupBlock | undefined
  volumes?: VolumesBlock | undefined
  address?: string | undefined
  address_interface?: string | undefined
  address_vrrp_id?: number | undefined
  mdns_name?: string | undefined
  alerts?: AlertsBlock | undefined
  metrics?: { listen?: string | undefined } | undefined
  timers?: { [Key in TimerKey]?: string | undefined } | undefined
  set_clock?: boolean | undefined
  state_directory?: string | undefined
  socket?: string | undefined
  log_level?: LogLevel | undefined
}

const bootstrap: z.ZodType<BootstrapBlock | undefined> = z
  .strictObject({
    expect: whole(
      1,
      limits.membersMax,
      'Number of nodes to wait for before bootstrapping the cluster. If twice as many appear, bootstrap is refused, because each half could form its own cluster.',
    ),
    tolerate: whole(
      0,
      limits.membersMax,
      'With `expect`: how many of those nodes may be missing at bootstrap.',
    ),
    slack: whole(
      0,
      limits.membersMax,
      'With `tolerate`: how many nodes beyond `expect` may exist before bootstrap (wiped, cloned or added machines).',
      0,
    ),
    voters: z
      .array(
        z.string().regex(/^[1-9A-HJ-NP-Za-km-z]{32,64}$/, {
          error: 'expected a node id, as shown by `muster status`',
        }),
      )
      .min(1)
      .max(limits.charterListMax)
      .optional()
      .describe('Ids of the nodes that bootstrap the cluster. A majority of them must be online.'),
    single: flag(
      'Bootstrap a one-node cluster that other nodes join later. Same as `expect: 1`. If several nodes are powered on together, none of them bootstraps; use `expect` instead.',
    ),
    delay: duration(
      'How long the agent waits after starting before it votes on bootstrap, so that it can discover any extra nodes first. With `0s`, a node under `expect: 1` or `auto` listens for a minute after it gets a link or an address. A delay such as `10s` shortens that, for switches that forward immediately. With a year (`8760h`) or more, the machine only joins.',
      0,
    ),
    until: z.iso
      .date({ error: 'expected a date such as 2027-03-01' })
      .optional()
      .describe(
        'The last day (UTC) on which a newly installed machine may bootstrap a cluster unasked. Later ones only join, until you run `muster start`. A stick counts its machines instead. Install media get the third day after they are made, unless you set another.',
      ),
    auto: flag(
      'Bootstrap with every node that is discovered (at least three), once no new node has appeared for `timers.settle`.',
    ),
  })
  .optional()
  .describe(
    'How the cluster is bootstrapped: one of `expect`, `voters`, `single` or `auto`. A setting in the token (`muster token new --expect`) takes precedence. Without either, the machine only joins.',
  )

/** Flannel backends that work over the overlay. */
export const flannelBackends = ['vxlan', 'wireguard-native', 'none'] as const

/** Why flannel's backend `host-gw` is refused. */
export const hostGatewayRefusal: string =
  '`host-gw` cannot be set explicitly: muster uses it automatically if every node supports it at bootstrap'

const k3s: z.ZodType<OwnK3sBlock | undefined> = z
  .strictObject({
    enabled: flag(
      'Whether this node runs k3s. With `false`, it only joins the overlay network and follows the plan.',
      true,
    ),
    path: path('Path of the k3s binary.', defaults.k3sPath),
    external_ip: text(
      'External IP of this node, which LoadBalancer Services and Ingresses show, or `none`. Default: its address in the LAN. For dual-stack, give IPv4 and IPv6 separated by a comma. Per-node; takes effect when k3s next starts.',
      '203.0.113.7',
    ),
    evict_after: duration(
      'How long pods stay on a node that Kubernetes has marked as not ready, unless they have tolerations of their own. Applies to pods that are created after k3s next starts on the servers.',
      defaults.evictAfterMs,
    ),
    pod_checks: flag(
      'Whether a node is ready only if it can start a pod that reaches a Service and resolves a name. With `false`, no probe pod runs. Per-node.',
      true,
    ),
    service_failover: flag(
      'Whether Services avoid the pods of an unreachable node within seconds, also without quorum. Per-node.',
      true,
    ),
    api_address: text(
      "Virtual IP for the Kubernetes API: a free IPv4 or IPv6 address in the nodes' subnet. One server holds it, and it fails over to another within seconds. Requires `keepalived`. For an address outside the nodes' subnets, add a prefix length and set `api_interface`.",
      '192.0.2.10',
    ),
    api_interface: text(
      'Network interface for `api_address`. Default: the interface whose subnet contains the address. Per-node.',
      'eth0',
    ),
    api_vrrp_id: whole(
      1,
      255,
      'VRRP id (`virtual_router_id`) for `api_address`. It must be unique on the network. Default: derived from the address.',
    ),
    api_from: texts(
      "Networks or addresses allowed to reach this node's Kubernetes API and kubelet. The cluster's own nodes (`members`) and pods are always allowed. Default: unrestricted. Per-node.",
      ['members', '192.0.2.0/24'],
    ),
    routed_from: texts(
      'Networks or addresses allowed to route through this node to pods, services and overlay addresses. Not needed for NodePorts, hostPorts or load balancers. Default: none. Per-node.',
      ['192.0.2.0/24'],
    ),
    version: text(
      'Nodes that run this k3s version are preferred as servers. muster does not install it.',
      'v1.36.8+k3s1',
    ),
    cluster_cidr: text(`Pod network. Default: \`${defaultSpec.k3s.clusterCidr}\`.`),
    service_cidr: text(`Service network. Default: \`${defaultSpec.k3s.serviceCidr}\`.`),
    cluster_dns: text('Cluster DNS address. Default: the tenth address of the service network.'),
    cluster_domain: text(`Cluster domain. Default: \`${defaultSpec.k3s.clusterDomain}\`.`),
    flannel_backend: z
      .string()
      .refine((backend) => backend !== 'host-gw', { error: hostGatewayRefusal })
      .pipe(z.enum(flannelBackends))
      .optional()
      .meta({
        description: `Flannel backend for pod traffic between nodes. Default: \`${defaultSpec.k3s.flannelBackend}\`; clusters bootstrapped by 0.2.0 or later route pod traffic directly over the overlay instead.`,
        enum: flannelBackends,
      }),
    disable: texts('Packaged k3s components to disable.', ['traefik', 'servicelb']),
    tls_san: texts('Additional names for the API certificate.', ['k8s.example.org']),
    server_args: texts('Additional k3s flags for servers, each starting with `--`.', [
      '--kube-apiserver-arg=v=2',
    ]),
    agent_args: texts('Additional k3s flags for workers, each starting with `--`.', [
      '--node-label=tier=edge',
    ]),
  })
  .optional()
  .describe(
    'k3s settings. They must be identical on every node, except `enabled`, `path`, `external_ip`, `pod_checks`, `api_interface`, `api_from` and `routed_from`.',
  )

const timerDescriptions: Readonly<Record<TimerKey, string>> = {
  probe_interval: 'Interval between liveness probes. Each probe goes to one peer.',
  probe_timeout: "How long to wait for a probe's reply before retrying through other nodes.",
  gossip_interval: 'Interval between batches of gossip.',
  anti_entropy_interval: 'Interval between full membership syncs with a random peer.',
  leader_timeout: 'How long a leader may be unresponsive before it is replaced.',
  accept_timeout: "How long a voter waits for a plan's certificate before it completes the round itself.",
  init_timeout: 'Time allowed for the first server to show progress, and for a new server to join etcd.',
  dead_after: 'How long a node must be unreachable before a majority may declare it dead.',
  promote_after: 'How long a node must be healthy before it can be promoted to server.',
  settle: 'With `auto`: how long to wait for more nodes before bootstrapping.',
  boot_grace: 'Grace period after startup during which no node is declared dead.',
}

const timers: z.ZodType<MusterBlock['timers']> = z
  .strictObject(
    Object.fromEntries(
      Object.entries(timerDescriptions).map(([key, description]) => [
        key,
        duration(description, defaultTimers[timerFields[key as TimerKey]]),
      ]),
    ),
  )
  .optional()
  .describe('Protocol timers, for slow or very fast networks. The nodes agree on them at bootstrap.')

/** Schema of the block `muster:`. */
export const musterSchema: z.ZodType<MusterBlock | undefined> = z
  .strictObject({
    token: text(
      'The network token. Nodes with the same token find each other and form one cluster. Create one with `muster token new`; a Kairos token works too.',
    ),
    token_file: path('Path of a file that contains the token, as an alternative to `token`.'),
    admission: oneOf(
      ['open', 'approve', 'voucher'],
      'Who may join the cluster. `open`: any node with the token. `approve`: only nodes that the operator admits with `muster node admit`. `voucher`: also nodes with a valid `voucher`. Must be identical on all nodes at bootstrap; change it later with `muster admission`. Default: `voucher` if a voucher is set. Without either key, the machine only joins.',
    ),
    voucher: text(
      'A signed permission for up to N machines to join until it expires (`muster voucher new`). Use the same voucher on all of them.',
    ),
    bootstrap,
    control_plane: whole(
      1,
      7,
      'Number of servers; all other nodes are workers. An even number is rounded down: 4 gives 3 servers, 2 gives 1.',
      defaultSpec.controlPlane,
    ),
    address: text(
      "Virtual IP for the applications: a free address in the nodes' subnet, outside the DHCP range. It fails over within seconds, and needs no quorum. Requires `keepalived`.",
      '192.0.2.20',
    ),
    address_interface: text(
      'Network interface for `address`. Default: the interface whose subnet contains the address. Per-node.',
      'eth0',
    ),
    address_vrrp_id: whole(
      1,
      255,
      'VRRP id for `address`. It must be unique on the network. Default: derived from the address.',
    ),
    mdns_name: text(
      "The applications answer at NAME.local. With `none`, Ingress hosts are not published either. Default: the site's name, or `none` if `discovery.mdns` is false.",
      'shop',
    ),
    addresses: z
      .strictObject({
        ipv4: text(
          `IPv4 network of the overlay, /8 to /28. It must not overlap the LAN, the pod network or the service network. Default: \`${defaultSpec.addresses.ipv4}\`.`,
        ),
      })
      .optional()
      .describe('Overlay addresses. IPv6 addresses are derived from the token.'),
    lan: z
      .strictObject({
        addresses: z.string().meta({
          description: 'The first and the last of the IPv4 addresses that nodes get.',
          examples: ['192.0.2.11-192.0.2.19'],
        }),
        prefix: whole(8, 30, "Prefix length of the LAN's subnet.", 24),
        gateway: text('The router. Default: none.', '192.0.2.1'),
        dns: texts('Up to three name servers. Default: none.', ['192.0.2.1']),
      })
      .optional()
      .describe(
        'Gives each node a fixed address on the LAN, so that the site needs no DHCP. See [unlike machines](../guides/unlike-machines.md#addresses-without-dhcp).',
      ),
    discovery: z
      .strictObject({
        mdns: flag(
          'Discover nodes on the local network with multicast DNS. Only private addresses are announced.',
          true,
        ),
        beacon: flag(
          'Discover nodes with a link-local beacon, which works where multicast DNS does not.',
          true,
        ),
        dht: z
          .union([z.boolean(), z.literal('public')], { error: 'expected true, false or public' })
          .optional()
          .meta({
            description:
              'Discover nodes through a private DHT, starting from known addresses (`peers`, or peers remembered from earlier runs). `public`: also through the public libp2p DHT, which needs no address, but shows strangers the public addresses of the site (docs/reference/security.md).',
            default: true,
          }),
        dht_bootstrap: texts(
          'Servers through which `dht: public` enters the DHT, as multiaddrs with a peer id. Default: those of the IPFS project, at `bootstrap.libp2p.io` and one IP address.',
          ['/dns4/dht.example.org/tcp/4001/p2p/12D3KooWKnDdG3iXw9eTFijk3EWSunZcFi54Zka4wmtqtt6rPxc8'],
        ),
        relays: texts(
          'Servers that run `muster relay`, as `host` or `host:port` (default port 443), in addition to those of the token. Nodes behind NAT find and reach each other through them.',
          ['relay.example.org'],
        ),
      })
      .optional()
      .describe('How nodes discover each other.'),
    peers: texts('Addresses of nodes to contact first: `host`, `host:port` or a multiaddr.', [
      '192.0.2.10',
      '/dns4/a.example.org/tcp/4710',
    ]),
    zone: text(
      'Failure domain of this node, such as a rack or room. Servers are spread across zones.',
      'rack-1',
    ),
    stretch: flag(
      'Let this node be a server or voter although there is NAT or the internet between it and the other servers. It still needs a direct connection to each, and etcd wants round trips below 50 ms. Default: `false`, so remote nodes are workers.',
    ),
    roles: z
      .array(z.enum(['control-plane', 'worker', 'master', 'witness']))
      .min(1)
      .max(2)
      .optional()
      .meta({
        description:
          'Roles that this node may be assigned. `[witness]`: an etcd member without an API or pods.',
        default: ['control-plane', 'worker'],
      }),
    listen: z
      .strictObject({
        port: whole(0, 65_535, 'TCP port for peer connections. 0 picks a free port.', defaults.port),
        overlay_port: whole(
          0,
          65_535,
          'UDP port for overlay traffic. 0 picks a free port.',
          defaults.overlayPort,
        ),
        announce: texts(
          'Public addresses of this node, as `host` or `host:port`: a forwarded port, or a name. Not needed if the public port equals `port`, because nodes detect that. Per-node.',
          ['203.0.113.7:14710'],
        ),
        port_mapping: flag(
          'Ask the default gateway, by NAT-PMP or UPnP, to forward both ports from the internet to this node.',
          false,
        ),
      })
      .optional()
      .describe('Ports that the agent listens on.'),
    relay: z
      .strictObject({
        enabled: flag('Relay for nodes that can reach this node, but not each other.', true),
        rate: z.string().optional().meta({
          description:
            'Limit for what this node relays for each sender, in `kbit`, `Mbit` or `Gbit` per second.',
          default: defaults.relayRate,
        }),
      })
      .optional()
      .describe('How this node relays for others. It cannot read what it relays.'),
    transfer: z
      .strictObject({
        rate: z
          .string()
          .optional()
          .describe(
            'Limit for a metered link, in `kbit`, `Mbit` or `Gbit` per second. It applies to each direction, for all peers together. Default: none.',
          ),
      })
      .optional()
      .describe('How releases and backups travel between nodes. They yield to other traffic.'),
    overlay: z
      .strictObject({
        mtu: whole(
          1_280,
          9_000,
          'MTU of the overlay, at least 1280 (the IPv6 minimum). Default: derived from the links to the other nodes.',
        ),
      })
      .optional()
      .describe('Settings of the overlay interface.'),
    k3s,
    backup: backupSchema,
    volumes: volumesSchema,
    alerts: alertsSchema,
    metrics: z
      .strictObject({
        listen: z
          .string()
          .optional()
          .meta({
            description:
              'Serve Prometheus metrics at `/metrics` on this address, without authentication. `:9471` is every address. Default: off.',
            examples: [':9471'],
          }),
      })
      .optional()
      .describe('Metrics for Prometheus.'),
    timers,
    dns: flag(
      "Let `NODE.muster.internal` resolve to each node's overlay address: on nodes through `/etc/hosts`, and in pods through two keys of the ConfigMap `coredns-custom`. Default: `true`.",
    ),
    set_clock: flag(
      'Let muster set the clock to the time that the nodes agree on. A clock that NTP has synchronised is never set. Default: `true` on a muster image, `false` on other distributions.',
    ),
    state_directory: path('Directory where the node stores its identity and state.', defaults.stateDirectory),
    socket: path(
      "Path of the agent's API socket. If you change it, point the CLI to it with `--socket` or `MUSTER_SOCKET`.",
      defaults.socket,
    ),
    log_level: oneOf(['debug', 'info', 'warn', 'error'], 'Log level of the agent.', defaults.logLevel),
  })
  .optional()
  .describe('muster settings.')
