import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { formatAddress } from '../../core/addresses/ip.ts'
import { parsePrefix } from '../../core/addresses/prefix.ts'
import type { PodFinding, ProbePod, ReadyNode } from '../../core/model/pod-ports.ts'
import type { K3sSpec } from '../../core/model/spec.ts'
import { exists, readIfThere, writeDurably } from '../../system/files.ts'
import type { KubeApi } from './kube-api.ts'
import type { KubeObject } from './kube-objects.ts'
import { readyCondition, waitingReason } from './kube-objects.ts'
import type { K3sLayout } from './layout.ts'
import { withoutNetwork } from './node-judgement.ts'
import type { Namespace } from './pod-sockets.ts'
import { hasAddress, namespaceWith, tryConnect, tryResolve } from './pod-sockets.ts'

const podName = 'muster-probe'

/** Makes it another pod at each boot, so that a status from before the reboot proves nothing. */
const bootKey = 'muster/boot-id'

/** A Service may still list a pod of a node that has just died. */
const attempts = 3

const dnsEndpoints =
  '/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices?labelSelector=kubernetes.io/service-name=kube-dns'

interface EndpointSlices {
  readonly items?: readonly { readonly endpoints?: readonly Endpoint[] | null }[]
}

interface Endpoint {
  readonly addresses: readonly [string]
  readonly nodeName?: string
  readonly conditions?: { readonly ready?: boolean }
}

/** What `StaticProbePod` needs. */
export interface ProbePodInit {
  readonly layout: K3sLayout
  readonly api: Pick<KubeApi, 'askAsNode'>
  /** Reads the configuration files of k3s, and gives all values of a flag in them. */
  readonly readFlags: () => Promise<(flag: string) => readonly string[]>
}

/**
 * A static pod that runs containerd's sandbox image. No pod can start without that image, so an offline site has it, and
 * a static pod also starts on a node that is cordoned or tainted.
 */
export class StaticProbePod implements ProbePod {
  readonly #init: ProbePodInit
  readonly #path: string
  #bootId = ''
  #namespace: Namespace

  constructor(init: ProbePodInit) {
    this.#init = init
    this.#path = join(init.layout.agent, 'pod-manifests', `${podName}.yaml`)
  }

  async install(): Promise<string | undefined> {
    const { layout, readFlags } = this.#init
    const containerd = await readIfThere(join(layout.agent, 'etc/containerd/config.toml'))
    const image = /^\s*sandbox(?:_image)?\s*=\s*["'](.+?)["']/m.exec(containerd ?? '')?.[1]
    if (image === undefined) return 'k3s runs no containerd of its own here'
    const valuesOf = await readFlags()
    if (valuesOf('disable-agent').at(-1) === 'true') return 'this server runs no kubelet'
    if (valuesOf('kubelet-arg').some((arg) => arg.includes('pod-manifest-path')))
      return 'the kubelet reads static pods from another directory'
    this.#bootId = ((await readIfThere('/proc/sys/kernel/random/boot_id')) ?? '').trim()
    const text = `${JSON.stringify(manifestOf(image, this.#bootId), undefined, 2)}\n`
    if ((await readIfThere(this.#path)) !== text) await writeDurably(this.#path, text, 0o600)
    return undefined
  }

  remove(): Promise<void> {
    return rm(this.#path, { force: true })
  }

  async check({ name, spec, peers }: ReadyNode): Promise<PodFinding> {
    const notRunning = (detail: string): PodFinding => ({ kind: 'failed', check: 'PodsStart', detail })
    const node = await this.#get(`/api/v1/nodes/${name}`)
    if (node === undefined) return notRunning('the Kubernetes API is not responding')
    const { status, message = 'no status' } = readyCondition(node) ?? {}
    if (status !== 'True')
      return spec.flannelBackend === 'none' && withoutNetwork.test(message)
        ? { kind: 'no-network' }
        : notRunning(`the Node is not ready (${message.replace(/\.$/, '')})`)
    const pod = await this.#get(`/api/v1/namespaces/kube-system/pods/${podName}-${name}`)
    if (pod?.metadata.annotations?.[bootKey] !== this.#bootId)
      return notRunning('the kubelet has not reported it')
    const { podIP, phase = 'Pending', containerStatuses } = pod.status ?? {}
    if (podIP === undefined || containerStatuses?.[0]?.state?.running === undefined)
      return notRunning(`its status is ${waitingReason(pod) ?? phase}`)
    if (!hasAddress(this.#namespace, podIP)) this.#namespace = await namespaceWith(podIP)
    return this.#checkNetwork(spec, peers)
  }

  /** From the pod's network namespace or, if that cannot be entered, from the node's. */
  async #checkNetwork(spec: K3sSpec, peers: readonly string[]): Promise<PodFinding> {
    const network = parsePrefix(spec.serviceCidr.split(',')[0] ?? '')
    const service = network === undefined ? '' : formatAddress({ ...network, value: network.value + 1n })
    const unreachable = await failureOf(() => tryConnect(this.#namespace, service, 443))
    if (unreachable !== undefined) {
      const detail = `connecting to the Service kubernetes at ${service} failed (${unreachable})`
      return { kind: 'failed', check: 'ServicesReachable', detail }
    }
    if (await this.#isCoreDnsDisabled(spec)) return { kind: 'no-dns' }
    const detail = await this.#checkDns(spec, peers)
    return detail === undefined ? { kind: 'working' } : { kind: 'failed', check: 'DnsResolves', detail }
  }

  /** Returns what failed. A replica on this node would hide that no packet reaches the pods of other nodes. */
  async #checkDns(
    { clusterDns, clusterDomain }: K3sSpec,
    peers: readonly string[],
  ): Promise<string | undefined> {
    const name = `kubernetes.default.svc.${clusterDomain}`
    const lookUp = async (server: string, where = ''): Promise<string | undefined> => {
      const failure = await tryResolve(this.#namespace, server, name)
      return failure && `looking up ${name} at ${server}${where} failed (${failure})`
    }
    const failure = await failureOf(() => lookUp(clusterDns.split(',')[0] ?? ''))
    if (failure !== undefined || peers.length === 0) return failure
    const answer = await this.#init.api.askAsNode({ path: dnsEndpoints }, 'observer')
    const remote = ((answer?.body as EndpointSlices | undefined)?.items ?? [])
      .flatMap(({ endpoints }) => endpoints ?? [])
      .filter(({ conditions, nodeName = '' }) => conditions?.ready === true && peers.includes(nodeName))
    return failureOf(async (attempt) => {
      const replica = remote[attempt % remote.length]
      return replica && lookUp(replica.addresses[0], `, a pod on ${replica.nodeName},`)
    })
  }

  async #isCoreDnsDisabled({ disable }: K3sSpec): Promise<boolean> {
    const { layout, readFlags } = this.#init
    const inFiles = (await readFlags())('disable').flatMap((names) => names.split(','))
    return (
      [...disable, ...inFiles].includes('coredns') ||
      exists(join(layout.server, 'manifests/coredns.yaml.skip'))
    )
  }

  async #get(path: string): Promise<KubeObject | undefined> {
    const answer = await this.#init.api.askAsNode({ path })
    return answer?.status === 200 ? (answer.body as KubeObject) : undefined
  }
}

/** Why the last attempt failed; undefined as soon as one succeeds. */
async function failureOf(
  attempt: (made: number) => Promise<string | undefined>,
): Promise<string | undefined> {
  let failure = await attempt(0)
  for (let made = 1; failure !== undefined && made < attempts; made++) failure = await attempt(made)
  return failure
}

/** It meets the Pod Security Standard `restricted`. */
function manifestOf(image: string, bootId: string): object {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name: podName,
      namespace: 'kube-system',
      labels: { 'app.kubernetes.io/name': podName },
      annotations: { [bootKey]: bootId },
    },
    spec: {
      terminationGracePeriodSeconds: 1,
      securityContext: { runAsNonRoot: true, runAsUser: 65_535, seccompProfile: { type: 'RuntimeDefault' } },
      containers: [
        {
          name: 'pause',
          image,
          imagePullPolicy: 'IfNotPresent',
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
        },
      ],
    },
  }
}
