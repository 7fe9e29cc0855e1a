import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { Agent, request } from 'node:https'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import type { Metadata } from '../objects.ts'
import { ApiError } from '../objects.ts'
import { read, sleep, write } from '../process.ts'

/** Where the API is, and who asks it. */
export interface Access {
  readonly url: string
  /** Path of the server CA. */
  readonly ca: string
  /** Path of the client's certificate and key, without `.crt` and `.key`. */
  readonly identity: string
}

export interface Named {
  readonly metadata: Metadata
}

/** The objects of a collection, kept current by a watch; undefined while the API does not answer. */
export type Watched<T> = () => readonly T[] | undefined

/** Every certificate of the API has this name. */
export const servername = 'localhost'
const requestMs = 15_000
const retryMs = 1_000

/** Writes a kubeconfig, and returns its path. */
export function writeKubeconfig(path: string, { url, ca, identity }: Access): string {
  write(
    path,
    `apiVersion: v1
kind: Config
clusters:
- name: local
  cluster:
    server: ${url}
    tls-server-name: ${servername}
    certificate-authority: ${ca}
users:
- name: user
  user:
    client-certificate: ${identity}.crt
    client-key: ${identity}.key
contexts:
- name: default
  context: { cluster: local, user: user }
current-context: default
`,
  )
  return path
}

/** A client of the Kubernetes API. Its methods throw ApiError. */
export class Client {
  readonly #url: string
  readonly #agent: Agent

  constructor({ url, ca, identity }: Access) {
    this.#url = url
    const [cert, key] = [read(`${identity}.crt`), read(`${identity}.key`)]
    this.#agent = new Agent({ keepAlive: true, servername, ca: read(ca), cert, key })
  }

  async isReady(): Promise<boolean> {
    const answered = this.#open('GET', '/readyz', AbortSignal.timeout(requestMs)).then(text)
    return (await answered.catch(() => '')) === 'ok'
  }

  async send<T>(method: string, path: string, body?: object, type = 'json'): Promise<T> {
    return JSON.parse(
      await text(await this.#open(method, path, AbortSignal.timeout(requestMs), body, type)),
    ) as T
  }

  find<T>(path: string): Promise<T | undefined> {
    return this.send<T>('GET', path).catch(ignoreMissing)
  }

  async list<T>(path: string): Promise<readonly T[]> {
    return (await this.send<{ readonly items: readonly T[] }>('GET', path)).items
  }

  async patch(path: string, change: object): Promise<void> {
    await this.send('PATCH', path, change, 'merge-patch+json')
  }

  /** Creates or updates an object. Fields that only others have set stay. */
  async apply(path: string, object: object): Promise<void> {
    await this.send('PATCH', `${path}?fieldManager=k3s&force=true`, object, 'apply-patch+yaml')
  }

  async delete(path: string): Promise<void> {
    await this.send('DELETE', path, { propagationPolicy: 'Background' }).catch(ignoreMissing)
  }

  /** Follows a collection until `signal` aborts. */
  watch<T extends Named>(path: string, signal: AbortSignal): Watched<T> {
    let known: Map<string | undefined, T> | undefined
    const follow = async (): Promise<void> => {
      const { items, metadata } = await this.send<Named & { readonly items: readonly T[] }>('GET', path)
      known = new Map(items.map((item) => [item.metadata.uid, item]))
      const query = `${path.includes('?') ? '&' : '?'}watch=true&resourceVersion=${metadata.resourceVersion}`
      const input = await this.#open('GET', path + query, AbortSignal.any([signal]))
      for await (const line of createInterface({ input })) {
        const { type, object } = JSON.parse(line) as { readonly type: string; readonly object: T }
        if (type === 'DELETED') known.delete(object.metadata.uid)
        else if (type !== 'ERROR') known.set(object.metadata.uid, object)
      }
    }
    void (async () => {
      while (!signal.aborted) {
        await follow().catch(() => undefined)
        known = undefined
        await sleep(retryMs, signal)
      }
    })()
    return () => known && [...known.values()]
  }

  async #open(
    method: string,
    path: string,
    signal: AbortSignal,
    body?: object,
    type = 'json',
  ): Promise<IncomingMessage> {
    const content = body === undefined ? '' : JSON.stringify(body)
    const headers = { 'content-type': `application/${type}`, 'content-length': Buffer.byteLength(content) }
    const sent = request(this.#url + path, { method, headers, agent: this.#agent, signal }).end(content)
    // An error after the headers reaches the reader of the response too.
    sent.on('error', () => undefined)
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    const { statusCode = 0, statusMessage = '' } = response
    if (statusCode < 300) return response
    throw new ApiError(statusCode, statusMessage, `${method} ${path}: ${await text(response)}`)
  }
}

function ignoreMissing(error: unknown): undefined {
  if (error instanceof ApiError && error.code === 404) return undefined
  throw error
}

/** `/api/v1`, or `/apis/GROUP/VERSION`. */
export function groupPath(apiVersion: string): string {
  return apiVersion.includes('/') ? `/apis/${apiVersion}` : `/api/${apiVersion}`
}
