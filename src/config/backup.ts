import type { S3Target } from '../core/ports.ts'
import type { BackupBlock } from './schema/backup.ts'
import type { Statements } from './statements.ts'

/** Where this node, if it is a server, also copies the backups that it takes. */
export interface BackupConfig {
  readonly directory: string | undefined
  readonly s3: S3Target | undefined
}

const requiredKeys = ['endpoint', 'bucket', 'access_key_id', 'secret_access_key'] as const

/** Reads `muster.backup`. The result is empty if it names no target. */
export function readBackup(
  block: BackupBlock | undefined,
  statements: Statements,
): { backup?: BackupConfig } {
  const { directory, s3 } = block ?? {}
  if (s3 === undefined) return directory === undefined ? {} : { backup: { directory, s3 } }
  const missing = requiredKeys.filter((key) => s3[key] === undefined)
  if (missing.length > 0)
    statements.error('muster.backup.s3', `needs ${missing.map((key) => `\`${key}\``).join(', ')}`)
  if (s3.endpoint !== undefined && !URL.canParse(s3.endpoint))
    statements.error('muster.backup.s3.endpoint', 'is not a valid URL')
  const { endpoint = '', region = 'us-east-1', bucket = '', prefix = '' } = s3
  const { access_key_id: accessKeyId = '', secret_access_key: secretAccessKey = '' } = s3
  return { backup: { directory, s3: { endpoint, region, bucket, prefix, accessKeyId, secretAccessKey } } }
}
