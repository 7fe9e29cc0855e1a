// Proves what orders about a roll-out come to, with production nodes on a virtual clock: of two at once, all machines carry
// out the same one, and whoever looks anywhere sees which; an order to end it leaves nothing open.
import { beforeEach, expect, it } from 'vitest'
import { presentRollout } from '../../src/agent/api/present-rollout.ts'
import { abortedRollout } from '../../src/client/rollout/requests.ts'
import type { RolloutResource } from '../../src/api/resources.ts'
import type { LocalAnswer } from '../../src/core/effect.ts'
import { levelMax } from '../../src/core/model/level.ts'
import type { Release, RolloutSettings } from '../../src/core/model/rollout.ts'
import { rolloutOf } from '../../src/core/model/rollout.ts'
import type { RolloutStatement } from '../../src/core/model/statement.ts'
import { networkId, VirtualCluster, virtualCrypto } from '../support/virtual-cluster.ts'

const operatorKey = 'f0'.repeat(32)
const image = (version: string): Release => ({
  id: version.replaceAll('.', '').padEnd(64, '0'),
  version,
  pieces: 'b2'.repeat(32),
  bytes: 1,
  k3sVersion: '',
})

let cluster: VirtualCluster
beforeEach(() => {
  const bootstrap = { mode: 'expect', expect: 3 } as const
  cluster = new VirtualCluster({ count: 3, bootstrap, operatorKey })
  const isReady = (): boolean =>
    cluster.hosts.every(({ node, index }) => node !== undefined && seenOn(index).level === levelMax)
  if (!cluster.run(300_000, isReady)) throw new Error('the machines are no cluster')
})

const seenOn = (index: number): RolloutResource => presentRollout(cluster.view(index), operatorKey, 0)

/** Gives an order on one host, as who saw the roll-out `before` it. */
function order(
  on: number,
  before: RolloutResource,
  change: Partial<RolloutSettings>,
): LocalAnswer | undefined {
  const { epoch, clusterId, generation } = before
  const { pace } = rolloutOf({})
  const settings = { image: null, config: null, pace, isPaused: false, without: [], ...change }
  const base = {
    kind: 'rollout',
    networkId,
    epoch,
    clusterId,
    serial: before.serial + 1,
    generation,
  } as const
  const statement: RolloutStatement = { ...base, ...settings }
  const signature = virtualCrypto(operatorKey).sign('muster/order/1', statement)
  let answer: LocalAnswer | undefined
  cluster.onEffect = (host, effect) => {
    if (host.index === on && effect.kind === 'answer') answer = effect.answer
  }
  const request = { kind: 'order', signed: { statement, signer: operatorKey, signature } } as const
  cluster.tell(on, { kind: 'request', requestId: 1, request })
  cluster.onEffect = undefined
  return answer
}

it('of two orders at once, one counts everywhere, and the next one follows it', () => {
  const before = seenOn(0)
  for (const [on, version] of [
    [0, '0.3.0'],
    [2, '0.4.0'],
  ] as const)
    expect(order(on, before, { image: image(version) })).toMatchObject({ accepted: true })
  cluster.run(30_000)
  const [seen, ...others] = cluster.hosts.map(({ index }) => seenOn(index))
  expect(seen).toMatchObject({
    serial: 1,
    applied: 1,
    image: { version: expect.stringMatching(/^0\.[34]\.0$/) },
  })
  for (const other of others) expect(other.image).toEqual(seen!.image)
  expect(order(1, before, { image: image('0.5.0') })).toMatchObject({ accepted: false, reason: 'SerialUsed' })
  expect(order(1, seen!, { image: image('0.5.0') })).toMatchObject({ accepted: true })
  cluster.run(30_000)
  expect(seenOn(0)).toMatchObject({ applied: 2, image: { version: '0.5.0' } })
})

it('an order to end a roll-out leaves nothing open on any machine', () => {
  order(0, seenOn(0), { image: image('0.3.0') })
  cluster.run(30_000)
  expect(seenOn(1)).toMatchObject({ state: 'going', image: { version: '0.3.0' } })
  order(1, seenOn(1), abortedRollout(seenOn(1)))
  cluster.run(30_000)
  for (const { index } of cluster.hosts)
    expect(seenOn(index)).toMatchObject({
      applied: 2,
      image: null,
      state: 'none',
      message: 'No rollout is in progress.',
    })
})
