import { join } from 'node:path'
import { writeHostsFile } from '../adapters/hosts-file.ts'
import { readAddons } from '../adapters/k3s/addons.ts'
import { deleteShutdownPods } from '../adapters/k3s/shutdown-pods.ts'
import { writeCoreDns } from '../adapters/k3s/coredns.ts'
import { readK3sFiles } from '../adapters/k3s/disk.ts'
import { ExternalIp, readLinks } from '../adapters/k3s/external-ip.ts'
import { failoverFlags } from '../adapters/k3s/failover-flags.ts'
import { KubeApi } from '../adapters/k3s/kube-api.ts'
import { createKubeNodes } from '../adapters/k3s/kube-nodes.ts'
import { layoutUnder } from '../adapters/k3s/layout.ts'
import { Manifests } from '../adapters/k3s/manifests.ts'
import { NodeStatus } from '../adapters/k3s/node-status.ts'
import { StaticProbePod } from '../adapters/k3s/probe-pod.ts'
import { RolloutObjects } from '../adapters/k3s/rollout-objects.ts'
import { UpstreamDns } from '../adapters/k3s/upstream-dns.ts'
import { Volumes } from '../adapters/k3s/volumes.ts'
import { recordLabel } from '../apps/places.ts'
import { defaults } from '../config/defaults.ts'
import { k3sValuesIn } from '../config/foreign-k3s.ts'
import type { AgentConfig } from '../config/index.ts'
import { virtualIpsOf } from '../config/site-address.ts'
import type { K3sRole } from '../core/k3s/types.ts'
import { fieldsOf, itemsOf } from '../core/model/json.ts'
import type { NameService } from '../core/model/node-names.ts'
import type { ProbePod, ReadAddons, ReadyNode, UpstreamFinding } from '../core/model/pod-ports.ts'
import type { KubeNodes } from '../core/ports.ts'

export type { Manifest } from '../adapters/k3s/manifests.ts'
export type {
  ObjectCondition,
  RolloutObject,
  RolloutSpec,
  RolloutStatus,
} from '../adapters/k3s/rollout-objects.ts'
export { configSecret, holdAnnotation } from '../adapters/k3s/rollout-objects.ts'
export type { DiskFindings } from '../adapters/k3s/volumes.ts'

/** What the agent reads and changes in Kubernetes. */
export interface Kubernetes {
  readonly nodes: KubeNodes
  readonly names: NameService
  readonly volumes: Pick<
    Volumes,
    'list' | 'inspect' | 'publish' | 'setGuarded' | 'unguarded' | 'others' | 'mountedPaths'
  >
  readonly manifests: Pick<Manifests, 'list' | 'applied' | 'setWithheld'>
  readonly nodeStatus: Pick<NodeStatus, 'publish' | 'markUnknown' | 'record'>
  readonly rollouts: Pick<RolloutObjects, keyof RolloutObjects>
  /** Whether the cluster has the record of an application; undefined if the API does not tell. */
  readonly hasApps: () => Promise<boolean | undefined>
  readonly probe: ProbePod
  readonly addons: ReadAddons
  readonly deleteShutdownPods: () => Promise<void>
  readonly externalIp: Pick<ExternalIp, 'publish'>
  /** Keeps pods from writing into the memory of the muster OS. Returns whether the API has responded. */
  readonly guardHostPaths: (node: string, isServer: boolean) => Promise<boolean>
  /** Makes CoreDNS on this node follow the machine's name servers. */
  readonly syncUpstreamDns: (node: ReadyNode) => Promise<UpstreamFinding | undefined>
}

/** @param root prefix of all paths; empty on a machine */
export function createKubernetes(root: string, config: AgentConfig): Kubernetes {
  const layout = layoutUnder(root)
  const api = new KubeApi(layout, '127.0.0.1')
  return {
    nodes: createKubeNodes(root),
    names: {
      onNode: (names) => writeHostsFile(join(root, '/etc/hosts'), names),
      inPods: (names) => writeCoreDns(api.watched, names),
    },
    volumes: new Volumes(layout, api),
    manifests: new Manifests(layout, api),
    nodeStatus: new NodeStatus(api),
    rollouts: new RolloutObjects(api),
    hasApps: async () => {
      const answer = await api.ask('server', {
        path: `/api/v1/namespaces/kube-system/secrets?labelSelector=${recordLabel}`,
      })
      return answer === undefined || (answer.status !== 200 && answer.status !== 404)
        ? undefined
        : itemsOf(fieldsOf(answer.body)['items']).length > 0
    },
    probe: new StaticProbePod({ layout, api: api.watched, readFlags: () => readFlags(root) }),
    externalIp: new ExternalIp({
      api: api.watched,
      readLinks,
      configured: config.k3s.externalIp,
      virtualIps: virtualIpsOf(config),
    }),
    syncUpstreamDns: async ({ name, spec }) => {
      const dns = new UpstreamDns(root, () => readFlags(root))
      const finding = await dns.update(spec)
      await dns.renewCoreDns(api, name)
      return finding
    },
    guardHostPaths: async (node, isServer) => {
      const { HostPaths } = await import('../adapters/k3s/host-paths.ts')
      return new HostPaths(root, api.watched).sync(node, isServer)
    },
    deleteShutdownPods: () => deleteShutdownPods(api.watched),
    addons: async () => {
      // A Deployment with the name of a disabled component is the user's own.
      const disabled = (await readFlags(root))('disable').flatMap((names) => names.split(','))
      return readAddons(
        api.watched,
        ['coredns', 'traefik'].filter((name) => !disabled.includes(name)),
      )
    },
  }
}

/** The flags of k3s that follow from this node's configuration, not from the plan. Writes the file that one names. */
export async function readNodeFlags(
  root: string,
  { k3s }: AgentConfig,
  role: K3sRole,
): Promise<readonly string[]> {
  const { externalIp, evictAfterMs = defaults.evictAfterMs } = k3s
  return [
    ...(externalIp === '' || externalIp === 'none' ? [] : ['--node-external-ip', externalIp]),
    ...(await new UpstreamDns(root, () => readFlags(root)).prepare()),
    ...(role === 'agent' ? [] : failoverFlags(evictAfterMs, await readFlags(root))),
  ]
}

async function readFlags(root: string): Promise<(flag: string) => readonly string[]> {
  return k3sValuesIn(await readK3sFiles(root, layoutUnder(root).config))
}
