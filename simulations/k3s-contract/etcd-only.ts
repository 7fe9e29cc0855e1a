import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { Balancer } from './balancer.ts'
import type { Etcd } from './etcd.ts'
import { interruptible } from './process.ts'
import type { Store } from './store.ts'

/** k3s knows the servers that have an API from the endpoints of `kubernetes`. The double marks the others. */
const prefix = '/k3s-contract/without-api/'

/** How often a server without an API reads the addresses of the others from etcd. */
const pollMs = 5_000

/** Records whether the server at this address has an API. */
export async function noteApi(store: Store, address: string, hasApi: boolean): Promise<void> {
  const key = `${prefix}${address}`
  const mark = await store.get(key)
  if (hasApi !== (mark === undefined))
    await store.replace(key, mark?.revision ?? '0', hasApi ? undefined : 'true')
}

/** `host:port` of every voting member of etcd that has an API. */
export async function apiServers(etcd: Etcd, store: Store): Promise<readonly string[]> {
  const without = new Set((await store.list(prefix)).map(({ key }) => key.slice(prefix.length)))
  return (await etcd.members())
    .flatMap(({ isLearner, clientURLs = [] }) => (isLearner === true ? [] : clientURLs.slice(0, 1)))
    .map((url) => new URL(url).hostname)
    .flatMap((host) => (without.has(host) ? [] : `${host}:6443`))
}

/**
 * Runs the load balancer through which a server without an API reaches the others, until `signal` aborts. It forgets its
 * saved list, and starts from its own supervisor (k3s pkg/cli/server/server.go).
 */
export async function balanceToApi(
  {
    etcd,
    store,
    data,
    nodeIp,
  }: { readonly etcd: Etcd; readonly store: Store; readonly data: string; readonly nodeIp: string },
  signal: AbortSignal,
): Promise<void> {
  const path = join(data, 'agent/etc/k3s-agent-load-balancer.json')
  rmSync(path, { force: true })
  const balancer = new Balancer(path, `https://${nodeIp}:6443`)
  const proxy = balancer.listen()
  try {
    while (!signal.aborted) {
      balancer.learn(await apiServers(etcd, store).catch(() => []))
      await interruptible(pollMs, signal)
    }
  } finally {
    proxy.close()
  }
}
