// Proves that a scratch k3s cannot change the files of the real one.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { Scratch } from '../../../src/adapters/k3s/scratch.ts'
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
