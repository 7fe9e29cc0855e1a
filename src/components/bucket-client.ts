import { S3Pool } from '../adapters/backups/s3-client.ts'
import { serveS3 } from '../adapters/backups/s3-process.ts'

/** Composition root of the process through which an agent reaches its bucket. */
export function serveBucket(parent: NodeJS.Process): void {
  serveS3(parent, new S3Pool())
}
