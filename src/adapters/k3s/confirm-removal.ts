import { join } from 'node:path'
import { serverUrl, tokenPath } from '../../core/k3s/files.ts'
import { readIfThere, writeDurably } from '../../system/files.ts'
import type { K3sLayout } from './layout.ts'
import { askLocal } from './local-https.ts'

/**
 * Asks the k3s of other servers for the etcd member list, as a joining server does. The first answer counts, since k3s
 * reads the list from a quorum. If this member is missing, it was removed permanently, and its tombstone is written.
 * Resolves with the reason if no answer could be obtained, or undefined.
 */
export async function confirmRemoval(
  layout: K3sLayout,
  memberId: string,
  servers: readonly string[],
): Promise<string | undefined> {
  const ca = await readIfThere(join(layout.tls, 'server-ca.crt'))
  const token = await readIfThere(join(layout.root === '' ? '/' : layout.root, tokenPath))
  const user = /::(server:.+)$/m.exec(token ?? '')?.[1]
  if (ca === undefined || user === undefined)
    return "this node does not have the cluster's CA certificate or server password"
  const authorization = `Basic ${Buffer.from(user).toString('base64')}`
  for (const server of servers) {
    const answer = await askLocal({ url: `${serverUrl(server)}/db/info`, ca, authorization })
    const ids = answer?.status === 200 ? memberIdsIn(answer.body) : []
    if (ids.length === 0) continue
    if (!ids.includes(memberId)) await writeDurably(layout.tombstone, 'written by muster\n', 0o600)
    return undefined
  }
  return `no server returned the etcd member list (${servers.join(', ')})`
}

/** Ids are 64-bit numbers, which JSON.parse would round. */
function memberIdsIn(body: string): readonly string[] {
  return [...body.matchAll(/"ID":\s*"?(\d+)/g)].map(([, id = '0']) => BigInt(id).toString(16))
}
