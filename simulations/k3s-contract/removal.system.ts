// Shows what becomes of servers whose Node is deleted, and of those that were lost when the cluster was reset.
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { timeFactor } from '../../test/support/time-factor.ts'
import type { Host } from './harness.ts'
import { agentPassword, missingTools, password, Site, until } from './harness.ts'
import type { KubeObject } from './objects.ts'

const can = missingTools === ''
const why = can ? '' : ` (NOT RUN: ${missingTools} missing)`
const longMs = 180_000 * timeFactor
const serverFlags = ['--token', password, '--agent-token', agentPassword]

async function nodeOf(asked: Host, name: string): Promise<KubeObject | undefined> {
  const answer = await asked.send('GET', `/api/v1/nodes/${name}`)
  return answer.status === 200 ? (JSON.parse(answer.body) as KubeObject) : undefined
}

async function holderOf(asked: Host): Promise<string | undefined> {
  const path = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/k3s-etcd'
  return (JSON.parse((await asked.send('GET', path)).body) as KubeObject).spec?.holderIdentity
}

const tombstoneOf = (host: Host): boolean => existsSync(join(host.data, 'server/db/etcd/tombstone'))

async function threeServers(site: Site, environment = {}): Promise<readonly [Host, Host, Host]> {
  const [a, b, c] = [site.host('a'), site.host('b'), site.host('c')]
  for (const host of [a, b, c]) host.environment = environment
  a.start('server', '--cluster-init', ...serverFlags)
  await a.ready()
  for (const host of [b, c]) host.start('server', '--server', a.url, ...serverFlags)
  await a.voters(3)
  await Promise.all([b.ready(), c.ready()])
  return [a, b, c]
}

describe.skipIf(!can)(`the Node of a living server${why}`, { timeout: longMs }, () => {
  it('a server with the lease removes itself, and again if it returns too soon', async () => {
    await using site = new Site()
    const [a, b] = await threeServers(site, { CATTLE_ELECTION_LEASE_DURATION: '45s' })
    await until('a holds the lease', async () => (await holderOf(b)) === 'a')
    const held = async (): Promise<boolean> =>
      (await nodeOf(b, 'a'))?.metadata.finalizers?.includes('wrangler.cattle.io/managed-etcd-controller') ===
      true
    await until('its Node has the finalizer', held)
    await b.send('DELETE', '/api/v1/nodes/a')
    await until('a has a tombstone', () => tombstoneOf(a))
    // It could not take its finalizer away any more.
    expect((await nodeOf(b, 'a'))?.metadata.deletionTimestamp).toBeDefined()
    expect(await held()).toBe(true)

    await a.kill()
    a.start('server', '--server', b.url, ...serverFlags)
    await a.says('k3s is up and running')
    await until('a removed itself again', () => tombstoneOf(a))

    await a.kill()
    await until('another server has the lease, and the Node is gone', async () => {
      return (await holderOf(b)) !== 'a' && (await nodeOf(b, 'a')) === undefined
    })
    a.start('server', '--server', b.url, ...serverFlags)
    await b.voters(3)
    await until('a registers anew', async () => (await nodeOf(b, 'a')) !== undefined)
  })
})

describe.skipIf(!can)(`a cluster that lost its majority${why}`, { timeout: longMs }, () => {
  it('goes on with one server after a reset, and those that return hang without a tombstone', async () => {
    await using site = new Site()
    const [a, b, c] = await threeServers(site)
    await Promise.all([a, b, c].map((host) => host.kill()))
    const reset = ['--cluster-reset', ...serverFlags]

    a.start('server', '--server', b.url, ...reset)
    expect(await a.ended()).toBe(1)
    expect(a.output).toContain('cannot perform cluster-reset while server URL is set')

    a.configure({ server: b.url })
    a.start('server', '--server=', ...reset)
    expect(await a.ended()).toBe(0)
    expect(a.output).toContain('Managed etcd cluster membership has been reset')

    a.start('server', '--server=', ...reset)
    expect(await a.ended()).toBe(1)
    expect(a.output).toContain('was previously reset, please remove the cluster-reset flag')

    a.start('server', ...serverFlags)
    await a.voters(1)
    await a.ready()
    expect(existsSync(join(a.data, 'server/db/reset-flag'))).toBe(false)

    b.start('server', '--server', a.url, ...serverFlags)
    await b.says('permanently removed')
    await b.says('etcd server stopped')
    expect(tombstoneOf(b)).toBe(false)
    expect((await b.api('/ping')).body).toBe('pong')

    await b.stop()
    rmSync(join(b.data, 'server/db'), { recursive: true })
    b.start('server', '--server', a.url, ...serverFlags)
    await a.voters(2)
  })

  it('does not start again after a reset with another password of the agents', async () => {
    await using site = new Site()
    const server = site.host('p')
    server.start('server', '--cluster-init', ...serverFlags)
    await server.ready()
    await server.stop()
    // Clocks may differ: k3s takes a file for newer than the datastore only after three seconds.
    await new Promise((resolve) => setTimeout(resolve, 3_500))
    server.start('server', '--cluster-reset', '--token', password)
    expect(await server.ended()).toBe(0)
    server.start('server', ...serverFlags)
    expect(await server.ended()).toBe(1)
    expect(server.output).toContain('passwd newer than datastore and could cause a cluster outage')
  })
})
