import { createHash } from 'node:crypto'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { readBootstrap } from './certificates.ts'
import { Fatal, read, write } from './process.ts'
import { seal, unseal } from './sealed.ts'
import type { Store } from './store.ts'

const prefix = '/bootstrap/'
/** By how much clocks may differ. */
const skewMs = 3_000

interface Kept {
  readonly passwd: string
  /** The keys of the cluster. A joining server gets them from another one. */
  readonly files: Readonly<Record<string, string>>
  readonly writtenAt: number
}

export interface Passwords {
  readonly server: string
  readonly agent: string
}

/**
 * Compares what this server has on its disk with what etcd keeps for all servers, and then keeps both equal (k3s
 * pkg/cluster/bootstrap.go, storage.go). The name of the key is derived from the token, and so is the one that encrypts
 * the value.
 */
export async function reconcile(store: Store, data: string, passwords: Passwords): Promise<void> {
  const key = keyOf(passwords.server)
  const entries = await store.list(prefix)
  const held = entries.find((entry) => entry.key === key)
  if (entries.length > 0 && held === undefined)
    throw new Fatal('bootstrap data already found and encrypted with different token')
  const kept = held && (JSON.parse(unseal(passwords.server, held.value)) as Kept)
  const path = passwdPath(data)
  const onDisk = read(path)
  const isNewer = (): boolean => statSync(path).mtimeMs - (kept?.writtenAt ?? 0) >= skewMs
  if (kept !== undefined && onDisk !== undefined && onDisk !== kept.passwd && isNewer()) {
    throw new Fatal(
      `${path} newer than datastore and could cause a cluster outage. Remove the file(s) from disk and restart to be recreated from datastore.`,
    )
  }
  const passwd = passwdOf(passwords)
  if (kept?.passwd !== passwd) {
    const value: Kept = { passwd, writtenAt: Date.now(), files: readBootstrap(join(data, 'server/tls')) }
    await store.replace(key, held?.revision ?? '0', seal(passwords.server, JSON.stringify(value)))
  }
  writePasswords(data, passwords)
}

function keyOf(password: string): string {
  return prefix + createHash('sha256').update(password).digest('hex').slice(0, 12)
}

/** What etcd keeps for all servers. Throws with another token. */
export async function loadBootstrap(store: Store, password: string): Promise<Kept> {
  const held = await store.get(keyOf(password))
  if (held === undefined) throw new Fatal('bootstrap data already found and encrypted with different token')
  return JSON.parse(unseal(password, held.value)) as Kept
}

/** Replaces it, also if it was kept under another token. */
export async function saveBootstrap(
  store: Store,
  password: string,
  kept: Omit<Kept, 'writtenAt'>,
): Promise<void> {
  for (const { key, revision } of await store.list(prefix)) await store.replace(key, revision, undefined)
  await store.replace(
    keyOf(password),
    '0',
    seal(password, JSON.stringify({ ...kept, writtenAt: Date.now() })),
  )
}

/** Writes the passwords of servers and agents, as each start of k3s does, also one that only resets the cluster. */
export function writePasswords(data: string, passwords: Passwords): void {
  write(passwdPath(data), passwdOf(passwords))
}

function passwdPath(data: string): string {
  return join(data, 'server/cred/passwd')
}

function passwdOf({ server, agent }: Passwords): string {
  return `${agent},node,node,k3s:agent\n${server},server,server,k3s:server\n`
}
