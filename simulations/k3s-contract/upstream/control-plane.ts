import { join } from 'node:path'
import { balancerPort } from '../balancer.ts'
import type { Options } from '../options.ts'
import { kubernetes, loopback, sleep } from '../process.ts'
import type { Access } from './client.ts'
import { Client, writeKubeconfig } from './client.ts'
import type { Components, Flags } from './components.ts'
import { apiServerAddress } from './front-proxy.ts'
import { deployManifests } from './manifests.ts'
import { stageManifests } from './packaged.ts'
import { runServiceLb } from './service-lb.ts'

const readyPollMs = 250

/** The API server, the controller manager and the scheduler, set up as k3s does (pkg/daemons/control/server.go). */
export class ControlPlane {
  /** Asks as the administrator. */
  readonly client: Client
  readonly #access: Access
  readonly #options: Options
  readonly #components: Components
  readonly #server: string

  constructor(data: string, options: Options, components: Components) {
    this.#server = join(data, 'server')
    this.#options = options
    this.#components = components
    const { host, port } = options.on('disable-apiserver')
      ? { host: loopback, port: balancerPort }
      : apiServerAddress
    this.#access = {
      url: `https://${host}:${port}`,
      ca: this.#tls('server-ca.crt'),
      identity: this.#tls('client-admin'),
    }
    this.client = new Client(this.#access)
  }

  /** Starts what is not disabled. Returns once the API is ready. */
  async start(signal: AbortSignal): Promise<void> {
    this.#start('apiserver', this.#apiServerFlags())
    while (!signal.aborted && !(await this.client.isReady())) await sleep(readyPollMs, signal)
    if (signal.aborted) return
    const settings = this.#options.shared()
    const kubeconfig = writeKubeconfig(join(this.#server, 'cred/admin.kubeconfig'), this.#access)
    this.#start('scheduler', { kubeconfig, 'secure-port': '0' })
    this.#start('controller-manager', {
      kubeconfig,
      'secure-port': '0',
      'allocate-node-cidrs': 'true',
      'cluster-cidr': settings['cluster-cidr'],
      'service-cluster-ip-range': settings['service-cidr'],
      'root-ca-file': this.#tls('server-ca.crt'),
      'service-account-private-key-file': this.#tls('service.key'),
      // It would create a directory in the /usr that all hosts share.
      'flex-volume-plugin-dir': join(this.#server, 'etc/volume-plugins'),
    })
  }

  /** Runs what k3s adds to Kubernetes on a server, until `signal` aborts. */
  async runAddons(signal: AbortSignal): Promise<void> {
    const directory = join(this.#server, 'manifests')
    const disabled = this.#options.all('disable')
    stageManifests(directory, this.#options.shared(), disabled)
    await Promise.all([
      deployManifests(this.client, directory, disabled, signal),
      ...(disabled.includes('servicelb') ? [] : [runServiceLb(this.client, signal)]),
    ])
  }

  #start(name: string, flags: Flags): void {
    if (this.#options.on(`disable-${name}`)) return
    this.#components.start(join(kubernetes, `kube-${name}`), flags, this.#options.given(`kube-${name}-arg`))
  }

  #apiServerFlags(): Flags {
    const options = this.#options
    const settings = options.shared()
    const issuer = `https://kubernetes.default.svc.${settings['cluster-domain']}`
    const files = {
      'client-ca-file': 'client-ca.crt',
      'tls-cert-file': 'serving-kube-apiserver.crt',
      'tls-private-key-file': 'serving-kube-apiserver.key',
      'etcd-cafile': 'etcd/server-ca.crt',
      'etcd-certfile': 'etcd/client.crt',
      'etcd-keyfile': 'etcd/client.key',
      'kubelet-certificate-authority': 'server-ca.crt',
      'kubelet-client-certificate': 'client-admin.crt',
      'kubelet-client-key': 'client-admin.key',
      'requestheader-client-ca-file': 'request-header-ca.crt',
      'service-account-key-file': 'service.key',
      'service-account-signing-key-file': 'service.key',
    }
    return {
      ...Object.fromEntries(Object.entries(files).map(([flag, name]) => [flag, this.#tls(name)])),
      'bind-address': apiServerAddress.host,
      'secure-port': String(apiServerAddress.port),
      'permit-port-sharing': 'true',
      'advertise-address': options.one('advertise-address', options.all('node-ip')[0]),
      'etcd-servers': `https://${loopback}:2379`,
      'service-cluster-ip-range': settings['service-cidr'],
      'service-node-port-range': options.one('service-node-port-range', '30000-32767'),
      'service-account-issuer': issuer,
      'api-audiences': `${issuer},k3s`,
      'allow-privileged': 'true',
      'anonymous-auth': 'false',
      'authorization-mode': 'Node,RBAC',
      'enable-admission-plugins': 'NodeRestriction',
      'kubelet-preferred-address-types': 'InternalIP',
      'requestheader-allowed-names': 'system:auth-proxy',
      'requestheader-username-headers': 'X-Remote-User',
      'requestheader-group-headers': 'X-Remote-Group',
      // These save processor time, and etcd 3.4 cannot serve a WatchList.
      'enable-priority-and-fairness': 'false',
      'etcd-count-metric-poll-period': '0',
      'feature-gates': 'WatchList=false,SizeBasedListCostEstimate=false,DetectCacheInconsistency=false',
    }
  }

  #tls(name: string): string {
    return join(this.#server, 'tls', name)
  }
}
