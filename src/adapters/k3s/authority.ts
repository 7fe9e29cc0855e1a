import { createHash, generateKeyPair, randomBytes } from 'node:crypto'
import { lstat, mkdir, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import type { K3sSecrets } from '../../core/k3s/types.ts'
import { MusterError } from '../../errors/index.ts'
import { exists, namesIn, readIfThere, syncPath, writeDurably } from '../../system/files.ts'
import type { K3sLayout } from './layout.ts'

/** The CA files that k3s keeps if it finds them at its first start (k3s pkg/daemons/control/deps). */
const authorities: Readonly<Record<string, string>> = {
  'server-ca': 'k3s-server-ca',
  'client-ca': 'k3s-client-ca',
  'request-header-ca': 'k3s-request-header-ca',
  'etcd/server-ca': 'etcd-server-ca',
  'etcd/peer-ca': 'etcd-peer-ca',
}

/** The files that `writeAuthorities` writes. */
export const authorityFiles: readonly string[] = [
  ...Object.keys(authorities).flatMap((name) => [`${name}.crt`, `${name}.key`]),
  'service.key',
]

interface StoredAuthority extends K3sSecrets {
  readonly grant: number
}

/**
 * Returns the CA hash and passwords of a grant. The first call makes them, with all CA files. `server` appears by one
 * rename, so a crash leaves no half of it. Throws ERR_K3S_DATA if another CA is there.
 */
export async function makeAuthority(layout: K3sLayout, grant: number, now: Date): Promise<K3sSecrets> {
  const found = await readAuthority(layout)
  if (found?.grant === grant) return secretsOf(found)
  if (found !== undefined || (await exists(layout.tls)) || (await exists(layout.etcd))) {
    const detail =
      'it already contains a certificate authority from an earlier bootstrap attempt or another k3s installation'
    throw new MusterError('ERR_K3S_DATA', { path: layout.server, detail })
  }
  const { staging } = layout
  // A crash between the renames below leaves the site's own files here.
  await moveOwnFiles(staging, layout.server)
  await rm(staging, { recursive: true, force: true })
  const stored: StoredAuthority = {
    grant,
    caHash: await writeAuthorities(join(staging, 'tls'), now),
    serverPassword: randomBytes(32).toString('hex'),
    agentPassword: randomBytes(32).toString('hex'),
  }
  await writeAuthority(staging, stored)
  await moveOwnFiles(layout.server, staging)
  // What may be left is an empty directory, or what k3s writes before it has a CA.
  await rm(layout.server, { recursive: true, force: true })
  await rename(staging, layout.server)
  await syncPath(dirname(layout.server))
  return secretsOf(stored)
}

/** Writes new CAs and a new key for service accounts to a directory. Returns the hash of the server CA. */
export async function writeAuthorities(tls: string, now: Date): Promise<string> {
  await mkdir(join(tls, 'etcd'), { recursive: true, mode: 0o700 })
  // Another thread finds the primes meanwhile.
  const [serviceKey, serverCa] = await Promise.all([serviceAccountKey(), writeCertificates(tls, now)])
  await writeDurably(join(tls, 'service.key'), serviceKey, 0o600)
  return hashOfCa(serverCa)
}

/** Returns the server CA. */
async function writeCertificates(tls: string, now: Date): Promise<string> {
  // Imported only here: the library is large, and only one machine of a cluster needs it, once.
  const { selfSigned } = await import('./self-signed.ts')
  let serverCa = ''
  for (const [name, subject] of Object.entries(authorities)) {
    const { certificate, key } = await selfSigned(subject, now)
    if (name === 'server-ca') serverCa = certificate
    await writeDurably(join(tls, `${name}.crt`), certificate, 0o644)
    await writeDurably(join(tls, `${name}.key`), key, 0o600)
  }
  return serverCa
}

/** Notes in a `server` directory that it is complete for a grant. */
export function writeAuthority(server: string, stored: StoredAuthority): Promise<void> {
  return writeDurably(join(server, 'muster-authority.json'), `${JSON.stringify(stored)}\n`, 0o600)
}

/**
 * Names in `server` of what k3s or muster makes beside the database: keys and passwords of the cluster, and what follows
 * from them (k3s pkg/daemons/control/deps).
 */
const secrets =
  /^(agent-token|cred|etc|kine\.sock|muster-(authority\.json|stale-nodes)|node-token|tls(-\d+)?|token)$/
/** The directory with etcd's data and its snapshots. */
export const database = 'db'

/** Whether a name in `server` is of something that holds secrets of the cluster. */
export function isSecret(name: string): boolean {
  return secrets.test(name)
}

/** Whether a name in `server` is of something that k3s or muster makes again for another cluster. */
export function isMade(name: string): boolean {
  return name === database || isSecret(name)
}

/**
 * Moves the site's own files from one `server` directory to another, except those that exist there
 * already. Such files (manifests, policies that k3s flags refer to) come from a configuration, before k3s first runs.
 */
export async function moveOwnFiles(from: string, to: string): Promise<void> {
  for (const name of await namesIn(from)) {
    if (isMade(name)) continue
    await mkdir(to, { recursive: true, mode: 0o700 })
    await merge(join(from, name), join(to, name))
  }
}

/** A directory exists on both sides if a move was interrupted, and the next boot wrote the configuration's files again. */
async function merge(from: string, to: string): Promise<void> {
  if (!(await exists(to))) return rename(from, to)
  if (!(await lstat(from)).isDirectory() || !(await lstat(to)).isDirectory()) return
  for (const name of await namesIn(from)) await merge(join(from, name), join(to, name))
}

/** The hash by which k3s pins a CA of one certificate: SHA-256 of the file (k3s pkg/clientaccess/token.go). */
export function hashOfCa(pem: string): string {
  return createHash('sha256').update(pem).digest('hex')
}

/** The grant for which this directory was made or restored here; undefined if this node has only joined. */
export async function readAuthority(layout: K3sLayout): Promise<StoredAuthority | undefined> {
  const content = await readIfThere(layout.authority)
  if (content === undefined) return undefined
  const value: unknown = JSON.parse(content)
  if (isStored(value)) return value
  throw new MusterError('ERR_K3S_DATA', {
    path: layout.authority,
    detail: 'it is not a CA file written by muster',
  })
}

function isStored(value: unknown): value is StoredAuthority {
  const entries = new Map(Object.entries(value ?? {}))
  return (
    typeof entries.get('grant') === 'number' &&
    ['caHash', 'serverPassword', 'agentPassword'].every((key) => typeof entries.get(key) === 'string')
  )
}

export function secretsOf({ caHash, serverPassword, agentPassword }: StoredAuthority): K3sSecrets {
  return { caHash, serverPassword, agentPassword }
}

/** RSA as k3s makes it: the tokens of service accounts are RS256. */
async function serviceAccountKey(): Promise<string> {
  const { privateKey } = await promisify(generateKeyPair)('rsa', { modulusLength: 2_048 })
  return privateKey.export({ format: 'pem', type: 'pkcs1' }).toString()
}
