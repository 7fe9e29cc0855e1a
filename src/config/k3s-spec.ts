import { formatAddress } from '../core/addresses/ip.ts'
import { parsePrefix } from '../core/addresses/prefix.ts'
import { defaultSpec } from '../core/model/spec.ts'
import type { K3sSpec } from '../core/model/spec.ts'
import { parseK3sArguments } from './k3s-args.ts'
import type { K3sFlag } from './k3s-args.ts'
import { isServerFlag, meantFlag, ownedFlags, secretFlagAdvice } from './k3s-flags.ts'
import { flannelBackends, hostGatewayRefusal } from './schema/muster.ts'
import type { OwnK3sBlock } from './schema/muster.ts'
import type { KairosK3sBlock } from './schema/p2p.ts'
import { agreed, stated } from './statements.ts'
import type { Stated, Statements } from './statements.ts'

/** The parts of a configuration that concern k3s. */
export interface K3sBlocks {
  readonly own: OwnK3sBlock | undefined
  readonly server: KairosK3sBlock | undefined
  readonly agent: KairosK3sBlock | undefined
  /** The address of the API, or its name: one more name for the certificate. Empty: none. */
  readonly apiName: string
}

/** The k3s part of a spec, with the keys that set its networks (undefined: defaults). */
export interface K3sReading {
  readonly spec: K3sSpec
  readonly clusterCidrPath: string | undefined
  readonly serviceCidrPath: string | undefined
}

type TextKey = 'cluster-cidr' | 'service-cidr' | 'cluster-dns' | 'cluster-domain' | 'flannel-backend'
type ListKey = 'disable' | 'tls-san'

const textKeys: ReadonlySet<string> = new Set<TextKey>([
  'cluster-cidr',
  'service-cidr',
  'cluster-dns',
  'cluster-domain',
  'flannel-backend',
])
const listKeys: ReadonlySet<string> = new Set<ListKey>(['disable', 'tls-san'])

interface FlagReading {
  readonly known: ReadonlyMap<string, Stated<readonly string[]>>
  readonly others: Readonly<Record<string, readonly string[]>>
}

/** Reads the cluster-wide k3s settings, from muster's own keys and from flags. */
export function readK3sSpec({ own, server, agent, apiName }: K3sBlocks, statements: Statements): K3sReading {
  const ownFlags = readServerFlags('muster.k3s.server_args', own?.server_args, statements)
  const kairosFlags = readServerFlags('k3s.args', server?.args, statements)

  const textOf = (key: TextKey, field: keyof OwnK3sBlock): Stated<string> | undefined =>
    agreed(
      statements,
      stated(`muster.k3s.${field}`, own?.[field] as string | undefined),
      lastOf(ownFlags.known.get(key)),
      lastOf(kairosFlags.known.get(key)),
    )
  const listOf = (key: ListKey, field: 'disable' | 'tls_san', more = ''): readonly string[] => {
    const all = [own?.[field], ownFlags.known.get(key)?.value, kairosFlags.known.get(key)?.value, more]
    return [...new Set(all.flatMap((items) => items ?? []).flatMap((item) => item.split(',')))]
      .filter((item) => item !== '')
      .toSorted()
  }

  const clusterCidr = textOf('cluster-cidr', 'cluster_cidr')
  const serviceCidr = textOf('service-cidr', 'service_cidr')
  const flannelBackend = textOf('flannel-backend', 'flannel_backend')
  if (flannelBackend?.value === 'host-gw') {
    statements.error(flannelBackend.path, hostGatewayRefusal, 'Remove it.')
  } else if (flannelBackend !== undefined && !flannelBackends.some((each) => each === flannelBackend.value)) {
    statements.error(
      flannelBackend.path,
      `\`${flannelBackend.value}\` is not a supported flannel backend`,
      'Use `vxlan`, `wireguard-native` or `none`.',
    )
  }
  const embeddedRegistry = server?.embedded_registry === true ? { 'embedded-registry': ['true'] } : {}
  return {
    clusterCidrPath: clusterCidr?.path,
    serviceCidrPath: serviceCidr?.path,
    spec: {
      version: own?.version ?? '',
      clusterCidr: clusterCidr?.value ?? defaultSpec.k3s.clusterCidr,
      serviceCidr: serviceCidr?.value ?? defaultSpec.k3s.serviceCidr,
      clusterDns:
        textOf('cluster-dns', 'cluster_dns')?.value ??
        tenthAddress(serviceCidr?.value) ??
        defaultSpec.k3s.clusterDns,
      clusterDomain: textOf('cluster-domain', 'cluster_domain')?.value ?? defaultSpec.k3s.clusterDomain,
      flannelBackend: flannelBackend?.value ?? defaultSpec.k3s.flannelBackend,
      disable: listOf('disable', 'disable'),
      tlsSan: listOf('tls-san', 'tls_san', apiName),
      serverArgs: sorted({ ...joined(kairosFlags.others, ownFlags.others), ...embeddedRegistry }),
      agentArgs: sorted(
        joined(
          readAgentFlags('k3s-agent.args', agent?.args, statements),
          readAgentFlags('muster.k3s.agent_args', own?.agent_args, statements),
        ),
      ),
    },
  }
}

/** k3s assigns the tenth address of the service network to the cluster DNS. */
function tenthAddress(serviceCidr: string | undefined): string | undefined {
  const network = parsePrefix(serviceCidr?.split(',')[0] ?? '')
  return network && formatAddress({ ...network, value: network.value + 10n })
}

function lastOf(flag: Stated<readonly string[]> | undefined): Stated<string> | undefined {
  const value = flag?.value.at(-1)
  return flag === undefined || value === undefined ? undefined : { path: flag.path, value }
}

type Flags = Readonly<Record<string, readonly string[]>>

/** Flags of both. muster's own come last: if a flag takes a single value, k3s uses the last one. */
function joined(kairos: Flags, own: Flags): Record<string, readonly string[]> {
  const flags: Record<string, readonly string[]> = { ...kairos }
  for (const [name, values] of Object.entries(own)) flags[name] = [...(kairos[name] ?? []), ...values]
  return flags
}

function sorted(flags: Record<string, readonly string[]>): Record<string, readonly string[]> {
  return Object.fromEntries(Object.entries(flags).toSorted(([a], [b]) => (a < b ? -1 : 1)))
}

function usableFlags(base: string, args: readonly string[], statements: Statements): K3sFlag[] {
  const { flags, problems } = parseK3sArguments(args)
  for (const { index, message } of problems) statements.error(`${base}.${index}`, message)
  return flags.filter(({ name, index }) => {
    const path = `${base}.${index}`
    if (name.startsWith('datastore-')) {
      statements.error(
        path,
        `\`--${name}\` is not supported: the cluster uses embedded etcd`,
        'Remove the flag.',
      )
      return false
    }
    if (name === 'node-external-ip') {
      statements.error(
        path,
        '`--node-external-ip` is a per-node setting, but these flags apply to every node',
        'Set `muster.k3s.external_ip` in a rule under `machines:`.',
      )
      return false
    }
    if (base.startsWith('k3s') && (name === 'node-label' || name === 'node-taint')) {
      const verb = name.replace('node-', '')
      statements.warning(
        path,
        `\`--${name}\` applies to all ${base === 'k3s.args' ? 'servers' : 'workers'}: flags must be identical in every node's configuration`,
        `For a single node, put \`${name}+: […]\` in its /etc/rancher/k3s/config.yaml.d/60-site.yaml, or use \`kubectl ${verb} node\`.`,
      )
    }
    const secret = secretFlagAdvice(name)
    if (secret !== undefined) statements.warning(path, secret.message, secret.suggestion)
    const meant = meantFlag(name)
    if (meant !== undefined) {
      const consequence = base.includes('agent') ? 'workers would fail to start' : 'k3s would ignore it'
      statements.warning(
        path,
        `unknown k3s flag \`--${name}\`: ${consequence}`,
        `Did you mean \`--${meant}\`?`,
      )
    }
    if (!ownedFlags.has(name)) return true
    statements.warning(path, `\`--${name}\` is set by muster; the flag is ignored`)
    return false
  })
}

function readServerFlags(
  base: string,
  args: readonly string[] | undefined,
  statements: Statements,
): FlagReading {
  const known = new Map<string, Stated<readonly string[]>>()
  const others: Record<string, readonly string[]> = {}
  for (const { name, values, index } of usableFlags(base, args ?? [], statements)) {
    if (textKeys.has(name) || listKeys.has(name)) known.set(name, { path: `${base}.${index}`, value: values })
    else others[name] = values
  }
  return { known, others }
}

function readAgentFlags(
  base: string,
  args: readonly string[] | undefined,
  statements: Statements,
): Record<string, readonly string[]> {
  const flags: Record<string, readonly string[]> = {}
  for (const { name, values, index } of usableFlags(base, args ?? [], statements)) {
    if (isServerFlag(name)) {
      const place = base.startsWith('muster') ? '`muster.k3s.server_args`' : '`k3s.args`'
      statements.error(
        `${base}.${index}`,
        `\`--${name}\` is a server-only flag: workers would fail to start`,
        `Move it to ${place}.`,
      )
    } else flags[name] = values
  }
  return flags
}
