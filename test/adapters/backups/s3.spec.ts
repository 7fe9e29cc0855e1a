// Proves the upload to S3 against a server that checks the signature with another implementation, and that credentials stay
// out of errors and of the printed configuration.
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { AwsV4Signer } from 'aws4fetch'
import { afterAll, expect, it, vi } from 'vitest'
import { S3Pool } from '../../../src/adapters/backups/s3-client.ts'
import { S3Process } from '../../../src/adapters/backups/s3-process.ts'
import { getObject, putObject } from '../../../src/adapters/backups/s3.ts'
import { Job } from '../../../src/agent/features/backups/job.ts'
import type { Invocation } from '../../../src/cli/command.ts'
import { fleetAccessOf } from '../../../src/cli/fleet/access.ts'
import { newNetwork } from '../../../src/client/operator.ts'
import { readConfig } from '../../../src/config/index.ts'
import { withoutSecrets } from '../../../src/config/secrets.ts'
import type { S3Target } from '../../../src/core/ports.ts'
import { MockRegistry } from '../../os/registry/mock.ts'

const credentials = { accessKeyId: 'AKIAEXAMPLE', secretAccessKey: 'very/secret+key' }
/** Not a name that AWS would give. */
const region = 'north_1'
const objects = new Map<string, Buffer>()

async function isGenuine({ url, headers }: IncomingMessage, body: Buffer): Promise<boolean> {
  const signed = /SignedHeaders=([^,]*)/.exec(headers.authorization ?? '')![1]!.split(';')
  const signer = new AwsV4Signer({
    ...credentials,
    allHeaders: true,
    method: 'PUT',
    url: `http://${headers.host}${url}`,
    headers: {
      ...Object.fromEntries(signed.map((name) => [name, String(headers[name])])),
      'content-md5': createHash('md5').update(body).digest('base64'),
      'x-amz-content-sha256': createHash('sha256').update(body).digest('hex'),
    },
    service: 's3',
    region,
    datetime: String(headers['x-amz-date']),
  })
  return headers.authorization === (await signer.authHeader())
}

const server = createServer((request, response) => {
  void buffer(request).then(async (body) => {
    if (await isGenuine(request, body)) objects.set(decodeURIComponent(request.url!.split('?')[0]!), body)
    else
      response
        .writeHead(403)
        .write('<Error><Code>SignatureDoesNotMatch</Code><AWSAccessKeyId>AKIAEXAMPLE</AWSAccessKeyId>')
    response.end()
  })
}).listen(0, '127.0.0.1')
await once(server, 'listening')
const host = `127.0.0.1:${(server.address() as AddressInfo).port}`

const directory = mkdtempSync(join(tmpdir(), 'muster-s3-'))
const content = randomBytes(600_000)
const upload = {
  path: join(directory, 'file'),
  bytes: content.length,
  name: 'one.age',
  sender: new S3Pool(),
  signal: new AbortController().signal,
}
writeFileSync(upload.path, content)
const target: S3Target = {
  ...credentials,
  endpoint: `http://${host}`,
  region,
  bucket: 'b1',
  prefix: '/sites/köln (1)/',
}

afterAll(() => {
  upload.sender[Symbol.dispose]()
  server.close()
  rmSync(directory, { recursive: true })
})

it("uploads a file with a valid signature, whatever is set for AWS's tools", async () => {
  for (const name of ['AWS_USE_FIPS_ENDPOINT', 'AWS_USE_DUALSTACK_ENDPOINT']) vi.stubEnv(name, 'true')
  using sender = new S3Pool()
  await putObject(target, { ...upload, sender })
  expect(objects.get('/b1/sites/köln (1)/one.age')?.equals(content)).toBe(true)
})

it('says that a file is missing', async () => {
  await expect(putObject(target, { ...upload, path: join(directory, 'none') })).rejects.toThrow('ENOENT')
})

it('reports a refusal without the access key', async () => {
  await expect(putObject({ ...target, secretAccessKey: 'wrong' }, upload)).rejects.toThrow(
    /responded with 403 SignatureDoesNotMatch$/,
  )
})

it('is configured with all its keys, whose credentials are neither printed nor in the spec', () => {
  const read = (keys: string): ReturnType<typeof readConfig> => {
    const text = `#cloud-config\nmuster:\n  token: ${newNetwork({ name: 'a' }).token}\n  backup:\n    s3: { ${keys} }\n`
    return readConfig([{ path: 'site.yaml', text }], 'agent')
  }
  const { config } = read(
    'endpoint: "https://s3.example.org", bucket: b1, access_key_id: AKIAEXAMPLE, secret_access_key: very/secret+key',
  )
  expect(config?.backup?.s3).toMatchObject({ ...credentials, region: 'us-east-1' })
  expect(JSON.stringify([withoutSecrets(config), config?.spec])).not.toMatch(/AKIA|secret\+key/)
  expect(read('bucket: b1').diagnostics.map(({ message }) => message)).toContain(
    'needs `endpoint`, `access_key_id`, `secret_access_key`',
  )
})

it("takes a reader's session token from the variables, or from the file that has its key", () => {
  const environment = { AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b', AWS_SESSION_TOKEN: 'c/d==' }
  const tokenWith = (more?: string): string | undefined => {
    const path = join(directory, 'credentials')
    writeFileSync(path, `[default]\naws_access_key_id = e\naws_secret_access_key = f\n${more}`)
    const flags = { text: () => (more === undefined ? undefined : path) }
    return fleetAccessOf({ flags, terminal: { environment } } as unknown as Invocation).credentials
      ?.sessionToken
  }
  expect([tokenWith(), tokenWith('aws_session_token = g+h='), tokenWith('')]).toEqual([
    'c/d==',
    'g+h=',
    undefined,
  ])
})

it('leaves the bucket out of the path if the host names it', async () => {
  await putObject({ ...target, prefix: 'north', hasBucketInHost: true }, upload)
  expect(objects.has('/north/one.age')).toBe(true)
})

it('does not take a web page for a stored backup', async () => {
  await using portal = await MockRegistry.start()
  portal.intercept = (request, response) => request.resume().on('end', () => response.end('<html>Log in'))
  await expect(putObject({ ...target, endpoint: `http://${portal.host}` }, upload)).rejects.toThrow(
    'a web page',
  )
})

it('is not repeated before the time that the server asks for', async () => {
  await using busy = await MockRegistry.start()
  busy.intercept = (request, response) =>
    request.resume().on('end', () => response.writeHead(503, { 'retry-after': '600' }).end())
  // The wait must also get out of an agent's child process.
  const sender = new S3Process()
  let now = 0
  const job = new Job({ now: () => now, retryMs: 1, onError: () => undefined })
  for (now of [0, 599_000, 600_000]) {
    job.offer(() => putObject({ ...target, endpoint: `http://${busy.host}` }, { ...upload, sender }))
    await job.settled
  }
  expect(busy.requests).toHaveLength(2)
})

it('names the cause of a failed part, although the key may not remove the others', async () => {
  await using full = await MockRegistry.start()
  const answers: Readonly<Record<string, readonly [number, string]>> = {
    POST: [200, '<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>'],
    PUT: [400, '<Error><Code>QuotaExceeded</Code></Error>'],
    DELETE: [403, '<Error><Code>AccessDenied</Code></Error>'],
  }
  const methods: string[] = []
  full.intercept = (request, response) => {
    const [status, text] = answers[request.method!]!
    methods.push(request.method!)
    return request.resume().on('end', () => response.writeHead(status).end(text))
  }
  const large = {
    name: 'large',
    content: Buffer.alloc(6e6),
    bytes: 6e6,
    signal: upload.signal,
    sender: upload.sender,
  }
  await expect(putObject({ ...target, endpoint: `http://${full.host}` }, large)).rejects.toThrow(
    '400 QuotaExceeded',
  )
  expect(methods).toEqual(['POST', 'PUT', 'DELETE'])
})

it.each([
  ['<html>Log in</html>', 'did not confirm'],
  ['<Error><Code>InternalError</Code></Error>', 'InternalError'],
])('does not take 200 with %s for the completion of an upload in parts', async (text, cause) => {
  await using server = await MockRegistry.start()
  const begun = '<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>'
  server.intercept = (request, response) => {
    const body = request.method !== 'POST' ? '' : request.url!.includes('uploadId') ? text : begun
    return request.resume().on('end', () => response.writeHead(200, { etag: '"1"' }).end(body))
  }
  const large = {
    name: 'large',
    content: Buffer.alloc(6e6),
    bytes: 6e6,
    signal: upload.signal,
    sender: upload.sender,
  }
  await expect(putObject({ ...target, endpoint: `http://${server.host}` }, large)).rejects.toThrow(cause)
})

it('sends nothing that some providers and proxies refuse', async () => {
  await using picky = await MockRegistry.start()
  picky.intercept = (request, response) => {
    const status = request.url!.includes('?') ? 400 : request.headers.expect ? 417 : 200
    return request.resume().on('end', () => response.writeHead(status).end())
  }
  await putObject({ ...target, endpoint: `http://${picky.host}` }, upload)
  expect(picky.requests).toHaveLength(2)
})

it.each([
  ['only the missing part', 0, ['begin', '1', '2', '2', 'complete']],
  ['every part that has changed', 1, ['begin', '1', '2', '1', '2', 'complete']],
  [
    'everything, if the bucket has dropped the parts',
    0,
    ['begin', '1', '2', '2', 'begin', '1', '2', 'complete'],
  ],
])('sends %s after a long outage', async (name, byte, expected) => {
  await using bucket = await MockRegistry.start()
  const [steps, outage] = [[] as string[], new AbortController()]
  bucket.intercept = (request, response) => {
    const query = new URL(request.url!, 'http://bucket').searchParams
    steps.push(query.get('partNumber') ?? (query.has('uploads') ? 'begin' : 'complete'))
    if (steps.length === 3) return (outage.abort(), true)
    const isDropped = steps.length === 4 && name.includes('dropped')
    const text = isDropped
      ? '<Error><Code>NoSuchUpload</Code></Error>'
      : '<Result><UploadId>1</UploadId><ETag>1</ETag></Result>'
    return request
      .resume()
      .on('end', () => response.writeHead(isDropped ? 404 : 200, { etag: '1' }).end(text))
  }
  const put = (first: number, signal: AbortSignal): Promise<void> =>
    putObject(
      { ...target, endpoint: `http://${bucket.host}` },
      { name, content: Buffer.alloc(6e6).fill(first, 0, 1), bytes: 6e6, signal, sender: upload.sender },
    )
  await expect(put(0, outage.signal)).rejects.toThrow('abort')
  await put(byte, upload.signal)
  expect(steps).toEqual(expected)
})

it('does not join two versions of an object', async () => {
  await using bucket = await MockRegistry.start()
  bucket.intercept = ({ headers }, response) =>
    headers.range === undefined
      ? response
          .writeHead(200, { etag: '1', 'content-length': 4 })
          .write('ab', () => response.socket?.end()) || true
      : response.writeHead(206, { etag: '2', 'content-range': 'bytes 2-3/4' }).end('CD')
  await expect(buffer(getObject({ ...target, endpoint: `http://${bucket.host}` }, upload))).rejects.toThrow(
    'has changed',
  )
})
