// Proves that a machine that was in the cluster keeps nothing with which it could come back or rule it: no key of the CA,
// no password of servers, workers or nodes; not in a file, and not in the command line or environment of a process.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect } from 'vitest'
import type { Lab } from '../../src/lab/lab.ts'
import { type Said, until } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { oneEtcd } from './support/etcd.ts'
import { eventually, hostsOf, isReady } from './support/kubernetes.ts'
import { oneLab } from './support/scenarios.ts'

/** Files of a server that hold secrets of the cluster, below its root. */
const secretFiles = {
  keys: 'var/lib/rancher/k3s/server/tls',
  joins: ['etc/rancher/k3s/muster-token', 'etc/rancher/k3s/muster-agent-token'],
}

describe('a machine that was in the cluster', () => {
  const scenario = oneLab({ name: 'leavers', nodes: 6 })
  let shared: readonly Secret[] = []

  scenario('has no secret of it after it left, as a worker and as a server', async (lab) => {
    const formed = await whole(lab, 'six nodes', 6)
    const [worker = ''] = hostsOf(formed, 'worker')
    const [server = ''] = hostsOf(formed, 'control-plane')
    shared = secretsOf(lab, server)
    const secrets = [...shared, ...passwordsOf(lab, [worker, server])]
    const found = secretsOn(lab, server, secrets).join()
    for (const { what } of shared) expect(found).toContain(what)
    for (const host of [worker, server]) await leave(lab, host)
    for (const host of [worker, server]) await nothingIsLeft(lab, host, secrets)
  })

  scenario('has none after it was removed while it was off, came back, and left', async (lab) => {
    const before = await whole(lab, 'the others are whole', 4)
    await oneEtcd(lab, before, 180)
    const [lost = '', other = ''] = hostsOf(before, 'control-plane')
    const secrets = [...shared, ...passwordsOf(lab, [lost])]
    const name = before.get(lost)?.assignment?.name ?? ''
    const key = join(lab.state.directory, 'operator.key')
    const quick = ['muster', 'spec', 'set', 'timers.dead_after=20s', 'timers.promote_after=5s', '--key', key]
    expect(await lab.exec(other, quick)).toMatchObject({ code: 0 })
    await lab.cutPower(lost)
    await until(lab, 'it is replaced', 300, (said) => {
      const servers = hostsOf(said, 'control-plane')
      return servers.length === 3 && !servers.includes(lost)
    })
    let answer = ''
    await eventually(
      lab,
      () => `the order is refused: ${answer}`,
      180,
      async () => {
        const { code, stderr } = await lab.exec(other, ['muster', 'remove', name, '--key', key])
        answer = stderr
        return code === 0 ? true : undefined
      },
    )
    await lab.start(lost)
    const back = await whole(lab, 'it is a worker', 4)
    expect(back.get(lost)?.assignment?.role).toBe('worker')
    const ofServers = shared.filter(({ what }) => !what.endsWith('muster-agent-token'))
    expect(secretsOn(lab, lost, ofServers), 'a worker has no secret of servers').toEqual([])
    await leave(lab, lost)
    await nothingIsLeft(lab, lost, secrets)
  })
})

interface Secret {
  readonly what: string
  /** The text that is searched for. */
  readonly text: string
}

/** The secrets that all servers have, as they lie on this one. */
function secretsOf(lab: Lab, server: string): readonly Secret[] {
  const root = rootOf(lab, server)
  const keys = readdirSync(join(root, secretFiles.keys), { recursive: true, encoding: 'utf8' })
    .filter((name) => /(ca|service)\.key$/.test(name))
    // Of a key, one line in its middle.
    .map((name) => ({ what: name, text: linesOf(join(root, secretFiles.keys, name)).at(2) ?? '' }))
  const joins = secretFiles.joins.map((name) => ({
    what: name,
    text: linesOf(join(root, name))[0]?.split(':').at(-1) ?? '',
  }))
  expect(keys).toHaveLength(6)
  for (const { what, text } of [...keys, ...joins]) expect(text.length, what).toBeGreaterThan(30)
  return [...keys, ...joins]
}

/** The passwords with which these machines register as nodes. */
function passwordsOf(lab: Lab, hosts: readonly string[]): readonly Secret[] {
  return hosts.map((host) => ({
    what: `the password of ${host}`,
    text: linesOf(join(rootOf(lab, host), 'etc/rancher/node/password'))[0] ?? '',
  }))
}

/** Where on a host any of these secrets is. */
function secretsOn(lab: Lab, host: string, secrets: readonly Secret[]): readonly string[] {
  const files = readdirSync(rootOf(lab, host), { recursive: true, withFileTypes: true })
  return files
    .filter((file) => file.isFile())
    .flatMap((file) => {
      const path = join(file.parentPath, file.name)
      const content = contentOf(path)
      return secrets.flatMap(({ what, text }) => (content.includes(text) ? [`${what} in ${path}`] : []))
    })
}

async function nothingIsLeft(lab: Lab, host: string, secrets: readonly Secret[]): Promise<void> {
  const left = secretsOn(lab, host, secrets)
  expect(left, left.join(', ')).toEqual([])
  const { stdout } = await lab.exec(host, ['sh', '-c', 'cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ'])
  expect(stdout).toContain('muster')
  expect(secrets.filter(({ text }) => stdout.includes(text))).toEqual([])
}

async function leave(lab: Lab, host: string): Promise<void> {
  const { code, stderr } = await lab.exec(host, ['muster', 'leave'], '', { timeoutMs: 300_000 * timeFactor })
  expect(code, stderr).toBe(0)
}

/** Waits until so many hosts run their role. */
function whole(lab: Lab, what: string, count: number): Promise<Said> {
  return until(lab, what, 300, (said) => [...said.values()].filter(isReady).length === count)
}

function rootOf(lab: Lab, host: string): string {
  return lab.hosts.find(({ name }) => name === host)!.root
}

/** Empty if it is gone: the agent replaces files while this reads them. */
function contentOf(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return Buffer.alloc(0)
    throw error
  }
}

function linesOf(path: string): readonly string[] {
  return readFileSync(path, 'utf8').split('\n')
}
