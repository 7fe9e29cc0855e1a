// Proves that the status names what is wrong, who is missing and what to do, for hand-made states of a node, and that
// the start of a condition does not move while its status stays.
import { describe, expect, it } from 'vitest'
import type { CertifiedPlan } from '../../../src/core/model/plan.ts'
import type { BootstrapSetting } from '../../../src/core/model/spec.ts'
import { describeBootstrap } from '../../../src/core/model/spec.ts'
import { buildStatus } from '../../../src/core/status/build-status.ts'
import { ConditionLog } from '../../../src/core/status/condition-log.ts'
import type { StatusInput } from '../../../src/core/status/types.ts'
import { why } from '../../../src/core/status/why.ts'
import { Site, node, nodes } from '../planner/site.ts'
import { agreed, condition, edited, inputOf, k3s, overlay, running, statusOf } from './support.ts'

/** The plan after this node has lost its place in it. */
function without(site: Site, id: string): CertifiedPlan {
  const certified = site.certified()
  const { header, body } = certified.plan
  const assignments = body.assignments.filter(({ nodeId }) => nodeId !== id)
  return { ...certified, plan: { header, body: { ...body, assignments } } }
}

describe('phase', () => {
  const idle = { overlay: undefined, k3s: undefined }

  it('follows the way of the data', () => {
    const young = new Site(1)
    expect(statusOf(inputOf(young, { ...idle, connected: [] })).phase).toBe('discovery')
    expect(statusOf(inputOf(young, { ...idle, connected: [node(2)] })).phase).toBe('membership')
    expect(statusOf(inputOf(new Site(3), idle)).phase).toBe('plan')
    const site = running()
    expect(statusOf(inputOf(site, idle)).phase).toBe('overlay')
    expect(statusOf(inputOf(site, { k3s: { ...k3s, installed: false } })).phase).toBe('install')
    expect(statusOf(inputOf(site, { k3s: { ...k3s, ready: false } }))).toMatchObject({
      phase: 'k3s',
      ready: false,
    })
    expect(statusOf(inputOf(site))).toMatchObject({ phase: 'k3s', ready: true, waiting: [] })
  })
})

describe('waits', () => {
  it('count the machines, name those who fell silent, and say how many were never heard of', () => {
    const site = new Site(3)
    site.set(node(2), { liveness: 'suspect' })
    const bootstrap = { mode: 'expect', expect: 5 } as const
    const [wait] = statusOf(inputOf(site, { bootstrap, discoveryAt: site.now + 900 })).waiting
    expect(wait).toMatchObject({ for: 'machines', have: 2, need: 5, retryAt: site.now + 900 })
    expect(wait?.missing).toEqual([expect.stringContaining('host-'), '2 unknown'])
    expect(wait?.message).toMatch(
      /^Waiting for nodes \(expect: 5\): 2 of 5 found; unreachable: host-.*; 2 not discovered yet\.$/,
    )
  })

  it('tell a machine that was found from one that was never heard of', () => {
    const input = inputOf(new Site(3), { bootstrap: { mode: 'expect', expect: 5 }, identitiesSeen: 4 })
    expect(statusOf(input).waiting[0]?.message).toMatch(
      /3 of 5 found; 1 discovered but not connected.*; 1 not discovered yet/,
    )
  })

  it('name a machine that is here and does not count, because its settings differ', () => {
    const site = new Site(3)
    const own = agreed(site.view(), { mode: 'expect', expect: 3 })
    const view = edited(own, node(3), { specHash: '22'.repeat(32) })
    const founding = { for: 'machines', have: 2, need: 3, missing: [], message: '' }
    const [wait] = statusOf(inputOf(site, { view, founding })).waiting
    expect(wait?.message).toMatch(/2 of 3 found; different settings: host-/)
    expect(wait?.missing).toEqual([expect.stringContaining('host-')])
  })

  it('name who was named by `voters` and is unknown', () => {
    const bootstrap = { mode: 'voters', voters: nodes(4, 2) } as const
    const [wait] = statusOf(inputOf(new Site(1), { bootstrap })).waiting
    expect(wait?.missing).toEqual(nodes(4, 2).map((id) => id.slice(-8)))
  })

  it('are never empty before the charter: the proposal is awaited by name', () => {
    const consensus = { ...inputOf(new Site(3)).consensus, leader: node(2), retryAt: 4_000 }
    expect(statusOf(inputOf(new Site(3), { consensus })).waiting).toMatchObject([
      { for: 'charter', retryAt: 4_000, message: expect.stringMatching(/waiting for host-.* to propose/) },
    ])
  })

  it('name the operator where only the operator can help', () => {
    const clusterObstacle = { reason: 'TooManyIdentities', message: '6 machines are known', hint: '' }
    expect(statusOf(inputOf(new Site(3), { clusterObstacle })).waiting).toMatchObject([
      { for: 'operator', message: '6 machines are known.' },
    ])
  })

  it('name the voters that have to confirm a cluster that was heard of', () => {
    const following = [
      { clusterId: 'ee'.repeat(16), generation: 7, have: [node(1)], need: 2, missing: nodes(2, 2) },
    ]
    const [wait] = statusOf(inputOf(new Site(3), { following })).waiting
    expect(wait).toMatchObject({ for: 'voters', have: 1, need: 2 })
    expect(wait?.message).toMatch(/cluster eeeeeeee .*generation 7.*no answer from host-/)
  })

  it('say that a cluster was heard of, and that nobody who knows it is here', () => {
    const founding = { for: 'plan', have: 0, need: 1, missing: [], message: 'a cluster exists' }
    expect(statusOf(inputOf(new Site(3), { founding })).waiting).toMatchObject([
      { for: 'plan', message: 'A cluster exists.' },
    ])
  })

  it('say that a restarted voter has to be vouched for', () => {
    const voteCheck = { have: 0, need: 1 }
    expect(statusOf(inputOf(running(), { voteCheck })).waiting).toMatchObject([
      {
        for: 'vote check',
        have: 0,
        need: 1,
        message: expect.stringContaining('1 other voter has confirmed'),
      },
    ])
  })

  it('count votes, and name who refuses and why', () => {
    const site = new Site(3)
    const consensus = {
      leader: node(1),
      ballot: { number: 4, proposer: node(1) },
      have: 1,
      need: 3,
      missing: [node(3)],
      refusals: [{ voter: node(2), reason: 'HigherPromise', message: 'it promised ballot 5' }],
      retryAt: site.now + 2_000,
    }
    const [wait] = statusOf(inputOf(site, { consensus })).waiting
    expect(wait).toMatchObject({ for: 'votes', have: 1, need: 3, retryAt: site.now + 2_000 })
    expect(wait?.message).toMatch(/HigherPromise.*no answer from host-/)
  })

  it('name the initialiser with its progress', () => {
    const site = new Site(4).born()
    const granted = site.next()
    if (granted.kind !== 'propose') throw new Error('no grant')
    site.certify(granted.plan)
    const initialiser = site.chain().grant?.team[0] as string
    const view = edited(site.view(), initialiser, { phase: 'k3s-starting', note: 'etcd elects itself' })
    const outsider = nodes(4).find((id) => !site.servers().includes(id)) as string
    const status = statusOf(inputOf(site, { view, self: outsider, k3s: { ...k3s, ready: false } }))
    expect(status.phase).toBe('plan')
    expect(status.waiting).toMatchObject([
      { for: 'initialiser', message: expect.stringContaining('k3s-starting, etcd elects itself') },
    ])
  })

  it('name the servers that a first server waits for', () => {
    const site = new Site(4).born()
    const granted = site.next()
    if (granted.kind !== 'propose') throw new Error('no grant')
    site.certify(granted.plan)
    const team = site.chain().grant?.team ?? []
    const [initialiser = '', ...others] = team
    const own = edited(site.view(), initialiser, {
      phase: 'k3s-joining',
      note: 'etcd has 1 of 3 voting members',
    })
    const { waiting } = statusOf(inputOf(site, { view: own, self: initialiser }))
    expect(waiting).toMatchObject([{ for: 'first servers', have: 1, need: team.length }])
    expect(waiting[0]?.missing).toHaveLength(others.length)
    expect(waiting[0]?.message).toContain('etcd has 1 of 3 voting members')
    const all = others.reduce((view, id) => edited(view, id, { phase: 'k3s-joining' }), own)
    expect(statusOf(inputOf(site, { view: all, self: initialiser })).waiting).toMatchObject([
      {
        for: 'first servers',
        have: team.length,
        missing: [],
        message: expect.stringMatching(/voters to confirm/),
      },
    ])
  })

  it('name the voters that are missing', () => {
    const site = running()
    site.set(node(2), { liveness: 'dead' })
    site.set(node(3), { liveness: 'dead' })
    const status = statusOf(inputOf(site))
    expect(status.waiting).toMatchObject([{ for: 'voters', have: 1, need: 2 }])
    expect(why(status, 0)[0]).toMatch(/^EtcdQuorum: .*cannot reach any other, so check it first/)
  })

  it('name the journal where k3s takes long: a refusal by a server is told nowhere else', () => {
    const status = statusOf(inputOf(running(), { k3s: { ...k3s, ready: false, unit: 'starting' } }))
    const after = (ms: number): string => why(status, (status.waiting[0]?.since ?? 0) + ms).join('\n')
    expect(after(60_000)).not.toContain('journalctl')
    expect(after(600_000)).toContain('See `journalctl -u k3s`')
  })

  it('name the restart that new flags wait for', () => {
    const site = running()
    const note = 'ready with outdated flags: restarts after h1'
    const view = edited(site.view(), node(1), { phase: 'k3s-outdated', note })
    expect(statusOf(inputOf(site, { view })).waiting).toMatchObject([
      { for: 'restart', message: `k3s is ${note}.` },
    ])
  })

  it('name the change of etcd that is under way', () => {
    const site = running(4)
    site.kill(site.servers().find((id) => id !== node(1)) as string)
    site.report()
    const planned = site.next()
    if (planned.kind !== 'propose') throw new Error('no removal')
    site.certify(planned.plan)
    expect(statusOf(inputOf(site)).waiting.map((wait) => wait.for)).toContain('etcd members')
  })
})

describe('conditions', () => {
  const site = new Site(3)

  it('take no member for a stranger: it hung up since it expected the machine as it was before', () => {
    const endpoints = ['/ip4/10.77.0.2/tcp/4710', '/ip6zone/eth0/ip6/fe80::2/tcp/4710']
    const view = edited(site.view(), node(2), { endpoints })
    const from = (address: string): Partial<StatusInput> => ({
      view,
      refused: [{ peer: undefined, address, code: 'ForeignNetwork', detail: '' }],
    })
    const told = (address: string): string | undefined =>
      condition(inputOf(site, from(address)), 'PeersTrusted')?.status
    expect(told('/ip6zone/muster-1/ip6/fe80::2/tcp/50123')).toBe('true')
    expect(told('/ip4/10.77.0.2/tcp/50123')).toBe('true')
    expect(told('/ip4/10.77.0.9/tcp/50123')).toBe('false')
  })

  it.each<[string, string, string, Partial<StatusInput>, RegExp]>([
    ['PeersFound', 'false', 'NoLink', { linkUp: false, connected: [] }, /link/],
    ['PeersFound', 'false', 'Disconnected', { connected: [] }, /None of the 2 known peers/],
    ['PeersFound', 'true', 'Connected', {}, /^Connected to 2 of 2 known peers\.$/],
    [
      'PeersFound',
      'true',
      'Connected',
      { connected: [node(2)] },
      /^Connected to 1 of 2 known peers; no connection to .+\.$/,
    ],
    [
      'PeersTrusted',
      'false',
      'ForeignNetwork',
      { refused: [{ peer: undefined, address: '/ip4/10.0.0.9', code: 'ForeignNetwork', detail: '' }] },
      /^Refused: 10\.0\.0\.9 has a different network token\.$/,
    ],
    [
      'PeersTrusted',
      'false',
      'ProtocolVersion',
      { refused: [{ peer: node(2), address: '', code: 'ProtocolVersion', detail: '1, not 2' }] },
      /host-\S+ \(\S+\): ProtocolVersion, 1, not 2/,
    ],
    [
      'PeersTrusted',
      'false',
      'Equivocation',
      { refused: [{ peer: node(2), address: '', code: 'Equivocation', detail: 'two votes in one ballot' }] },
      /host-\S+ \(\S+\): Equivocation, two votes in one ballot/,
    ],
    [
      'IdentityTrusted',
      'false',
      'HardwareDiffers',
      { quarantine: { reason: 'HardwareDiffers', message: 'another board', hint: 'wait' } },
      /another board/,
    ],
    [
      'AddressFree',
      'false',
      'AddressOverlap',
      { clusterObstacle: { reason: 'AddressOverlap', message: 'overlaps 10.144.7.0/24', hint: 'change' } },
      /10\.144\.7/,
    ],
    [
      'Chartered',
      'false',
      'TooManyIdentities',
      { identitiesSeen: 6 },
      /6 node identities.*refuses to bootstrap/,
    ],
    [
      'NoFork',
      'false',
      'TwoClusters',
      { fork: { clusterId: 'dd'.repeat(16), holders: [node(2)] } },
      /dddddddd/,
    ],
    [
      'OverlayReady',
      'unknown',
      'NoAddress',
      { overlay: { ...overlay, up: false, detail: 'waiting for an address' } },
      /when this node has an address/,
    ],
    [
      'OverlayReady',
      'false',
      'Down',
      {
        plan: running().certified(),
        overlay: { ...overlay, up: false, detail: 'no /dev/net/tun' },
      },
      /tun/,
    ],
    ['K3sInstalled', 'false', 'Missing', { k3s: { ...k3s, installed: false } }, /no working k3s binary/],
    [
      'K3sReady',
      'false',
      'Failed',
      { k3s: { ...k3s, ready: false, unit: 'failed', detail: 'port 6443 is taken' } },
      /port 6443/,
    ],
  ])('%s is %s for %s', (type, status, reason, change, words) => {
    const found = condition(inputOf(site, change), type)
    expect(found).toMatchObject({ status, reason })
    expect(found?.message).toMatch(words)
  })

  it('do not blame the addresses for another refusal of the charter', () => {
    const clusterObstacle = { reason: 'TooManyIdentities', message: 'too many', hint: '' }
    expect(condition(inputOf(site, { clusterObstacle }), 'AddressFree')?.status).toBe('unknown')
    expect(condition(inputOf(site, { clusterObstacle }), 'Chartered')?.reason).toBe('TooManyIdentities')
  })

  it('name the keys that differ, and on which machines', () => {
    const view = edited(
      edited(site.view(), node(1), { specKeys: { controlPlane: 'a', k3s: 'x' } }),
      node(2),
      {
        specHash: '11'.repeat(32),
        specKeys: { controlPlane: 'b', k3s: 'x' },
      },
    )
    const found = condition(inputOf(site, { view }), 'SpecAgreed')
    expect(found).toMatchObject({ status: 'false', reason: 'SpecDiffers' })
    expect(found?.message).toMatch(/controlPlane on host-/)
    expect(found?.message).not.toMatch(/k3s on/)
  })

  it('hold nothing against a machine that died and has no place any more', () => {
    const site = running(4)
    const view = edited(site.view(), node(4), {
      specHash: '11'.repeat(32),
      facts: site.view().members[0]!.record.facts,
    })
    const gone = view.members.map((each) =>
      each.record.nodeId === node(4) ? { ...each, liveness: 'dead' as const } : each,
    )
    const reasonsIn = (plan: CertifiedPlan): readonly (string | undefined)[] =>
      ['SpecAgreed', 'HostnameUnique'].map(
        (type) => condition(inputOf(site, { view: { ...view, members: gone }, plan }), type)?.reason,
      )
    expect(reasonsIn(site.certified())).toEqual(['SpecDiffers', 'HostnameShared'])
    expect(reasonsIn(without(site, node(4)))).toEqual(['Equal', 'Unique'])
  })

  it('name both bootstrap settings that differ', () => {
    const view = edited(site.view(), node(2), { bootstrap: { mode: 'expect', expect: 5 } })
    const all = edited(view, node(3), { bootstrap: { mode: 'expect', expect: 3 } })
    const found = condition(inputOf(site, { view: all }), 'BootstrapAgreed')
    expect(found?.message).toMatch(/expect: 3, but host-.* has expect: 5/)
  })

  it('name the shared hostname and the name that the plan found instead', () => {
    const twins = new Site(2, {}, () => ({ hostname: 'kairos' })).born()
    const found = condition(inputOf(twins), 'HostnameUnique')
    expect(found).toMatchObject({ status: 'false', reason: 'HostnameShared' })
    expect(found?.message).toMatch(/this one is kairos-[a-z0-9]{8}/)
  })
})

describe('since', () => {
  it('stays while a status stays, and moves when it changes', () => {
    const site = new Site(3)
    const log = new ConditionLog()
    const sinceAt = (now: number, connected: readonly string[]): number | undefined =>
      buildStatus(inputOf(site, { now, connected }), log).conditions.find((one) => one.type === 'PeersFound')
        ?.since
    expect(sinceAt(10, [node(2)])).toBe(10)
    expect(sinceAt(20, [node(2), node(3)])).toBe(10)
    expect(sinceAt(30, [])).toBe(30)
    expect(sinceAt(40, [node(2)])).toBe(40)
  })

  it('starts again for a wait that ended and came back', () => {
    const log = new ConditionLog()
    const wait = { for: 'votes', have: 0, need: 1, missing: [], retryAt: undefined, message: '' }
    expect(log.stampWaits([wait], 10)[0]?.since).toBe(10)
    expect(log.stampWaits([wait], 20)[0]?.since).toBe(10)
    log.stampWaits([], 30)
    expect(log.stampWaits([wait], 40)[0]?.since).toBe(40)
  })
})

describe('a bootstrap setting', () => {
  it.each<readonly [BootstrapSetting, string]>([
    [{ mode: 'expect', expect: 1 }, 'single: true'],
    [{ mode: 'expect', expect: 3 }, 'expect: 3'],
    [{ mode: 'tolerate', expect: 5, tolerate: 1, slack: 0 }, 'expect: 5, tolerate: 1, slack: 0'],
    [{ mode: 'voters', voters: ['b', 'a'] }, 'voters: [a, b]'],
    [{ mode: 'voters', voters: ['a', 'b', 'c', 'd', 'e', 'f', 'g'] }, 'voters: [a, b, c, d, e, 2 more]'],
    [{ mode: 'auto' }, 'bootstrap auto'],
  ])('%j is spelled as in the configuration, and short', (setting, words) => {
    expect(describeBootstrap(setting)).toBe(words)
  })
})

describe('a node that leaves', () => {
  it('waits to be retired, and says when it is out', () => {
    const site = running(4)
    const view = edited(site.view(), node(4), { left: true })
    const leaving = statusOf(inputOf(site, { self: node(4), view }))
    expect(leaving.waiting[0]).toMatchObject({ for: 'departure' })
    expect(leaving.conditions.find(({ type }) => type === 'Departed')?.status).toBe('false')
    const gone = { self: node(4), view, plan: without(site, node(4)) }
    const k3sCondition = {
      type: 'K3sReady',
      status: 'false',
      reason: 'InProgress',
      message: '',
      hint: '',
    } as const
    const endingWith = (reason: string): string | undefined => {
      const input = { ...gone, k3s: { ...k3s, configured: 'x' }, k3sCondition: { ...k3sCondition, reason } }
      return statusOf(inputOf(site, input)).conditions.find(({ type }) => type === 'Departed')?.reason
    }
    // Until its secrets are deleted, even if k3s has not heard yet that it is to end. A k3s that halted deletes nothing.
    for (const reason of ['InProgress', 'Waiting', 'Ready']) expect(endingWith(reason)).toBe('Ending')
    expect(endingWith('ForeignData')).toBe('Retired')
    const withoutFiles = { ...gone, k3s: { ...k3s, configured: '' }, k3sCondition }
    const unsure = statusOf(inputOf(site, { ...withoutFiles, isRidOfSecrets: false }))
    expect(unsure.conditions.find(({ type }) => type === 'Departed')?.reason).toBe('Ending')
    const out = statusOf(inputOf(site, withoutFiles))
    expect(out.waiting).toEqual([])
    expect(out.conditions.find(({ type }) => type === 'Departed')).toMatchObject({
      status: 'true',
      reason: 'Retired',
    })
    expect(why(out, 0)).toEqual([expect.stringMatching(/^Nothing\. This node has left the cluster/)])
  })
})

it('counts everybody in the plan or in the view, and who of them is alive', () => {
  const site = running()
  site.set(node(3), { liveness: 'dead' })
  site.set(node(8), {})
  expect(statusOf(inputOf(site)).members).toEqual({ known: 4, alive: 3 })
})
