// Proves that a scratch k3s cannot change the files of the real one, and that the damage of earlier trials is repaired.
import { execFileSync, spawnSync } from 'node:child_process'
import { lstatSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { parse } from 'yaml'
import { createK3s } from '../../../src/adapters/k3s/k3s.ts'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { Scratch } from '../../../src/adapters/k3s/scratch.ts'
import { configPath } from '../../../src/core/k3s/files.ts'
import type { ServiceManager } from '../../../src/core/ports.ts'

const asRoot = ['--map-root-user', '--mount', '--net']
const canIsolate = spawnSync('unshare', [...asRoot, 'ip', 'link']).status === 0
const exec = async () => ({ exitCode: 0, stdout: '', stderr: '' })
const services: ServiceManager = {
  start: async ({ command }) => void execFileSync('unshare', [...asRoot, ...command], { stdio: 'ignore' }),
  stop: async () => undefined,
  state: async (name) => ({ name, state: 'absent', pid: undefined, restarts: 0, detail: '' }),
}

function put(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text, { mode: 0o700 })
}

function newServer() {
  const own = layoutUnder(mkdtempSync(join(tmpdir(), 'muster-scratch-')))
  onTestFinished(() => rmSync(own.root, { recursive: true }))
  return own
}

it.for(['restore', 'serve'])(
  'a scratch k3s can read the real files, but not change them: %s',
  async (mode, { skip }) => {
    skip(!canIsolate, 'needs user namespaces and iproute2')
    const own = newServer()
    const files = [
      own.config,
      join(own.etcd, 'name'),
      join(own.server, 'token'),
      join(own.agent, 'client-ca.crt'),
    ]
    for (const path of [own.kubeconfig, ...files]) put(path, 'real')
    const binary = join(own.root, 'k3s')
    const scratch = new Scratch({ name: 'trial', own, binary, environment: {}, services, exec })
    const script = [
      '#!/bin/sh',
      `cat ${own.config} >${scratch.pathOf('read')}`,
      ...files.map((path) => `echo changed >${path}`),
      `ln -sf ${scratch.layout.kubeconfig} ${own.kubeconfig}`,
    ]
    put(binary, script.join('\n'))
    await scratch.prepare([])
    const secrets = { caHash: '', serverPassword: '', agentPassword: '' }
    await (mode === 'serve'
      ? scratch.serve([])
      : scratch.restore('', secrets, '192.0.2.1').catch(() => undefined))
    for (const path of [scratch.pathOf('read'), own.kubeconfig, ...files])
      expect(readFileSync(path, 'utf8')).toBe('real')
  },
)

async function observeWithLink(target: string, config: string): Promise<string> {
  const own = newServer()
  put(join(own.root, configPath), config)
  for (const name of ['server-ca.crt', 'client-admin.crt', 'client-admin.key']) put(join(own.tls, name), name)
  symlinkSync(layoutUnder(join(own.data, target)).kubeconfig, own.kubeconfig)
  const init = { binary: '/bin/sh', root: own.root, nodePassword: '' }
  await createK3s({ services, exec, wallClock: () => new Date() }, init).observe()
  return own.kubeconfig
}

it.each([
  ['', 6443],
  ['disable-apiserver: true\n', 6444],
])('replaces the link that a trial of 0.3.0 left with a kubeconfig: %j', async (config, port) => {
  const path = await observeWithLink('muster-trial', config)
  expect(parse(readFileSync(path, 'utf8'))).toMatchObject({
    clusters: [{ cluster: { server: `https://127.0.0.1:${port}` } }],
    users: [{ user: { 'client-key-data': btoa('client-admin.key') } }],
  })
  expect(lstatSync(path).mode & 0o777).toBe(0o600)
})

it('leaves any other link alone', async () => {
  expect(lstatSync(await observeWithLink('elsewhere', '')).isSymbolicLink()).toBe(true)
})
