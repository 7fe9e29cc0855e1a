import { accessOf } from '../model/access.ts'
import type { Crypto } from '../model/crypto.ts'
import type { Hash } from '../model/ids.ts'
import { levelOf } from '../model/level.ts'
import type { ClusterPlan } from '../model/plan.ts'
import type { ClusterSpec } from '../model/spec.ts'
import type { SignedStatement } from '../model/statement.ts'
import type { SignedOf } from './evidence.ts'
import { statementsOf } from './evidence.ts'
import type { FrozenKey, Wait } from './notes.ts'
import { frozenSentence } from './sentences.ts'

/** Whether a spec may follow another in a running cluster. */
export type SpecVerdict =
  | { readonly allowed: true }
  | { readonly allowed: false; readonly frozen: readonly FrozenKey[]; readonly message: string }

/**
 * Server flags that k3s compares when a server joins, with the values that it uses if they are not set. After a change,
 * every new server would be refused, while the old ones wait for it before they restart with the new flag.
 * Source: `CriticalControlArgs` in k3s' pkg/daemons/config/types.go.
 */
const criticalFlags: Readonly<Record<string, string>> = {
  'disable-cloud-controller': 'false',
  'disable-helm-controller': 'false',
  'disable-network-policy': 'false',
  'egress-selector-mode': 'agent',
  'embedded-registry': 'false',
  'flannel-external-ip': 'false',
  'flannel-ipv6-masq': 'false',
  'secrets-encryption-provider': 'aescbc',
  'supervisor-metrics': 'false',
}

const encryption = 'secrets-encryption'

/** Keys that cannot change after the charter: addresses are in use, and k3s refuses servers that differ in the rest. */
const frozenKeys: readonly (readonly [key: string, read: (spec: ClusterSpec, level: number) => string])[] = [
  ['addresses.ipv4', (spec) => spec.addresses.ipv4],
  ['k3s.clusterCidr', (spec) => spec.k3s.clusterCidr],
  ['k3s.serviceCidr', (spec) => spec.k3s.serviceCidr],
  ['k3s.clusterDns', (spec) => spec.k3s.clusterDns],
  ['k3s.clusterDomain', (spec) => spec.k3s.clusterDomain],
  ['k3s.flannelBackend', (spec) => spec.k3s.flannelBackend],
  // The other packaged components can be switched on and off in a running cluster.
  ['servicelb in k3s.disable', (spec) => String(disabled(spec).includes('servicelb'))],
  ...Object.entries(criticalFlags).map(
    ([flag, unset]) =>
      [`k3s.serverArgs.${flag}`, (spec: ClusterSpec) => flagValue(spec, flag, unset)] as const,
  ),
  [`k3s.serverArgs.${encryption}`, encryptionOf],
]

/**
 * At level 1, an unset flag means the k3s default. From level 2 on bootstrap chooses it, so unset is a distinct value.
 */
function encryptionOf(spec: ClusterSpec, level: number): string {
  return level > 1 && spec.k3s.serverArgs[encryption] === undefined
    ? 'not set'
    : flagValue(spec, encryption, 'false')
}

/** Packaged components that are disabled, in any form that k3s accepts. */
function disabled({ k3s }: ClusterSpec): readonly string[] {
  return [...k3s.disable, ...(k3s.serverArgs['disable'] ?? [])].flatMap((names) => names.split(','))
}

/** The value that k3s uses for a flag: the last one given. All spellings of a boolean become `true` or `false`. */
function flagValue({ k3s }: ClusterSpec, flag: string, unset: string): string {
  const value = k3s.serverArgs[flag]?.at(-1) ?? unset
  if (unset !== 'false') return value
  return /^(1|t|true)$/i.test(value) ? 'true' : 'false'
}

/**
 * Compares the keys that cannot change after the charter.
 * @param level that of the plan with the current spec
 */
export function checkSpecChange(current: ClusterSpec, wanted: ClusterSpec, level = 1): SpecVerdict {
  const frozen = frozenKeys
    .map(([key, read]) => ({ key, is: read(current, level), wanted: read(wanted, level) }))
    .filter((key) => key.is !== key.wanted)
  return frozen.length === 0 ? { allowed: true } : { allowed: false, frozen, message: frozenSentence(frozen) }
}

/** Digest of a whole spec. Machines with different specs do not bootstrap a cluster together. */
export function specDigest(spec: ClusterSpec, crypto: Crypto): Hash {
  return crypto.digest('muster/spec/1', spec)
}

/** The newest valid spec request that no plan has applied yet, and why others are refused. */
export function pendingSpec(
  parent: ClusterPlan,
  statements: readonly SignedStatement[],
): { readonly request: SignedOf<'spec'> | undefined; readonly waits: readonly Wait[] } {
  const { operatorSerial, spec } = parent.body
  const { operators } = accessOf(parent.body)
  const waits: Wait[] = []
  const fresh = statementsOf(statements, 'spec', parent.header)
    .filter(({ signer, statement }) => operators.includes(signer) && statement.serial > operatorSerial)
    .filter(({ statement }) => {
      const verdict = checkSpecChange(spec, statement.spec, levelOf(parent.header))
      if (!verdict.allowed)
        waits.push({ code: 'spec-refused', serial: statement.serial, frozen: verdict.frozen })
      return verdict.allowed
    })
    .toSorted((a, b) => b.statement.serial - a.statement.serial)
  return { request: fresh[0], waits }
}
