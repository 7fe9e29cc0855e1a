import type { S3Target } from '../core/ports.ts'
import { readS3Address } from './s3-address.ts'
import { type BackupBlock, offsiteIntervalMs, statusIntervalMs, type VolumesBlock } from './schema/backup.ts'
import { durationMs } from './schema/fields.ts'
import type { Statements } from './statements.ts'

/** Where this node, if it is a server, also copies the backups that it takes. */
export interface BackupConfig {
  readonly directory: string | undefined
  readonly s3: S3Target | undefined
  /** The time between two off-site copies of etcd, if it is not the usual one. */
  readonly offsiteMs?: number
  /** Left out: no release is ever deleted from the directory. */
  readonly keptReleases?: number
  /** The time between two statuses, if it is not the usual one. Null: the site leaves none. */
  readonly statusMs?: number | null
}

const requiredKeys = ['endpoint', 'bucket', 'access_key_id', 'secret_access_key'] as const

/** Reads `muster.backup`. The result is empty if it names no target. */
export function readBackup(
  block: BackupBlock | undefined,
  statements: Statements,
): { backup?: BackupConfig } {
  const { directory, s3, keep_releases: keptReleases } = block ?? {}
  const more = {
    ...(keptReleases !== undefined && { keptReleases }),
    ...readStatus(block ?? {}, statements),
    ...readOffsiteInterval(block ?? {}, statements),
  }
  if (s3 === undefined) return directory === undefined ? {} : { backup: { directory, s3, ...more } }
  const missing = requiredKeys.filter((key) => s3[key] === undefined)
  if (missing.length > 0)
    statements.error('muster.backup.s3', `needs ${missing.map((key) => `\`${key}\``).join(', ')}`)
  const [accessKeyId = '', secretAccessKey = ''] = [s3.access_key_id, s3.secret_access_key].map((key) =>
    key?.replaceAll(/\p{Cf}/gu, '').trim(),
  )
  if (/^ASIA[A-Z\d]{16}$/.test(accessKeyId))
    statements.warning(
      'muster.backup.s3.access_key_id',
      'is a temporary key of AWS, which needs a session token and expires',
      'Use the access key of an IAM user.',
    )
  if (/^AKIA[A-Z\d]{16}$/.test(secretAccessKey))
    statements.warning('muster.backup.s3.secret_access_key', 'is the ID of an access key, not its secret')
  const address = readS3Address(s3, statements)
  return {
    backup: { directory, s3: { ...address, accessKeyId, secretAccessKey, proxy: s3.proxy }, ...more },
  }
}

function readOffsiteInterval(
  { offsite_interval: interval }: BackupBlock,
  statements: Statements,
): Pick<BackupConfig, 'offsiteMs'> {
  if (interval === undefined) return {}
  const offsiteMs = durationMs(interval)
  if (offsiteMs < offsiteIntervalMs.usual || offsiteMs > offsiteIntervalMs.max)
    statements.error('muster.backup.offsite_interval', 'must be between 1h and 24h')
  return { offsiteMs }
}

function readStatus(
  { status, status_interval: interval }: BackupBlock,
  statements: Statements,
): Pick<BackupConfig, 'statusMs'> {
  if (status === false) return { statusMs: null }
  if (interval === undefined) return {}
  const statusMs = durationMs(interval)
  if (statusMs < statusIntervalMs.min || statusMs > statusIntervalMs.max)
    statements.error('muster.backup.status_interval', 'must be between 5s and 1h')
  return { statusMs }
}

/** `share` and `keepFree` are percentages of the disk. */
export interface VolumeSettings {
  /** Undefined: it depends on the version that bootstrapped the cluster. */
  readonly isOn: boolean | undefined
  readonly share: number
  readonly keepFree: number
}

/** Old container images fill any disk in time, since the kubelet deletes them only below 15% of free space. */
export const volumeDefaults: VolumeSettings = { isOn: undefined, share: 25, keepFree: 12 }

export function readVolumes(block: VolumesBlock | undefined): { volumes?: VolumeSettings } {
  const {
    backup: isOn,
    disk_share: share = volumeDefaults.share,
    keep_free: keepFree = volumeDefaults.keepFree,
  } = block ?? {}
  return block === undefined ? {} : { volumes: { isOn, share, keepFree } }
}
