import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { stringify } from 'yaml'
import type { KubeObject } from '../objects.ts'
import type { Options, Settings } from '../options.ts'
import { kubernetes, untilDone, write } from '../process.ts'
import type { Access } from './client.ts'
import { Client, writeKubeconfig } from './client.ts'
import type { Components } from './components.ts'
import { containerdSocket, startContainerd } from './containerd.ts'
import { runFlannel } from './flannel.ts'
import { runLocalPath } from './local-path.ts'

export interface NodeInit {
  readonly nodeName: string
  readonly data: string
  readonly options: Options
  readonly settings: Settings
  readonly components: Components
  /** The supervisor, or the load balancer of the agent. */
  readonly api: string
}

const externalIpKey = 'k3s.io/external-ip'

/** Runs pods on this node until `signal` aborts (k3s pkg/agent/run.go, pkg/daemons/agent). */
export async function runNode(init: NodeInit, signal: AbortSignal): Promise<void> {
  const { nodeName, data, options, settings, components } = init
  const hasFlannel = settings['flannel-backend'] !== 'none'
  const sandboxImage = options.one('pause-image', 'docker.io/library/pause:lab')
  await startContainerd({ data, components, hasFlannel, sandboxImage }, signal)
  startKubelet(init)
  const client = new Client(accessAs(init, 'client-addons'))
  await untilDone('Waiting for the kubelet to register', () => describeNode(client, init), signal)
  if (settings['disable-kube-proxy'] !== 'true') startProxy(init)
  const flannel = {
    data,
    nodeName,
    device: options.one('flannel-iface', 'eth0'),
    networks: settings['cluster-cidr'].split(','),
    nodes: client.watch<KubeObject>('/api/v1/nodes', signal),
  }
  await Promise.all([
    runLocalPath(client, nodeName, settings['default-local-storage-path'], signal),
    ...(hasFlannel ? [runFlannel(flannel, signal)] : []),
  ])
}

function accessAs({ api, data }: NodeInit, name: string): Access {
  return { url: api, ca: join(data, 'agent/server-ca.crt'), identity: join(data, 'agent', name) }
}

function startKubelet(init: NodeInit): void {
  const { nodeName, data, options, settings, components } = init
  const own = (name: string): string => join(data, 'agent', name)
  mkdirSync(own('pod-manifests'), { recursive: true })
  const defaults = {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    authentication: {
      anonymous: { enabled: false },
      webhook: { enabled: true },
      x509: { clientCAFile: own('client-ca.crt') },
    },
    authorization: { mode: 'Webhook' },
    tlsCertFile: own('serving-kubelet.crt'),
    tlsPrivateKeyFile: own('serving-kubelet.key'),
    containerRuntimeEndpoint: `unix://${containerdSocket}`,
    staticPodPath: own('pod-manifests'),
    clusterDNS: settings['cluster-dns'].split(','),
    clusterDomain: settings['cluster-domain'],
    allowedUnsafeSysctls: ['net.ipv4.ip_forward', 'net.ipv6.conf.all.forwarding'],
    failSwapOn: false,
    // The hosts share the disk, the resolver and the /usr of a machine that is not theirs.
    evictionHard: { 'nodefs.available': '100Mi', 'imagefs.available': '100Mi' },
    imageGCHighThresholdPercent: 100,
    resolvConf: options.one('resolv-conf'),
    volumePluginDir: own('etc/volume-plugins'),
    oomScoreAdj: 0,
  }
  write(own('etc/kubelet.conf.d/00-k3s-defaults.conf'), stringify(defaults))
  const taints = options.all('node-taint').join()
  const flags = {
    kubeconfig: writeKubeconfig(own('kubelet.kubeconfig'), accessAs(init, 'client-kubelet')),
    'config-dir': own('etc/kubelet.conf.d'),
    'cloud-provider': 'external',
    'read-only-port': '0',
    'hostname-override': nodeName,
    'node-ip': options.all('node-ip').join(),
    'node-labels': options.all('node-label').join(),
    ...(taints === '' ? {} : { 'register-with-taints': taints }),
  }
  components.start(join(kubernetes, 'kubelet'), flags, options.given('kubelet-arg'))
}

function startProxy(init: NodeInit): void {
  const { nodeName, data, options, settings, components } = init
  const flags = {
    kubeconfig: writeKubeconfig(
      join(data, 'agent/kubeproxy.kubeconfig'),
      accessAs(init, 'client-kube-proxy'),
    ),
    'hostname-override': nodeName,
    'cluster-cidr': settings['cluster-cidr'],
    'proxy-mode': 'iptables',
    'healthz-bind-address': '127.0.0.1',
    'conntrack-max-per-core': '0',
    'conntrack-tcp-timeout-established': '0s',
    'conntrack-tcp-timeout-close-wait': '0s',
  }
  components.start(join(kubernetes, 'kube-proxy'), flags, options.given('kube-proxy-arg'))
}

/** Gives the Node the addresses and labels of this start, and opens it for pods (k3s pkg/cloudprovider/instances.go). */
async function describeNode(client: Client, { nodeName, options }: NodeInit): Promise<void> {
  const path = `/api/v1/nodes/${nodeName}`
  const { metadata, spec } = await client.send<KubeObject>('GET', path)
  // Without the flag, an annotation that is there stays.
  const external = options.all('node-external-ip').join() || metadata.annotations?.[externalIpKey]
  const addresses = [
    ...options.all('node-ip').map((address) => ({ type: 'InternalIP', address })),
    ...(external?.split(',') ?? []).map((address) => ({ type: 'ExternalIP', address })),
    { type: 'Hostname', address: nodeName },
  ]
  const taints = spec?.taints?.filter(({ key }) => key !== 'node.cloudprovider.kubernetes.io/uninitialized')
  const labels = Object.fromEntries(
    options.all('node-label').map((label) => label.split('=') as [string, string]),
  )
  await client.patch(path, {
    metadata: {
      resourceVersion: metadata.resourceVersion,
      labels,
      annotations: { [externalIpKey]: external },
    },
    spec: { taints },
  })
  await client.patch(`${path}/status`, { status: { addresses } })
}
