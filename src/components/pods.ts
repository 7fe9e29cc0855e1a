import { readAddons } from '../adapters/k3s/addons.ts'
import { readK3sFiles } from '../adapters/k3s/disk.ts'
import { ExternalIp, readLinks } from '../adapters/k3s/external-ip.ts'
import { failoverFlags } from '../adapters/k3s/failover-flags.ts'
import { KubeApi } from '../adapters/k3s/kube-api.ts'
import { layoutUnder } from '../adapters/k3s/layout.ts'
import { StaticProbePod } from '../adapters/k3s/probe-pod.ts'
import { defaults } from '../config/defaults.ts'
import { k3sValuesIn } from '../config/foreign-k3s.ts'
import type { AgentConfig } from '../config/index.ts'
import type { K3sRole } from '../core/k3s/types.ts'
import type { ProbePod, ReadAddons } from '../core/model/pod-ports.ts'

/** What the agent needs to look after pods. */
export interface PodPorts {
  readonly probe: ProbePod
  readonly addons: ReadAddons
  readonly externalIp: ExternalIp
}

/** @param root prefix of all paths; empty on a machine */
export function createPodPorts(root: string, { k3s }: AgentConfig): PodPorts {
  const layout = layoutUnder(root)
  const api = new KubeApi(layout, '127.0.0.1')
  return {
    probe: new StaticProbePod({ layout, api, readFlags: () => readFlags(root) }),
    externalIp: new ExternalIp({
      api,
      readLinks,
      configured: k3s.externalIp,
      sharedAddress: k3s.apiAddress?.address,
    }),
    addons: async () => {
      // A Deployment with the name of a disabled component is the user's own.
      const disabled = (await readFlags(root))('disable').flatMap((names) => names.split(','))
      return readAddons(
        api,
        ['coredns', 'traefik'].filter((name) => !disabled.includes(name)),
      )
    },
  }
}

/** The flags of k3s that follow from this node's configuration, not from the plan. */
export async function readNodeFlags(
  root: string,
  { k3s }: AgentConfig,
  role: K3sRole,
): Promise<readonly string[]> {
  const { externalIp, evictAfterMs = defaults.evictAfterMs } = k3s
  return [
    ...(externalIp === '' || externalIp === 'none' ? [] : ['--node-external-ip', externalIp]),
    ...(role === 'agent' ? [] : failoverFlags(evictAfterMs, await readFlags(root))),
  ]
}

async function readFlags(root: string): Promise<(flag: string) => readonly string[]> {
  return k3sValuesIn(await readK3sFiles(root, layoutUnder(root).config))
}
