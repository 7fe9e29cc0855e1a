import { mkdirSync, rmSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { balancerPort } from './balancer.ts'
import type { Leaf } from './certificates.ts'
import { agentCertificates, sign, signForAgent, writeLeaf } from './certificates.ts'
import type { Options, Settings } from './options.ts'
import { loopback, read, runsPods, write } from './process.ts'
import { prepareServing } from './serving.ts'
import { caHashOf } from './token.ts'
import { isKept } from './validity.ts'

const usualKubeconfig = '/etc/rancher/k3s/k3s.yaml'

/** Writes the certificates of a server that k3s would renew, and those of its kubelet, which are new at every start. */
export function writeCertificates(data: string, nodeName: string, options: Options): void {
  const addresses = options.all('node-ip')
  const hosts = [
    ...addresses.slice(0, 1),
    ...options.all('tls-san'),
    ...(runsPods ? serviceNames(options.shared()) : []),
  ]
  const tls = join(data, 'server/tls')
  const names = ['localhost', 'kubernetes', nodeName, ...loopbacks(), '127.0.0.1', ...hosts]
  const issue = (
    ca: string,
    name: string,
    subject: string,
    sans: readonly string[] = [],
  ): Leaf | undefined => {
    if (isKept(read(join(tls, `${name}.crt`)), read(join(tls, `${ca}.crt`)) ?? '', sans)) return undefined
    const leaf = sign(tls, ca, subject, sans)
    writeLeaf(join(tls, name), leaf)
    return leaf
  }
  prepareServing(tls, names, issue('server-ca', 'serving-kube-apiserver', '/CN=kube-apiserver', names))
  issue('client-ca', 'client-admin', '/O=system:masters/CN=system:admin')
  issue('etcd/server-ca', 'etcd/server-client', '/CN=etcd-server', names)
  issue('etcd/server-ca', 'etcd/client', '/CN=etcd-client')
  issue('etcd/peer-ca', 'etcd/peer-server-client', '/CN=etcd-peer', names)
  if (runsPods) issue('request-header-ca', 'client-auth-proxy', '/CN=system:auth-proxy')
  for (const name of agentCertificates) {
    writeLeaf(join(data, 'agent', name), signForAgent(tls, name, nodeName, addresses))
  }
  for (const name of ['server-ca.crt', 'client-ca.crt'])
    write(join(data, 'agent', name), read(join(tls, name)) ?? '', 0o644)
}

/** How pods call the API: the Service `kubernetes` has the first address of its range. */
function serviceNames(settings: Settings): readonly string[] {
  const address = settings['service-cidr'].replace(/(\d*)\/.*/, (_, last: string) => String(Number(last) + 1))
  return [
    address,
    ...['', '.svc', `.svc.${settings['cluster-domain']}`].map((end) => `kubernetes.default${end}`),
  ]
}

/** Each agent reaches the API at its own loopback address. Where others stand for 127.0.0.1, these are all it can be. */
function loopbacks(): readonly string[] {
  if (loopback === '127.0.0.1') return [loopback]
  const network = loopback.slice(0, loopback.lastIndexOf('.'))
  return Array.from({ length: 32 }, (_, host) => `${network}.${host}`)
}

/** Writes the tokens with which others join, and the configuration of kubectl. */
export function writeAccess(
  data: string,
  options: Options,
  passwords: { readonly server: string; readonly agent: string },
): void {
  const tls = join(data, 'server/tls')
  const ca = read(join(tls, 'server-ca.crt')) ?? ''
  const full = (user: string, password: string): string => `K10${caHashOf(ca)}::${user}:${password}\n`
  write(join(data, 'server/token'), full('server', passwords.server))
  write(join(data, 'server/node-token'), full('server', passwords.server))
  write(join(data, 'server/agent-token'), full('node', passwords.agent))
  const path = options.one('write-kubeconfig', usualKubeconfig)
  const mode = Number.parseInt(options.one('write-kubeconfig-mode', '0600'), 8)
  const encoded = (file: string): string => Buffer.from(read(join(tls, file)) ?? '').toString('base64')
  const kubeconfig = [
    'apiVersion: v1',
    'clusters:',
    '- cluster:',
    `    certificate-authority-data: ${encoded('server-ca.crt')}`,
    `    server: https://127.0.0.1:${options.on('disable-apiserver') ? balancerPort : 6_443}`,
    '  name: default',
    'contexts:',
    '- context:',
    '    cluster: default',
    '    user: default',
    '  name: default',
    'current-context: default',
    'kind: Config',
    'users:',
    '- name: default',
    '  user:',
    `    client-certificate-data: ${encoded('client-admin.crt')}`,
    `    client-key-data: ${encoded('client-admin.key')}`,
  ]
  // A kubeconfig of an earlier start stays, unless the server has gained or lost its API.
  if (read(path)?.includes(kubeconfig[4] ?? '') !== true) write(path, `${kubeconfig.join('\n')}\n`, mode)
}

/** With `write-kubeconfig`, the usual file becomes a link, even in a run that only resets (k3s pkg/server/server.go). */
export function linkKubeconfig(options: Options): void {
  const path = options.one('write-kubeconfig', usualKubeconfig)
  // Only hosts with pods have an /etc of their own.
  if (!runsPods || path === usualKubeconfig) return
  mkdirSync(dirname(usualKubeconfig), { recursive: true })
  rmSync(usualKubeconfig, { force: true })
  symlinkSync(path, usualKubeconfig)
}
