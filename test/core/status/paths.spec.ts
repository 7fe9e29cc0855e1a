// Proves what a node says of a silent overlay without a link, of peers and relays that do not answer, and of a full pod network.
import { describe, expect, it } from 'vitest'
import { podCapacity, podNetworkFor } from '../../../src/core/k3s/pod-capacity.ts'
import type { Condition } from '../../../src/core/model/condition.ts'
import { defaultSpec } from '../../../src/core/model/spec.ts'
import type { StatusInput } from '../../../src/core/status/types.ts'
import { why } from '../../../src/core/status/why.ts'
import { node, Site } from '../planner/site.ts'
import { inputOf, overlay, running, statusOf } from './support.ts'

function conditionIn(site: Site, change: Partial<StatusInput>, type: string): Condition | undefined {
  return statusOf(inputOf(site, change)).conditions.find((one) => one.type === type)
}

describe('a live peer without a link that is silent on the overlay', () => {
  const site = running()
  const counters = { sentPackets: 9, receivedPackets: 0, sentBytes: 9, receivedBytes: 0, droppedPackets: 0 }
  const peers = [{ id: node(3), isSilent: true, mtu: 0, drops: {}, ...counters }]
  const now = site.now + 60_000
  const silent = { now, connected: [node(2)], overlay: { ...overlay, peers } }

  it('is reported with the remedy', () => {
    expect(conditionIn(site, silent, 'OverlayReady')).toMatchObject({
      status: 'false',
      reason: 'NoPath',
      hint: expect.stringContaining('muster relay'),
    })
  })

  it('is not reported just after its link was lost', () => {
    const missingLinks = new Map([[node(3), now - 2_000]])
    expect(conditionIn(site, { ...silent, missingLinks }, 'OverlayReady')?.status).toBe('true')
  })
})

it('names the peers of the token that do not answer, and the remedy', () => {
  const namedPeers = ['/dns4/office.example.org/tcp/4710', '/ip4/203.0.113.7/tcp/4710']
  expect(conditionIn(new Site(1), { connected: [], namedPeers }, 'PeersFound')).toMatchObject({
    message: expect.stringContaining('No node answers at office.example.org:4710, 203.0.113.7:4710.'),
    hint: expect.stringContaining('muster.listen.announce'),
  })
})

it('says what machines behind NAT need, although the site names no address', () => {
  const input = inputOf(new Site(2), { bootstrap: { mode: 'expect', expect: 4 } })
  expect(why(statusOf(input), input.now).join('\n')).toMatch(/2 not discovered yet.*NAT.*`muster netcheck`/)
})

describe('the relays that a site names', () => {
  const good = { name: 'a.example.org', state: 'connected', error: '' } as const
  const bad = { name: 'b.example.org', state: 'failed', error: 'it does not serve this network' } as const

  it('come first in `why` if one fails, also on a node that has peers', () => {
    const input = inputOf(new Site(2), { bootstrap: { mode: 'expect', expect: 4 }, relays: [good, bad] })
    expect(why(statusOf(input), input.now)[0]).toMatch(
      /^RelaysConnected: No connection to the relay b\.example\.org: it does not serve this network\. /,
    )
  })

  it.each([
    [[], undefined],
    [[good], 'true'],
    [[{ ...good, state: 'connecting' } as const], 'unknown'],
  ])('%j give the status %s', (relays, status) => {
    expect(conditionIn(running(), { relays }, 'RelaysConnected')?.status).toBe(status)
  })
})

describe('the pod network', () => {
  it.each([
    [{}, 256],
    [{ clusterCidr: '10.64.0.0/14,fd42::/56' }, 256],
    [{ clusterCidr: podNetworkFor(300) }, 1_024],
    [{ serverArgs: { 'kube-controller-manager-arg': ['node-cidr-mask-size=25'] } }, 512],
    [{ flannelBackend: 'none' }, undefined],
  ])('with %o has room for %s nodes', (change, nodes) => {
    expect(podCapacity({ ...defaultSpec.k3s, ...change })).toBe(nodes)
  })

  it.each([
    [240, undefined],
    [241, 'NearlyFull'],
    [256, 'NearlyFull'],
    [257, 'Exhausted'],
  ])('is, before %i nodes bootstrap, %s', (count, reason) => {
    const change = { spec: defaultSpec, bootstrap: { mode: 'expect', expect: count } } as const
    expect(conditionIn(new Site(1), change, 'PodNetworkFree')?.reason).toBe(reason)
  })

  it('counts the nodes of the plan afterwards', () => {
    const spec = { ...defaultSpec, k3s: { ...defaultSpec.k3s, clusterCidr: '10.42.0.0/23' } }
    expect(conditionIn(running(), { spec }, 'PodNetworkFree')?.message).toBe(
      'The pod network 10.42.0.0/23 has room for 2 nodes, and the cluster has 3: 1 cannot run pods.',
    )
  })
})
