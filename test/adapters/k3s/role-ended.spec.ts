// Proves what remains after a role has ended: no pods, no firewall rules, and the data as a backup. Services
// and rules are made up, control groups are directories.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { createK3s } from '../../../src/adapters/k3s/k3s.ts'
import type { K3sStep } from '../../../src/core/k3s/types.ts'
import type { Distribution, RunProgram, ServiceManager } from '../../../src/core/ports.ts'

const groups = ['kubepods.slice', 'kubepods', 'system.slice/k3s.service']
let root = ''
let driver: Distribution
/** What was told to the groups when a unit was stopped. */
let toldAtStop: string[] = []
/** Rules of the firewall now, and whenever a unit was started or stopped. */
let rules = ''
let rulesAtUnits: string[] = []
const start = {
  kind: 'start',
  role: 'server',
  files: [],
  allow: 'all',
  barred: [],
  restart: false,
  direct: [],
} as const

const fileOf = (group: string): string => join(root, 'sys/fs/cgroup', group, 'cgroup.kill')
const told = (): string[] =>
  groups.map((group) => (existsSync(fileOf(group)) ? readFileSync(fileOf(group), 'utf8') : 'none'))

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'muster-role-ended-'))
  for (const group of groups) {
    mkdirSync(dirname(fileOf(group)), { recursive: true })
    writeFileSync(fileOf(group), '')
  }
  toldAtStop = []
  rules = ''
  rulesAtUnits = []
  const services: ServiceManager = {
    state: (name) => Promise.resolve({ name, state: 'absent', pid: undefined, restarts: 0, detail: '' }),
    start: async ({ name }) => {
      if (name.startsWith('k3s')) rulesAtUnits.push(rules)
    },
    stop: (name) => {
      if (!name.startsWith('k3s')) return Promise.resolve()
      toldAtStop.push(...told())
      rulesAtUnits.push(rules)
      return Promise.resolve()
    },
  }
  const exec: RunProgram = async (_, { input = '' } = {}) => {
    if (input !== '') rules = input.startsWith('delete table') ? '' : input
    return { exitCode: 0, stdout: rules, stderr: '' }
  }
  const components = { services, exec, wallClock: () => new Date() }
  driver = createK3s(components, { binary: '/bin/sh', root, nodePassword: '' })
})
afterEach(() => rmSync(root, { recursive: true, force: true }))

it.each<K3sStep>([{ kind: 'stop' }, { kind: 'clear', reason: 'x', byPlan: false }])(
  '$kind ends all pods, once k3s is down',
  async (step) => {
    expect(await driver.run(step)).toMatchObject({ kind: 'done' })
    expect(told()).toEqual(['1', '1', '1'])
    expect(toldAtStop.join('')).toBe('')
  },
)

it('pods outlive a restart', async () => {
  expect(await driver.run({ ...start, restart: true })).toMatchObject({ kind: 'done' })
  expect(told()).toEqual(['', '', ''])
})

it('the rules of the firewall go last, and are back before k3s is', async () => {
  await driver.run(start)
  expect(await driver.run({ kind: 'stop' })).toMatchObject({ kind: 'done' })
  expect(rules).toBe('')
  await driver.run(start)
  // Each start stops the unit of the other role as well.
  expect(rulesAtUnits).toHaveLength(6)
  expect(rulesAtUnits).not.toContain('')
})

it('a machine without pods has nothing to end', async () => {
  for (const group of groups) rmSync(fileOf(group))
  expect(await driver.run({ kind: 'stop' })).toMatchObject({ kind: 'done' })
  expect(told()).toEqual(['none', 'none', 'none'])
})

it.each(['kubepods', 'pids/kubepods'])(
  'pods end one by one where the kernel cannot end a group: %s',
  async (group) => {
    rmSync(join(root, 'sys/fs/cgroup'), { recursive: true })
    const pod = join(root, 'sys/fs/cgroup', group, 'besteffort/pod1')
    mkdirSync(pod, { recursive: true })
    const container = spawn('sleep', ['600'])
    // 0 is how the kernel lists a process of another namespace.
    writeFileSync(join(pod, 'cgroup.procs'), `0\n${container.pid}\n`)
    const ended = once(container, 'exit')
    try {
      expect(await driver.run({ kind: 'stop' })).toMatchObject({ kind: 'done' })
      expect(container.signalCode).toBe('SIGKILL')
    } finally {
      container.kill()
      await ended
    }
  },
)

it('manifests and policies that a configuration put beside the data stay for the next role, and nothing of the cluster', async () => {
  const data = join(root, 'var/lib/rancher/k3s')
  for (const name of ['tls', 'tls-1700000000', 'db', 'manifests', 'static'])
    mkdirSync(join(data, 'server', name), { recursive: true })
  writeFileSync(join(data, 'server/audit.yaml'), 'policy')
  // A second time there is nothing to put away: what was kept before stays.
  for (const _ of ['once', 'again'])
    expect(await driver.run({ kind: 'clear', reason: 'x', byPlan: false })).toMatchObject({ kind: 'done' })
  expect(readdirSync(join(data, 'server'))).toEqual(['audit.yaml', 'manifests', 'static'])
  expect(readdirSync(data).filter((name) => name.startsWith('server.backup'))).toHaveLength(1)
})

it.each([
  { what: 'k3s followed the cluster to its end', tombstone: '', byPlan: true, kept: [] },
  { what: 'it was off, and the cluster may have been reset', tombstone: 'written by muster\n', byPlan: true },
  { what: 'somebody removed it', tombstone: '', byPlan: false },
])('of a server nothing secret stays; of its database: $what', async ({ tombstone, byPlan, kept }) => {
  const data = join(root, 'var/lib/rancher/k3s')
  const files = {
    'server/db/etcd/tombstone': tombstone,
    'server/cred/passwd': 'secret',
    'server/tls/server-ca.key': 'secret',
    'agent/client-kubelet.key': 'secret',
  }
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(data, name)), { recursive: true })
    writeFileSync(join(data, name), text)
  }
  for (const name of ['rancher/k3s/muster-token', 'rancher/node/password']) {
    mkdirSync(dirname(join(root, 'etc', name)), { recursive: true })
    writeFileSync(join(root, 'etc', name), 'secret')
  }
  expect(await driver.run({ kind: 'clear', reason: 'x', byPlan })).toMatchObject({ kind: 'done' })
  const left = readdirSync(root, { recursive: true, withFileTypes: true }).filter((one) => one.isFile())
  const texts = left.map((one) => readFileSync(join(one.parentPath, one.name), 'utf8'))
  expect(texts).not.toContain('secret')
  expect(left.filter(({ name }) => name !== 'cgroup.kill').map(({ name }) => name)).toEqual(
    kept ?? ['tombstone'],
  )
})
