import { z } from 'zod'
import { duration, flag, path, pattern, text, whole } from './fields.ts'

type S3Key = 'endpoint' | 'region' | 'bucket' | 'prefix' | 'access_key_id' | 'secret_access_key'

/** The block `muster.backup.s3:`. */
export type S3Block = { [Key in S3Key]?: string | undefined } & {
  path_style?: boolean | undefined
  proxy?: string | boolean | undefined
}

const proxyError = 'expected true, false, or a URL such as http://proxy.example.org:3128'

/** Off-site copies of backups. */
export interface BackupBlock {
  directory?: string | undefined
  s3?: S3Block | undefined
  offsite_interval?: string | undefined
  keep_releases?: number | undefined
  status?: boolean | undefined
  status_interval?: string | undefined
}

export const offsiteIntervalMs = { usual: 3_600_000, max: 86_400_000 } as const
export const statusIntervalMs = { min: 5_000, usual: 300_000, max: 3_600_000 } as const

/** Schema of the block `muster.backup:`. */
export const backupSchema: z.ZodType<BackupBlock | undefined> = z
  .strictObject({
    directory: path(
      'An existing directory, such as a mounted network share, that servers copy backups to. Old ones are pruned as on the nodes.',
    ),
    s3: z
      .strictObject({
        endpoint: pattern(
          /^\s*(https?:\/\/|(?!.*:\/\/))[^\s/?#@][^\s?#@]*\s*$/,
          'the URL of an S3 service, such as https://s3.example.org',
          'URL of the S3 service, or of the bucket.',
        ),
        region: pattern(
          /^[\w-]+$/,
          'a region such as eu-central-1',
          'Region of the bucket, unless the endpoint of a well-known provider names it.',
          'us-east-1',
        ),
        bucket: pattern(
          /^\s*(s3:\/\/|arn:[\w-]+:s3:::)?\w[\w.-]+(\/[^*]*)?\s*$/,
          'the name of a bucket',
          'Name of the bucket, or its `s3://` URL.',
        ),
        prefix: text('Folder in the bucket.', 'sites/hamburg'),
        access_key_id: pattern(
          /^\s*[!-~]+\s*$/,
          'a key without blanks',
          'ID of an access key. It needs only `s3:PutObject`.',
        ),
        secret_access_key: text('Secret of the access key.'),
        path_style: flag(
          'Whether uploads name the bucket in the path, not in the host. Set it to `false` if the endpoint is that of the bucket.',
        ),
        proxy: z
          .union([z.boolean(), z.string().regex(/^https?:\/\/\S+$/, { error: proxyError })], {
            error: proxyError,
          })
          .optional()
          .describe(
            "`true` uploads through the machine's proxy, and a URL through that one. By default, uploads are direct.",
          ),
      })
      .optional()
      .describe(
        'An S3 bucket that servers upload backups to. muster never deletes there: set a lifecycle rule.',
      ),
    offsite_interval: duration(
      'The time between two off-site copies of scheduled etcd backups, from 1h to 24h.',
      offsiteIntervalMs.usual,
    ),
    keep_releases: whole(
      1,
      1_000,
      'How many earlier releases of each application a server keeps in the directory, which no other site may use. Default: all.',
    ),
    status: flag(
      'Whether the site also leaves its status there, for `muster fleet`. It is signed, but not encrypted.',
      true,
    ),
    status_interval: duration('The time between two statuses, from 5s to 1h.', statusIntervalMs.usual),
  })
  .optional()
  .describe('Off-site copies of the encrypted backups. Backups on the nodes need no setting.')

export interface VolumesBlock {
  backup?: boolean | undefined
  disk_share?: number | undefined
  keep_free?: number | undefined
}

/** Schema of the block `muster.volumes:`. */
export const volumesSchema: z.ZodType<VolumesBlock | undefined> = z
  .strictObject({
    backup: flag(
      'Whether muster backs up and moves `local-path` volumes. By default it does, unless a version before 0.4.0 bootstrapped the cluster.',
    ),
    disk_share: whole(
      1,
      90,
      "The percentage of a node's disk that earlier backups of volumes may take, besides one complete backup of each.",
      25,
    ),
    keep_free: whole(
      6,
      90,
      'The percentage that they leave free. The kubelet deletes unused images only below 15, so with more than that, old images can stop the backups. It evicts pods below 5.',
      12,
    ),
  })
  .optional()
  .describe('Backups of volumes.')
