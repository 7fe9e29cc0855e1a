// Proves what k3s is told about a shutdown or a power cut, and that it is restarted when the network of its pods is gone.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { EtcdGateway } from '../../../src/adapters/k3s/etcd-gateway.ts'
import { createK3s } from '../../../src/adapters/k3s/k3s.ts'
import { rebuildPodNetwork } from '../../../src/components/pod-network.ts'
import { kubeletShutdown } from '../../../src/core/k3s/shutdown.ts'
import type { ServiceManager, ServiceState } from '../../../src/core/ports.ts'

const startWorker = {
  kind: 'start',
  role: 'agent',
  files: [],
  allow: 'all',
  barred: [],
  restart: false,
  direct: [],
} as const

/** Services of which one runs at most. */
function servicesWith(running?: { readonly name: string; readonly pid: number }): ServiceManager {
  const absent = { state: 'absent', pid: undefined, restarts: 0, detail: '' } as const
  return {
    state: async (name): Promise<ServiceState> =>
      name === running?.name ? { ...absent, ...running, state: 'running' } : { ...absent, name },
    start: () => Promise.resolve(),
    stop: () => Promise.resolve(),
  }
}

it.each([true, false])('the kubelet delays a shutdown where it may: %s', async (delaysShutdown) => {
  const root = mkdtempSync(join(tmpdir(), 'muster-shutdown-'))
  const exec = () => Promise.resolve({ exitCode: 0, stdout: '', stderr: '' })
  const components = { services: servicesWith(), exec, wallClock: () => new Date() }
  const driver = createK3s(components, { binary: '/bin/sh', root, nodePassword: '', delaysShutdown })
  await driver.run(startWorker)
  // k3s passes this directory to the kubelet.
  const path = join(root, 'var/lib/rancher/k3s/agent/etc/kubelet.conf.d', kubeletShutdown.path)
  expect(existsSync(path) && readFileSync(path, 'utf8')).toBe(delaysShutdown && kubeletShutdown.text)
  rmSync(root, { recursive: true })
})

it('containerd is told to sync what it unpacks before k3s starts, whichever template it has', async () => {
  const root = mkdtempSync(join(tmpdir(), 'muster-sync-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const read = (directory: string): string =>
    readFileSync(join(root, 'var/lib/rancher/k3s/agent/etc/containerd', directory, '10-muster.toml'), 'utf8')
  const seen: string[] = []
  const start = async ({ name }: { name: string }): Promise<void> => {
    if (name === 'k3s-agent') seen.push(read('config.toml.d'), read('config-v3.toml.d'))
  }
  const exec = () => Promise.resolve({ exitCode: 0, stdout: '', stderr: '' })
  const components = { services: { ...servicesWith(), start }, exec, wallClock: () => new Date() }
  const driver = createK3s(components, { binary: '/bin/sh', root, nodePassword: '' })
  const result = await driver.run(startWorker)
  expect(result).toEqual({ kind: 'done', step: 'start' })
  expect(seen).toEqual([
    expect.stringMatching(
      /^version = 2$.*diff-service'\]\nsync_fs = true$.*grpc\.v1\.cri'\]\nimage_pull_with_sync_fs = true$/ms,
    ),
    expect.stringMatching(
      /^version = 3$.*diff-service'\]\nsync_fs = true$.*cri\.v1\.images'\]\nimage_pull_with_sync_fs = true$/ms,
    ),
  ])
})

it("a server hands etcd's lead over before a planned restart of k3s", async () => {
  const root = mkdtempSync(join(tmpdir(), 'muster-restart-'))
  const calls: string[] = []
  const note = async (name: string): Promise<void> => void calls.push(name)
  const handOver = vi.spyOn(EtcdGateway.prototype, 'handOver').mockImplementation(() => note('hand over'))
  onTestFinished(() => {
    handOver.mockRestore()
    rmSync(root, { recursive: true })
  })
  const exec = () => Promise.resolve({ exitCode: 0, stdout: '', stderr: '' })
  const services = { ...servicesWith(), stop: (name: string) => note(`stop ${name}`) }
  const driver = createK3s(
    { services, exec, wallClock: () => new Date() },
    { binary: '/bin/sh', root, nodePassword: '' },
  )
  await driver.run({
    kind: 'start',
    role: 'server',
    files: [],
    allow: 'all',
    barred: [],
    restart: true,
    direct: [],
  })
  expect(calls.slice(-2)).toEqual(['hand over', 'stop k3s'])
})

it('a k3s that runs is ended, and its supervisor starts it again; otherwise nothing happens', async () => {
  const said: string[] = []
  const say = ({ reason }: { readonly reason: string }): void => void said.push(reason)
  const logger = { warn: say, error: say } as unknown as Parameters<typeof rebuildPodNetwork>[1]
  await rebuildPodNetwork(servicesWith(), logger)
  expect(said).toEqual([])
  const k3s = spawn('sleep', ['60'])
  const ended = once(k3s, 'exit')
  await rebuildPodNetwork(servicesWith({ name: 'k3s-agent', pid: k3s.pid! }), logger)
  expect(await ended).toEqual([null, 'SIGTERM'])
  expect(said).toEqual(['K3sRestarted'])
})

it('says what to do if k3s cannot be restarted', async () => {
  let said = ''
  const logger = { error: (_: object, text: string) => (said = text) } as unknown as Parameters<
    typeof rebuildPodNetwork
  >[1]
  const services = { state: () => Promise.reject(new Error('no bus')) }
  await rebuildPodNetwork(services, logger)
  expect(said).toContain('systemctl restart k3s')
  expect(said).toContain('no bus')
})
