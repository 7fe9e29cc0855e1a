import { rm } from 'node:fs/promises'
import type { K3sStep } from '../../core/k3s/types.ts'
import type { KubeNode, KubeNodes } from '../../core/ports.ts'
import type { KubeApi } from './kube-api.ts'
import { nodePath } from './kube-nodes.ts'
import type { K3sLayout } from './layout.ts'

const system = '/api/v1/namespaces/kube-system'
const addressKey = 'k3s.io/internal-ip'

/**
 * Removes from a restored cluster what would keep today's nodes out. Returns false if the API does not respond yet. A
 * refusal is ignored: it may come from a webhook whose pods cannot run before the cluster is active.
 */
export async function pruneNodes(
  { keep, lost = [] }: Extract<K3sStep, { kind: 'prune-nodes' }>,
  { layout, api, nodes }: { readonly layout: K3sLayout; readonly api: KubeApi; readonly nodes: KubeNodes },
): Promise<boolean> {
  const found = await nodes.all()
  if (found === undefined) return false
  for (const node of found) {
    const { address } = keep.find(({ name }) => name === node.name) ?? {}
    if (address === undefined) await deleteAtOnce(node, api, nodes)
    else if (!node.addresses.includes(address) && !(await forgetAddresses(node.name, address, api)))
      return false
  }
  // The controller manager may change a Node at the same moment.
  for (const name of lost) if (!(await nodes.setLost(name, true))) await nodes.setLost(name, true)
  const names = new Set([...found, ...keep].map(({ name }) => name))
  const paths = [
    ...[...names].map((name) => `${system}/secrets/${name}.node-password.k3s`),
    // The API server only ever adds CAs to this, and aggregated APIs trust all of them. It writes a new one.
    `${system}/configmaps/extension-apiserver-authentication`,
  ]
  for (const path of paths)
    if ((await api.ask('server', { path, method: 'DELETE' })) === undefined) return false
  await rm(layout.staleNodes, { force: true })
  return true
}

/** A Node that k3s' finalizers still hold would be taken over by a new machine of that name, and cost it its etcd member. */
async function deleteAtOnce(node: KubeNode, api: KubeApi, nodes: KubeNodes): Promise<void> {
  if (await nodes.delete(node))
    await api.ask('server', {
      path: nodePath(node.name),
      method: 'PATCH',
      body: { metadata: { finalizers: null } },
    })
}

/**
 * For a new machine with an old name. k3s exits if its Node has another address, and corrects that only every five minutes.
 * The kubelet fills in an empty list immediately.
 */
async function forgetAddresses(name: string, address: string, api: KubeApi): Promise<boolean> {
  const path = nodePath(name)
  const answer = await api.ask('server', { path })
  const { metadata } = (answer?.body ?? {}) as {
    readonly metadata?: { readonly annotations?: Readonly<Record<string, string>> }
  }
  const patch = async (part: string, body: object): Promise<boolean> =>
    (await api.ask('server', { path: `${path}${part}`, method: 'PATCH', body })) !== undefined
  // The cloud controller copies this annotation into the list.
  const isStale = metadata?.annotations?.[addressKey]?.split(',').includes(address) === false
  if (
    answer === undefined ||
    (isStale && !(await patch('', { metadata: { annotations: { [addressKey]: null } } })))
  )
    return false
  return patch('/status', { status: { addresses: null } })
}
