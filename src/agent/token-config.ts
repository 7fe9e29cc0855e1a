import { join } from 'node:path'
import { tokenOf, tokenPrimitives } from '../components/keys.ts'
import type { AgentConfig, RuleViolation, Rule } from '../config/index.ts'
import { overlayFaults } from '../config/index.ts'
import { podCapacity, podNetworkFor } from '../core/k3s/pod-capacity.ts'
import { defaultSpec, describeBootstrap } from '../core/model/spec.ts'
import type { BootstrapSetting, ClusterSpec } from '../core/model/spec.ts'
import { parseToken } from '../core/token/text.ts'
import type { NetworkToken } from '../core/token/token.ts'
import { parseVoucher } from '../core/token/voucher.ts'
import { MusterError } from '../errors/index.ts'
import { exposureOf } from '../system/files.ts'
import { readSavedText } from '../system/saved-text.ts'

// A token can contain settings that must be the same on all machines. This file combines them with the configuration.

/** Reads the token of a configuration. Throws ERR_TOKEN_*, and ERR_CONFIG_UNREADABLE for its file. */
export function loadToken(config: AgentConfig, root: string): NetworkToken {
  const { tokenFile } = config
  const written = config.token ?? (tokenFile && readSavedText(join(root, tokenFile)))
  if (written === undefined) throw new MusterError('ERR_TOKEN_MISSING')
  return tokenOf(written)
}

/** How the cluster is bootstrapped. The token takes precedence, since it is the same on all nodes. */
export function bootstrapOf(config: AgentConfig, token: NetworkToken): BootstrapSetting {
  return token.bootstrap ?? config.bootstrap ?? { mode: 'auto' }
}

/**
 * The keys without which a machine only joins: no cluster relies on timing, or admits everybody, unless its owner has said
 * so. A file of Kairos says both, and without an operator key there is nobody who could admit.
 */
export function missingForBootstrap(
  { bootstrap, saidBy }: AgentConfig,
  token: NetworkToken,
): readonly ('bootstrap' | 'admission')[] {
  if (saidBy.token?.startsWith('p2p.') === true) return []
  return [
    ...((token.bootstrap ?? bootstrap) === undefined ? (['bootstrap'] as const) : []),
    ...(saidBy.admission === undefined && token.operatorKey !== 'none' ? (['admission'] as const) : []),
  ]
}

/** The spec to bootstrap the cluster with. The token only fills in what the configuration omits. */
export function specOf({ spec, saidBy }: AgentConfig, token: NetworkToken): ClusterSpec {
  return {
    ...spec,
    controlPlane: (saidBy.controlPlane === undefined ? token.controlPlane : undefined) ?? spec.controlPlane,
    addresses: { ipv4: saidBy.ipv4 === undefined ? token.addresses4 : spec.addresses.ipv4 },
  }
}

/** Reports a token that is missing, cannot be read, or contradicts the configuration. */
export const tokenRule: Rule = (config) => {
  const { token, tokenFile, spec, saidBy } = config
  if (token === undefined) {
    const message = 'no token is set: with only this file, a node cannot join a cluster'
    const missing = tokenFile === undefined ? [{ path: '', message, severity: 'warning' as const }] : []
    return [...missing, ...capacityFaults(config, undefined)]
  }
  const parsed = parseToken(token, tokenPrimitives)
  const path = saidBy.token ?? 'muster.token'
  if (!parsed.ok) return [{ path, message: `is not a valid token: ${parsed.detail}` }]
  const ipv4 = chosenAddresses(parsed.token)
  const network = ipv4 === undefined || saidBy.ipv4 !== undefined ? [] : overlayFaults(ipv4, path, spec.k3s)
  return [
    ...contradictions(config, parsed.token),
    ...admissionFaults(config, parsed.token),
    ...capacityFaults(config, parsed.token),
    ...network.map((fault) => ({ ...fault, message: `its overlay network ${ipv4}: ${fault.message}` })),
  ]
}

/** Warns of a pod network that is too small for the machines that bootstrap the cluster, or that the voucher admits. */
function capacityFaults(config: AgentConfig, token: NetworkToken | undefined): readonly RuleViolation[] {
  const bootstrap = token?.bootstrap ?? config.bootstrap
  const voucher = config.voucher === undefined ? undefined : parseVoucher(config.voucher, tokenPrimitives)
  const vouched = typeof voucher === 'object' ? voucher.machines : 0
  const nodes = Math.max(vouched, bootstrap !== undefined && 'expect' in bootstrap ? bootstrap.expect : 0)
  const capacity = podCapacity(config.spec.k3s) ?? nodes
  if (nodes <= capacity || !config.k3s.enabled) return []
  return [
    {
      path: nodes === vouched ? 'muster.voucher' : (config.saidBy.bootstrap ?? config.saidBy.token ?? ''),
      severity: 'warning',
      message: `is for ${nodes} nodes, but the pod network ${config.spec.k3s.clusterCidr} has room for ${capacity}: the others could not run pods`,
      suggestion: `Set \`muster.k3s.cluster_cidr: ${podNetworkFor(nodes)}\`. It cannot be changed after bootstrap.`,
    },
  ]
}

/** Warns of a token file on this machine that others can read. */
export function tokenFileRule(root: string): Rule {
  return ({ tokenFile }) => {
    const exposure = tokenFile === undefined ? undefined : exposureOf(join(root, tokenFile))
    if (exposure === undefined) return []
    const message = `${exposure.readers} can read the token in this file`
    return [{ path: 'muster.token_file', severity: 'warning', message, suggestion: exposure.remedy }]
  }
}

/** Reports an invalid voucher, or an admission mode under which no node could ever be admitted. */
function admissionFaults(
  { admission, voucher }: AgentConfig,
  { operatorKey }: NetworkToken,
): readonly RuleViolation[] {
  const path = voucher === undefined ? 'muster.admission' : 'muster.voucher'
  if (admission !== 'open' && operatorKey === 'none')
    return [
      {
        path,
        message: 'requires an operator key, but the token has none, so no node could be admitted',
        suggestion: 'Create a token with `muster token new`.',
      },
    ]
  const parsed = voucher === undefined ? undefined : parseVoucher(voucher, tokenPrimitives)
  return typeof parsed === 'string' ? [{ path, message: `is not a valid voucher: ${parsed}` }] : []
}

/** Keys of the configuration that conflict with the token. */
export function contradictions(
  { spec, bootstrap, saidBy }: AgentConfig,
  token: NetworkToken,
): readonly RuleViolation[] {
  return [
    differs(
      saidBy.bootstrap,
      bootstrap && describeBootstrap(bootstrap),
      token.bootstrap && describeBootstrap(token.bootstrap),
    ),
    differs(saidBy.controlPlane, spec.controlPlane, token.controlPlane),
    differs(saidBy.ipv4, spec.addresses.ipv4, chosenAddresses(token)),
  ].filter((fault) => fault !== undefined)
}

/** A token always contains addresses. The default ones do not count as a choice. */
function chosenAddresses({ addresses4 }: NetworkToken): string | undefined {
  return addresses4 === defaultSpec.addresses.ipv4 ? undefined : addresses4
}

/** Reports a key that differs from the token. `path` is that key; undefined if the configuration does not set it. */
function differs<T>(path: string | undefined, here: T, inToken: T | undefined): RuleViolation | undefined {
  if (path === undefined || inToken === undefined || here === inToken) return undefined
  const verb = path.startsWith('p2p.') ? 'means' : 'is set to'
  return {
    path,
    message: `${verb} \`${here}\`, but the token has \`${inToken}\`: remove this key, or create a new token`,
  }
}

export { tokenOf }
