import { z } from 'zod'
import { anything, flag, oneOf, text, texts, variables, whole } from './fields.ts'
import type { Variables } from './fields.ts'

/** Kairos' block `p2p:`. */
export interface P2pBlock {
  network_token?: string | undefined
  network_id?: string | undefined
  role?: 'master' | 'control-plane' | 'worker' | 'none' | undefined
  dns?: boolean | undefined
  loglevel?: string | undefined
  minimum_nodes?: number | undefined
  disable_dht?: boolean | undefined
  dynamic_roles?: boolean | undefined
  vpn?: { create?: boolean | undefined; use?: boolean | undefined; env?: Variables | undefined } | undefined
  auto?: { enabled?: boolean | undefined; ha?: HighAvailabilityBlock | undefined } | undefined
}

/** Kairos' block `p2p.auto.ha:`. */
export interface HighAvailabilityBlock {
  enabled?: boolean | undefined
  master_nodes?: number | undefined
  external_db?: string | undefined
}

/** It becomes `enabled` before the schema is applied (spellings.ts). */
const olderSpelling = flag('Older spelling of `enabled`.')

/** Schema of Kairos' `p2p:`. */
export const p2pSchema: z.ZodType<P2pBlock | undefined> = z
  .strictObject({
    network_token: text('The network token, as in `muster.token`.'),
    network_id: text('Name of one of several clusters that share a token.'),
    role: oneOf(
      ['master', 'control-plane', 'worker', 'none'],
      'The only role that this node may have. `none` allows any.',
    ),
    dns: flag('Resolve the names of nodes, as in `muster.dns`.'),
    loglevel: oneOf(['trace', 'debug', 'info', 'warn', 'warning', 'error', 'fatal', 'panic'], 'Log level.'),
    minimum_nodes: whole(0, 4_096, 'Number of nodes to wait for before assigning roles.'),
    disable_dht: flag('Discover nodes only on the local network.'),
    dynamic_roles: flag('Reassign the roles of lost nodes.'),
    vpn: z
      .strictObject({
        create: flag('Whether to create the overlay network.'),
        use: flag('Whether Kubernetes runs over the overlay.'),
        env: variables("Environment of edgevpn, Kairos' overlay."),
      })
      .optional()
      .describe('The overlay network.'),
    auto: z
      .strictObject({
        enabled: flag('Whether roles are assigned automatically.'),
        enable: olderSpelling,
        ha: z
          .strictObject({
            enabled: flag('Run more than one server.'),
            enable: olderSpelling,
            master_nodes: whole(0, 6, 'Number of servers in addition to the first.'),
            external_db: z.string().optional().describe('An external database instead of etcd.'),
          })
          .optional()
          .describe('High availability.'),
      })
      .optional()
      .describe('Automatic role assignment.'),
  })
  .optional()
  .describe("Kairos' keys for peer-to-peer clusters.")

/** Kairos' blocks `k3s:` and `k3s-agent:`. */
export interface KairosK3sBlock {
  enabled?: boolean | undefined
  args?: string[] | undefined
  env?: Variables | undefined
  replace_args?: boolean | undefined
  replace_env?: boolean | undefined
  embedded_registry?: boolean | undefined
}

/** Schema of Kairos' `k3s:` (servers) and `k3s-agent:` (workers). */
export function kairosK3sSchema(role: string): z.ZodType<KairosK3sBlock | undefined> {
  return z
    .strictObject({
      enabled: flag(`Whether k3s runs on ${role}.`),
      args: texts(`k3s flags for ${role}.`),
      env: variables(`Environment of k3s on ${role}.`),
      replace_args: flag('Use only `args`, without the computed flags.'),
      replace_env: flag('Use only `env`, without the computed variables.'),
      embedded_registry: flag('Enable the embedded registry mirror of k3s.'),
    })
    .optional()
    .describe(`Kairos' keys for k3s on ${role}.`)
}

/** Kairos' block `kubevip:`. */
export interface KubeVipBlock {
  enabled?: boolean | undefined
  eip?: string | undefined
  interface?: string | undefined
  version?: string | undefined
  image?: string | undefined
  manifest_url?: string | undefined
  static_pod?: boolean | undefined
  args?: string[] | undefined
}

/** Schema of Kairos' `kubevip:`. */
export const kubeVipSchema: z.ZodType<KubeVipBlock | undefined> = z
  .strictObject({
    enabled: flag('Whether kube-vip runs. Default: true if `eip` is set.'),
    enable: olderSpelling,
    eip: text('Virtual IP of the API.'),
    interface: text('Network interface for the virtual IP.'),
    version: text('Version of kube-vip.'),
    image: text('Image of kube-vip.'),
    manifest_url: text('URL of the manifest.'),
    static_pod: flag('Run as a static pod instead of a DaemonSet.'),
    args: texts('Additional flags for kube-vip.'),
  })
  .optional()
  .describe("Kairos' keys for a virtual IP of the API.")

/** A block for k0s. It is read only to report that k0s is not supported. */
export const k0sSchema: z.ZodType<{ enabled?: boolean | undefined; [key: string]: unknown } | undefined> = z
  .looseObject({ enabled: flag('Whether k0s runs.'), args: texts('Flags.'), env: anything('Environment.') })
  .optional()
  .describe('k0s is not supported.')
