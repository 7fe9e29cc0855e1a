import type { LocalVolume } from '../model/volumes.ts'
import { policyOf } from './volume-policy.ts'

// local-path erases a volume as soon as its claim is deleted. It leaves a guarded one alone until that has had a last backup.

function isSaved({ shape, annotations, isEphemeral }: LocalVolume): boolean {
  return shape !== undefined && isEphemeral !== true && policyOf(annotations).isOn
}

/**
 * The guard that a volume should get; undefined if it stays as it is.
 * @param backups `unable`: this node cannot take any, but others may
 */
export function guardChange(volume: LocalVolume, backups: 'on' | 'off' | 'unable'): boolean | undefined {
  if (volume.isGuarded === undefined) return undefined
  if (volume.isGuarded)
    return volume.isReleased && (backups === 'off' || !isSaved(volume)) ? false : undefined
  return !volume.isReleased && backups === 'on' && isSaved(volume) ? true : undefined
}

/** Whether only its last backup keeps it from being erased. */
export function awaitsLastBackup(volume: LocalVolume): boolean {
  const { isReleased, isGuarded, shape } = volume
  return isReleased === true && isGuarded === true && shape?.reclaimPolicy === 'Delete' && isSaved(volume)
}
