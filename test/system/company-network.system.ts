// Proves uploads and downloads with a real S3 server that has a company's certificate, behind a real proxy with a login.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer, text as readText } from 'node:stream/consumers'
import { AwsV4Signer } from 'aws4fetch'
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest'
import { writeRelease } from '../../simulations/sequences/site/apps.ts'
import { getObject, listFolders, putObject } from '../../src/adapters/backups/s3.ts'
import { StatusReader, writeStatus } from '../../src/adapters/backups/status-files.ts'
import { fetchBytes } from '../../src/adapters/fetch.ts'
import { appPaths } from '../../src/apps/places.ts'
import { readRelease } from '../../src/apps/release.ts'
import { releaseIn } from '../../src/apps/request.ts'
import { verifier } from '../../src/components/app-tools.ts'
import { createAppPorts } from '../../src/components/apps.ts'
import type { S3Target } from '../../src/core/ports.ts'
import { sendRequest } from '../../src/system/http.ts'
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

/** A key with a session token, as single sign-on gives, that may do only this. */
async function temporaryKey(
  action: string,
): Promise<Pick<S3Target, 'accessKeyId' | 'secretAccessKey' | 'sessionToken'>> {
  const Statement = [{ Effect: 'Allow', Action: [action], Resource: ['arn:aws:s3:::*'] }]
  const Policy = JSON.stringify({ Version: '2012-10-17', Statement })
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

function put(changes: Partial<S3Target> = {}, HTTPS_PROXY = ''): Promise<void> {
  const upload = { path: at('backup'), bytes: content.length, name: 'one.age', environment: { HTTPS_PROXY } }
  const target = { ...credentials, endpoint, bucket: 'locked', prefix: '', ...changes }
  return putObject(target, { ...upload, signal: new AbortController().signal })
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
  const [writer, object] = [
    { ...owner, ...(await temporaryKey('s3:PutObject')) },
    { name: 'a+b.age', signal: new AbortController().signal },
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

it('gets a release back from the bucket', async () => {
  copyFileSync(at('public.crt'), at('store.crt'))
  const { signal } = new AbortController()
  const backup = { s3: { ...credentials, endpoint, bucket: 'locked', prefix: 'north' } }
  const { offsite } = createAppPorts({ root: directory, k3sPath: '', config: { backup } as never }, {})
  const file = readFileSync(await writeRelease(at('shop.app'), '1'))
  mkdirSync(at(appPaths.directory), { recursive: true })
  await offsite!.save('shop-1+2-a.app', () => ReadableStream.from([file]), file.length, signal)
  expect(await offsite!.find('-b.app', 'shop-1+2-b.app', signal)).toBeUndefined()
  const pack = await offsite!.find('-a.app', 'shop-1+2-a.app', signal)
  expect(await readRelease(releaseIn(pack!.head.apps[0]!)!, pack!.read, verifier)).toMatchObject({
    version: '1',
  })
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
  ).toHaveLength(3)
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
