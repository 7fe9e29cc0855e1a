import { rm } from 'node:fs/promises'
import type { K3sStep } from '../../core/k3s/types.ts'
import type { KubeNodes } from '../../core/ports.ts'
import type { KubeApi } from './kube-api.ts'
import type { K3sLayout } from './layout.ts'

const system = '/api/v1/namespaces/kube-system'

/**
 * Removes from a restored cluster what would keep today's nodes out. Returns false if the API does not respond yet. A
 * refusal is ignored: it may come from a webhook whose pods cannot run before the cluster is active.
 */
export async function pruneNodes(
  { keep, own }: Extract<K3sStep, { kind: 'prune-nodes' }>,
  { layout, api, nodes }: { readonly layout: K3sLayout; readonly api: KubeApi; readonly nodes: KubeNodes },
): Promise<boolean> {
  const found = await nodes.all()
  if (found === undefined) return false
  const isKept = ({ name, addresses }: (typeof found)[number]): boolean =>
    name === own || keep.some((one) => one.name === name && addresses.includes(one.address))
  for (const node of found.filter((one) => !isKept(one))) await nodes.delete(node)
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
