import { createServer } from 'node:http'
import { join } from 'node:path'
import type { Answer } from './http.ts'
import { ask } from './http.ts'
import type { Condition, KubeObject } from './objects.ts'
import { conditionOf, stamp, withConditions } from './objects.ts'
import type { Options, Settings } from './options.ts'
import { interruptible, log, loopback, read, scaled, Shutdown } from './process.ts'
import { versionText } from './version.ts'

/** How often the kubelet renews its lease. */
const renewMs = 10_000
/** How often it reports its state if that does not change. */
const reportMs = 300_000
/** Its container runtime needs some time before it can register, and the network some more before it is ready. */
const registerAfterMs = 1_000
const networkAfterMs = 1_000
/** How long a kubelet that cannot run needs to say so. */
const failsAfterMs = 2_000

export interface KubeletInit {
  readonly nodeName: string
  readonly options: Options
  readonly data: string
  /** The API server, or the load balancer of the agent. */
  readonly api: string
  readonly settings: Settings
}

/**
 * Registers this node, once, and then reports to the API until `signal` aborts (Kubernetes pkg/kubelet). A node that
 * somebody deletes stays away until the next start.
 */
export async function runKubelet(init: KubeletInit, signal: AbortSignal): Promise<void> {
  const failure = init.options.refusalOf('kubelet-arg') || (process.env['K3S_CONTRACT_KUBELET_ERROR'] ?? '')
  if (failure !== '') {
    await interruptible(failsAfterMs, signal)
    if (!signal.aborted) throw new Shutdown(`kubelet exited: ${failure}`)
  }
  const health = createServer((_, response) => response.end('ok'))
  health.on('error', (error) => log('error', `kubelet: ${error.message}`))
  health.listen({ host: loopback, port: 10_248 })
  const kubelet = new Kubelet(init)
  try {
    await interruptible(registerAfterMs, signal)
    await untilDone(signal, () => kubelet.register())
    if (!signal.aborted) log('info', `Node ${init.nodeName} registered`)
    await interruptible(networkAfterMs, signal)
    await untilDone(signal, () => kubelet.report())
    let reportedAt = performance.now()
    while (!signal.aborted) {
      await kubelet.renew().catch(warn)
      const isDue = performance.now() - reportedAt > scaled(reportMs)
      if (isDue || (await kubelet.isGivenUp().catch(() => false))) {
        reportedAt = performance.now()
        await kubelet.report().catch(warn)
      }
      await interruptible(renewMs, signal)
    }
  } finally {
    health.close()
    health.closeAllConnections()
  }
}

class Kubelet {
  readonly #init: KubeletInit

  constructor(init: KubeletInit) {
    this.#init = init
  }

  async register(): Promise<void> {
    const { nodeName, options } = this.#init
    const labels = Object.fromEntries(
      options.all('node-label').map((label) => label.split(/=(.*)/s) as [string, string]),
    )
    const found = await this.#ask('GET', this.#node)
    if (found.status === 200) {
      // Labels are set anew at each start, taints only at the first one.
      await this.#send('PATCH', this.#node, { metadata: { labels } })
      return this.#reportAs(false)
    }
    const host = { 'kubernetes.io/hostname': nodeName, 'kubernetes.io/os': 'linux' }
    const taints = options.all('node-taint').map((taint) => {
      const [, key = '', value = '', effect = ''] = /^([^=:]+)=?([^:]*):(.+)$/.exec(taint) ?? []
      return { key, value, effect }
    })
    const node: KubeObject = {
      metadata: { name: nodeName, labels: { ...host, ...labels } },
      spec: taints.length === 0 ? {} : { taints },
      status: this.#status(false),
    }
    await this.#send('POST', '/api/v1/nodes', node)
  }

  /** Says that this node is ready, unless the user has to bring a network for its pods. */
  report(): Promise<void> {
    return this.#reportAs(this.#init.settings['flannel-backend'] !== 'none')
  }

  /** Whether its state is unknown, since it was silent for long. It sees that within 10 s, and then reports at once. */
  async isGivenUp(): Promise<boolean> {
    const node = JSON.parse(await this.#send('GET', this.#node)) as KubeObject
    return conditionOf(node, 'Ready')?.status === 'Unknown'
  }

  /** Shows that this kubelet lives. */
  async renew(): Promise<void> {
    const { nodeName } = this.#init
    const leases = '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases'
    const spec = { holderIdentity: nodeName, leaseDurationSeconds: 40, renewTime: new Date().toISOString() }
    const renewed = await this.#ask('PATCH', `${leases}/${nodeName}`, { spec })
    if (renewed.status === 404) await this.#send('POST', leases, { metadata: { name: nodeName }, spec })
    else if (renewed.status !== 200) throw new Error(renewed.body)
  }

  get #node(): string {
    return `/api/v1/nodes/${this.#init.nodeName}`
  }

  async #reportAs(hasNetwork: boolean): Promise<void> {
    const old = JSON.parse(await this.#send('GET', this.#node)) as KubeObject
    const { resourceVersion } = old.metadata
    const status = this.#status(hasNetwork, old)
    await this.#send('PATCH', `${this.#node}/status`, { metadata: { resourceVersion }, status })
  }

  #status(
    hasNetwork: boolean,
    old: KubeObject = { metadata: { name: '' } },
  ): NonNullable<KubeObject['status']> {
    const { nodeName, options } = this.#init
    const { conditions = [] } = withConditions(old, conditionsOf(hasNetwork)).status ?? {}
    return {
      addresses: [
        ...options.all('node-ip').map((address) => ({ type: 'InternalIP', address })),
        { type: 'Hostname', address: nodeName },
      ],
      conditions,
      nodeInfo: {
        bootID: read('/proc/sys/kernel/random/boot_id')?.trim() ?? '',
        kubeletVersion: /v\S+/.exec(versionText)?.[0] ?? '',
      },
    }
  }

  async #send(method: string, path: string, body?: object): Promise<string> {
    const answer = await this.#ask(method, path, body)
    if (answer.status >= 300) throw new Error(answer.body)
    return answer.body
  }

  #ask(method: string, path: string, body?: object): Promise<Answer> {
    const { api, data } = this.#init
    const file = (name: string): string => read(join(data, 'agent', name)) ?? ''
    return ask(`${api}${path}`, {
      method,
      ca: file('server-ca.crt'),
      cert: file('client-kubelet.crt'),
      key: file('client-kubelet.key'),
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      headers: { 'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json' },
    })
  }
}

function conditionsOf(hasNetwork: boolean): readonly Condition[] {
  const lastHeartbeatTime = stamp()
  const pressures = ['MemoryPressure', 'DiskPressure', 'PIDPressure'].map(
    (type) => ({ type, status: 'False', lastHeartbeatTime }) as const,
  )
  const ready = {
    type: 'Ready',
    status: 'True',
    lastHeartbeatTime,
    reason: 'KubeletReady',
    message: 'kubelet is posting ready status',
  } as const
  if (hasNetwork) return [...pressures, ready]
  const message =
    'container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady message:Network plugin returns error: cni plugin not initialized'
  return [...pressures, { ...ready, status: 'False', reason: 'KubeletNotReady', message }]
}

async function untilDone(signal: AbortSignal, action: () => Promise<void>): Promise<void> {
  while (!signal.aborted) {
    try {
      await action()
      return
    } catch (error) {
      warn(error)
      await interruptible(1_000, signal)
    }
  }
}

function warn(error: unknown): void {
  log('warning', `kubelet: ${error instanceof Error ? error.message : String(error)}`)
}
