import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { ownedPaths } from '../../core/k3s/files.ts'
import { namesIn, readIfThere } from '../../system/files.ts'
import { isMade, moveOwnFiles } from './authority.ts'
import { moveToBackup } from './backups.ts'
import type { K3sLayout } from './layout.ts'
import { nodePasswordPath } from './node-password.ts'

/**
 * Removes what this node's previous role left on disk. Server data becomes a backup. The user's own files stay, such as
 * manifests. All keys, certificates and passwords of the cluster are deleted.
 * @param byPlan its etcd member was removed by a plan
 */
export async function removeRoleData(layout: K3sLayout, byPlan: boolean, now: Date): Promise<void> {
  const { server, staging, agent, kubeconfig, root } = layout
  if ((await namesIn(server)).some(isMade)) {
    // Only k3s itself leaves an empty tombstone, so its etcd was in sync until the member was removed.
    const isCopied = byPlan && (await readIfThere(layout.tombstone)) === ''
    await moveOwnFiles(server, staging)
    await moveToBackup(server, now, isCopied)
  }
  // Also runs after a crash between the two moves.
  await moveOwnFiles(staging, server)
  await rm(staging, { recursive: true, force: true })
  await dropAgentBalancer(layout)
  for (const name of await namesIn(agent)) {
    if (/\.(crt|key|kubeconfig)$/.test(name)) await rm(join(agent, name))
  }
  await rm(kubeconfig, { force: true })
  // muster's own files go last: as long as one remains, the cleanup is retried after a crash.
  for (const path of [nodePasswordPath, ...ownedPaths]) {
    await rm(join(root === '' ? '/' : root, path), { force: true })
  }
}

/** A server that once was an agent must not keep the agent's list of servers (k3s docs, role change). */
export async function dropAgentBalancer({ agent }: K3sLayout): Promise<void> {
  const directory = join(agent, 'etc')
  for (const name of await namesIn(directory)) {
    if (name.endsWith('load-balancer.json')) await rm(join(directory, name))
  }
}
