// Proves that a revocation is never undone, and that a request for an epoch takes effect whole or not at all.
import { expect, it } from 'vitest'
import { planEvents } from '../../../src/agent/features/events/plan-events.ts'
import { accessOf } from '../../../src/core/model/access.ts'
import { revokedSecretsMax } from '../../../src/core/model/limits.ts'
import { isTokenDelivered, trustOf } from '../../../src/core/model/trust.ts'
import { unfinishedRequests } from '../../../src/core/status/unfinished.ts'
import { networkId, type VirtualCluster, virtualCrypto, virtualId } from '../../support/virtual-cluster.ts'
import { operator, operatorKey, order, planOf, site } from './operated-site.ts'

const secondKey = 'f1'.repeat(32)
const secretOf = (index: number) => index.toString(16).padStart(64, '0')
const digestOf = (index: number) => operator.digest('muster/secret/1', { secret: secretOf(index) })
const trustOn = (cluster: VirtualCluster, index = 0) => trustOf(planOf(cluster, index)!.body)

function formed(count: number) {
  const cluster = site(count, () => ({ secrets: [secretOf(0)] }), count)
  expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
  cluster.run(10_000)
  return cluster
}

function accessWith(cluster: VirtualCluster, change: object) {
  const { admission, operators, secret, serial } = accessOf(planOf(cluster)!.body)
  return { kind: 'access', admission, operators, secret, serial: serial + 1, ...change } as const
}

function change(cluster: VirtualCluster, settings: object, more = {}) {
  const answer = order(cluster, 0, accessWith(cluster, settings), more)
  cluster.run(2_000)
  return answer
}

const rotation = (to: number) => ({
  secret: digestOf(to),
  revokes: { keys: [], secrets: [digestOf(to - 1)] },
})

/** Begins an epoch that bans the last node and rotates the token. */
function rekey(cluster: VirtualCluster, { signer = operatorKey, serial = 1 } = {}) {
  const { clusterId, generation } = planOf(cluster)!.header
  const lost = [virtualId(cluster.hosts.length - 1)]
  const attached = [{ kind: 'ban', subjects: lost } as const, { ...accessWith(cluster, rotation(1)), serial }]
    .map((part) => ({ ...part, networkId, clusterId, epoch: 1 }))
    .map((statement) => ({
      statement,
      signer,
      signature: virtualCrypto(signer).sign('muster/order/1', statement),
    }))
  const wish = { first: virtualId(0), lost, source: { kind: 'running' }, newKeys: false, attached } as const
  const parentHash = cluster.view(0).chain.hash
  return order(
    cluster,
    0,
    { kind: 'epoch', generation, parentHash, serial: 1, ...wish },
    { secret: secretOf(1) },
  )
}

it('refuses a removed key, a rotated token and the first token', () => {
  const cluster = formed(1)
  change(cluster, { operators: [operatorKey, secondKey] })
  change(cluster, { operators: [operatorKey] })
  for (const to of [1, 2]) change(cluster, rotation(to), { secret: secretOf(to) })
  for (const back of [{ operators: [operatorKey, secondKey] }, { secret: digestOf(1) }, { secret: '' }])
    expect(change(cluster, back)).toMatchObject({ reason: 'Revoked' })
  expect(trustOn(cluster)).toMatchObject({ operators: [operatorKey], secret: digestOf(2) })
})

it('remembers the latest tokens and every key, in a plan of bounded size', () => {
  const cluster = formed(1)
  change(cluster, { revokes: { keys: [secondKey], secrets: [] } })
  for (let to = 1; to <= 40; to++) change(cluster, rotation(to), { secret: secretOf(to) })
  change(cluster, {})
  const { body } = planOf(cluster)!
  const secrets = Array.from({ length: revokedSecretsMax }, (_, index) => digestOf(8 + index))
  expect(trustOf(body).revoked).toEqual({ keys: [secondKey], secrets })
  expect(body.provenance?.requests).toHaveLength(revokedSecretsMax + 2)
  expect(isTokenDelivered(body)).toBe(true)
})

it.each([2, 3])('bans a running node of %i and keeps the new token from it, with one request', (count) => {
  const cluster = formed(count)
  const stolen = virtualId(count - 1)
  expect(rekey(cluster)).toMatchObject({ accepted: true })
  cluster.run(60_000)
  expect(trustOn(cluster)).toMatchObject({ banned: [stolen], secret: digestOf(1) })
  expect(JSON.stringify([...cluster.hosts.at(-1)!.disk])).not.toContain(secretOf(1))
})

it('tells of the epoch, also on a node that never rested on its first plan', () => {
  const cluster = formed(2)
  const before = planOf(cluster)!
  rekey(cluster)
  cluster.run(10_000)
  const skipped = cluster.view(0).chain.headers.slice(before.header.generation + 1, -1)
  const headers = skipped.map(({ header }) => header)
  expect(planEvents(before, planOf(cluster)!, headers).map(({ code }) => code)).toContain('EpochBegan')
})

it('finishes that request without the node that took it', () => {
  const cluster = formed(5)
  rekey(cluster)
  cluster.run(8)
  expect(planOf(cluster, 1)?.header.epoch).toBe(0)
  cluster.kill(0)
  cluster.run(60_000)
  expect(trustOn(cluster, 1)).toMatchObject({ banned: [virtualId(4)], secret: digestOf(1) })
})

it('names what is left of it while the voters are gone, and finishes when they return', () => {
  const cluster = formed(3)
  rekey(cluster)
  cluster.run(60_000, () => planOf(cluster)?.header.epoch === 1)
  for (const index of [0, 1, 2]) cluster.kill(index)
  cluster.start(0)
  const { chain, statements } = cluster.view(0)
  expect(unfinishedRequests({ plan: chain.newest, statements } as never)[0]?.message).toMatch(
    /token rotation.*the ban of/,
  )
  cluster.start(1)
  cluster.run(60_000)
  expect(trustOn(cluster)).toMatchObject({ banned: [virtualId(2)], secret: digestOf(1) })
})

it.each([
  [{ signer: secondKey }, 'NotGenuine'],
  [{ serial: 0 }, 'RequestStale'],
])('does nothing of a request with a part that could not be applied: %j', (fault, reason) => {
  const cluster = formed(3)
  expect(rekey(cluster, fault)).toMatchObject({ accepted: false, reason })
  cluster.run(10_000)
  expect([planOf(cluster)?.header.epoch, trustOn(cluster).banned]).toEqual([0, []])
})
