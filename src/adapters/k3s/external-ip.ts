import type { NetworkInterfaceInfo } from 'node:os'
import { networkInterfaces } from 'node:os'
import type { K3sSpec } from '../../core/model/spec.ts'
import { isVirtualLink } from '../../core/overlay/container-links.ts'
import { readIfThere } from '../../system/files.ts'
import type { KubeAnswer, KubeApi } from './kube-api.ts'
import type { KubeObject } from './kube-objects.ts'
import { listAll } from './kube-objects.ts'

/** The cloud controller of k3s copies this annotation, or else this label, into the Node's addresses once a minute. */
const k3sKey = 'k3s.io/external-ip'
/** What muster last wrote there. Any other value is the user's. */
const ownKey = 'muster/external-ip'

/** With the first, k3s would leave the overlay for external IPs. With the second, something else manages them. */
const excludingFlags = ['flannel-external-ip', 'disable-cloud-controller']

/** The links of a machine. */
export interface Links {
  readonly addresses: NodeJS.Dict<readonly Pick<NetworkInterfaceInfo, 'address' | 'family'>[]>
  /** The text of /proc/net/route. */
  readonly routes: string
}

export async function readLinks(): Promise<Links> {
  return { addresses: networkInterfaces(), routes: (await readIfThere('/proc/net/route')) ?? '' }
}

type Ranking = (addresses: readonly string[]) => readonly string[]

/** What `ExternalIp` needs. */
export interface ExternalIpInit {
  readonly api: Pick<KubeApi, 'askAsNode'>
  readonly readLinks: () => Promise<Links>
  /** `muster.k3s.external_ip`. An address there goes to k3s as a flag. */
  readonly configured: string
  /** These move between nodes. */
  readonly virtualIps: readonly string[]
}

/**
 * Makes this node's LAN address its external IP. Without one, Services and Ingresses show overlay addresses, which only
 * the nodes can reach. A flag would not do: k3s may start before DHCP has answered, and the address may change.
 */
export class ExternalIp {
  readonly #init: ExternalIpInit

  constructor(init: ExternalIpInit) {
    this.#init = init
  }

  /** @param ranked puts the addresses first that others can reach */
  async publish(name: string, spec: K3sSpec, ranked: Ranking): Promise<void> {
    const wanted = await this.#wanted(spec, ranked)
    if (wanted === undefined) return
    const path = `/api/v1/nodes/${name}`
    const answer = await this.#get(path)
    if (answer?.status !== 200) return
    const { metadata, status: { addresses = [] } = {} } = answer.body as KubeObject
    const { annotations = {}, resourceVersion } = metadata
    const others = addresses.filter(({ type }) => type !== 'ExternalIP')
    const shown = addresses.flatMap(({ type, address }) => (type === 'ExternalIP' ? address : [])).join()
    const isUsers = wanted.length > 0 && !['', annotations[ownKey]].includes(annotations[k3sKey] ?? shown)
    if (isUsers || others.length === 0 || shown === wanted.join()) return
    const value = wanted.join() || null
    const isDone = await this.#patchStatus(path, {
      metadata: {
        resourceVersion,
        labels: { [k3sKey]: null },
        annotations: { [k3sKey]: value, [ownKey]: value },
      },
      status: { addresses: [...others, ...wanted.map((address) => ({ type: 'ExternalIP', address }))] },
    })
    if (isDone) await this.#wakeServiceLb(name, wanted.join())
  }

  /** Undefined: leave it as it is. */
  async #wanted(
    { serverArgs, clusterCidr }: K3sSpec,
    ranked: Ranking,
  ): Promise<readonly string[] | undefined> {
    const { configured, virtualIps } = this.#init
    if (configured === 'none') return []
    if (configured !== '' || excludingFlags.some((flag) => Object.hasOwn(serverArgs, flag))) return undefined
    const { addresses, routes } = await this.#init.readLinks()
    // The kernel lists default routes by their metric.
    const uplinks = [...routes.matchAll(/^(\S+)\s+0{8}\s/gm)].map(([, link = '']) => link)
    const usable = [...uplinks, ...Object.keys(addresses)]
      .filter((link) => !isVirtualLink(link))
      .flatMap((link) => addresses[link] ?? [])
      .filter(({ address }) => !virtualIps.includes(address) && !/^(169\.254\.|fe80:)/.test(address))
    const families = clusterCidr.includes(':') ? ['IPv4', 'IPv6'] : ['IPv4']
    const chosen = families.flatMap((one) =>
      ranked(usable.flatMap(({ family, address }) => (family === one ? address : []))).slice(0, 1),
    )
    return chosen.length === 0 ? undefined : chosen
  }

  /** ServiceLB reads the addresses of the nodes only when one of its pods changes. */
  async #wakeServiceLb(node: string, value: string): Promise<void> {
    const pods = await listAll((path) => this.#get(path), '/api/v1/pods', {
      fieldSelector: `spec.nodeName=${node}`,
      labelSelector: 'svccontroller.k3s.cattle.io/svcname',
    })
    for (const { namespace, name } of (pods ?? []).map(({ metadata }) => metadata))
      await this.#patchStatus(`/api/v1/namespaces/${namespace}/pods/${name}`, {
        metadata: { annotations: { [ownKey]: value } },
      })
  }

  #get(path: string): Promise<KubeAnswer | undefined> {
    return this.#init.api.askAsNode({ path })
  }

  /** The status of a Node or a Pod also takes annotations, and a kubelet may write it. */
  async #patchStatus(path: string, body: object): Promise<boolean> {
    return (await this.#init.api.askAsNode({ path: `${path}/status`, method: 'PATCH', body }))?.status === 200
  }
}
