// Proves uploads and downloads with a real S3 server that has a company's certificate, behind a real proxy with a login.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer, text as readText } from 'node:stream/consumers'
import {
  type BucketLifecycleConfiguration,
  HeadObjectCommand,
  ListObjectsV2Command,
  PutBucketLifecycleConfigurationCommand,
  S3Client,
} from '@aws-sdk/client-s3'
import { AwsV4Signer } from 'aws4fetch'
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest'
import { writeRelease } from '../../simulations/sequences/site/apps.ts'
import { copyOffsite } from '../../src/adapters/backups/offsite.ts'
import { S3Pool } from '../../src/adapters/backups/s3-client.ts'
import { getObject, listFolders, putObject } from '../../src/adapters/backups/s3.ts'
import { StatusReader, writeStatus } from '../../src/adapters/backups/status-files.ts'
import { bucketTarget } from '../../src/adapters/backups/volume-targets.ts'
import { fetchBytes } from '../../src/adapters/fetch.ts'
import { Library } from '../../src/agent/features/apps/library.ts'
import { Memory } from '../../src/agent/features/apps/memory.ts'
import { offsiteCopies } from '../../src/agent/features/apps/offsite.ts'
import { Intake } from '../../src/agent/features/rollouts/intake.ts'
import type { AppItem } from '../../src/api/app-resources.ts'
import { openPackFiles } from '../../src/apps/pack.ts'
import { blobsOf } from '../../src/apps/release.ts'
import { releaseIn } from '../../src/apps/request.ts'
import { AppStore } from '../../src/apps/store.ts'
import { supplyReleases } from '../../src/client/apps/requests.ts'
import { Session } from '../../src/client/session.ts'
import { verifier } from '../../src/components/app-tools.ts'
import { createAppPorts } from '../../src/components/apps.ts'
import type { S3Target } from '../../src/core/ports.ts'
import { sendRequest } from '../../src/system/http.ts'
import { realTime } from '../../src/system/time.ts'
import { contextWith, onePass, serveRoutes } from '../support/controllers.ts'
import { timeFactor } from '../support/time-factor.ts'
import { provideMinio } from '../support/tools.ts'
import { freePort } from '../../src/lab/vm/free-port.ts'

const directory = mkdtempSync(join(tmpdir(), 'muster-company-'))
const at = (name: string): string => join(directory, name)
const running = new AsyncDisposableStack()
const credentials = { accessKeyId: 'north', secretAccessKey: 'very/secret+key', region: 'eu-central-1' }
/** Small enough for one write, so that no refusal comes in the middle of it. */
const content = randomBytes(1_000)
const patience = { timeout: 60_000 * timeFactor, interval: 100 }
const guide = readFileSync(join(import.meta.dirname, '../../docs/guides/backups.md'), 'utf8')
const [writerPolicy = '', readerPolicy = '', lifecycle = ''] = [...guide.matchAll(/```json\n(.*?)```/gs)].map(
  ([, text]) => text,
)
let [endpoint, proxy] = ['', '']

function start(program: string, words: readonly string[], env: NodeJS.ProcessEnv = process.env): void {
  const child = spawn(program, words, { stdio: 'ignore', env })
  const exit = once(child, 'exit')
  running.defer(async () => void (child.kill('SIGKILL') && (await exit)))
}

/** A request by the bucket's owner. */
async function administer(
  path: string,
  headers: Record<string, string>,
  body = '',
  { method, service } = { method: 'PUT', service: 's3' },
): Promise<string> {
  const request = { url: endpoint + path, method, body }
  const signed = await new AwsV4Signer({ ...credentials, ...request, service, headers }).sign()
  const ca = readFileSync(at('public.crt'))
  const response = await sendRequest({ ...request, headers: Object.fromEntries(signed.headers), ca })
  const text = await readText(response)
  expect(response.statusCode, text).toBe(200)
  return text
}

/** A key with a session token, as single sign-on gives, that may do only what the policy allows. */
async function temporaryKey(
  Policy: string,
): Promise<Pick<S3Target, 'accessKeyId' | 'secretAccessKey' | 'sessionToken'>> {
  const form = String(new URLSearchParams({ Action: 'AssumeRole', Version: '2011-06-15', Policy }))
  const headers = { 'content-type': 'application/x-www-form-urlencoded' }
  const answer = await administer('/', headers, form, { method: 'POST', service: 'sts' })
  const field = (name: string): string => new RegExp(`<${name}>([^<]+)`).exec(answer)![1]!
  return {
    accessKeyId: field('AccessKeyId'),
    secretAccessKey: field('SecretAccessKey'),
    sessionToken: field('SessionToken'),
  }
}

const proxyLog = (): string => readFileSync(at('proxy.log'), 'utf8')

async function put(changes: Partial<S3Target> = {}, HTTPS_PROXY = ''): Promise<void> {
  const upload = { path: at('backup'), bytes: content.length, name: 'one.age', environment: { HTTPS_PROXY } }
  const target = { ...credentials, endpoint, bucket: 'locked', prefix: '', ...changes }
  using sender = new S3Pool()
  await putObject(target, { ...upload, sender, signal: new AbortController().signal })
}

beforeAll(async () => {
  writeFileSync(at('backup'), content)
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=s3
    -addext subjectAltName=IP:0.0.0.0 -keyout private.key -out public.crt`
  execFileSync('openssl', request.split(/\s+/), { cwd: directory, stdio: 'ignore' })
  const port = await freePort()
  // This address leads to loopback too, but is not exempt from proxies.
  endpoint = `https://0.0.0.0:${port}`
  start(
    await provideMinio(),
    ['server', '--address', `127.0.0.1:${port}`, '--certs-dir', directory, at('data')],
    {
      HOME: directory,
      MINIO_ROOT_USER: credentials.accessKeyId,
      MINIO_ROOT_PASSWORD: credentials.secretAccessKey,
      MINIO_SITE_REGION: credentials.region,
      MINIO_UPDATE: 'off',
      MINIO_BROWSER: 'off',
    },
  )
  await vi.waitFor(() => administer('/locked', { 'x-amz-bucket-object-lock-enabled': 'true' }), patience)
  const rule = '<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>'
  const lock = `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>${rule}</ObjectLockConfiguration>`
  await administer('/locked?object-lock', {}, lock)
  const proxyPort = await freePort()
  proxy = `http://ann:secret@127.0.0.1:${proxyPort}`
  writeFileSync(
    at('proxy.conf'),
    `Listen 127.0.0.1\nPort ${proxyPort}\nConnectPort ${port}\nBasicAuth ann secret\nLogFile "${at('proxy.log')}"\n`,
  )
  start('tinyproxy', ['-d', '-c', at('proxy.conf')])
  await vi.waitFor(() => assert.match(proxyLog(), /Accepting connections/), patience)
}, 2 * patience.timeout)

beforeEach(() => void vi.stubEnv('SSL_CERT_FILE', at('store.crt')))

afterAll(async () => {
  await running.disposeAsync()
  rmSync(directory, { recursive: true })
})

it('refuses an unknown CA, and uploads to a locked bucket as soon as the system trusts it', async () => {
  writeFileSync(at('store.crt'), '')
  for (const changes of [{}, { proxy }])
    await expect(put(changes)).rejects.toThrow("add its CA to the system's trust store")
  copyFileSync(at('public.crt'), at('store.crt'))
  await put()
})

it('uploads in parts to a locked bucket, with a temporary key that may only put, and a clock that is hours off', async () => {
  copyFileSync(at('public.crt'), at('store.crt'))
  const large = randomBytes(11 * 2 ** 20)
  writeFileSync(at('large'), large)
  const owner = { ...credentials, endpoint, bucket: 'locked', prefix: 'köln (1)' }
  using sender = new S3Pool()
  const [writer, object] = [
    { ...owner, ...(await temporaryKey(writerPolicy.replace('site-backups/hamburg', 'locked'))) },
    { name: 'a+b.age', signal: new AbortController().signal, sender },
  ]
  using _ = { [Symbol.dispose]: () => void vi.useRealTimers() }
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - 2 * 3_600_000 })
  await putObject(writer, { ...object, path: at('large'), bytes: large.length })
  expect(large.equals(await buffer(getObject(owner, object)))).toBe(true)
  expect(readdirSync(at('data/locked/köln (1)/a+b.age'), { recursive: true }).join()).toContain('part.3')
  await expect(buffer(getObject(writer, object))).rejects.toThrow('403 AccessDenied')
})

it('lists more folders than one page holds', async () => {
  copyFileSync(at('public.crt'), at('store.crt'))
  const prefix = 'many (1)'
  await put({ prefix: `${prefix}/volumes/0000` })
  const names = Array.from({ length: 1_010 }, (_, index) => String(index).padStart(4, '0'))
  // Copies in MinIO's own directory are faster than uploads.
  const folder = at(`data/locked/${prefix}/volumes`)
  for (const name of names.slice(1)) cpSync(`${folder}/0000`, `${folder}/${name}`, { recursive: true })
  const target = { ...credentials, endpoint, bucket: 'locked', prefix }
  expect(await listFolders(target, { name: 'volumes', signal: new AbortController().signal })).toEqual(names)
})

it("keeps and returns etcd, volumes and releases with the guide's policies and lifecycle rule", async () => {
  copyFileSync(at('public.crt'), at('store.crt'))
  const { signal } = new AbortController()
  const [, bucket = '', prefix = ''] = /bucket: (\S+)\s+prefix: (\S+)/.exec(guide)!
  const requestHandler = { httpsAgent: { ca: readFileSync(at('public.crt')) } }
  const owner = new S3Client({
    endpoint,
    region: credentials.region,
    credentials,
    forcePathStyle: true,
    requestHandler,
  })
  running.defer(() => owner.destroy())
  await administer(`/${bucket}`, {})
  await administer(
    `/${bucket}?versioning`,
    {},
    '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>',
  )
  const rules = JSON.parse(lifecycle) as BucketLifecycleConfiguration
  await owner.send(
    new PutBucketLifecycleConfigurationCommand({ Bucket: bucket, LifecycleConfiguration: rules }),
  )
  const s3 = { ...credentials, endpoint, bucket, prefix, ...(await temporaryKey(writerPolicy)) }
  const readerKey = await temporaryKey(readerPolicy)
  const reader = { ...s3, ...readerKey }

  const manifest = { bytes: content.length, clusterId: 'c', epoch: 0, revision: 1 }
  await copyOffsite({ id: 'i', path: at('backup'), manifest } as never, { s3 } as never, { signal } as never)
  expect(await buffer(getObject(reader, { name: 'muster-c-e000-r000000000001-i.age', signal }))).toEqual(
    content,
  )

  await bucketTarget(s3, {}).put('volumes/shop_db/one/pack', at('backup'), signal)
  await expect(bucketTarget(s3, {}).folders('volumes/shop_db', signal)).rejects.toThrow('403 AccessDenied')
  expect(await bucketTarget(reader, {}).folders('volumes/shop_db', signal)).toEqual(['one'])
  expect(await buffer(bucketTarget(reader, {}).get('volumes/shop_db/one/pack', signal))).toEqual(content)

  // It takes two parts.
  const pack = await openPackFiles('shop', [await writeRelease(at('shop.app'), '1', randomBytes(6e6))])
  const id = releaseIn(pack.head.apps[0]!)!
  const versions = {
    running: { release: id, version: '1+2' },
    previous: { release: 'f'.repeat(64), version: '0' },
  }
  const items = [{ name: 'shop', ...versions }] as unknown as AppItem[]
  const { offsite } = createAppPorts(
    { root: directory, k3sPath: '', config: { backup: { s3 } } as never },
    {},
  )
  const nodeAt = async (name: string) => {
    const [appStore, memory] = [
      await AppStore.open(at(name)),
      await Memory.open(at(`${name}.json`), realTime),
    ]
    await memory.hear({ items, held: [], serials: {} })
    const base = {
      ...contextWith({ signal, crypto: verifier }),
      offsite,
      appStore,
      memory,
      situation: () => undefined,
    }
    return { ...base, library: new Library(base) }
  }
  const [lost, fresh] = [await nodeAt('lost'), await nodeAt('fresh')]
  await lost.library.receive(id, { fetch: pack.read, signal })
  const coordinator = {
    records: [{ name: 'shop', ...versions, wanted: null, touched: [], installed: [] }],
  } as never
  await offsiteCopies({ ...lost, coordinator }).reconcile(onePass)
  await expect(fresh.library.get(id, blobsOf)).rejects.toMatchObject({ code: 'ERR_APP_IN_BUCKET' })
  const intake = new Intake({} as never, {} as never)
  const socket = await serveRoutes({
    'GET /v1/apps': () => ({ source: 'cluster', items }) as never,
    'POST /v1/apps/upload': (body, response) =>
      intake.receiveWith(response, realTime, (work) =>
        fresh.library.retrieve(body.id, { items, credentials: body.credentials! }, work),
      ),
  })
  const warnings: string[] = []
  const session = new Session({ socket } as never, {
    onEvent: (event) => event.type === 'warning' && warnings.push(event.message),
  })
  await supplyReleases(session, { credentials: readerKey })
  expect(blobsOf(await fresh.library.get(id, blobsOf)).map((blob) => fresh.appStore.has(blob))).not.toContain(
    false,
  )
  expect(warnings).toEqual([expect.stringContaining('shop 0 could not be fetched')])

  // MinIO says when the rule will delete an object. The next complete copy comes within a month, and may be late.
  const { Contents: stored = [] } = await owner.send(new ListObjectsV2Command({ Bucket: bucket }))
  expect(stored).toHaveLength(3)
  for (const { Key } of stored) {
    const { Expiration: expiry = '' } = await owner.send(new HeadObjectCommand({ Bucket: bucket, Key }))
    expect(Date.parse(/expiry-date="([^"]*)/.exec(expiry)![1]!) - Date.now()).toBeGreaterThan(
      2 * 31 * 86_400_000,
    )
  }
})

it('replaces a status in a locked bucket through the proxy, and reads it over one tunnel', async () => {
  copyFileSync(at('public.crt'), at('store.crt'))
  const [{ signal }, environment, before] = [new AbortController(), { https_proxy: proxy }, proxyLog().length]
  const s3 = { ...credentials, endpoint, bucket: 'locked', prefix: 'north', proxy: true }
  using reader = new StatusReader(100, environment, signal)
  for (const text of ['first', 'second']) {
    const file = { name: 'status.json', content: Buffer.from(text), writer: '' }
    await writeStatus(file, { s3, directory: undefined, environment }, '', signal)
    expect(String(await reader.fromBucket(s3, file.name))).toBe(text)
  }
  expect(
    proxyLog()
      .slice(before)
      .match(/CONNECT 0\.0\.0\.0/g),
  ).toHaveLength(2)
})

it('uses the proxy for downloads, and for uploads only on request', async () => {
  copyFileSync(at('public.crt'), at('store.crt'))
  const tunnels = (): number => proxyLog().split('CONNECT 0.0.0.0').length
  const before = tunnels()
  await put({}, proxy)
  expect(tunnels()).toBe(before)
  await put({ proxy: true }, proxy)
  const { url } = await new AwsV4Signer({
    ...credentials,
    url: `${endpoint}/locked/one.age`,
    service: 's3',
    signQuery: true,
  }).sign()
  expect(
    content.equals(await fetchBytes(url.href, patience.timeout, { environment: { https_proxy: proxy } })),
  ).toBe(true)
  expect(tunnels()).toBe(before + 2)
})

it('shows why the server or the proxy refuses', async () => {
  copyFileSync(at('public.crt'), at('store.crt'))
  await expect(put({ bucket: 'other' })).rejects.toThrow(
    '404 NoSuchBucket (The specified bucket does not exist)',
  )
  await expect(put({ region: 'us-west-2' })).rejects.toThrow('the bucket is in region eu-central-1')
  await expect(put({ proxy: proxy.replace('ann:secret@', '') })).rejects.toThrow(
    '407 Proxy Authentication Required',
  )
})
