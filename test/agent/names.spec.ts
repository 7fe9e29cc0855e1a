// Proves that the names of nodes come and go in the hosts file and in CoreDNS' ConfigMap, and that all else there stays.
import { lstatSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { mergePatch } from '../../simulations/k3s-contract/api.ts'
import { writeHostsFile } from '../../src/adapters/hosts-file.ts'
import { writeCoreDns } from '../../src/adapters/k3s/coredns.ts'
import type { KubeApi } from '../../src/adapters/k3s/kube-api.ts'
import { namesFeature } from '../../src/agent/features/names/index.ts'
import type { NodeGlance } from '../../src/core/node.ts'
import { node } from '../core/planner/site.ts'
import { running } from '../core/status/support.ts'
import { contextWith, onePass } from '../support/controllers.ts'

const [one, two] = [
  { name: 'h1', address: '10.144.0.1' },
  { name: 'h2', address: '10.144.0.2' },
] as const

it('replaces only its own lines of a hosts file, also behind a link', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-hosts-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const path = join(directory, 'hosts')
  writeFileSync(`${path}.real`, '127.0.0.1 localhost')
  symlinkSync(`${path}.real`, path)
  await writeHostsFile(path, [one, two])
  writeFileSync(path, '192.0.2.1 printer\n', { flag: 'a' })
  await writeHostsFile(path, [two])
  expect(readFileSync(path, 'utf8')).toBe(
    '127.0.0.1 localhost\n192.0.2.1 printer\n10.144.0.2\th2.muster.internal\t# managed by muster\n',
  )
  await writeHostsFile(path, [])
  expect(readFileSync(path, 'utf8')).toBe('127.0.0.1 localhost\n192.0.2.1 printer\n')
  expect(lstatSync(path).isSymbolicLink()).toBe(true)
})

/** An API with one ConfigMap. */
class ConfigMapApi implements Pick<KubeApi, 'ask'> {
  held: { data?: Record<string, string> } | undefined
  writes = 0

  ask: KubeApi['ask'] = async (_, { method = 'GET', body }) => {
    if (method !== 'GET') this.writes += 1
    if (method !== 'GET') this.held = mergePatch(this.held, body) as typeof this.held
    return { status: this.held === undefined ? 404 : 200, body: this.held }
  }
}

describe('the ConfigMap of CoreDNS', () => {
  it('is created, and written again only for a change, with another serial', async () => {
    const api = new ConfigMapApi()
    const serial = (): string | undefined =>
      /hostmaster (\d+)/.exec(api.held?.data?.['muster.zone'] ?? '')?.[1]
    await writeCoreDns(api, [one])
    await writeCoreDns(api, [one])
    const before = serial()
    await writeCoreDns(api, [one, two])
    expect(api.writes).toBe(2)
    expect(serial()).not.toBe(before)
    expect(api.held?.data?.['muster.zone']).toContain('h2 IN A 10.144.0.2\n')
  })

  it("keeps a user's keys", async () => {
    const api = new ConfigMapApi()
    const data = { 'own.server': 'example.org:53 {\n  rewrite name db.example.org h1.muster.internal\n}\n' }
    api.held = { data }
    expect(await writeCoreDns(api, [one])).toBeUndefined()
    expect(Object.keys(api.held.data ?? {})).toEqual(['own.server', 'muster.server', 'muster.zone'])
    await writeCoreDns(api, [])
    expect(api.held).toEqual({ data })
  })

  it('gives way to a key that serves the same domain', async () => {
    const api = new ConfigMapApi()
    await writeCoreDns(api, [one])
    api.held = { data: { ...api.held?.data, 'own.server': 'muster.internal.:53 {\n}\n' } }
    expect(await writeCoreDns(api, [one])).toContain('own.server')
    expect(Object.keys(api.held.data ?? {})).toEqual(['own.server'])
  })
})

describe('a node', () => {
  const site = running(4)
  const chain = { headers: [], hash: '', newest: site.certified() }

  async function published(self: string, isEnabled = true): Promise<{ onNode?: number; inPods?: number }> {
    const counts: { onNode?: number; inPods?: number } = {}
    const view = (): NodeGlance => ({ chain, membership: { ...site.view(), self } })
    const service = {
      onNode: async ({ length }: readonly unknown[]) => void (counts.onNode = length),
      inPods: async ({ length }: readonly unknown[]) => void (counts.inPods = length),
    }
    const context = contextWith({
      kubernetes: { names: service },
      config: { hasNames: isEnabled },
      glance: view,
    })
    await namesFeature(context).controllers![0]!.reconcile(onePass)
    return counts
  }

  it('resolves all names, and one server publishes them for pods', async () => {
    const all = await Promise.all([1, 2, 3, 4].map((number) => published(node(number))))
    expect(all.map(({ onNode }) => onNode)).toEqual([4, 4, 4, 4])
    expect(all.flatMap(({ inPods }) => inPods ?? [])).toEqual([4])
  })

  it('removes them when it is out of the plan, or with `dns: false`', async () => {
    expect(await published(node(9))).toEqual({ onNode: 0 })
    expect((await published(node(1), false)).onNode).toBe(0)
  })
})
