import { join } from 'node:path'
import { apiPort } from '../../core/k3s/files.ts'
import { parseJson } from '../../core/model/json.ts'
import { exists, readIfThere } from '../../system/files.ts'
import type { K3sLayout } from './layout.ts'
import { askLocal } from './local-https.ts'

/** Port of the load balancer that every agent and every witness runs on the loopback address. */
export const agentProxyPort = 6444

export interface KubeRequest {
  readonly path: string
  readonly method?: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  /** The path is a watch that ends within seconds. The answer's `body` lists its events. */
  readonly isWatch?: boolean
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
    const kubeconfig = await readIfThere(this.#layout.kubeconfig)
    return /^\s*server:\s*https:\S+:(\d+)$/m.exec(kubeconfig ?? '')?.[1] === String(agentProxyPort)
  }

  /** The API's URL for this role. A worker uses its kubelet's: its load balancer may be off, or on another port. */
  async addressFor(as: keyof typeof certificates): Promise<string> {
    const balancer = `https://${this.#loopback}:${agentProxyPort}`
    if (as === 'server') return (await this.isEtcdOnly()) ? balancer : this.supervisor
    const kubeconfig = await readIfThere(join(this.#layout.agent, 'kubelet.kubeconfig'))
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
    const directory = as === 'server' ? this.#layout.tls : this.#layout.agent
    const own = certificates[as]
    const paths = ['server-ca.crt', `${own}.crt`, `${own}.key`].map((name) => join(directory, name))
    const [ca, cert, key] = await Promise.all(paths.map(readIfThere))
    if (ca === undefined || cert === undefined || key === undefined) return undefined
    const { path, method = 'GET', body, patch = 'merge-patch+json' } = request
    const address = await this.addressFor(as)
    const answer = await askLocal({
      url: `${address}${path}`,
      isPoll: method === 'GET' && address === this.supervisor,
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
    if (answer === undefined) return undefined
    const lines = (): readonly unknown[] => answer.body.split('\n').flatMap((line) => parseJson(line) ?? [])
    return { status: answer.status, body: request.isWatch ? lines() : parseJson(answer.body) }
  }
}
