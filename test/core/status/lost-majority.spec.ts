// Proves that the status promises and advises nothing that cannot happen: where most voters are lost, and where a removal
// is already ordered. And that it tells what becomes of a server that etcd has removed.
import { expect, it } from 'vitest'
import { dialFailures } from '../../../src/core/model/paths.ts'
import type { OverlayPeerState } from '../../../src/core/overlay/intent.ts'
import type { StatusInput } from '../../../src/core/status/types.ts'
import { why } from '../../../src/core/status/why.ts'
import { node } from '../planner/site.ts'
import { condition, edited, inputOf, k3s, running, statusOf } from './support.ts'

const tell = (input: StatusInput): string => why(statusOf(input), 0).join('\n')

it('no worker takes over, and nobody is removed, while most voters are lost: also where etcd was reset', () => {
  const site = running(9)
  const { voters } = site.chain()
  const self = site.servers().find((id) => voters.includes(id)) ?? ''
  for (const id of voters) if (id !== self) site.set(id, { liveness: 'dead' })
  const own = { id: 'a1', name: 'own', address: '10.144.0.1', learner: false }
  const reset = inputOf(site, { self, k3s: { ...k3s, members: [own] } })
  expect(condition(reset, 'EtcdQuorum')?.status).toBe('true')
  expect(condition(reset, 'EtcdRedundant')?.status).toBe('false')
  expect(tell(reset)).not.toContain('promoted')
  expect(tell(reset)).not.toContain('muster node remove')
  expect(tell(reset)).toContain('permanently lost, run `muster recover')
})

/** What is told an hour later. */
const long = (input: StatusInput): string => tell({ ...input, now: input.now + 3_600_000 })

it('after a cut, neither side is told to remove or reset machines that live, and both to look at the network', () => {
  const site = running(5)
  const far = site
    .view()
    .members.map(({ record }) => record.nodeId)
    .filter((id) => id !== node(1))
  for (const many of [1, 2, 3, 4]) {
    for (const [index, id] of far.entries()) site.set(id, { liveness: index < many ? 'dead' : 'alive' })
    const told = tell(inputOf(site, many === 4 ? { connected: [] } : {}))
    expect(told).not.toMatch(/muster (node remove|machine reset)/)
    expect(told.split('\n')[0]).toMatch(
      many === 4 ? /check it first: cable/ : /check (the )?cables, switches and firewalls/,
    )
  }
})

it('the last of three servers is pointed to recovery, also when the removal of the others is requested', () => {
  const site = running(3)
  for (const id of [node(2), node(3)]) site.set(id, { liveness: 'dead' })
  expect(tell(inputOf(site, { connected: [] }))).toContain('docs/guides/recovery.md')

  const larger = running(4)
  const [self = '', ...lost] = larger.servers()
  for (const id of lost) larger.set(id, { liveness: 'dead' })
  const told = tell(inputOf(larger, { self, ordered: lost }))
  expect(told).toContain('docs/guides/recovery.md')
  expect(told).not.toMatch(/removal/i)
})

it('a machine that was installed again is taken for the same one, unless many have its name', () => {
  const site = running(5)
  const [old = '', again = '', third = ''] = site
    .view()
    .members.map(({ record }) => record.nodeId)
    .filter((id) => id !== node(1) && !site.servers().includes(id))
  site.set(old, { liveness: 'dead' })
  const { hostname } = site.view().members.find(({ record }) => record.nodeId === old)!.record.facts
  const named = (view: StatusInput['view'], id: string): StatusInput['view'] => {
    const { facts } = view.members.find(({ record }) => record.nodeId === id)!.record
    return edited(view, id, { facts: { ...facts, hostname } })
  }
  const view = named(site.view(), again)
  expect(tell(inputOf(site, { view }))).toMatch(
    /If host-\S+ was reinstalled as host-\S+, remove the old node with `muster node remove host-\S+ --operator-key FILE`/,
  )
  expect(tell(inputOf(site, { view: named(view, third || node(1)) }))).not.toContain('muster node remove')
})

it('a removal is recommended until it is ordered', () => {
  const site = running(6)
  const workers = site
    .view()
    .members.map(({ record }) => record.nodeId)
    .filter((id) => id !== node(1) && !site.servers().includes(id))
  const [first = '', second = ''] = workers
  site.set(first, { liveness: 'dead' })
  expect(long(inputOf(site))).toMatch(/`muster node remove host-\S+ --operator-key FILE`/)
  const ordered = tell(inputOf(site, { ordered: [first] }))
  expect(ordered).not.toContain('muster node remove')
  expect(ordered).toContain('Removal is requested')
  site.set(second, { liveness: 'dead' })
  expect(long(inputOf(site, { ordered: [first] }))).toMatch(
    /If host-\S+ is permanently gone, remove it with `muster node remove/,
  )
})

it('a removed server says that it joins again, and not that its k3s is stopped', () => {
  const site = running(3)
  const note = 'etcd removed this member: rejoining in a minute'
  const view = edited(site.view(), node(1), { phase: 'k3s-joining', note })
  const stopped = { ...k3s, unit: 'stopped', ready: false, apiAnswers: false, tombstone: true } as const
  expect(tell(inputOf(site, { view, k3s: stopped }))).toContain(`as control-plane: ${note}.`)
})

it('a restore is not called the creation of a cluster', () => {
  const input = inputOf(running(3))
  const { plan } = input.plan!
  const header = { ...plan.header, epoch: 1, phase: 'granted' as const }
  const restoring = { ...input, plan: { ...input.plan!, plan: { ...plan, header } } }
  expect(condition(restoring, 'ClusterActive')?.message).toContain('is restoring the k3s cluster')
})

it.each<[string, (id: string, input: StatusInput) => Partial<StatusInput>]>([
  [
    'but they stall',
    (id) => ({ dials: [{ id, endpoint: '', lastError: `192.0.2.2:7946: ${dialFailures.stalled}` }] }),
  ],
  [
    'refuses connections',
    (id) => ({ dials: [{ id, endpoint: '', lastError: '192.0.2.2:7946: connection refused' }] }),
  ],
  [
    'still answers on the overlay',
    (id, { overlay }) => ({
      overlay: { ...overlay!, peers: [{ id, path: { kind: 'lan' } } as OverlayPeerState] },
    }),
  ],
])('suggests nothing destructive for a node that can be heard: %s', (text, heard) => {
  for (const lost of [[node(2)], [node(2), node(3)]]) {
    const site = running(3)
    for (const id of lost) site.set(id, { liveness: 'dead' })
    const input = inputOf(site)
    expect(long(input)).toMatch(/muster (node remove|recover)/)
    const told = long({ ...input, ...heard(node(2), input) })
    expect(told).toContain(text)
    expect(told).not.toMatch(/muster (node remove|machine reset|recover)/)
  }
})

it('names a route that diverts the overlay before anything that follows from it', () => {
  const input = inputOf(running(3))
  const conflicts = [{ culprit: 'the route "default dev vpn0"', networks: ['overlay network 10.144.0.0/16'] }]
  expect(tell({ ...input, overlay: { ...input.overlay!, conflicts } })).toMatch(
    /^AddressFree: .*overlay.*vpn0/,
  )
})
