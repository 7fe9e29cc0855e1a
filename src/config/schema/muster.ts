import { z } from 'zod'
import type { Admission } from '../../core/model/access.ts'
import * as limits from '../../core/model/limits.ts'
import { defaultSpec, defaultTimers } from '../../core/model/spec.ts'
import type { SpecTimers } from '../../core/model/spec.ts'
import { defaults } from '../defaults.ts'
import { duration, flag, oneOf, path, text, texts, whole } from './fields.ts'

/** How the cluster is founded: one of `expect`, `voters`, `single`, `auto`. */
export interface BootstrapBlock {
  expect?: number | undefined
  tolerate?: number | undefined
  slack?: number | undefined
  voters?: string[] | undefined
  single?: boolean | undefined
  auto?: boolean | undefined
  delay?: string | undefined
}

/** muster's own keys for k3s. */
export interface OwnK3sBlock {
  enabled?: boolean | undefined
  path?: string | undefined
  external_ip?: string | undefined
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
  discovery?:
    | { mdns?: boolean | undefined; beacon?: boolean | undefined; dht?: boolean | undefined }
    | undefined
  peers?: string[] | undefined
  zone?: string | undefined
  roles?: ('control-plane' | 'worker' | 'master')[] | undefined
  listen?: { port?: number | undefined; overlay_port?: number | undefined } | undefined
  overlay?: { mtu?: number | undefined } | undefined
  k3s?: OwnK3sBlock | undefined
  timers?: { [Key in TimerKey]?: string | undefined } | undefined
  state_directory?: string | undefined
  socket?: string | undefined
  log_level?: LogLevel | undefined
}

/** From the most to the least detailed. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

const bootstrap: z.ZodType<BootstrapBlock | undefined> = z
  .strictObject({
    expect: whole(
      1,
      limits.membersMax,
      'The number of machines that found the cluster; fewer wait. If there are twice as many, they refuse, because each half could found a cluster.',
    ),
    tolerate: whole(
      0,
      limits.membersMax,
      'With `expect`: how many of these machines may be missing at the founding.',
    ),
    slack: whole(
      0,
      limits.membersMax,
      'With `tolerate`: how many more machines than `expect` may exist (wiped, cloned or added before the founding).',
      0,
    ),
    voters: z
      .array(
        z.string().regex(/^[1-9A-HJ-NP-Za-km-z]{32,64}$/, {
          error: 'expected a node id (`muster status` prints it)',
        }),
      )
      .min(1)
      .max(limits.charterListMax)
      .optional()
      .describe('Node ids of machines; a majority of them founds the cluster.'),
    single: flag(
      'This machine founds a cluster by itself, and others join it afterwards; the same as `expect: 1`. If several machines are switched on together, none does: use `expect` with their number.',
    ),
    delay: duration(
      'How long after its start the agent begins to vote, so that it sees surplus machines first.',
      0,
    ),
    auto: flag(
      'Found the cluster with all machines that appear, at least three, once there was no new one for `timers.settle`.',
    ),
  })
  .optional()
  .describe(
    'How the cluster is founded: one of `expect`, `voters`, `single`, `auto`. The token takes precedence (`muster token new --expect`). If neither says anything: `auto`.',
  )

/** Flannel backends that work over the overlay. */
export const flannelBackends = ['vxlan', 'wireguard-native', 'none'] as const

/** Why flannel's backend `host-gw` is refused. */
export const hostGatewayRefusal: string =
  '`host-gw` cannot be chosen: muster uses it by itself where every machine that founds the cluster knows it'

const k3s: z.ZodType<OwnK3sBlock | undefined> = z
  .strictObject({
    enabled: flag('Whether this machine runs k3s. With `false`, it only has the overlay and the plan.', true),
    path: path('The k3s binary.', defaults.k3sPath),
    external_ip: text(
      'The address at which others reach this machine, if it is not its own (or IPv4 and IPv6, with a comma). Services of type LoadBalancer show it. Only for this machine; k3s reads it at its next start.',
      '203.0.113.7',
    ),
    api_address: text(
      "A free address of the machines' network for the API, IPv4 or IPv6. One server holds it, and another one takes it over within seconds. It needs `keepalived`. If it is not in a network of the machines' own addresses, add a prefix length, and `api_interface`.",
      '192.0.2.10',
    ),
    api_interface: text(
      'The network interface for `api_address`. Default: the one whose network the address is in. Only for this machine.',
      'eth0',
    ),
    api_vrrp_id: whole(
      1,
      255,
      'The VRRP id (`virtual_router_id`) for `api_address`. No other VRRP group on the network may use it. Default: derived from the address.',
    ),
    api_from: texts(
      'Who may reach the Kubernetes API and the kubelet of this machine, besides the machines of the cluster (`members`) and their pods: networks or addresses. Default: everybody. Only for this machine.',
      ['members', '192.0.2.0/24'],
    ),
    routed_from: texts(
      'Networks or addresses that may reach pods, services and overlay addresses by a route through this node. Default: none. NodePorts, hostPorts and load balancers do not need it. Only for this node.',
      ['192.0.2.0/24'],
    ),
    version: text(
      'Machines with this version of k3s are preferred as servers; muster installs none.',
      'v1.36.3+k3s1',
    ),
    cluster_cidr: text(`Network of the pods. Default: \`${defaultSpec.k3s.clusterCidr}\`.`),
    service_cidr: text(`Network of the services. Default: \`${defaultSpec.k3s.serviceCidr}\`.`),
    cluster_dns: text('Address of the cluster DNS. Default: the tenth address of the services.'),
    cluster_domain: text(`Domain of the cluster. Default: \`${defaultSpec.k3s.clusterDomain}\`.`),
    flannel_backend: z
      .string()
      .refine((backend) => backend !== 'host-gw', { error: hostGatewayRefusal })
      .pipe(z.enum(flannelBackends))
      .optional()
      .meta({
        description: `How pods talk between nodes. Default: \`${defaultSpec.k3s.flannelBackend}\`, and in clusters that 0.2.0 or later has founded the overlay alone.`,
        enum: flannelBackends,
      }),
    disable: texts('Packaged components that are left out.', ['traefik', 'servicelb']),
    tls_san: texts("More names for the API's certificate.", ['k8s.example.org']),
    server_args: texts('More flags for servers, each beginning with `--`.', ['--kube-apiserver-arg=v=2']),
    agent_args: texts('More flags for workers, each beginning with `--`.', ['--node-label=tier=edge']),
  })
  .optional()
  .describe(
    'Settings of k3s, the same on every machine except `enabled`, `path`, `external_ip`, `api_interface`, `api_from` and `routed_from`.',
  )

const timerDescriptions: Readonly<Record<TimerKey, string>> = {
  probe_interval: 'One peer is probed in each interval.',
  probe_timeout: 'After this time without an answer, a probe is tried through other machines.',
  gossip_interval: 'News is sent in batches, one in each interval.',
  anti_entropy_interval: 'Full comparison with one random peer.',
  leader_timeout: 'A leader that is silent for this long is replaced.',
  accept_timeout: 'A voter that waits this long for a certificate finishes the plan itself.',
  init_timeout: 'The time that the first server has to show progress, and a new one to join etcd.',
  dead_after: 'Silence after which a majority may declare a node dead.',
  promote_after: 'How long a node must be healthy before it becomes a server.',
  settle: 'With `auto`: time without a new machine before the founding.',
  boot_grace: 'For this long after a start, no node is declared dead.',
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
  .describe('Timers of the protocol, for slow or very fast networks. They are agreed at the founding.')

/** Schema of the block `muster:`. */
export const musterSchema: z.ZodType<MusterBlock | undefined> = z
  .strictObject({
    token: text(
      'The network token: machines that share it are one network. `muster token new` creates it; a token of Kairos works too.',
    ),
    token_file: path('A file that holds the token, instead of `token`.'),
    admission: oneOf(
      ['open', 'approve', 'voucher'],
      'Who may join the cluster: `open`: everybody with the token; `approve`: whom the operator lets in (`muster admit`); `voucher`: also machines with a `voucher`. The same on all machines that found the cluster; afterwards `muster admission` changes it. Default: `voucher` if there is one, otherwise `open`.',
    ),
    voucher: text(
      "The operator's leave for a number of machines to join until a date (`muster voucher new`), the same on all of them.",
    ),
    bootstrap,
    control_plane: whole(
      1,
      7,
      'How many machines are servers of the cluster; the others are workers. An even number is rounded down: 4 gives 3 servers, 2 gives 1.',
      defaultSpec.controlPlane,
    ),
    addresses: z
      .strictObject({
        ipv4: text(
          `The overlay's IPv4 network, /8 to /28. It must overlap neither the LAN nor the networks of pods and services. Default: \`${defaultSpec.addresses.ipv4}\`.`,
        ),
      })
      .optional()
      .describe('Addresses of the overlay. IPv6 addresses follow from the token.'),
    discovery: z
      .strictObject({
        mdns: flag(
          'Find machines on the same link by multicast DNS, which names private addresses only.',
          true,
        ),
        beacon: flag('A small link-local beacon for links where multicast DNS cannot work.', true),
        dht: flag(
          'A private rendezvous over machines whose address is known (`peers`, or remembered ones).',
          true,
        ),
      })
      .optional()
      .describe('How other machines are found.'),
    peers: texts('Addresses of machines to ask first: `host`, `host:port` or a multiaddr.', [
      '192.0.2.10',
      '/dns4/a.example.org/tcp/4710',
    ]),
    zone: text('Failure domain of this machine (rack, room); servers are spread over zones.', 'rack-1'),
    roles: z
      .array(z.enum(['control-plane', 'worker', 'master']))
      .min(1)
      .max(2)
      .optional()
      .meta({ description: 'What this machine may become.', default: ['control-plane', 'worker'] }),
    listen: z
      .strictObject({
        port: whole(0, 65_535, 'TCP port for other machines; 0: any free one.', defaults.port),
        overlay_port: whole(
          0,
          65_535,
          "UDP port of the overlay's packets; 0: any free one.",
          defaults.overlayPort,
        ),
      })
      .optional()
      .describe('Ports.'),
    overlay: z
      .strictObject({
        mtu: whole(
          1_280,
          9_000,
          'Largest packet in the overlay. Default: what the links to other machines allow. Never less than 1280, the minimum of IPv6.',
        ),
      })
      .optional()
      .describe('The overlay device.'),
    k3s,
    timers,
    state_directory: path('Where the machine keeps its identity and its state.', defaults.stateDirectory),
    socket: path(
      "The agent's socket. The command line finds another one by `--socket` or `MUSTER_SOCKET`.",
      defaults.socket,
    ),
    log_level: oneOf(['debug', 'info', 'warn', 'error'], 'How much the agent logs.', defaults.logLevel),
  })
  .optional()
  .describe("muster's own keys.")
