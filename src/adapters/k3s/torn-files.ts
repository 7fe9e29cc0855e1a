import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { namesIn } from '../../system/files.ts'
import type { K3sLayout } from './layout.ts'

/** k3s may be running, and empties a file before it writes it. */
const writeMs = 1_000

/**
 * Deletes the keys, certificates and passwords whose content a power cut has lost, because k3s does not sync them. It
 * replaces a missing one, from etcd if the cluster shares it, but never starts with an empty one.
 */
export async function removeTornFiles({ agent, server, tls }: K3sLayout): Promise<void> {
  const directories = [agent, join(server, 'cred'), tls, ...(await pathsIn(tls))]
  const paths = (await Promise.all(directories.map(pathsIn))).flat()
  const found = await tornAmong(paths.filter((path) => /(\.(crt|key|json|psk)|\/passwd)$/.test(path)))
  if (found.length > 0) await sleep(writeMs)
  for (const path of await tornAmong(found)) await rm(path, { force: true })
}

async function pathsIn(directory: string): Promise<readonly string[]> {
  return (await namesIn(directory).catch(() => [])).map((name) => join(directory, name))
}

/** Some file systems keep the length, and fill it with zeros. */
async function tornAmong(paths: readonly string[]): Promise<readonly string[]> {
  const contents = await Promise.all(paths.map((path) => readFile(path).catch(() => undefined)))
  return paths.filter((_, at) => contents[at]?.every((byte) => byte === 0))
}
