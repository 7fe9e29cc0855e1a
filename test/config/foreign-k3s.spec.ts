// Proves which leftovers in the files of k3s would mislead it, given what muster writes besides them.
import { expect, it } from 'vitest'
import { judgeK3sFiles } from '../../src/config/foreign-k3s.ts'
import type { K3sRole } from '../../src/core/k3s/types.ts'

const base = '/etc/rancher/k3s/config.yaml'
const [early, own, late] = ['10-old', '50-muster', '60-site'].map((name) => `${base}.d/${name}.yaml`) as [
  string,
  string,
  string,
]

/** The roles in which k3s cannot start, without data and with it. */
function refused(path: string, text: string): readonly [readonly string[], readonly string[]] {
  const roles = (hasData: boolean): readonly string[] =>
    Object.keys(judgeK3sFiles([{ path, text }], hasData).conflicts).toSorted()
  return [roles(false), roles(true)]
}

const none: readonly K3sRole[] = []
const all: readonly K3sRole[] = ['agent', 'server', 'server-init']

it.each<readonly [string, string, readonly string[], readonly string[]]>([
  // The file of muster names the server of a joiner, and the database on the disk decides for a server that has one.
  [base, 'server: https://192.0.2.10:6443', ['server-init'], none],
  [base, 's: https://192.0.2.10:6443', ['server-init'], none],
  [early, 'server: https://192.0.2.10:6443', ['server-init'], none],
  [late, 'server: https://192.0.2.10:6443', all, ['agent']],
  [base, 'datastore-endpoint: mysql://db', all, ['agent']],
  [base, 'cluster-init: true', ['agent'], ['agent']],
  [base, 'cluster-reset: true', all, all],
  [base, 'disable-etcd: true', all, all],
  [base, 'https-listen-port: 7443', all, all],
  [base, 'https-listen-port: 6443', ['agent'], ['agent']],
  [base, 'bind-address: 192.0.2.7', ['server', 'server-init'], ['server', 'server-init']],
  [base, 'tls-san: [a]', ['agent'], ['agent']],
  [base, 'etcd-snapshot-retention: 3', ['agent'], ['agent']],
  [base, 'tls-san+: [a]', ['agent'], ['agent']],
  [base, 'disable:', ['agent'], ['agent']],
  // The command line has the tokens and the directory.
  [base, 'token: of-the-old-cluster\ndata-dir: /data\nnode-name: old\nnode-ip: 192.0.2.7', none, none],
  [base, 'server: ""\nbind-address: 0.0.0.0', none, none],
  [late, 'node-label+: [disk=fast]\nkubelet-arg: [max-pods=50]\na-flag-of-later-days: true', none, none],
  [own, 'server: https://10.144.0.2:6443\ntls-san: [a]', none, none],
  [base, '- no map', none, none],
  [base, 'a: [', none, none],
])('%s with %j', (path, text, fresh, withData) => {
  expect(refused(path, text)).toEqual([fresh, withData])
})

it('names file, key and reason', () => {
  const text = 'server: https://192.0.2.10:6443\ndatastore-endpoint: mysql://db:secret@x'
  const { conflicts } = judgeK3sFiles([{ path: base, text }], false)
  expect(conflicts['server-init']).toBe(
    `\`server\` in ${base}: k3s would wait for that server instead of bootstrapping a cluster; \`datastore-endpoint\` in ${base}: k3s would use that datastore instead of embedded etcd`,
  )
})

it('knows a server without a kubelet, from any file', () => {
  expect(judgeK3sFiles([], false).runsKubelet).toBe(true)
  expect(judgeK3sFiles([{ path: own, text: 'disable-agent:\n  - "true"' }], false).runsKubelet).toBe(false)
})
