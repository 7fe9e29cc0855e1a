import { orElse } from '../core/model/or-else.ts'
import type { S3Target } from '../core/ports.ts'
import type { S3Block } from './schema/backup.ts'
import type { Statements } from './statements.ts'

// Providers show a bucket's address in many forms, and people paste the one that they see.

type S3Address = Pick<S3Target, 'endpoint' | 'region' | 'bucket' | 'prefix' | 'hasBucketInHost'>

const key = 'muster.backup.s3'

/** Hosts of S3 services. A name in front of one is a bucket. */
const serviceHost =
  /^(s3|oss|cos|obs)[.-].*\.|^storage\.googleapis\.com$|\.(digitaloceanspaces|linodeobjects|your-objectstorage|vultrobjects|r2\.cloudflarestorage)\.com$/

/** Providers that name the region in the host, and refuse a signature for another one. */
const regionInHost =
  /(?:^|\.)s3(?:-fips)?[.-](?:dualstack\.)?(?!accelerate|external)([a-z\d-]+)\.(?:(?:vpce\.)?amazonaws\.com(?:\.cn)?|backblazeb2\.com|wasabisys\.com|scw\.cloud|(?:io\.)?cloud\.ovh\.net)$/

/** Where uploads go. */
export function readS3Address(block: S3Block, statements: Statements): S3Address {
  const [bucket = '', ...inBucket] = namesOf((block.bucket ?? '').replace(/^(s3:\/\/|arn:[\w-]+:s3:::)/, ''))
  const written = block.endpoint?.trim() ?? ''
  const url = URL.parse(written.includes('://') ? written : `https://${written}`)
  if (url === null || bucket === '') {
    if (url === null && written !== '') statements.error(`${key}.endpoint`, 'is not a valid URL')
    return { endpoint: written, region: '', bucket, prefix: '' }
  }
  const hasBucketInHost = isBucketInHost(url, bucket, block, statements)
  const { base, folder } = splitPath(url, bucket, hasBucketInHost, statements)
  if (hasBucketInHost && !url.hostname.startsWith(`${bucket}.`)) url.hostname = `${bucket}.${url.hostname}`
  const inPrefix = namesOf(`${block.prefix ?? ''}/`.replace(`s3://${bucket}/`, ''))
  const folders = new Set([folder, inBucket, inPrefix].map((names) => names.join('/')).filter(Boolean))
  if (folders.size > 1)
    statements.error(
      key,
      `names different folders: ${[...folders].join(' and ')}`,
      'Name it only in `prefix`.',
    )
  const [prefix = ''] = folders
  const region = regionOf(url, block.region, statements)
  return { endpoint: url.origin + base, region, bucket, prefix, hasBucketInHost }
}

function namesOf(path: string): readonly string[] {
  return path.trim().split('/').filter(Boolean)
}

function isBucketInHost(
  { hostname }: URL,
  bucket: string,
  { endpoint = '', path_style: isPathStyle }: S3Block,
  statements: Statements,
): boolean {
  if (isPathStyle === false && /^[\d.]+$|:/.test(hostname))
    statements.error(`${key}.path_style`, 'must be true for an endpoint that is an IP address')
  const named = /^(.+)\.s3[.-](?!.*vpce).*amazonaws\.com$/.exec(hostname)?.[1] ?? bucket
  if (named !== bucket)
    statements.warning(`${key}.endpoint`, `is the address of the bucket \`${named}\`, not of \`${bucket}\``)
  if (isPathStyle !== undefined) return !isPathStyle
  if (!hostname.startsWith(`${bucket}.`)) return false
  // `backups.example.org` may well be a server with a bucket `backups`.
  // With a plain origin, released versions name the bucket in the path, and a key's policy may allow only that place.
  const isInHost =
    !/^https?:\/\/[^/]+\/?$/.test(endpoint) && serviceHost.test(hostname.slice(bucket.length + 1))
  statements.warning(
    `${key}.endpoint`,
    `already contains the name of the bucket; uploads ${isInHost ? 'do not repeat' : 'repeat'} it in the path`,
    "Set `path_style: false` if this is the bucket's own address, or `path_style: true` if it is the service's.",
  )
  return isInHost
}

/** What an endpoint's path has before the bucket, as Supabase's `/storage/v1/s3`, and after it. */
function splitPath(
  { hostname, pathname }: URL,
  bucket: string,
  hasBucketInHost: boolean,
  statements: Statements,
): { readonly base: string; readonly folder: readonly string[] } {
  const suggestion = 'Use the address of the S3 API, such as https://s3.eu-central-1.amazonaws.com.'
  if (
    /console\.aws\.amazon\.com$|(^|\.)s3-website[.-]|\.r2\.dev$|\.cdn\.digitaloceanspaces\.com$/.test(
      hostname,
    )
  )
    statements.warning(`${key}.endpoint`, 'is an address for browsers, which takes no uploads', suggestion)
  const names = namesOf(orElse(() => decodeURIComponent(pathname), pathname))
  if (hasBucketInHost) return { base: '', folder: names[0] === bucket ? names.slice(1) : names }
  const at = names.includes(bucket) ? names.indexOf(bucket) : names.length
  if (at > 0 && names[at - 1] !== 's3')
    statements.error(
      `${key}.endpoint`,
      `has a path that does not begin with the bucket \`${bucket}\``,
      suggestion,
    )
  return { base: ['', ...names.slice(0, at)].join('/'), folder: names.slice(at + 1) }
}

function regionOf({ hostname }: URL, written: string | undefined, statements: Statements): string {
  const named = regionInHost.exec(hostname)?.[1]
  if (named !== undefined && written !== undefined && named !== written)
    statements.warning(`${key}.region`, `differs from the region of the endpoint, ${named}`)
  return written ?? named ?? 'us-east-1'
}
