import type { NodeRole } from '../core/model/plan.ts'
import type { ApiAddressKeys } from './api-address.ts'
import type { LogLevel } from './defaults.ts'
import type { KairosK3sBlock, KubeVipBlock, P2pBlock } from './schema/p2p.ts'
import type { RootBlock } from './schema/root.ts'
import type { Stated, Statements } from './statements.ts'
import { notYet, stated } from './statements.ts'

/** How a key of Kairos is read: a row of the table in docs/reference/configuration.md. */
export interface KairosKey {
  readonly key: string
  /** Its equivalent in muster, or why it has none. */
  readonly becomes: string
}

/** Every documented Kairos key for clusters and what becomes of it. A test compares it with the schema. */
export const kairosKeys: readonly KairosKey[] = [
  { key: 'p2p.network_token', becomes: '`muster.token`' },
  {
    key: 'p2p.network_id',
    becomes:
      'nodes with the same token and different ids form separate clusters; a node keeps the id with which it joined. A cluster from before 0.3.0 goes on ignoring it',
  },
  {
    key: 'p2p.role',
    becomes: '`muster.roles` with only this role; `master` means `control-plane`, and `none` any role',
  },
  { key: 'p2p.dns', becomes: '`muster.dns`' },
  { key: 'p2p.loglevel', becomes: '`muster.log_level`' },
  {
    key: 'p2p.minimum_nodes',
    becomes:
      '`muster.bootstrap.expect`, with a warning: `expect` is the actual number of nodes, not a minimum, and bootstrap is refused if twice as many appear',
  },
  { key: 'p2p.disable_dht', becomes: '`muster.discovery.dht`, inverted' },
  {
    key: 'p2p.dynamic_roles',
    becomes: 'ignored: lost servers are always replaced automatically',
  },
  { key: 'p2p.vpn.create', becomes: 'ignored: the overlay is always created' },
  { key: 'p2p.vpn.use', becomes: 'ignored: k3s always runs over the overlay' },
  { key: 'p2p.vpn.env', becomes: 'ignored: muster does not use edgevpn' },
  {
    key: 'p2p.auto.enabled',
    becomes: '`false` is ignored: muster always assigns the roles',
  },
  { key: 'p2p.auto.ha.enabled', becomes: '`false` means `muster.control_plane: 1`' },
  {
    key: 'p2p.auto.ha.master_nodes',
    becomes: '`muster.control_plane`, plus one: Kairos does not count the first server',
  },
  { key: 'p2p.auto.ha.external_db', becomes: 'an error: the cluster uses embedded etcd' },
  {
    key: 'k3s.enabled',
    becomes:
      '`muster.k3s.enabled`; `false` has no effect together with `p2p.network_token` or `k3s-agent.enabled: true`',
  },
  {
    key: 'k3s.args',
    becomes:
      '`muster.k3s.server_args`; `--disable`, `--cluster-cidr` and similar flags map to the keys of the same name. Must be identical on all nodes, including workers',
  },
  {
    key: 'k3s.env',
    becomes:
      'environment of k3s on servers; `K3S_…` variables are dropped, and `K3S_DATASTORE_…` is an error',
  },
  { key: 'k3s.replace_args', becomes: 'ignored: muster always passes its own flags' },
  { key: 'k3s.replace_env', becomes: 'ignored' },
  { key: 'k3s.embedded_registry', becomes: 'the server flag `--embedded-registry`' },
  {
    key: 'k3s-agent.enabled',
    becomes:
      'no effect: muster assigns the roles. Set `muster.roles: [worker]` to keep a node from becoming a server',
  },
  {
    key: 'k3s-agent.args',
    becomes: '`muster.k3s.agent_args`. Must be identical on all nodes, including servers',
  },
  {
    key: 'k3s-agent.env',
    becomes:
      'environment of k3s on workers; `K3S_…` variables are dropped, and `K3S_DATASTORE_…` is an error',
  },
  {
    key: 'k3s-agent.replace_args',
    becomes: 'ignored: muster always passes its own flags',
  },
  { key: 'k3s-agent.replace_env', becomes: 'ignored' },
  { key: 'k3s-agent.embedded_registry', becomes: 'ignored: set it under `k3s`' },
  {
    key: 'kubevip.enabled',
    becomes: '`false` disables `kubevip.eip` and `kubevip.interface`',
  },
  {
    key: 'kubevip.eip',
    becomes:
      '`muster.k3s.api_address`; a host name is only added to the certificate. For your own load balancer, use `muster.k3s.tls_san` instead',
  },
  { key: 'kubevip.interface', becomes: '`muster.k3s.api_interface`' },
  ...['p2p.auto', 'p2p.auto.ha', 'kubevip'].map((block) => ({
    key: `${block}.enable`,
    becomes: `the older spelling of \`${block}.enabled\``,
  })),
  ...['version', 'image', 'manifest_url', 'static_pod', 'args'].map((name) => ({
    key: `kubevip.${name}`,
    becomes: 'ignored',
  })),
]

/** The Kairos keys as settings of muster, each with the key that set it. */
export interface KairosReading {
  readonly token: Stated<string> | undefined
  readonly roles: Stated<readonly NodeRole[]> | undefined
  readonly controlPlane: Stated<number> | undefined
  readonly expect: Stated<number> | undefined
  readonly dht: Stated<boolean> | undefined
  readonly dns: Stated<boolean> | undefined
  /** Undefined: the default of Kairos. */
  readonly networkId: string | undefined
  readonly logLevel: Stated<LogLevel> | undefined
  readonly k3sEnabled: Stated<boolean> | undefined
  readonly apiAddress: ApiAddressKeys
}

/** Reads the Kairos keys, and warns about each that has no effect yet. */
export function readKairos(root: RootBlock, statements: Statements): KairosReading {
  const { p2p } = root
  const role = p2p?.role === 'none' ? undefined : p2p?.role
  if (p2p !== undefined) warnOfP2p(p2p, statements)
  warnOfK3s('k3s', root.k3s, statements)
  warnOfK3s('k3s-agent', root['k3s-agent'], statements)
  refuseK0s(root, statements)
  if (root['k3s-agent']?.enabled === true && root.muster?.roles === undefined && role === undefined) {
    statements.warning(
      'k3s-agent.enabled',
      'does not make this node a worker: muster assigns the roles, and may make it a server',
      'Set `muster.roles: [worker]` to prevent that.',
    )
  }
  if (role !== undefined || root['k3s-agent']?.enabled === true) {
    statements.warning(
      role === undefined ? 'k3s-agent.enabled' : 'p2p.role',
      '`kubevip.eip` and the flags under `k3s:` and `k3s-agent:` must be identical on all nodes, whatever their role, or the nodes cannot bootstrap a cluster together',
      "Put all of them in every node's file. Each node uses the flags for its role.",
    )
  }
  return {
    token: stated('p2p.network_token', p2p?.network_token),
    roles: stated(
      'p2p.role',
      role === undefined ? undefined : [role === 'worker' ? 'worker' : 'control-plane'],
    ),
    controlPlane: controlPlaneOf(p2p, statements),
    expect: expectOf(p2p, statements),
    dht: stated('p2p.disable_dht', p2p?.disable_dht === undefined ? undefined : !p2p.disable_dht),
    dns: stated('p2p.dns', p2p?.dns),
    networkId: ['kairos', ''].includes(p2p?.network_id ?? '') ? undefined : p2p?.network_id,
    logLevel: stated('p2p.loglevel', logLevelOf(p2p?.loglevel)),
    k3sEnabled: k3sEnabledOf(root, statements),
    apiAddress: apiAddressOf(root.kubevip, statements),
  }
}

/** Kairos runs k3s on every machine with a network token. Its block `k3s` is only for servers. */
function k3sEnabledOf(
  { p2p, k3s, 'k3s-agent': agent }: RootBlock,
  statements: Statements,
): Stated<boolean> | undefined {
  const isWanted = p2p?.network_token !== undefined || agent?.enabled === true
  if (k3s?.enabled !== false || !isWanted) return stated('k3s.enabled', k3s?.enabled)
  const other = p2p?.network_token === undefined ? 'k3s-agent.enabled' : 'p2p.network_token'
  statements.warning(
    'k3s.enabled',
    `\`false\` is ignored: k3s runs because of ${statements.place(other)}, as on Kairos`,
    'Set `muster.k3s.enabled: false` on nodes that should not run k3s.',
  )
  return undefined
}

function controlPlaneOf(p2p: P2pBlock | undefined, statements: Statements): Stated<number> | undefined {
  const ha = p2p?.auto?.ha
  if (ha?.external_db !== undefined && ha.external_db !== '') {
    statements.error(
      'p2p.auto.ha.external_db',
      'an external database is not supported: the cluster uses embedded etcd',
      'Remove the key, and set `muster.control_plane` to 3 or 5.',
    )
  }
  if (ha?.enabled === false) {
    if (ha.master_nodes === undefined || ha.master_nodes === 0)
      return { path: 'p2p.auto.ha.enabled', value: 1 }
    statements.error(
      'p2p.auto.ha.master_nodes',
      `conflicts with ${statements.place('p2p.auto.ha.enabled')}, which means a single server`,
      'Remove one of them.',
    )
    return undefined
  }
  return stated('p2p.auto.ha.master_nodes', ha?.master_nodes === undefined ? undefined : ha.master_nodes + 1)
}

function expectOf(p2p: P2pBlock | undefined, statements: Statements): Stated<number> | undefined {
  const minimum = p2p?.minimum_nodes
  if (minimum === undefined || minimum === 0) return undefined
  statements.warning(
    'p2p.minimum_nodes',
    `is treated as \`muster.bootstrap.expect: ${minimum}\`, so bootstrap is refused if there are ${2 * minimum} or more nodes`,
    'Set `muster.bootstrap.expect` to the actual number of nodes.',
  )
  return { path: 'p2p.minimum_nodes', value: minimum }
}

function logLevelOf(level: string | undefined): LogLevel | undefined {
  switch (level) {
    case undefined:
      return undefined
    case 'debug':
    case 'info':
    case 'error':
      return level
    case 'trace':
      return 'debug'
    case 'warn':
    case 'warning':
      return 'warn'
    default:
      return 'error'
  }
}

function warnOfP2p({ dynamic_roles, vpn, auto }: P2pBlock, statements: Statements): void {
  if (dynamic_roles === true)
    notYet(statements, 'p2p.dynamic_roles', 'lost servers are always replaced automatically')
  if (vpn?.create === false) notYet(statements, 'p2p.vpn.create', 'the overlay is always created')
  if (vpn?.use === false) notYet(statements, 'p2p.vpn.use', 'k3s always runs over the overlay')
  if (vpn?.env !== undefined) notYet(statements, 'p2p.vpn.env', 'muster does not use edgevpn')
  if (auto?.enabled === false) notYet(statements, 'p2p.auto.enabled', 'muster always assigns the roles')
}

/** Variables that k3s reads in place of flags that muster derives from the plan. */
export const plannedVariables: RegExp =
  /^K3S_(URL|(AGENT_)?TOKEN(_FILE)?|NODE_NAME|CONFIG_FILE|DATA_DIR|CLUSTER_(INIT|RESET)|KUBECONFIG_\w+)$/

function warnOfK3s(
  name: 'k3s' | 'k3s-agent',
  block: KairosK3sBlock | undefined,
  statements: Statements,
): void {
  if (block === undefined) return
  for (const key of Object.keys(block.env ?? {}).filter((each) => each.startsWith('K3S_'))) {
    const path = `${name}.env.${key}`
    if (key.startsWith('K3S_DATASTORE_')) {
      const message = 'an external database is not supported: the cluster uses embedded etcd'
      statements.error(path, message, 'Remove the variable.')
    } else if (plannedVariables.test(key)) {
      statements.warning(path, `\`${key}\` is ignored: muster manages this setting`)
    } else {
      statements.warning(path, `\`${key}\` is ignored`, `Pass it as a flag in \`${name}.args\`.`)
    }
  }
  if (block.replace_args === true)
    notYet(statements, `${name}.replace_args`, 'muster always passes its own flags')
  if (block.replace_env === true) notYet(statements, `${name}.replace_env`)
  if (name === 'k3s-agent' && block.embedded_registry === true) {
    notYet(statements, 'k3s-agent.embedded_registry', 'set it under `k3s`')
  }
}

function apiAddressOf(block: KubeVipBlock | undefined, statements: Statements): ApiAddressKeys {
  if (block === undefined || block.enabled === false) return { address: undefined, device: undefined }
  const { enabled: _, eip, interface: device, ...others } = block
  for (const [key, value] of Object.entries(others)) {
    if (value !== undefined) notYet(statements, `kubevip.${key}`)
  }
  return { address: stated('kubevip.eip', eip), device: stated('kubevip.interface', device) }
}

function refuseK0s(root: RootBlock, statements: Statements): void {
  for (const key of ['k0s', 'k0s-worker'] as const) {
    if (root[key]?.enabled === true) {
      statements.error(`${key}.enabled`, 'k0s is not supported', 'Remove the block: muster runs k3s.')
    }
  }
}
