import type { K3sSecrets, K3sStep, K3sStepResult } from '../../src/core/k3s/types.ts'
import type { Etcd, K3sSurroundings, Place, Snapshot } from './k3s-parts.ts'

type Restore = Extract<K3sStep, { kind: 'restore' }>

/** The stages of a restore, as in src/adapters/k3s/restore.ts. A power cut can end it after each. */
export const restoreStages = ['stopped', 'built', 'put aside', 'swapped'] as const
export type RestoreStage = (typeof restoreStages)[number]

/** What a restore needs from the rest of the model. */
export interface RestoreSite extends Pick<K3sSurroundings, 'backup' | 'restores' | 'tell'> {
  stop(): void
  /** A new CA. */
  newAuthority(): string
  /** A new etcd whose only member is this machine's. */
  newEtcd(snapshot: Snapshot): Etcd
}

/** The passwords belong to the CA. Those of a bootstrapped cluster are the same everywhere. */
export function secretsOf(caHash: string, hasNewKeys: boolean): K3sSecrets {
  const suffix = hasNewKeys ? caHash.slice(0, 8) : ''
  return { caHash, serverPassword: `s${suffix}`, agentPassword: `a${suffix}` }
}

/** The database on a disk; undefined if there is none. */
export function databaseOf({ etcd, writes, authority, hasNewKeys }: Readonly<Place>): Snapshot | undefined {
  return etcd && { writes, authority, hasNewKeys }
}

/** Carries out a restore up to a stage. It continues after the last stage that an earlier attempt has completed. */
export function restore(
  machine: number,
  place: Place,
  step: Restore,
  site: RestoreSite,
  until: RestoreStage,
): K3sStepResult {
  const { grant, source } = step
  const failed = (detail: string): K3sStepResult => ({ kind: 'failed', step: 'restore', detail })
  if (!place.made.has(grant)) {
    site.stop()
    if (until === 'stopped') return failed('interrupted')
    if (place.built?.grant !== grant) {
      const found = source.kind === 'backup' ? site.backup(machine, source.id) : databaseOf(place)
      if (found === undefined) return failed('the source is not here')
      if (!site.restores(source.kind === 'backup' ? source.id : `${place.etcd?.memberId}`))
        return failed('k3s refused the snapshot')
      const keys = step.newKeys ? { authority: site.newAuthority(), hasNewKeys: true } : {}
      place.built = { ...found, ...keys, grant }
    }
    if (until === 'built') return failed('interrupted')
    Object.assign(place, { etcd: undefined, writes: [], tombstone: false, registered: false })
    if (until === 'put aside') return failed('interrupted')
    const { authority, hasNewKeys, writes } = place.built
    const etcd = site.newEtcd(place.built)
    place.made.clear()
    place.made.set(grant, authority)
    Object.assign(place, { authority, hasNewKeys, writes, built: undefined, hasStaleNodes: true })
    place.etcd = { key: etcd.key, memberId: etcd.members[0]!.id }
    site.tell({ machine, what: 'restored', detail: `${writes.length} writes`, etcd })
  }
  return { kind: 'authority', grant, secrets: secretsOf(place.authority, place.hasNewKeys) }
}
