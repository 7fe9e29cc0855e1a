import { generateKeyPairSync } from 'node:crypto'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { isIP } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Fatal, openssl, read, runsPods, write } from './process.ts'
import { withDates } from './validity.ts'

/** Every file that a joining server receives, relative to `server/tls`. */
export const bootstrapFiles: readonly string[] = [
  ...['server-ca', 'client-ca', 'request-header-ca', 'etcd/server-ca', 'etcd/peer-ca'].flatMap((name) => [
    `${name}.crt`,
    `${name}.key`,
  ]),
  'service.key',
]

/** Makes the missing CAs and keeps the others (k3s createSigningCertKey). */
export function ensureAuthorities(tls: string): void {
  for (const name of bootstrapFiles.filter((file) => file.endsWith('.crt'))) {
    const certificate = join(tls, name)
    const key = certificate.replace(/crt$/, 'key')
    if (existsSync(certificate) && existsSync(key)) continue
    write(key, ecKey())
    const subject = `/CN=k3s-${name.replaceAll('/', '-').replace('.crt', '')}@${Date.now()}`
    write(
      certificate,
      openssl(['req', '-x509', '-new', '-key', key, '-subj', subject, '-days', '3650']),
      0o644,
    )
  }
  const service = join(tls, 'service.key')
  if (existsSync(service)) return
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 })
  write(service, privateKey.export({ format: 'pem', type: 'pkcs1' }).toString())
}

/** A private key and its certificate, as PEM. */
export interface Leaf {
  readonly key: string
  readonly certificate: string
}

/** Signs a new leaf certificate with one of the CAs in `tls`. */
export function sign(tls: string, ca: string, subject: string, hosts: readonly string[] = []): Leaf {
  const work = mkdtempSync(join(tmpdir(), 'k3s-contract-'))
  try {
    const key = ecKey()
    write(join(work, 'key'), key)
    const names = [...new Set(hosts)].map((host) => (isIP(host) === 0 ? `DNS:${host}` : `IP:${host}`))
    const extensions = ['extendedKeyUsage=serverAuth,clientAuth']
    if (names.length > 0) extensions.push(`subjectAltName=${names.join(',')}`)
    const authority = join(tls, ca)
    // Without openssl's own configuration, which would make it the certificate of a CA.
    const certificate = openssl([
      ...['req', '-new', '-x509', '-config', '/dev/null', '-key', join(work, 'key'), '-subj', subject],
      ...['-CA', `${authority}.crt`, '-CAkey', `${authority}.key`, '-days', '365'],
      ...['-set_serial', `${Date.now()}`, ...extensions.flatMap((extension) => ['-addext', extension])],
    ])
    const [caCertificate = '', caKey = ''] = [read(`${authority}.crt`), read(`${authority}.key`)]
    return { key, certificate: withDates(certificate, caCertificate, caKey, ca.startsWith('etcd/')) }
  } finally {
    rmSync(work, { recursive: true })
  }
}

/** Writes `<path>.key` and `<path>.crt`. */
export function writeLeaf(path: string, { key, certificate }: Leaf): void {
  write(`${path}.key`, key)
  write(`${path}.crt`, certificate, 0o644)
}

/** Does on each node what k3s' cloud controller and its volume provisioner do with accounts of their own. */
export const addonUser = 'k3s-contract:addons'

/** The certificates of an agent, and their subjects (k3s pkg/server/handlers). */
const agentSubjects = {
  'client-kubelet': (node: string) => `/O=system:nodes/CN=system:node:${node}`,
  'client-k3s-controller': () => '/CN=system:k3s-controller',
  'client-kube-proxy': () => '/CN=system:kube-proxy',
  'client-addons': () => `/CN=${addonUser}`,
  'serving-kubelet': (node: string) => `/CN=${node}`,
} as const
type AgentCertificate = keyof typeof agentSubjects
export const agentCertificates: readonly AgentCertificate[] = runsPods
  ? (Object.keys(agentSubjects) as AgentCertificate[])
  : ['client-kubelet', 'client-k3s-controller']

export function signForAgent(
  tls: string,
  name: AgentCertificate,
  node: string,
  addresses: readonly string[],
): Leaf {
  const subject = agentSubjects[name](node)
  if (name !== 'serving-kubelet') return sign(tls, 'client-ca', subject)
  return sign(tls, 'server-ca', subject, [node, 'localhost', '127.0.0.1', ...addresses])
}

/** The content of `/v1-k3s/server-bootstrap`. */
export function readBootstrap(tls: string): Record<string, string> {
  return Object.fromEntries(bootstrapFiles.map((file) => [file, read(join(tls, file)) ?? '']))
}

/** Stores the CA files of the cluster. A different file that is there is fatal (k3s pkg/cluster/bootstrap.go). */
export function writeBootstrap(tls: string, bundle: Readonly<Record<string, string>>): void {
  for (const file of bootstrapFiles) {
    const content = bundle[file]
    if (content === undefined || content === '') throw new Fatal(`bootstrap data has no ${file}`)
    const path = join(tls, file)
    const held = read(path)
    if (held !== undefined && held !== content) {
      throw new Fatal(
        `${path} newer than datastore and could cause a cluster outage. Remove the file(s) from disk and restart to be recreated from datastore.`,
      )
    }
  }
  for (const file of bootstrapFiles) write(join(tls, file), bundle[file] ?? '')
}

function ecKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  return privateKey.export({ format: 'pem', type: 'sec1' }).toString()
}
