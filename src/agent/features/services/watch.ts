import { boolean, list, pattern, struct, text } from '../../../core/model/codec.ts'
import {
  type IngressHost,
  ingressHostsMax,
  type ServiceListing,
  type ServicePorts,
} from '../../../core/model/service-ports.ts'
import type { JsonCache } from '../../../system/json-cache.ts'
import type { Controller, NextPass } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { SiteObserver } from '../site/observer.ts'
import { type PodNode, podNodesOf } from './nodes.ts'

/** What Kubernetes has last said. Like kube-proxy's rules, it lasts until the next boot. */
export interface Known extends ServiceListing {
  readonly hosts: readonly IngressHost[]
  /** Pods have worked on this node since it booted. */
  readonly hasRunPods: boolean
  /** The API answers, and pods work. */
  readonly isHealthy: boolean
  /** A short while ago. When quorum is lost, that tells the survivors from a node that was broken or banned before. */
  readonly wasHealthy: boolean
}

interface WatchInit extends Uses<'glance' | 'now' | 'self'> {
  readonly ports: Pick<ServicePorts, 'listServices' | 'listIngressHosts'>
  readonly observer: Pick<SiteObserver, 'ask'>
  readonly file: Pick<JsonCache<Known>, 'load' | 'save'>
  readonly podsWork: () => boolean
}

/** A node keeps its priority while k3s or the agent restarts. */
const graceMs = 30_000
const recentMs = 300_000

const hostsCodec = struct({
  hosts: list(
    struct({ host: pattern(/^[a-z\d.-]{0,253}$/, 'a host name'), hasTls: boolean, ips: list(text(45), 8) }),
    ingressHostsMax,
  ),
})

/** Reads Services and Ingresses, and remembers them for the time without an API. */
export class ServiceWatch implements Controller {
  readonly name = 'services'
  readonly everyMs = 3_000
  readonly #init: WatchInit
  #known: Known | undefined
  #ownHosts: readonly IngressHost[] | undefined
  #healthyAt: number

  constructor(init: WatchInit) {
    this.#init = init
    this.#healthyAt = init.now()
  }

  get known(): Known | undefined {
    return this.#known
  }

  /** For workers, which may not read Ingresses. Empty unless the API has just answered. */
  get answer(): object {
    return this.#ownHosts === undefined ? {} : { hosts: this.#ownHosts }
  }

  async load(): Promise<void> {
    this.#known = await this.#init.file.load()
  }

  async reconcile(): Promise<NextPass> {
    const { glance, self, ports, now, file, podsWork } = this.#init
    const nodes = podNodesOf(glance())
    const own = nodes.find(({ nodeId }) => nodeId === self)
    if (own === undefined) return undefined
    const listing = await ports.listServices(own.name)
    this.#ownHosts = listing && own.isServer ? await ports.listIngressHosts() : undefined
    const hosts = listing && !own.isServer ? await this.#askServers(nodes) : this.#ownHosts
    const works = listing !== undefined && podsWork()
    if (works) this.#healthyAt = now()
    const before = this.#known
    const latest = listing ?? before
    if (latest !== undefined) {
      this.#known = {
        ...latest,
        hosts: hosts ?? before?.hosts ?? [],
        hasRunPods: works || before?.hasRunPods === true,
        isHealthy: works || (before?.isHealthy === true && now() - this.#healthyAt < graceMs),
        wasHealthy: works || (before?.wasHealthy === true && now() - this.#healthyAt < recentMs),
      }
      await file.save(this.#known)
    }
    // Rerouted Services must follow their pods closely. A large site asks its API twice a second in all.
    const isRerouting = latest?.ports.some(({ endpoints }) =>
      endpoints.some(({ node }) => nodes.some(({ name, isDown }) => isDown && name === node)),
    )
    return { afterMs: Math.max(isRerouting ? this.everyMs : 10_000, 500 * nodes.length) }
  }

  async #askServers(nodes: readonly PodNode[]): Promise<readonly IngressHost[] | undefined> {
    for (const { nodeId, isServer, isDown } of nodes) {
      if (!isServer || isDown) continue
      const answer = await this.#init.observer.ask(nodeId, 'ingresses', hostsCodec)
      if (typeof answer === 'object') return answer.hosts
    }
    return undefined
  }
}
