// Proves who comes into a cluster, with production nodes on a virtual clock: with vouchers and by the operator's leave,
// machines that only have the token change nothing; a banned machine is out for good; a new secret reaches everybody.
import { describe, expect, it } from 'vitest'
import { accessOf } from '../../../src/core/model/access.ts'
import type { Message } from '../../../src/core/model/message.ts'
import type { NodeInit } from '../../../src/core/node/node-view.ts'
import { networkId, type VirtualCluster, virtualId } from '../../support/virtual-cluster.ts'
import {
  isActiveOn,
  members,
  operator,
  operatorKey,
  order,
  planOf,
  site,
  voucherFor,
} from './operated-site.ts'

describe('a site with a voucher for four machines', () => {
  const pass = voucherFor(4)
  /** Hosts 0 to 4 have the voucher, the others the token alone. */
  const init = (index: number): Partial<NodeInit> => ({
    admission: 'voucher',
    ...(index < 5 ? { pass: pass(index) } : {}),
  })

  it('is founded by those who have it, and strangers with the token stay outside', () => {
    const cluster = site(3, (index) => init(index === 2 ? 7 : index), 3)
    // Two with a voucher and a stranger are not three.
    cluster.run(60_000)
    expect(planOf(cluster)).toBeUndefined()
    expect(cluster.view(2).door).toMatchObject({ isLetIn: false })
    expect(cluster.view(0).door.guests).toMatchObject([{ nodeId: virtualId(2) }])
  })

  it('takes in a fourth machine, but neither a fifth nor a stranger', () => {
    const cluster = site(6, init, 3, [3, 4])
    expect(cluster.run(120_000, () => isActiveOn(cluster, 0, 1, 2))).toBe(true)
    expect(members(cluster)).toEqual([0, 1, 2])
    cluster.start(3)
    expect(cluster.run(60_000, () => members(cluster).includes(3))).toBe(true)
    expect(cluster.run(60_000, () => isActiveOn(cluster, 3))).toBe(true)
    cluster.start(4)
    cluster.run(120_000)
    expect(members(cluster)).toEqual([0, 1, 2, 3])
    expect(cluster.view(4).chain.headers).toEqual([])
    expect(cluster.view(0).membership.members.map(({ record }) => record.nodeId)).not.toContain(virtualId(4))
    // Both sides say why, and the operator sees whom he may let in.
    expect(cluster.view(4).door.fault).toBe('voucher-full')
    expect(cluster.view(0).door.guests).toContainEqual(
      expect.objectContaining({ nodeId: virtualId(4), fault: 'voucher-full' }),
    )
    // The stranger has heard of a cluster, and got nothing of it.
    expect(cluster.view(5).chain.headers).toEqual([])
    expect(cluster.view(5).door.isTurnedAway).toBe(true)
    expect(cluster.view(0).membership.members.map(({ record }) => record.nodeId)).not.toContain(virtualId(5))
  })

  it.each([
    ['its voucher made for it', false],
    ['the operator gave it as a member', true],
  ])('lets nobody in again with the pass that %s', (_, isGiven) => {
    const cluster = site(4, init, 4)
    expect(cluster.run(120_000, () => isActiveOn(cluster, 0, 1, 2, 3))).toBe(true)
    cluster.run(20_000)
    const worker = planOf(cluster)!.body.assignments.find(({ role }) => role === 'worker')!
    const leaver = cluster.hosts.find(({ id }) => id === worker.nodeId)!.index
    const other = leaver === 0 ? 1 : 0
    const leave = (cancel: boolean): void =>
      cluster.tell(leaver, { kind: 'request', requestId: 2, request: { kind: 'leave', cancel } })
    if (isGiven) order(cluster, other, { kind: 'admit', subject: virtualId(leaver), serial: 1_500 })
    leave(false)
    expect(cluster.run(120_000, () => !members(cluster, other).includes(leaver))).toBe(true)
    // It learns that it has left.
    expect(cluster.run(30_000, () => !members(cluster, leaver).includes(leaver))).toBe(true)
    cluster.run(10_000)
    expect(cluster.view(other).door.guests).toEqual([])
    leave(true)
    cluster.run(60_000)
    expect(cluster.view(other).door.guests).toMatchObject([{ fault: 'used-before' }])
    expect(members(cluster, other)).not.toContain(leaver)
    expect(order(cluster, other, { kind: 'admit', subject: virtualId(leaver), serial: 2_000 })).toMatchObject(
      {
        accepted: true,
      },
    )
    expect(cluster.run(60_000, () => members(cluster, other).includes(leaver))).toBe(true)
  })

  it('answers a stranger, but not as often as it asks', () => {
    const cluster = site(6, init, 3, [3, 4])
    expect(cluster.run(120_000, () => isActiveOn(cluster, 0, 1, 2))).toBe(true)
    let answers = 0
    cluster.onEffect = (host, effect) =>
      void (host.index === 0 && effect.kind === 'send' && effect.to === virtualId(5) && answers++)
    for (let nonce = 0; nonce < 1_000; nonce++)
      for (const message of [
        { kind: 'ping', nonce, claims: [] },
        { kind: 'plan-request', fromGeneration: 0 },
      ])
        cluster.inject(virtualId(5), 0, message as Message)
    expect(answers).toBeGreaterThan(0)
    expect(answers).toBeLessThan(100)
  })

  it('follows no cluster that strangers with the token found, however many they are', () => {
    // Hosts 0 and 1 belong to the site, and wait for the third. Hosts 5 to 7 are open, and found a cluster at once.
    const strangers = site(8, (index) => (index < 5 ? init(index) : {}), 3, [2, 3, 4])
    const isFounded = (): boolean => [5, 6, 7].every((index) => planOf(strangers, index) !== undefined)
    expect(strangers.run(120_000, isFounded)).toBe(true)
    strangers.run(60_000)
    expect(strangers.view(0).chain.headers).toEqual([])
    expect(strangers.view(0).refusedPlan).toMatchObject({ reason: 'OpenCluster' })
    // Neither does the foreign cluster keep them from founding their own.
    strangers.start(2)
    expect(strangers.run(120_000, () => isActiveOn(strangers, 0, 1, 2))).toBe(true)
    expect(members(strangers)).toEqual([0, 1, 2])
  })

  it('takes in a machine with the same file after the operator has opened admission', () => {
    const cluster = site(4, init, 3, [3])
    expect(cluster.run(120_000, () => isActiveOn(cluster, 0, 1, 2))).toBe(true)
    const { operators, secret } = accessOf(planOf(cluster)!.body)
    order(cluster, 0, { kind: 'access', serial: 1, admission: 'open', operators, secret })
    expect(cluster.run(10_000, () => accessOf(planOf(cluster)!.body).admission === 'open')).toBe(true)
    cluster.start(3)
    expect(cluster.run(60_000, () => isActiveOn(cluster, 3))).toBe(true)
  })
})

it('a clock that ends a voucher is named, with both dates', () => {
  const pass = voucherFor(1, 1_000, Date.UTC(2027, 0, 25) / 1_000)
  const clock = Date.UTC(2028, 11, 27) / 1_000
  const cluster = site(1, (index) => ({ admission: 'voucher', pass: pass(index), clock }), 1)
  cluster.run(30_000)
  expect(cluster.view(0).clusterObstacle).toMatchObject({
    message: expect.stringMatching(/valid until 2027-01-25 .* clock shows 2028-12-27 /),
    hint: expect.stringMatching(/^If the clock is wrong/),
  })
})

it.each([
  ['TokenRotated', false],
  ['ForeignNetwork', true],
  ['NotAdmitted', true],
] as const)('machines that a peer refuses with %s bootstrap a cluster: %s', (code, isBootstrapped) => {
  const cluster = site(3, () => ({}))
  cluster.run(0)
  for (const index of [0, 1, 2])
    cluster.tell(index, { kind: 'peer-refused', peer: virtualId(9), address: '', code, detail: '' })
  expect(cluster.run(120_000, () => planOf(cluster) !== undefined)).toBe(isBootstrapped)
})

describe('a site where the operator lets each machine in', () => {
  it('is founded by those whom he let in, and grows in the same way', () => {
    const cluster = site(4, () => ({ admission: 'approve' }), 3)
    cluster.run(30_000)
    expect(planOf(cluster)).toBeUndefined()
    for (const index of [0, 1, 2])
      expect(
        order(cluster, 3, { kind: 'admit', subject: virtualId(index), serial: 5 + index }),
      ).toMatchObject({ accepted: true })
    expect(cluster.run(120_000, () => isActiveOn(cluster, 0, 1, 2))).toBe(true)
    expect(members(cluster)).toEqual([0, 1, 2])
    // Its leave lasts: the machine restarts before anybody has taken it in.
    order(cluster, 1, { kind: 'admit', subject: virtualId(3), serial: 50 })
    expect(cluster.run(60_000, () => isActiveOn(cluster, 3))).toBe(true)
    // Who hands on its leave once more has not seen the pass that it shows.
    const shown: string[] = []
    cluster.onEffect = (host, effect) =>
      void (
        host.index === 3 &&
        effect.kind === 'send' &&
        effect.to === virtualId(0) &&
        shown.push(effect.message.kind)
      )
    const statement = { kind: 'admit', networkId, subject: virtualId(3), serial: 50 } as const
    const signed = {
      statement,
      signer: operatorKey,
      signature: operator.sign('muster/order/1', statement),
    }
    cluster.inject(virtualId(0), 3, { kind: 'statement', signed })
    cluster.onEffect = undefined
    expect(shown).toContain('hello')
    cluster.kill(3)
    cluster.start(3)
    cluster.run(30_000)
    expect(members(cluster)).toEqual([0, 1, 2, 3])
  })
})

describe('a cluster that everybody with the token may join', () => {
  const open = (): VirtualCluster => {
    const cluster = site(5, () => ({}), 5)
    expect(cluster.run(120_000, () => isActiveOn(cluster, 0, 1, 2, 3, 4))).toBe(true)
    cluster.run(20_000)
    return cluster
  }
  const indexOf = (cluster: VirtualCluster, id: string): number =>
    cluster.hosts.find((host) => host.id === id)!.index

  it('closes its door by order, with those who are in', () => {
    const cluster = open()
    const settings = { admission: 'approve', operators: [operatorKey], secret: '' } as const
    expect(order(cluster, 1, { kind: 'access', serial: 1, ...settings })).toMatchObject({ accepted: true })
    expect(cluster.run(10_000, () => accessOf(planOf(cluster)!.body).admission === 'approve')).toBe(true)
    const late = cluster.addHost()
    cluster.run(60_000)
    expect(members(cluster)).toEqual([0, 1, 2, 3, 4])
    expect(cluster.view(0).door.guests).toMatchObject([{ nodeId: virtualId(late) }])
    order(cluster, 0, { kind: 'admit', subject: virtualId(late), serial: 9 })
    expect(cluster.run(60_000, () => members(cluster).includes(late))).toBe(true)
  })

  it('tells the loser of two requests with one serial of the other one, and blames no clock', () => {
    const cluster = open()
    const { operators, secret } = accessOf(planOf(cluster)!.body)
    const answers = (['voucher', 'approve'] as const).map((admission) =>
      order(cluster, 0, { kind: 'access', serial: 1, admission, operators, secret }),
    )
    expect(answers).toMatchObject([
      { accepted: true },
      { reason: 'OrderOutdated', message: 'it conflicts with a concurrent change; retry the command' },
    ])
  })

  it.each(['worker', 'control-plane'])('bans a living %s at once and for good', (role) => {
    const cluster = open()
    const leader = cluster.view(0).chain.newest!.certificate.ballot.proposer
    const { nodeId } =
      planOf(cluster)!.body.assignments.find((one) => one.role === role && one.nodeId === leader) ??
      planOf(cluster)!.body.assignments.find((one) => one.role === role)!
    const index = indexOf(cluster, nodeId)
    const [other] = [0, 1, 2, 3, 4].filter((each) => each !== index)
    expect(order(cluster, other!, { kind: 'ban', subjects: [nodeId] })).toMatchObject({ accepted: true })
    cluster.run(1_000)
    for (const host of cluster.hosts) if (host.index !== index) expect(host.up).not.toContain(nodeId)
    expect(cluster.run(60_000, () => !members(cluster, other).includes(index))).toBe(true)
    expect(planOf(cluster, other)!.header.voters).not.toContain(nodeId)
    expect(planOf(cluster, other)!.body.retired).toMatchObject([{ nodeId, reason: { code: 'banned' } }])
    // Not even after a power cut of everything.
    for (const { index: each } of cluster.hosts) cluster.kill(each)
    for (const { index: each } of cluster.hosts) cluster.start(each)
    cluster.run(120_000)
    expect(members(cluster, other)).not.toContain(index)
    expect(cluster.hosts[other!]!.banned).toEqual([nodeId])
  })

  it('says first that a ban would cost etcd its quorum, although enough voters are left', () => {
    const cluster = open()
    const [kept = '', ...subjects] = planOf(cluster)!.body.assignments.flatMap(({ nodeId, role }) =>
      role === 'control-plane' ? [nodeId] : [],
    )
    const ban = (isForced: boolean): unknown =>
      order(cluster, indexOf(cluster, kept), { kind: 'ban', subjects }, { isForced })
    expect(ban(false)).toMatchObject({
      accepted: false,
      message: expect.stringContaining('etcd has 1 of 3 servers'),
    })
    expect(ban(true)).toMatchObject({ accepted: true })
  })

  it('says first that a ban would cost the majority', () => {
    const cluster = open()
    const { voters } = planOf(cluster)!.header
    const subjects = voters.slice(0, 3).toSorted()
    const on = indexOf(cluster, voters[4]!)
    expect(order(cluster, on, { kind: 'ban', subjects })).toMatchObject({
      accepted: false,
      reason: 'NoMajority',
    })
    expect(order(cluster, on, { kind: 'ban', subjects }, { isForced: true })).toMatchObject({
      accepted: true,
    })
  })

  it('gives its members a new secret, also one that was off, and drops the old one when all have it', () => {
    const [first, second] = ['11'.repeat(32), '22'.repeat(32)]
    const cluster = site(5, () => ({ secrets: [first] }), 5)
    expect(cluster.run(120_000, () => isActiveOn(cluster, 0, 1, 2, 3, 4))).toBe(true)
    cluster.run(20_000)
    cluster.kill(4)
    const secret = operator.digest('muster/secret/1', { secret: second })
    const settings = { admission: 'open', operators: [operatorKey], secret } as const
    const wish = { kind: 'access', serial: 1, ...settings } as const
    expect(order(cluster, 0, wish, { secret: first })).toMatchObject({ reason: 'OtherSecret' })
    expect(order(cluster, 0, wish, { secret: second })).toMatchObject({ accepted: true })
    const doors = (): readonly unknown[] => [0, 1, 2, 3, 4].map((index) => cluster.hosts[index]!.secrets)
    cluster.run(30_000)
    expect(doors()).toEqual([0, 1, 2, 3, 4].map((index) => (index < 4 ? [second, first] : undefined)))
    cluster.start(4)
    cluster.run(30_000)
    expect(doors()).toEqual([0, 1, 2, 3, 4].map(() => [second]))
  })
})
