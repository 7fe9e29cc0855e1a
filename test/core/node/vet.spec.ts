// Proves that whoever follows a plan judges it like a voter: a certificate alone makes nobody obey.
import { describe, expect, it } from 'vitest'
import { voteClaim } from '../../../src/core/consensus/electorate.ts'
import type { Certificate, CertifiedHeader, CharterTerms, ClusterPlan } from '../../../src/core/model/plan.ts'
import { planHash } from '../../../src/core/model/plan-hash.ts'
import type { ClusterSpec } from '../../../src/core/model/spec.ts'
import { planCharter } from '../../../src/core/planner/charter.ts'
import { childPlan } from '../../../src/core/planner/draft.ts'
import { planOfRequest } from '../../../src/core/planner/epoch.ts'
import { networkId, VirtualCluster, virtualCrypto } from '../../support/virtual-cluster.ts'

const operatorKey = 'f0'.repeat(32)
const crypto = virtualCrypto('')

/** What a majority of these voters can certify, whatever the plan says. */
function certified(
  plan: ClusterPlan,
  voters: readonly string[],
  terms: CharterTerms | null,
  epoch = plan.header.epoch,
): Certificate {
  const { generation, parentHash } = plan.header
  const ballot = { number: 1_000, proposer: voters[0]! }
  const electorate = { networkId, epoch, generation, parentHash, voters }
  const claim = voteClaim(electorate, planHash(plan.header, crypto), ballot, terms)
  const votes = voters.map((voter) => ({
    voter,
    signature: virtualCrypto(voter).sign('muster/vote/1', claim),
  }))
  return { ballot, terms, votes: votes.toSorted((a, b) => (a.voter < b.voter ? -1 : 1)) }
}

function offer(
  cluster: VirtualCluster,
  to: number,
  from: string,
  headers: CertifiedHeader[],
  plan: ClusterPlan,
) {
  const { certificate } = headers.at(-1)!
  cluster.inject(from, to, { kind: 'plan-chain', headers, newest: { plan, certificate } })
}

describe('a follower', () => {
  it.each([
    ['the operator', operatorKey, 1, undefined],
    ['another key', 'e0'.repeat(32), 0, 'EpochForged'],
  ])('that has missed plans checks who began the epoch among them: %s', (_, signer, epoch, reason) => {
    const cluster = new VirtualCluster({ count: 3, operatorKey, bootstrap: { mode: 'expect', expect: 3 } })
    expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
    const { newest, hash: parentHash } = cluster.view(0).chain
    const { clusterId, generation, voters } = newest!.plan.header
    const first = cluster.hosts[1]!.id
    const lost = voters.filter((id) => id !== first)
    const wish = { kind: 'epoch', first, lost, source: { kind: 'database' }, newKeys: false } as const
    const statement = { ...wish, networkId, clusterId, epoch: 0, generation, parentHash, serial: 1 }
    const signature = virtualCrypto(signer).sign('muster/order/1', statement)
    const begun = planOfRequest(newest!.plan, { statement, signer, signature }, crypto)
    const next = childPlan(begun, {}, begun.body, crypto)
    // The votes for an epoch's first plan are cast in the epoch before it.
    const links = [
      { header: begun.header, certificate: certified(begun, [first], null, 0) },
      { header: next.header, certificate: certified(next, [first], null) },
    ]
    offer(cluster, 0, first, links, next)
    expect(cluster.view(0).chain.newest?.plan.header.epoch).toBe(epoch)
    expect(cluster.view(0).refusedPlan?.reason).toBe(reason)
  })

  it('refuses flags of k3s that the operator did not order, although all voters signed the plan', () => {
    const cluster = new VirtualCluster({ count: 4, operatorKey, bootstrap: { mode: 'expect', expect: 3 } })
    expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
    cluster.run(10_000)
    const { plan } = cluster.view(0).chain.newest!
    const follower = cluster.hosts.find(({ id }) => !plan.header.voters.includes(id))!
    const { k3s } = plan.body.spec
    const spec: ClusterSpec = {
      ...plan.body.spec,
      k3s: { ...k3s, serverArgs: { 'kube-apiserver-arg': ['authorization-mode=AlwaysAllow'] } },
    }
    const forged = childPlan(plan, {}, { ...plan.body, spec, evidence: [], passes: [] }, crypto)
    const certificate = certified(forged, plan.header.voters, null)
    const [voter] = plan.header.voters
    offer(cluster, follower.index, voter!, [{ header: forged.header, certificate }], forged)
    expect(cluster.view(follower.index).chain.newest!.plan).toEqual(plan)
    expect(cluster.view(follower.index).refusedPlan).toMatchObject({ reason: 'SpecUnordered' })
  })

  const strangers: readonly (readonly [string, string, string])[] = [
    ['another operator', 'ab'.repeat(32), 'OperatorKeyDiffers'],
    ['another IPv6 prefix', operatorKey, 'PrefixDiffers'],
  ]
  it.each(strangers)('without a plan refuses a cluster with %s', (_, key, reason) => {
    const cluster = new VirtualCluster({ count: 2, operatorKey, bootstrap: { mode: 'expect', expect: 3 } })
    cluster.run(5_000)
    const [host, stranger] = cluster.hosts
    const { membership } = cluster.view(1)
    const made = planCharter({
      self: stranger!.id,
      networkId,
      crypto,
      view: membership,
      now: 0,
      clock: 0,
      graceUntil: 0,
      spec: cluster.view(1).spec,
      operatorKey: key,
      admission: 'open',
      prefix6: reason === 'PrefixDiffers' ? 'fd00:9:9:9::/64' : 'fd00:1:2:3::/64',
      clusterId: 'c1'.repeat(16),
      promisers: [stranger!.id],
    })
    if (made.kind !== 'plan') throw new Error(made.message)
    const terms = { setting: { mode: 'expect', expect: 1 }, quorum: 1, list: [], without: [] } as const
    const certificate = certified(made.plan, [stranger!.id], terms)
    offer(cluster, host!.index, stranger!.id, [{ header: made.plan.header, certificate }], made.plan)
    cluster.inject(stranger!.id, host!.index, {
      kind: 'plan-announce',
      clusterId: made.plan.header.clusterId,
      generation: 0,
      hash: planHash(made.plan.header, crypto),
    })
    cluster.run(10_000)
    expect(cluster.view(0).chain.headers).toEqual([])
    expect(cluster.view(0).refusedPlan).toMatchObject({ reason })
  })
})
