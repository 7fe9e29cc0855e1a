import { join } from 'node:path'
import { serverUrl, tokenPath } from '../../core/k3s/files.ts'
import { readIfThere, writeDurably } from '../../system/files.ts'
import type { K3sLayout } from './layout.ts'
import { askLocal } from './local-https.ts'

/**
 * Asks the k3s of other servers for etcd's members, as a server does that joins. The first answer counts, since k3s reads
 * the list from a majority. If it lacks this member, it is gone for good, and its tombstone is written. Resolves with what
 * prevented an answer, or undefined.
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
    return 'this machine lacks the CA or the password of the servers'
  const authorization = `Basic ${Buffer.from(user).toString('base64')}`
  for (const server of servers) {
    const answer = await askLocal({ url: `${serverUrl(server)}/db/info`, ca, authorization })
    const ids = answer?.status === 200 ? memberIdsIn(answer.body) : []
    if (ids.length === 0) continue
    if (!ids.includes(memberId)) await writeDurably(layout.tombstone, 'written by muster\n', 0o600)
    return undefined
  }
  return `no server says which members etcd has (${servers.join(', ')})`
}

/** Ids are 64-bit numbers, which JSON.parse would round. */
function memberIdsIn(body: string): readonly string[] {
  return [...body.matchAll(/"ID":\s*"?(\d+)/g)].map(([, id = '0']) => BigInt(id).toString(16))
}
