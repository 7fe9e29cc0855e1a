import type { KeyObject } from 'node:crypto'
import { generateKeyPairSync, sign } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { RegistryAccess } from '../../../src/os/registry/access.ts'
import { digestOf } from '../../../src/os/registry/manifest.ts'
import type { FakeImage } from '../install/support/fake-image.ts'

/** Answers a request in place of the registry, and returns true if it has. */
export type Interception = (request: IncomingMessage, response: ServerResponse) => unknown

/** A registry in memory, on loopback and without TLS. */
export class MockRegistry implements AsyncDisposable {
  /** Blobs and manifests, by digest or tag. */
  readonly stored = new Map<string, Uint8Array>()
  readonly requests: IncomingMessage[] = []
  intercept: Interception = () => false
  /** Media types that it refuses in a manifest, as GitLab does. */
  unknownTypes: RegExp | undefined
  readonly #uploads = new Map<string, Buffer[]>()
  readonly #server = createServer((request, response) => void this.#answer(request, response))

  static async start(): Promise<MockRegistry> {
    const registry = new MockRegistry()
    await once(registry.#server.listen(0, '127.0.0.1'), 'listening')
    return registry
  }

  get host(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** Stores bytes or JSON, and returns the descriptor. */
  put(mediaType: string, content: object, tag?: string): { mediaType: string; digest: string; size: number } {
    const bytes = content instanceof Uint8Array ? content : Buffer.from(JSON.stringify(content))
    for (const name of [digestOf(bytes), tag ?? digestOf(bytes)]) this.stored.set(name, bytes)
    return { mediaType, digest: digestOf(bytes), size: bytes.byteLength }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections()
    await once(this.#server.close(), 'close')
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.requests.push(request)
    if (this.intercept(request, response)) return
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://registry')
    const name = searchParams.get('digest') ?? pathname.split('/').at(-1)!
    const upload = this.#uploads.get(searchParams.get('state') ?? '')
    if (request.method === 'POST') {
      const state = String(this.#uploads.size + 1)
      this.#uploads.set(state, [])
      return void response.writeHead(202, { location: `upload?state=${state}` }).end()
    }
    if (upload !== undefined && request.method !== 'PUT') return continueUpload(upload, request, response)
    if (request.method === 'PUT') {
      const body = await buffer(request).catch(() => undefined)
      const unknown = pathname.includes('/manifests/') && this.unknownTypes?.exec(String(body))?.[0]
      if (unknown) {
        const errors = [
          { code: 'MANIFEST_INVALID', message: 'manifest invalid', detail: `unknown media type: ${unknown}` },
        ]
        return void response.writeHead(400).end(JSON.stringify({ errors }))
      }
      if (body !== undefined) this.put('', Buffer.concat([...(upload ?? []), body]), name)
      return void response.writeHead(201).end()
    }
    const bytes = this.stored.get(name)
    if (bytes === undefined) return void response.writeHead(404).end()
    const [, from, to] = /(\d+)-(\d+)/.exec(request.headers.range ?? '') ?? []
    if (from === undefined)
      return void response.writeHead(200, { 'docker-content-digest': digestOf(bytes) }).end(bytes)
    response.writeHead(206, { 'content-range': `bytes ${from}-${to}/${bytes.byteLength}` })
    response.end(bytes.subarray(Number(from), Number(to) + 1))
  }
}

/** Takes a chunk, of which it keeps whatever arrives, or reports the state of an upload. */
function continueUpload(upload: Buffer[], request: IncomingMessage, response: ServerResponse): void {
  const stored = (): number => upload.reduce((sum, { length }) => sum + length, 0)
  const answer = (status: number): void =>
    void response.writeHead(status, { location: request.url, range: `0-${Math.max(0, stored() - 1)}` }).end()
  if (request.method === 'GET') answer(204)
  else if (Number.parseInt(request.headers['content-range'] ?? '') !== stored()) answer(416)
  else request.on('data', (part: Buffer) => upload.push(part)).on('end', () => answer(202))
}

/** No settings, and hardly any patience. */
export const plainAccess: RegistryAccess = {
  mirrorsOf: () => [],
  credentialsOf: async () => undefined,
  tlsOf: async () => ({ authorities: [] }),
  environment: {},
  patience: { silenceMs: 20_000, pausesMs: [1, 1], retryAfterMsMax: 5_000 },
}

const pair = generateKeyPairSync('ed25519')
export const imageKey: KeyObject = pair.privateKey
export const imageKeyPem: string = String(pair.publicKey.export({ type: 'spki', format: 'pem' }))

/** Writes an image directory that `imageKey` has signed, and returns its path. */
export function writeImage(parent: string, { manifest, manifestBytes, files }: FakeImage): string {
  const directory = join(parent, `${manifest.version}-${manifest.architecture}`)
  const signed = { 'manifest.json': manifestBytes, 'manifest.sig': sign(null, manifestBytes, imageKey) }
  mkdirSync(directory, { recursive: true })
  for (const [name, bytes] of Object.entries({ ...files, ...signed }))
    writeFileSync(join(directory, name), bytes)
  return directory
}
