import { tokenOf } from '../../src/components/keys.ts'
import { hex } from '../../src/core/model/bytes.ts'
import { type Beliefs, demand, differences, plus } from './beliefs.ts'
import type { Machine } from './site/machine.ts'
import type { Site } from './site/site.ts'

/** Who looks at a site, with every key file by its public key. */
export interface Observer {
  readonly site: Site
  readonly keyFiles: ReadonlyMap<string, string>
}

/** The secrets of the tokens in a text. Tokens with the same secret count as one. */
export function secretsIn(text: string): readonly string[] {
  return text.match(/\bmuster\d-[\w-]{40,}/g)?.map((token) => hex(tokenOf(token).secret)) ?? []
}

/** What one node reports. */
export async function observeNode({ site, keyFiles }: Observer, node: Machine): Promise<Beliefs> {
  const { spec, history, items, banned } = await node.get('GET /v1/recovery')
  const access = await node.get('GET /v1/access')
  const rollout = await node.get('GET /v1/rollout')
  const { token } = await node.get('GET /v1/token')
  const isApplied = access.pending === undefined && rollout.pending === undefined
  demand(isApplied, 'finishes', `${node.name} still has a pending request`)
  const etcd = node.etcd ?? site.trusted.find((other) => other.etcd)?.etcd
  return {
    keys: plus(access.operators.map((key) => keyFiles.get(key) ?? key)),
    token: secretsIn(token)[0]!,
    admission: access.admission,
    banned: plus(access.banned.map(({ nodeId }) => nodeId)),
    unblocked: plus(access.unblocked ?? []),
    members: plus(
      items.flatMap(({ nodeId, role }) => (role === '' || banned.includes(nodeId) ? [] : nodeId)),
    ),
    history,
    objects: etcd?.writes ?? [],
    authority: site.k3s.authorityOf(node.index),
    tlsSan: spec.k3s.tlsSan,
    settleMs: spec.timers.settleMs,
    image: rollout.image?.version ?? '',
    config: rollout.config?.id ?? '',
    isPaused: rollout.isPaused,
    hasWindow: rollout.pace.window !== null,
    without: plus(rollout.without),
    followsChannel: rollout.channel !== undefined && !rollout.channel.isDelegated,
    isDelegated: rollout.channel?.isDelegated === true,
  }
}

/** What all running members report, once they are at rest. Throws a `Violation` if they are not, or disagree. */
export async function observeSite(owner: Observer, contact: Machine): Promise<Beliefs> {
  const { site } = owner
  demand(site.clusterCount === 1, 'one cluster', `${site.clusterCount} clusters are serving`)
  const { summary, openChange, items } = await contact.get('GET /v1/plan')
  // A change stays open while no worker can make the number of servers odd.
  const isJoining =
    openChange?.kind === 'add' && !site.running.some(({ id, etcd }) => id === openChange.node && etcd)
  demand(summary.phase === 'active' && !isJoining, 'finishes', 'the servers are still changing')
  const nodes = site.trusted.filter(({ id }) => items.some(({ nodeId }) => nodeId === id))
  for (const { index, name, isOnTrial } of nodes)
    demand(site.k3s.observe(index).ready && !isOnTrial, 'finishes', `${name} is not ready`)
  const found = await observeNode(owner, contact)
  for (const node of nodes.filter((other) => other !== contact)) {
    const [belief = ''] = differences(await observeNode(owner, node), found, [])
    demand(belief === '', belief, `${node.name} and ${contact.name} disagree`)
  }
  return found
}
