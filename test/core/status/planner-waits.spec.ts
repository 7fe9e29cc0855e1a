// Proves that the planner's messages about an active cluster appear where people need them, that every node shows a
// missing server, and that a healthy cluster, however small, shows nothing.
import { describe, expect, it } from 'vitest'
import { nodeStatus } from '../../../src/agent/status.ts'
import type { NodeId } from '../../../src/core/model/ids.ts'
import { ConditionLog } from '../../../src/core/status/condition-log.ts'
import type { NodeStatus } from '../../../src/core/status/types.ts'
import { why } from '../../../src/core/status/why.ts'
import { VirtualCluster } from '../../support/virtual-cluster.ts'
import { node } from '../planner/site.ts'
import type { Site } from '../planner/site.ts'
import { condition, edited, inputOf, running, statusOf } from './support.ts'

const allIsWell = ['Nothing: this node is ready.']

/** The status of a voter of this site, with what its planner says now. */
function planned(site: Site): NodeStatus {
  site.report()
  const next = site.next()
  if (next.kind === 'propose') throw new Error(JSON.stringify(next.done))
  return statusOf(inputOf(site, { planning: next.waits }))
}

function otherServer(site: Site): NodeId {
  return site.servers().find((id) => id !== node(1)) as NodeId
}

describe('the next plan is awaited', () => {
  it.each<readonly [string, () => Site, RegExp]>([
    [
      'a dead server has no successor',
      () => {
        const site = running(3)
        site.kill(node(3))
        return site
      },
      /^host-aad is unreachable, and no healthy node can replace it\.$/,
    ],
    [
      'a server has halted',
      () => {
        const site = running(3)
        site.set(node(3), { phase: 'stopped' })
        return site
      },
      /^k3s has halted on host-aad: /,
    ],
    [
      'no address is left',
      () => {
        const site = running(5, { ipv4: '10.144.0.0/29' })
        site.set(node(6), {})
        return site
      },
      /^10\.144\.0\.0\/29 has no address left for /,
    ],
  ])('where %s', (_case, make, words) => {
    const status = planned(make())
    expect(status.waiting).toMatchObject([{ for: 'next plan', message: expect.stringMatching(words) }])
    expect(why(status, 0).find((line) => !line.startsWith('MembersHeard'))).toMatch(
      new RegExp(words.source.replace(/\$$/, '')),
    )
  })

  it('where etcd has a member that no plan made', () => {
    const site = running(3)
    const members = [
      ...site.members(site.servers()),
      { id: 'ee', name: '', address: '10.9.9.9', learner: false },
    ]
    site.statements = []
    site.say(node(1), { kind: 'members', ...site.base(), generation: site.chain().generation, members })
    const next = site.next()
    const planning = next.kind === 'nothing' ? next.waits : []
    expect(statusOf(inputOf(site, { planning })).waiting).toMatchObject([
      { for: 'next plan', message: expect.stringMatching(/10\.9\.9\.9.*Remove it manually/) },
    ])
  })

  it('where a removal is done and nobody takes the place, instead of a removal', () => {
    const site = running(4)
    const spare = [2, 3, 4].map(node).find((id) => !site.servers().includes(id)) as NodeId
    site.kill(otherServer(site))
    site.report()
    const removal = site.next()
    if (removal.kind !== 'propose') throw new Error('no removal')
    site.certify(removal.plan)
    expect(statusOf(inputOf(site)).waiting).toMatchObject([{ for: 'etcd members' }])
    site.set(spare, { liveness: 'suspect' })
    expect(planned(site).waiting).toMatchObject([
      {
        for: 'next plan',
        message: expect.stringMatching(/servers \(2\) is even: waiting for another/),
      },
    ])
  })
})

describe('a majority that is missing', () => {
  it('is told from a node that is cut off', () => {
    const site = running(4)
    const voters = site.chain().voters.filter((id) => id !== node(1))
    for (const id of voters) site.set(id, { liveness: 'dead' })
    const lines = why(statusOf(inputOf(site)), 0)
    expect(lines[0]).toMatch(
      /^MembersHeard: host-\S+, host-\S+ are unreachable\. Check that they are powered on/,
    )
    expect(lines[1]).toMatch(/^EtcdQuorum: etcd has no quorum/)
    expect(lines[2]).toMatch(/^VotersQuorum: Only 1 of 3 voters/)
    // The same advice is given once.
    expect(lines.filter((line) => line.includes('are powered on'))).toHaveLength(1)
  })
})

describe('a server that is missing', () => {
  it('shows on every node, and those who do not plan name one who does', () => {
    const site = running(9)
    const gone = otherServer(site)
    site.set(gone, { liveness: 'dead' })
    const outsider = site
      .view()
      .members.map(({ record }) => record.nodeId)
      .find((id) => !site.chain().voters.includes(id))
    expect(condition(inputOf(site), 'EtcdRedundant')).toMatchObject({
      status: 'false',
      message: expect.stringMatching(
        /^etcd loses quorum if one more server fails: 2 of 3 servers are healthy; down: host-\S+\.$/,
      ),
      hint: 'A worker is promoted automatically once a server has been unreachable for 5 minutes.',
    })
    expect(why(statusOf(inputOf(site, { self: outsider as NodeId })), 0)).toEqual([
      expect.stringMatching(/^MembersHeard: host-\S+ is unreachable\. Check that it is powered on/),
      expect.stringMatching(/^EtcdRedundant: etcd loses quorum .* `muster why` on host-\S+ to see/),
    ])
  })

  it('is one whose k3s is not ready, and not one that has yet to join etcd', () => {
    const site = running(4)
    const [server = ''] = site.servers().filter((id) => id !== node(1))
    site.set(server, { phase: 'k3s-starting' })
    expect(condition(inputOf(site), 'EtcdRedundant')).toMatchObject({
      status: 'false',
      hint: expect.stringMatching(/^Run `muster why` on host-\S+ to see why its k3s is not ready\.$/),
    })
    expect(condition(inputOf(site, { self: server }), 'EtcdRedundant')).toMatchObject({ hint: '' })
    site.set(server, { phase: 'k3s-outdated' })
    expect(condition(inputOf(site), 'EtcdRedundant')?.status).toBe('true')
    site.kill(server)
    site.report()
    for (let plans = 0; site.chain().openChange?.kind !== 'add' && plans < 5; plans++) {
      site.propose()
      site.report()
    }
    expect(site.chain().openChange?.kind).toBe('add')
    expect(condition(inputOf(site), 'EtcdRedundant')).toMatchObject({
      status: 'unknown',
      reason: 'FewServers',
    })
    const view = edited(site.view(), node(1), { etcd: site.members(site.servers()) })
    expect(condition(inputOf(site, { view }), 'EtcdRedundant')?.status).toBe('true')
  })

  it('does not claim a quorum while most servers are not ready', () => {
    const site = running(3)
    for (const id of site.servers().slice(1)) site.set(id, { phase: 'k3s-starting' })
    expect(condition(inputOf(site), 'EtcdRedundant')?.message).toMatch(/^etcd may have no quorum: 1 of 3 /)
  })

  it('leaves the word to the majority that is missing with it', () => {
    const site = running(9)
    for (const id of site
      .servers()
      .filter((server) => server !== node(1))
      .slice(0, 2))
      site.set(id, { liveness: 'dead' })
    const status = statusOf(inputOf(site, { planning: [{ code: 'no-etcd-quorum', have: 1, servers: 3 }] }))
    expect(status.waiting).toMatchObject([
      { for: 'servers', have: 1, need: 2, missing: [expect.any(String), expect.any(String)] },
    ])
    expect(condition(inputOf(site), 'EtcdRedundant')?.status).toBe('unknown')
  })
})

const around = {
  bootstrapInToken: false,
  storeFailure: undefined,
  nextCallInMs: undefined,
}

describe('a healthy cluster', () => {
  it.each([1, 2, 4])('waits for nothing with machines: %i, also after a restart', (count) => {
    const cluster = new VirtualCluster({ count })
    const answers = (): readonly (readonly string[])[] =>
      cluster.views().map((view) => why(nodeStatus(view, around, new ConditionLog()), view.now))
    const isWell = (): boolean => cluster.isActive() && answers().every((lines) => lines[0] === allIsWell[0])
    const staysWell = (): void => {
      expect(cluster.run(180_000, isWell)).toBe(true)
      for (let look = 0; look < 30; look++) {
        cluster.run(3_000)
        for (const lines of answers()) expect(lines).toEqual(allIsWell)
      }
    }
    staysWell()
    cluster.kill(0)
    cluster.start(0)
    staysWell()
  })

  it('names the change of etcd while it grows, and never the plan that is proposed', () => {
    const cluster = new VirtualCluster({ count: 1, bootstrap: { mode: 'expect', expect: 1 } })
    expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
    for (const _ of [1, 2]) cluster.addHost()
    const awaited = new Set<string>()
    const isWhole = (): boolean => {
      const status = nodeStatus(cluster.view(0), around, new ConditionLog())
      for (const wait of status.waiting) awaited.add(wait.for)
      const { header, body } = cluster.view(0).chain.newest!.plan
      return (
        header.voters.length === 3 &&
        header.openChange === null &&
        body.assignments.filter(({ role }) => role === 'control-plane').length === 3
      )
    }
    expect(cluster.run(300_000, isWhole)).toBe(true)
    expect(awaited).toEqual(new Set(['etcd members', 'votes']))
  })
})
