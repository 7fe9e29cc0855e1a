// Proves that a node which has missed plans, or has none, checks every setting against the operator's signatures: a majority
// of the voters cannot hide a change behind a later plan. Real nodes make the plans, and the test forges what follows them.
import { beforeAll, describe, expect, it } from 'vitest'
import type { Chain } from '../../../src/core/consensus/chain.ts'
import { emptyChain } from '../../../src/core/consensus/chain.ts'
import { accessOf } from '../../../src/core/model/access.ts'
import type { ClusterPlan, PlanBody } from '../../../src/core/model/plan.ts'
import { bodyHash, planHash } from '../../../src/core/model/plan-hash.ts'
import { rolloutOf } from '../../../src/core/model/rollout.ts'
import { decodeMessage, encodeMessage } from '../../../src/core/model/wire.ts'
import { vetPlan } from '../../../src/core/node/vet.ts'
import { childPlan } from '../../../src/core/planner/draft.ts'
import { baselineHash, baselineOf } from '../../../src/core/planner/provenance.ts'
import { type VirtualCluster, virtualCrypto, virtualId } from '../../support/virtual-cluster.ts'
import { isActiveOn, operator, operatorKey, order, planOf, site } from './operated-site.ts'

const [second, foreign] = ['f1'.repeat(32), 'ee'.repeat(32)]
const init = {
  crypto: operator,
  operatorKey,
  prefix6: 'fd00:1:2:3::/64',
  bootstrap: { mode: 'auto' },
} as never
const verdict = (held: Chain, offered: Chain, refused?: { generation: number; hash: string }) =>
  vetPlan(init, held, offered, () => true, refused)?.reason

function active(): VirtualCluster {
  const cluster = site(3, () => ({}))
  expect(cluster.run(120_000, () => isActiveOn(cluster, 0, 1, 2))).toBe(true)
  cluster.run(10_000)
  return cluster
}

function extended(chain: Chain, plan: ClusterPlan): Chain {
  const { certificate } = chain.newest!
  const headers = [...chain.headers, { header: plan.header, certificate }]
  return { headers, newest: { plan, certificate }, hash: planHash(plan.header, operator) }
}

/** The chain after a plan with these changes, and after an empty one that follows it. */
function forged(
  chain: Chain,
  change: (body: PlanBody) => Partial<PlanBody>,
  written = (plan: ClusterPlan) => plan,
): readonly [Chain, Chain] {
  const { plan } = chain.newest!
  const bad = written(
    childPlan(plan, {}, { ...plan.body, evidence: [], passes: [], ...change(plan.body) }, operator),
  )
  const first = extended(chain, bad)
  return [first, extended(first, written(childPlan(bad, {}, { ...bad.body, evidence: [] }, operator)))]
}

const withFlags = ({ spec }: PlanBody) => ({
  ...spec,
  k3s: { ...spec.k3s, serverArgs: { 'kube-apiserver-arg': ['not-signed=1'] } },
})

type Forgery = readonly [string, (body: PlanBody) => Partial<PlanBody>]
const sameSerial: readonly Forgery[] = [
  ['flags of k3s', (body) => ({ spec: withFlags(body) })],
  ['operator keys', (body) => ({ access: { ...accessOf(body), operators: [foreign] } })],
  ['a secret', (body) => ({ access: { ...accessOf(body), secret: foreign } })],
  [
    'a root command',
    (body) => ({ rollout: { ...rolloutOf(body), pace: { ...rolloutOf(body).pace, check: 'id' } } }),
  ],
]
const higherSerial: readonly Forgery[] = [
  ['flags with a new serial', (body) => ({ spec: withFlags(body), operatorSerial: 9 })],
  [
    'admission with a new serial',
    (body) => ({ access: { ...accessOf(body), admission: 'approve', serial: 9 } }),
  ],
  [
    'a ban',
    (body) => ({
      access: { ...accessOf(body), banned: [...accessOf(body).banned, virtualId(8)].toSorted() },
    }),
  ],
]

describe('with plans that prove their settings', () => {
  /** The chain before any request, and after each: a second key, its settings, a ban, and the end of the first key. */
  const chains: Chain[] = []
  const newest = () => chains.at(-1)!
  beforeAll(() => {
    const cluster = active()
    const { spec } = planOf(cluster)!.body
    const access = { kind: 'access', admission: 'open', secret: '' } as const
    const { image, config, pace } = rolloutOf({})
    const requests = [
      [operatorKey, { ...access, serial: 1, operators: [operatorKey, second] }],
      [operatorKey, { kind: 'spec', serial: 1, spec: { ...spec, controlPlane: 5 } }],
      [second, { kind: 'spec', serial: 2, spec: { ...spec, controlPlane: 7 } }],
      [operatorKey, { kind: 'ban', subjects: [virtualId(7)] }],
      [
        operatorKey,
        { kind: 'rollout', serial: 1, generation: 0, image, config, pace, isPaused: true, without: [] },
      ],
      [second, { ...access, serial: 2, operators: [second] }],
      [second, { ...access, serial: 3, operators: [second] }],
      [second, { ...access, serial: 4, operators: [second] }],
    ] as const
    chains.push(cluster.view(0).chain)
    for (const [signer, wish] of requests) {
      order(cluster, 0, wish, {}, signer)
      cluster.run(5_000)
      chains.push(cluster.view(0).chain)
    }
  })

  it('a plan keeps the requests that still matter, and is followed from every earlier one and from none', () => {
    const { provenance } = newest().newest!.plan.body
    const kept = provenance!.requests.map(({ statement }) => statement.kind)
    expect(kept).toEqual(['access', 'spec', 'ban', 'rollout', 'access', 'access'])
    for (const held of [emptyChain, ...chains.slice(0, -1)]) expect(verdict(held, newest())).toBeUndefined()
    const message = { kind: 'plan-chain', headers: newest().headers, newest: newest().newest! } as const
    expect(encodeMessage(decodeMessage(encodeMessage(message)))).toEqual(encodeMessage(message))
  })

  it.each([
    ...sameSerial,
    ...higherSerial,
    ['a ban that is taken back', (body) => ({ access: { ...accessOf(body), banned: [] } })],
  ] satisfies Forgery[])('nobody follows a plan after one with unsigned %s', (_, change) => {
    const [, later] = forged(newest(), change)
    for (const held of [emptyChain, chains[0]!, newest()]) expect(verdict(held, later)).toBeDefined()
  })

  /** The later plan of a forgery, with a provenance of the forger's choice. */
  function withProvenance(chain: Chain, provenance: NonNullable<PlanBody['provenance']>): Chain {
    const { header, body } = chain.newest!.plan
    const changed = { ...body, provenance }
    const baseline = baselineHash(provenance.baseline, operator)
    const plan = { header: { ...header, baseline, bodyHash: bodyHash(changed, operator) }, body: changed }
    return extended({ ...chain, headers: chain.headers.slice(0, -1) }, plan)
  }

  it('a forger cannot declare its settings to be the baseline', () => {
    const [, later] = forged(newest(), higherSerial[0]![1])
    const baseline = baselineOf(later.newest!.plan.body, operator)
    expect(verdict(emptyChain, withProvenance(later, { baseline, requests: [] }))).toBe('ProvenanceChanged')
  })

  it('a key that was removed signs nothing for a node that knows of that', () => {
    const [, later] = forged(newest(), higherSerial[0]![1])
    const { header, body } = later.newest!.plan
    const { networkId, epoch, clusterId } = header
    const statement = { kind: 'spec', networkId, epoch, clusterId, serial: 9, spec: body.spec } as const
    const signature = virtualCrypto(operatorKey).sign('muster/order/1', statement)
    // It stands where the key could still sign.
    const requests = body.provenance!.requests.with(1, { statement, signer: operatorKey, signature })
    expect(verdict(newest(), withProvenance(later, { ...body.provenance!, requests }))).toBe(
      'ProvenanceForged',
    )
  })

  it('the CA stays', () => {
    expect(verdict(newest(), forged(newest(), () => ({ caHash: foreign }))[1])).toBe('CaHashChanged')
  })
})

describe('from a stored plan of level 2, which carries no signatures', () => {
  function atLevel2(plan: ClusterPlan): ClusterPlan {
    const { provenance: _, ...body } = plan.body
    const { baseline: __, ...header } = plan.header
    return { header: { ...header, level: 2, bodyHash: bodyHash(body, operator) }, body }
  }

  let held: Chain
  beforeAll(() => {
    const { newest } = active().view(0).chain
    held = extended(
      { ...emptyChain, newest },
      atLevel2({ ...newest!.plan, header: { ...newest!.plan.header, generation: 0 } }),
    )
  })

  it('a node follows plans that change no setting', () => {
    for (const chain of forged(held, () => ({}), atLevel2)) expect(verdict(held, chain)).toBeUndefined()
  })

  it.each(sameSerial)('nobody follows a plan after one with other %s under the same serial', (_, change) => {
    expect(verdict(held, forged(held, change, atLevel2)[1])).toBeDefined()
  })

  it.each(higherSerial)('a node that has refused %s refuses the plans after it', (_, change) => {
    const [bad, later] = forged(held, change, atLevel2)
    expect(verdict(held, bad)).toBeDefined()
    expect(verdict(held, later, { generation: bad.headers.length - 1, hash: bad.hash })).toBeDefined()
  })
})
