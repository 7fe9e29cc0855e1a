// Proves what the driver reports of a k3s with problems, with a made-up service and files in a temporary directory.
import { X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { parse } from 'yaml'
import { createK3s } from '../../../src/adapters/k3s/k3s.ts'
import { selfSigned } from '../../../src/adapters/k3s/self-signed.ts'
import { judgeK3sFiles } from '../../../src/config/foreign-k3s.ts'
import type { Distribution, ServiceManager, ServiceState, ServiceUnit } from '../../../src/core/ports.ts'

let root = ''
let state: ServiceState
let driver: Distribution
let now: Date
let unit: ServiceUnit | undefined
/** What the last runs of the unit said. */
let runs: readonly string[] = []

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'muster-observe-'))
  now = new Date()
  runs = []
  state = { name: 'k3s', state: 'starting', pid: undefined, restarts: 0, detail: '' }
  const services: ServiceManager = {
    state: (name) => Promise.resolve(name === state.name ? state : { ...state, name, state: 'absent' }),
    start: (wanted) => {
      unit = wanted
      return Promise.resolve()
    },
    stop: () => Promise.resolve(),
    runs: () => Promise.resolve(runs),
  }
  const exec = (): Promise<{ exitCode: number; stdout: string; stderr: string }> =>
    Promise.resolve({ exitCode: 0, stdout: 'k3s version v1.34.1+k3s1', stderr: '' })
  const nodeFlags = async () => ['--node-external-ip', '192.0.2.7']
  const components = { nodeFlags, services, exec, wallClock: () => now, judgeFiles: judgeK3sFiles }
  // Nobody listens there: k3s answers nothing.
  const loopback = '127.99.99.99'
  driver = createK3s(components, { binary: '/bin/sh', root, nodePassword: '', loopback })
})
afterEach(() => rmSync(root, { recursive: true, force: true }))

it('a unit that is restarted for ever is called so, with what it said at its end', async () => {
  expect(await driver.observe()).toMatchObject({ unit: 'starting', crashLooping: false, detail: '' })
  runs = ['time="t" level=fatal msg="Error: no cgroups"', 'time="t" level=info msg="Starting k3s"']
  state = { ...state, restarts: 4, pid: 7 }
  expect(await driver.observe()).toMatchObject({
    crashLooping: true,
    detail: 'no cgroups (4 starts so far)',
  })
})

it('files that a power cut has emptied are deleted, and are no foreign CA', async () => {
  const torn = { 'agent/server-ca.crt': '', 'server/tls/etcd/client.key': '\0\0', 'server/cred/passwd': '' }
  const kept = { 'agent/client-kubelet.key': 'key', 'server/db/etcd/tombstone': '' }
  const at = (name: string): string => join(root, 'var/lib/rancher/k3s', name)
  for (const [name, content] of Object.entries({ ...torn, ...kept })) {
    mkdirSync(dirname(at(name)), { recursive: true })
    writeFileSync(at(name), content)
  }
  expect((await driver.observe()).caHash).toBe('')
  expect(Object.keys({ ...torn, ...kept }).filter((name) => existsSync(at(name)))).toEqual(Object.keys(kept))
})

it('a machine whose name is taken says what to do', async () => {
  const reason = 'Node password rejected, duplicate hostname or contents'
  runs = [`level=info msg="Waiting to retrieve agent configuration; server is not ready: ${reason}"`]
  state = { ...state, name: 'k3s-agent', pid: 7 }
  const { trouble, detail } = await driver.observe()
  expect(detail).toBe(reason)
  expect(trouble?.hint).toContain('kubectl delete node')
})

it.each([
  ['k3s', 'server/tls/client-admin.crt'],
  ['k3s-agent', 'agent/client-kubelet.crt'],
])('the certificates of %s are seen to end soon, and no longer once it is started', async (name, path) => {
  state = { ...state, name }
  const file = join(root, 'var/lib/rancher/k3s', path)
  mkdirSync(dirname(file), { recursive: true })
  const { certificate } = await selfSigned('k3s-client', now)
  writeFileSync(file, certificate)
  now = new Date(new X509Certificate(certificate).validToDate.getTime() - 40 * 24 * 3_600_000)
  expect((await driver.observe()).certificatesEnd).toBe('soon')
  const role = name === 'k3s' ? 'server' : 'agent'
  const started = await driver.run({
    kind: 'start',
    role,
    files: [],
    allow: 'all',
    barred: [],
    restart: true,
    direct: [],
  })
  expect(started.kind).toBe('done')
  expect(unit?.command.join(' '), 'its own address').toContain('--node-external-ip 192.0.2.7')
  expect((await driver.observe()).certificatesEnd).toBe('later')
})

it('there are etcd data once there is a log, as k3s judges', async () => {
  const member = join(root, 'var/lib/rancher/k3s/server/db/etcd/member')
  mkdirSync(join(member, 'snap'), { recursive: true })
  expect((await driver.observe()).hasEtcdData).toBe(false)
  mkdirSync(join(member, 'wal'))
  expect((await driver.observe()).hasEtcdData).toBe(true)
})

it('sees files that would mislead k3s without starting it, and that they are mended', async () => {
  const file = join(root, 'etc/rancher/k3s/config.yaml')
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, 'server: https://192.0.2.10:6443')
  state = { ...state, state: 'absent' }
  expect((await driver.observe()).conflicts?.['server-init']).toContain(
    '`server` in /etc/rancher/k3s/config.yaml',
  )
  rmSync(file)
  expect((await driver.observe()).conflicts).toBeUndefined()
})

it('a kubeconfig has the given server as one text, whatever a plan says', async () => {
  const file = join(root, 'etc/rancher/k3s/k3s.yaml')
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, 'clusters:\n- cluster:\n    server: https://127.0.0.1:6443\n')
  const plain = 'https://[fd00::1]:6443'
  expect(await driver.kubeconfig(plain)).toContain(`    server: ${plain}\n`)
  const hostile = 'https://10.0.0.1\nusers:\n- user: {exec: {command: sh}}\n#:6443'
  const text = (await driver.kubeconfig(hostile)) ?? ''
  expect(parse(text)).toEqual({ clusters: [{ cluster: { server: hostile } }] })
})
