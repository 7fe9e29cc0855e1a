import { join } from 'node:path'
import { apiPort } from '../../core/k3s/files.ts'
import { parseJson } from '../../core/model/json.ts'
import { exists } from '../../system/files.ts'
import { readPolled } from '../../system/polled-files.ts'
import { realTime } from '../../system/time.ts'
import { type KubeEndpoint, KubeWatches } from './kube-watches.ts'
import type { K3sLayout } from './layout.ts'
import { askLocal } from './local-https.ts'

/** Port of the load balancer that every agent and every witness runs on the loopback address. */
export const agentProxyPort = 6444

export interface KubeRequest {
  readonly path: string
  readonly method?: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  /** The path is a watch that ends within seconds. The answer's `body` lists its events. */
  readonly isWatch?: boolean
  /** The last answer will do until a watch reports a change. Not for a read on which something irrevocable depends. */
  readonly mayLag?: boolean
  /** Sent as JSON; a `Buffer` as it is. */
  readonly body?: object
  /** Default: a JSON merge patch. */
  readonly patch?: 'strategic-merge-patch+json' | 'apply-patch+yaml'
  /** The items of the list have only their metadata. */
  readonly isMetadataOnly?: boolean
  /** For a request that may take longer than a poll. */
  readonly timeoutMs?: number
}

/** An answer of the Kubernetes API. `body` is undefined if it is not JSON. */
export interface KubeAnswer {
  readonly status: number
  readonly body: unknown
}

/** The certificates with which each role asks, in the directories of server and agent. */
const certificates = {
  server: 'client-admin',
  agent: 'client-kubelet',
  observer: 'client-k3s-controller',
} as const

/** By role and machine. All clients of this process share them. */
const watches = new Map<string, KubeWatches<KubeAnswer>>()

/**
 * The Kubernetes API as the k3s of this machine reaches it. On a server this client is the administrator. On a worker it
 * is the kubelet: it may read and change its own Node object, list its own pods (`spec.nodeName`) and evict them. As
 * `observer` a worker may read all nodes and pods.
 */
export class KubeApi {
  readonly #layout: K3sLayout
  readonly #loopback: string

  constructor(layout: K3sLayout, loopback: string) {
    this.#layout = layout
    this.#loopback = loopback
  }

  /** The URL of a server's own port, on which its supervisor answers even if it has no API. */
  get supervisor(): string {
    return `https://${this.#loopback}:${apiPort}`
  }

  /**
   * Whether the server was last started without an API. k3s then points its kubeconfig at its load balancer. The
   * configuration would not tell: it changes before k3s restarts.
   */
  async isEtcdOnly(): Promise<boolean> {
    const kubeconfig = await readPolled(this.#layout.kubeconfig)
    return /^\s*server:\s*https:\S+:(\d+)$/m.exec(kubeconfig ?? '')?.[1] === String(agentProxyPort)
  }

  /** The API's URL for this role. A worker uses its kubelet's: its load balancer may be off, or on another port. */
  async addressFor(as: keyof typeof certificates): Promise<string> {
    const balancer = `https://${this.#loopback}:${agentProxyPort}`
    if (as === 'server') return (await this.isEtcdOnly()) ? balancer : this.supervisor
    const kubeconfig = await readPolled(join(this.#layout.agent, 'kubelet.kubeconfig'))
    const named = /^\s*server:\s*(https:\S+)$/m.exec(kubeconfig ?? '')?.[1]
    return named ?? balancer
  }

  /** As the administrator on a server. A worker has no such certificate: any from an earlier role went with the data. */
  async askAsNode(
    request: KubeRequest,
    onWorker: 'agent' | 'observer' = 'agent',
  ): Promise<KubeAnswer | undefined> {
    const isServer = await exists(join(this.#layout.tls, `${certificates.server}.crt`))
    return this.ask(isServer ? 'server' : onWorker, request)
  }

  /** Resolves with undefined if no API answers, or this machine has no certificate for it yet. */
  async ask(as: keyof typeof certificates, request: KubeRequest): Promise<KubeAnswer | undefined> {
    if (!request.mayLag || (request.method ?? 'GET') !== 'GET') return this.#send(as, request)
    const id = `${as} ${this.#loopback} ${this.#layout.root}`
    if (!watches.has(id)) watches.set(id, new KubeWatches(realTime, () => this.#endpointFor(as)))
    return watches.get(id)!.read(request.path, () => this.#send(as, request))
  }

  /** The same API for a controller that polls: all its reads may lag. */
  get watched(): Pick<KubeApi, 'ask' | 'askAsNode'> {
    return {
      ask: (as, request) => this.ask(as, { ...request, mayLag: true }),
      askAsNode: (request, onWorker) => this.askAsNode({ ...request, mayLag: true }, onWorker),
    }
  }

  async #endpointFor(as: keyof typeof certificates): Promise<KubeEndpoint | undefined> {
    const directory = as === 'server' ? this.#layout.tls : this.#layout.agent
    const own = certificates[as]
    const paths = ['server-ca.crt', `${own}.crt`, `${own}.key`].map((name) => join(directory, name))
    const [ca, cert, key] = await Promise.all(paths.map(readPolled))
    if (ca === undefined || cert === undefined || key === undefined) return undefined
    return { address: await this.addressFor(as), ca, cert, key }
  }

  async #send(as: keyof typeof certificates, request: KubeRequest): Promise<KubeAnswer | undefined> {
    const endpoint = await this.#endpointFor(as)
    if (endpoint === undefined) return undefined
    const { address, ca, cert, key } = endpoint
    const { path, method = 'GET', body, patch = 'merge-patch+json' } = request
    const changesNothing = method === 'GET' || /[?&]dryRun=All\b/.test(path)
    const answer = await askLocal({
      url: `${address}${path}`,
      isPoll: changesNothing && address === this.supervisor,
      method,
      timeoutMs: request.timeoutMs,
      accept: request.isMetadataOnly
        ? 'application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1'
        : undefined,
      ca,
      cert,
      key,
      ...(body === undefined ? {} : { body: Buffer.isBuffer(body) ? String(body) : JSON.stringify(body) }),
      ...(method === 'PATCH' ? { contentType: `application/${patch}` } : {}),
    })
    // A controller must see its own writes, and an outage that the poll of k3s has met.
    if (!changesNothing || answer === undefined || answer.status === 401 || answer.status >= 500)
      for (const each of watches.values()) each.forget()
    if (answer === undefined) return undefined
    const lines = (): readonly unknown[] => answer.body.split('\n').flatMap((line) => parseJson(line) ?? [])
    return { status: answer.status, body: request.isWatch ? lines() : parseJson(answer.body) }
  }
}
