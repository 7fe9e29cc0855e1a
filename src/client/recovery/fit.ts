import type { RecoveryNode, RecoveryResource } from '../../api/resources.ts'
import { historyOf } from '../../core/model/epoch.ts'
import type { ClusterSpec } from '../../core/model/spec.ts'
import { checkSpecChange } from '../../core/planner/spec-change.ts'
import type { OpenedBackup } from '../backups.ts'
import { refused } from './site.ts'

const encryption = 'secrets-encryption'

/** Checks that a cluster can run what a backup holds. Throws ERR_RECOVERY_REFUSED. */
export function checkFit(
  site: RecoveryResource,
  first: RecoveryNode,
  { plan, manifest }: Pick<OpenedBackup, 'plan' | 'manifest'>,
): void {
  // Nodes are registered again, so their addresses may differ.
  const saved = { ...effective(plan.body.spec, manifest.encryptsSecrets), addresses: site.spec.addresses }
  const verdict = checkSpecChange(effective(site.spec, site.encryptsSecrets), saved)
  if (!verdict.allowed) {
    const keys = verdict.frozen.map(
      ({ key, is, wanted }) => `${key} is ${is} here, and ${wanted} in the backup`,
    )
    throw refused(
      `the backup does not fit this cluster: ${keys.join('; ')}`,
      'These settings cannot change after bootstrap. Reset the machines, and boot them with the settings of the backup: `muster backup config FILE --operator-key KEY` prints its configuration.',
    )
  }
  if (isOlder(first.k3sVersion, manifest.k3sVersion))
    throw refused(
      `the backup was taken with k3s ${manifest.k3sVersion}, and ${first.name} has ${first.k3sVersion}`,
      'Kubernetes cannot be downgraded. Upgrade the nodes first: `muster rollout start --image SOURCE`.',
    )
}

/**
 * Whether a backup could bring back keys that this cluster has replaced. After a rekey, that is any backup that does not
 * descend from it: this cluster may have had the keys of another one, through a restore.
 * @param caHash that of the cluster's present CA
 */
export function mayHaveReplacedKeys(
  site: RecoveryResource,
  caHash: string,
  { manifest }: Pick<OpenedBackup, 'manifest'>,
): boolean {
  // A pinned backup does not name its history, and the plan has no CA during a restore.
  const descends = site.histories.includes(historyOf(manifest)) && manifest.epoch >= site.rekeyedIn
  return site.rekeyedIn > 0 && manifest.caHash !== caHash && (manifest.isPinned || !descends)
}

/** The spec with what the cluster's age implies about the encryption of Secrets. */
function effective(spec: ClusterSpec, encryptsSecrets: boolean): ClusterSpec {
  const serverArgs = { [encryption]: [String(encryptsSecrets)], ...spec.k3s.serverArgs }
  return { ...spec, k3s: { ...spec.k3s, serverArgs } }
}

/** Compares minor versions: patch releases store the same objects. */
function isOlder(version: string, than: string): boolean {
  const [a, b] = [version, than].map((text) => /^v(\d+)\.(\d+)/.exec(text)?.slice(1).map(Number))
  return a !== undefined && b !== undefined && (a[0]! - b[0]! || a[1]! - b[1]!) < 0
}
