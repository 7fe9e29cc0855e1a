import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Passwords } from './bootstrap-data.ts'
import { loadBootstrap, writePasswords } from './bootstrap-data.ts'
import type { Etcd } from './etcd.ts'
import { isAlone } from './membership.ts'
import type { Objects } from './objects.ts'
import { forgetPassword } from './passwords.ts'
import { Fatal, interruptible, log, Shutdown, write } from './process.ts'
import { Store } from './store.ts'

/**
 * `k3s server --cluster-reset`: makes this server the only member of etcd, and ends (k3s pkg/etcd/etcd.go Reset). With
 * a snapshot, the data and the CAs are those in it.
 */
export async function resetCluster(
  etcd: Etcd,
  data: string,
  passwords: Passwords,
  snapshot: string,
  signal: AbortSignal,
): Promise<void> {
  const flag = flagPath(data)
  if (existsSync(flag) && snapshot === '') {
    throw new Fatal(
      `start managed database: Managed etcd cluster membership was previously reset, please remove the cluster-reset flag and start k3s normally. If you need to perform another cluster reset, you must first manually delete the file at ${flag}`,
    )
  }
  writePasswords(data, passwords)
  if (snapshot === '') etcd.rename()
  else etcd.restore(snapshot)
  write(flag, '')
  log('info', 'Starting etcd for new cluster, cluster-reset=true')
  const failed = Promise.withResolvers<never>()
  etcd.start({ reset: true }, failed.reject)
  try {
    await Promise.race([untilAlone(etcd, signal), failed.promise])
    if (snapshot !== '' && !signal.aborted) {
      const { files } = await loadBootstrap(new Store(etcd), passwords.server)
      for (const [name, content] of Object.entries(files)) write(join(data, 'server/tls', name), content)
    }
  } finally {
    await etcd.stop()
  }
  if (signal.aborted) return
  throw new Shutdown(
    'Managed etcd cluster membership has been reset, restart without --cluster-reset flag now. Backup and delete ${datadir}/server/db on each peer etcd server and rejoin the nodes',
  )
}

async function untilAlone(etcd: Etcd, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    if (await isAlone(etcd).catch(() => false)) return
    await interruptible(5_000, signal)
  }
}

/** At the next normal start, the server gives itself a new node password, and may reset the cluster again. */
export async function finishReset(objects: Objects, data: string, nodeName: string): Promise<void> {
  if (!existsSync(flagPath(data))) return
  await forgetPassword(objects, nodeName)
  rmSync(flagPath(data))
}

function flagPath(data: string): string {
  return join(data, 'server/db/reset-flag')
}
