import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { S3Target } from '../../src/core/ports.ts'
import { provideMinio } from './tools.ts'

export interface TestBucket extends AsyncDisposable {
  readonly target: S3Target
  /** A value for `muster.backup.s3`, and the variables of a reader. */
  readonly block: Readonly<Record<string, string>>
  readonly environment: Readonly<Record<string, string>>
}

export const bucketLogin = {
  bucket: 'fleet',
  access_key_id: 'bucket-user',
  secret_access_key: 'bucket-secret',
} as const

/** Starts MinIO with one empty bucket. @param enter words before its command, to start it in a network namespace */
export async function startMinio(host: string, enter: readonly string[] = []): Promise<TestBucket> {
  const home = mkdtempSync(join(tmpdir(), 'muster-minio-'))
  const endpoint = `http://${host}`
  const { bucket, access_key_id: accessKeyId, secret_access_key: secretAccessKey } = bucketLogin
  mkdirSync(join(home, 'data', bucket), { recursive: true })
  const env = {
    PATH: process.env['PATH'],
    HOME: home,
    MINIO_ROOT_USER: accessKeyId,
    MINIO_ROOT_PASSWORD: secretAccessKey,
    MINIO_UPDATE: 'off',
    MINIO_BROWSER: 'off',
  }
  const [program, ...words] = [
    ...enter,
    await provideMinio(),
    'server',
    '--address',
    host,
    join(home, 'data'),
  ]
  const child = spawn(program, words, { env })
  const exit = once(child, 'exit')
  let log = ''
  await new Promise<void>((resolve, reject) => {
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (part) => (log += String(part)).includes('API: http') && resolve())
    exit.then(() => reject(new Error(`MinIO exited: ${log}`)), reject)
  })
  return {
    target: { endpoint, bucket, region: 'us-east-1', prefix: '', accessKeyId, secretAccessKey },
    block: { endpoint, ...bucketLogin },
    environment: { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey },
    async [Symbol.asyncDispose]() {
      child.kill('SIGKILL')
      await exit
      rmSync(home, { recursive: true, force: true })
    },
  }
}
