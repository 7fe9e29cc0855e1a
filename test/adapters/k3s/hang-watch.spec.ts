// Proves which part of k3s counts as hung, and that one that starts or waits for a quorum does not.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { askRuntime, isStopped } from '../../../src/adapters/k3s/hang-probes.ts'
import { type HangProbes, HangWatch, type Polled } from '../../../src/adapters/k3s/hang-watch.ts'

let directory: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-hang-'))
  return () => rmSync(directory, { recursive: true })
})

function watchOf(silent: readonly string[], change: Partial<HangProbes> = {}): HangWatch {
  const probe = (part: string) => async () => (silent.includes(part) ? 'silent' : 'answered')
  return new HangWatch(
    {
      ...{ k3s: probe('k3s'), etcd: probe('etcd'), api: probe('api') },
      ...{ kubelet: probe('kubelet'), containerd: probe('containerd') },
      ...{ write: async () => undefined, isStopped: async () => false, ...change },
    },
    directory,
  )
}

const server = (k3s: boolean, etcd: boolean, api: boolean): Polled => ({
  pid: 7,
  ready: api,
  server: { k3s, etcd, api },
})
const [healthy, down] = [server(true, true, true), server(false, false, false)]

it.each([
  ['the process', ['k3s', 'etcd', 'api', 'kubelet'], down, 'k3s'],
  ['etcd', ['etcd', 'api'], server(true, false, false), 'etcd'],
  ['the API server', ['api'], server(true, true, false), 'api'],
  ['containerd beside a ready API', ['containerd'], healthy, 'containerd'],
  ['a worker', ['kubelet'], { ...down, server: undefined }, 'kubelet'],
  ['an API without a quorum', ['api'], server(true, false, false), undefined],
  ['a new process that waits for a quorum', ['k3s', 'etcd', 'api'], { ...down, pid: 8 }, undefined],
])('judges the silence of %s', async (_, silent, polled, part) => {
  const watch = watchOf(silent)
  await watch.observe(healthy, 0)
  expect(await watch.observe(polled, 30_000)).toBe(part)
})

it('knows after a restart of the agent what has worked, but only in the same process of k3s', async () => {
  const afterRestart = (polled: Polled) => watchOf(['etcd']).observe(polled, 0)
  const withoutEtcd = server(true, false, false)
  await afterRestart(healthy)
  expect(await afterRestart(withoutEtcd)).toBe('etcd')
  expect(await afterRestart({ ...withoutEtcd, pid: 8 })).toBeUndefined()
  expect(await afterRestart(withoutEtcd)).toBeUndefined()
})

it('sees a process that was stopped before it opened a port', async () => {
  expect(await watchOf([], { isStopped: async () => true }).observe(down, 0)).toBe('k3s')
})

it('sees a frozen disk with one write, and that it thaws', async () => {
  const { promise, resolve } = Promise.withResolvers<void>()
  const write = vi.fn(() => promise)
  const watch = watchOf([], { write })
  for (const now of [0, 59_000]) expect(await watch.observe(healthy, now)).toBeUndefined()
  expect(await watch.observe(healthy, 60_000)).toBe('disk')
  expect(write).toHaveBeenCalledOnce()
  resolve()
  await promise
  expect(await watch.observe(healthy, 61_000)).toBeUndefined()
})

it('tells a stopped runtime from one that answers, and from none', async () => {
  const path = join(directory, 'socket')
  expect(await askRuntime(path, 60_000)).toBe('absent')
  const program = 'http2.createServer((_, reply) => reply.end()).listen(process.argv[1], () => console.log())'
  const child = spawn(process.execPath, ['-e', program, path])
  onTestFinished(() => void child.kill('SIGKILL'))
  await once(child.stdout, 'data')
  expect([await askRuntime(path, 60_000), await isStopped(child.pid!)]).toEqual(['answered', false])
  child.kill('SIGSTOP')
  await expect.poll(() => isStopped(child.pid!), { timeout: 30_000 }).toBe(true)
  expect(await askRuntime(path, 50)).toBe('silent')
})
