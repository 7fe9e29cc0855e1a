import { z } from 'zod'
import { path, pattern, text } from './fields.ts'

type S3Key = 'endpoint' | 'region' | 'bucket' | 'prefix' | 'access_key_id' | 'secret_access_key'

/** Off-site copies of backups. */
export interface BackupBlock {
  directory?: string | undefined
  s3?: { [Key in S3Key]?: string | undefined } | undefined
}

/** Schema of the block `muster.backup:`. */
export const backupSchema: z.ZodType<BackupBlock | undefined> = z
  .strictObject({
    directory: path(
      'An existing directory, such as a mounted network share, that servers copy backups to. Old ones are pruned as on the nodes.',
    ),
    s3: z
      .strictObject({
        endpoint: pattern(
          /^https?:\/\/[^\s/?#@]+\/?$/,
          'a URL without a path, such as https://s3.example.org',
          'URL of the S3 service, without the bucket.',
        ),
        region: pattern(/^[\w-]+$/, 'a region such as eu-central-1', 'Region of the bucket.', 'us-east-1'),
        bucket: pattern(/^\w[\w.-]+$/, 'the name of a bucket', 'Name of the bucket.'),
        prefix: text('Folder in the bucket.', 'sites/hamburg'),
        access_key_id: pattern(
          /^[!-~]+$/,
          'a key without blanks',
          'ID of an access key. It needs only `s3:PutObject`.',
        ),
        secret_access_key: text('Secret of the access key.'),
      })
      .optional()
      .describe(
        'An S3 bucket that servers upload backups to. muster never deletes there: set a lifecycle rule.',
      ),
  })
  .optional()
  .describe('Off-site copies of the encrypted backups. Backups on the nodes need no setting.')
