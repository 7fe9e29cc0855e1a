// Proves that k3s and etcd reach the other nodes of their cluster directly, even if the site configures a proxy.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createK3s } from '../../../src/adapters/k3s/k3s.ts'
import type { K3sInit } from '../../../src/adapters/k3s/k3s.ts'
import type { ServiceManager, ServiceUnit } from '../../../src/core/ports.ts'

async function environmentOf(init: Partial<K3sInit>): Promise<ServiceUnit['environment'] | undefined> {
  const root = mkdtempSync(join(tmpdir(), 'muster-proxy-'))
  let unit: ServiceUnit | undefined
  const services: ServiceManager = {
    state: (name) => Promise.resolve({ name, state: 'absent', pid: undefined, restarts: 0, detail: '' }),
    start: async (started) => void (unit = started),
    stop: () => Promise.resolve(),
  }
  const exec = () => Promise.resolve({ exitCode: 0, stdout: '', stderr: '' })
  const components = { services, exec, wallClock: () => new Date() }
  const driver = createK3s(components, { binary: '/bin/sh', root, nodePassword: '', ...init })
  const direct = ['10.144.0.0/16', 'fd00::/64']
  await driver.run({
    kind: 'start',
    role: 'server',
    files: [],
    allow: 'all',
    barred: [],
    restart: false,
    direct,
  })
  rmSync(root, { recursive: true, force: true })
  return unit?.environment
}

it('excepts the overlay from a proxy, beside what the site excepts', async () => {
  const serverEnvironment = { HTTPS_PROXY: 'http://proxy:3128', NO_PROXY: '.example.org' }
  expect(await environmentOf({ serverEnvironment })).toMatchObject({
    HTTPS_PROXY: 'http://proxy:3128',
    NO_PROXY: '.example.org,10.144.0.0/16,fd00::/64,.svc,.cluster.local,.muster.internal',
  })
})

it('says nothing of proxies where there is none', async () => {
  expect(await environmentOf({ serverEnvironment: { GOGC: '50' } })).not.toHaveProperty('NO_PROXY')
})

it("extends containerd's own exceptions, and writes all values as Go reads them", async () => {
  const serverEnvironment = {
    CONTAINERD_HTTPS_PROXY: 'ann:a#b@proxy:3128',
    CONTAINERD_no_proxy: 'a.example; 192.168.*',
  }
  expect(await environmentOf({ serverEnvironment })).toMatchObject({
    CONTAINERD_HTTPS_PROXY: 'http://ann:a%23b@proxy:3128',
    CONTAINERD_NO_PROXY: expect.stringContaining('a.example,192.168.0.0/16,10.144.0.0/16,'),
  })
})
