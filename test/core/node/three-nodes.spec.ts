// Proves the promises of docs/reference/security.md on the smallest site that survives a failure: three production nodes on a virtual
// clock, no spare, one request after another.
import { describe, expect, it } from 'vitest'
import { presentAccess } from '../../../src/agent/api/present-access.ts'
import { faultsOf, isUpToDate } from '../../../src/agent/features/nodes/reconciler.ts'
import { accessText } from '../../../src/cli/commands/access-text.ts'
import { accessOf, accessSettingsOf } from '../../../src/core/model/access.ts'
import { announce, levelMax, levelMin } from '../../../src/core/model/level.ts'
import { settingsDigest, settingsIn } from '../../../src/core/model/settings.ts'
import type { NodeInit } from '../../../src/core/node/node-view.ts'
import { refuseRollout } from '../../../src/core/node/rollout-requests.ts'
import type { OverlayIntent } from '../../../src/core/overlay/intent.ts'
import { isChangeMade } from '../../../src/core/status/etcd.ts'
import { rolloutSummary } from '../../../src/core/status/rollout.ts'
import { factsOf } from '../../../simulations/world/hardware.ts'
import { type VirtualCluster, virtualCrypto, virtualId } from '../../support/virtual-cluster.ts'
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

/** Three active nodes. The hosts after them are off. */
function three(init: (index: number) => Partial<NodeInit> = () => ({}), count = 3): VirtualCluster {
  const cluster = site(count, init, 3, [3, 4])
  expect(cluster.run(120_000, () => isActiveOn(cluster, 0, 1, 2))).toBe(true)
  cluster.run(10_000)
  return cluster
}

function restart(cluster: VirtualCluster, ...hosts: readonly number[]): void {
  for (const host of hosts) cluster.kill(host)
  for (const host of hosts) cluster.start(host)
  cluster.run(15_000)
}

const idsOf = (...hosts: readonly number[]) => hosts.map(virtualId).toSorted()
const accessIn = (cluster: VirtualCluster) => accessOf(planOf(cluster)!.body)
const digestIn = (cluster: VirtualCluster) =>
  settingsDigest(settingsIn(planOf(cluster)!.body, 'access'), operator)

/** Requests a change of the access settings that this host reports, as the commands do. */
function changeAccess(cluster: VirtualCluster, on: number, change: object, more = {}): unknown {
  const reported = presentAccess(cluster.view(on), { operatorKey } as never)
  const wish = { ...accessSettingsOf(reported), serial: reported.serial + 1, ...change }
  return order(cluster, on, { kind: 'access', ...wish }, more)
}

function rotate(cluster: VirtualCluster, on: number, secret: string): unknown {
  return changeAccess(cluster, on, { secret: operator.digest('muster/secret/1', { secret }) }, { secret })
}

describe('a ban', () => {
  it.each([
    ['one server', [1], [], false],
    ['two servers, with --force', [1, 2], [], true],
    ['one server while another is off, with --force', [1], [2], true],
  ])('of %s ends links and overlay immediately, and after a restart', (_, banned, off, isForced) => {
    const cluster = three()
    let intent: OverlayIntent | undefined
    cluster.afterEffect = (host, effect) => {
      if (host.index === 0 && effect.kind === 'overlay') intent = effect.intent
    }
    for (const host of off) cluster.kill(host)
    cluster.run(30_000)
    const subjects = idsOf(...banned)
    if (isForced) expect(order(cluster, 0, { kind: 'ban', subjects })).toMatchObject({ reason: 'NoMajority' })
    intent = undefined
    expect(order(cluster, 0, { kind: 'ban', subjects }, { isForced })).toMatchObject({ accepted: true })
    const expectCutOff = () => {
      const reached = [...intent!.peers.map(({ id }) => id), ...cluster.hosts[0]!.up]
      expect(reached.filter((id) => subjects.includes(id))).toEqual([])
      expect(Object.keys(cluster.view(0).door.blocked!)).toEqual(banned.map((host) => `10.77.0.${host + 1}`))
    }
    expectCutOff()
    restart(cluster, 0)
    expectCutOff()
  })

  it('takes the vote, and a machine that is added later takes the place', () => {
    const cluster = three(undefined, 4)
    order(cluster, 0, { kind: 'ban', subjects: idsOf(1) })
    cluster.run(30_000)
    expect(planOf(cluster)!.header.voters).toHaveLength(1)
    expect(planOf(cluster)!.header.voters).not.toContain(virtualId(1))
    // Neither of the two waits for etcd, or for the banned node.
    for (const host of [0, 2]) {
      const { membership: view, planning, chain, now } = cluster.view(host)
      expect(isChangeMade({ view, planning }, planOf(cluster)!)).toBe(true)
      // Nor if an addition had led to these two.
      const { header, body } = planOf(cluster)!
      const openChange = { kind: 'add', node: virtualId(2) } as const
      expect(isChangeMade({ view, planning: [] }, { header: { ...header, openChange }, body })).toBe(true)
      expect(rolloutSummary({ view, planning, plan: chain.newest, now, clock: 0 }).machines).toHaveLength(2)
    }
    cluster.start(3)
    expect(cluster.run(180_000, () => `${members(cluster)}` === '0,2,3')).toBe(true)
    const roles = () => planOf(cluster)!.body.assignments.map(({ role }) => role)
    expect(cluster.run(120_000, () => !roles().includes('worker'))).toBe(true)
  })

  it("has the server's Node deleted although no machine replaces it", () => {
    const cluster = three(undefined, 4)
    const { name, address4 } = planOf(cluster)!.body.assignments.find(
      ({ nodeId }) => nodeId === virtualId(1),
    )!
    const faults = () => {
      const { membership: view, k3sObservation } = cluster.view(0)
      const node = { name, addresses: [address4], kubelet: 'silent' }
      return faultsOf(node as never, { plan: planOf(cluster)!, view, etcd: k3sObservation?.members })
    }
    expect(faults()).toEqual([])
    order(cluster, 0, { kind: 'ban', subjects: idsOf(1) })
    expect(cluster.run(120_000, () => faults().includes('gone'))).toBe(true)
  })

  it('blocks addresses until the operator unblocks them, also on a node that was off then', () => {
    const cluster = three(undefined, 4)
    order(cluster, 0, { kind: 'ban', subjects: idsOf(1) })
    cluster.start(3)
    cluster.run(120_000)
    const blockedOn = (host: number) => presentAccess(cluster.view(host), { operatorKey } as never).banned
    expect(blockedOn(2)).toMatchObject([{ nodeId: virtualId(1), addresses: ['10.77.0.2'] }])
    cluster.kill(2)
    const settings = { ...accessSettingsOf(accessIn(cluster)), unblocked: idsOf(1) }
    expect(order(cluster, 0, { kind: 'access', serial: 1, ...settings })).toMatchObject({ accepted: true })
    cluster.run(10_000)
    restart(cluster, 0, 2)
    for (const host of [0, 2, 3])
      expect(blockedOn(host)).toMatchObject([{ nodeId: virtualId(1), addresses: [] }])
    expect(cluster.hosts[0]!.up).not.toContain(virtualId(1))
  })

  it('ends for an address that a node of the cluster gets, and never for the key', () => {
    const cluster = three()
    order(cluster, 0, { kind: 'ban', subjects: idsOf(1) })
    cluster.run(10_000)
    expect(cluster.view(0).door.blocked).toEqual({ '10.77.0.2': idsOf(1) })
    const endpoints = ['/ip4/10.77.0.2/tcp/7946']
    cluster.tell(2, { kind: 'machine-changed', endpoints, localNetworks: ['10.77.0.0/24'], linkUp: true })
    cluster.run(10_000)
    expect(cluster.view(0).door.blocked).toEqual({})
    expect(order(cluster, 0, { kind: 'admit', subject: virtualId(1), serial: 2_000 })).toMatchObject({
      reason: 'Banned',
    })
  })

  it('blocks its addresses on a server that joins after every record of the node is gone', () => {
    const cluster = three(undefined, 4)
    order(cluster, 0, { kind: 'ban', subjects: idsOf(1), addresses: { [virtualId(1)]: ['10.77.0.2'] } })
    cluster.run(20_000)
    restart(cluster, 0, 2)
    cluster.start(3)
    expect(cluster.run(60_000, () => isActiveOn(cluster, 3))).toBe(true)
    expect(cluster.view(3).door.blocked).toEqual({ '10.77.0.2': idsOf(1) })
  })

  it('of a server with the previous release lets the others reach the highest level', () => {
    const cluster = three((index) => ({ facts: factsOf(index, {}, announce('0', levelMin)) }))
    order(cluster, 0, { kind: 'ban', subjects: idsOf(1) })
    for (const host of [0, 2]) cluster.tell(host, { kind: 'proven' })
    expect(cluster.run(30_000, () => planOf(cluster)!.header.level === levelMax)).toBe(true)
    expect(members(cluster)).toEqual([0, 1, 2])
  })

  it('of muster 0.2.0, whose state names no owners, keeps its addresses blocked', () => {
    const cluster = three()
    order(cluster, 0, { kind: 'ban', subjects: idsOf(1) })
    cluster.run(10_000)
    cluster.hosts[0]!.disk.set('barred', { addresses: ['192.0.2.66'] })
    restart(cluster, 0, 2)
    expect(cluster.view(0).door.blocked).toEqual({ '192.0.2.66': idsOf(1) })
  })
})

it('neither a new token nor a ban restarts k3s on the nodes that stay', () => {
  const cluster = three(() => ({ secrets: ['11'.repeat(32)] }))
  cluster.run(60_000)
  const steps = new Set<string>()
  cluster.afterEffect = ({ index }, effect) => {
    if (index !== 1 && effect.kind === 'k3s') steps.add(effect.step.kind)
  }
  rotate(cluster, 0, '22'.repeat(32))
  cluster.run(30_000)
  expect([cluster.hosts[2]!.secrets, [...steps]]).toEqual([['22'.repeat(32)], []])
  order(cluster, 0, { kind: 'ban', subjects: idsOf(1) })
  cluster.run(120_000)
  expect([...steps].toSorted()).toEqual(['configure', 'remove-member'])
})

describe('a request about access', () => {
  it('that is bound to other settings than those in force is refused, and ignored from a peer', () => {
    const cluster = three()
    const foreign = { admission: 'open', operators: ['ee'.repeat(32), operatorKey], secret: '' } as const
    const bases = [settingsDigest({ kind: 'access', serial: 0, ...foreign }, operator)]
    const wish = { kind: 'access', serial: 1, ...foreign, bases } as const
    expect(order(cluster, 0, wish)).toMatchObject({ accepted: false, reason: 'SettingsChanged' })
    const { networkId, epoch, clusterId } = planOf(cluster)!.header
    const statement = { ...wish, networkId, epoch, clusterId }
    const signed = { statement, signer: operatorKey, signature: operator.sign('muster/order/1', statement) }
    for (const host of [0, 1]) cluster.inject(virtualId(2), host, { kind: 'statement', signed })
    cluster.run(10_000)
    expect(accessIn(cluster).operators).toEqual([operatorKey])
    expect(order(cluster, 0, { ...wish, bases: [digestIn(cluster)] })).toMatchObject({ accepted: true })
    cluster.run(10_000)
    expect(accessIn(cluster).operators).toEqual(foreign.operators)
  })

  it('for a new token is applied although the only voter that had it is gone', () => {
    const [first, second] = ['11'.repeat(32), '22'.repeat(32)]
    const cluster = three(() => ({ secrets: [first] }), 4)
    cluster.start(3)
    cluster.run(20_000)
    for (const host of [1, 2]) cluster.kill(host)
    const secret = operator.digest('muster/secret/1', { secret: second })
    order(
      cluster,
      0,
      { kind: 'access', serial: 1, ...accessSettingsOf(accessIn(cluster)), secret },
      { secret: second },
    )
    cluster.run(10_000)
    cluster.kill(0)
    for (const host of [1, 2]) cluster.start(host)
    expect(cluster.run(60_000, () => accessOf(planOf(cluster, 1)!.body).secret === secret)).toBe(true)
  })

  it('is shown while it waits, and is not merged with one from beyond a partition', () => {
    const cluster = three()
    const shown = (host: number) =>
      accessText(presentAccess(cluster.view(host), { operatorKey } as never), {})
    cluster.cut((a, b) => (a === 0) !== (b === 0))
    cluster.run(5_000)
    const operators = ['ee'.repeat(32), operatorKey]
    changeAccess(cluster, 0, { admission: 'approve' })
    changeAccess(cluster, 1, { operators })
    cluster.run(15_000)
    expect(shown(0)).toMatch(/^Admission: open[^]*Pending until the next plan: admission approve/)
    cluster.cut(() => false)
    cluster.run(60_000)
    expect(accessIn(cluster)).toMatchObject({ admission: 'open', operators })
    expect(shown(0)).not.toContain('Pending')
  })

  it('for a new token can be repeated if no node that is left has its secret', () => {
    const [first, lost, third] = ['11'.repeat(32), '22'.repeat(32), '33'.repeat(32)]
    const cluster = three(() => ({ secrets: [first] }))
    cluster.kill(2)
    const { networkId, epoch, clusterId } = planOf(cluster)!.header
    const secret = operator.digest('muster/secret/1', { secret: lost })
    const settings = { ...accessSettingsOf(accessIn(cluster)), secret }
    const statement = { kind: 'access', serial: 1, ...settings, networkId, epoch, clusterId } as const
    const signed = { statement, signer: operatorKey, signature: operator.sign('muster/order/1', statement) }
    for (const host of [0, 1]) cluster.inject(virtualId(2), host, { kind: 'statement', signed })
    cluster.run(30_000)
    expect(presentAccess(cluster.view(0), { operatorKey } as never).secret).toBe(secret)
    rotate(cluster, 0, third)
    cluster.run(30_000)
    for (const host of [0, 1]) expect(cluster.hosts[host]!.secrets?.[0]).toBe(third)
  })

  it('keeps the one that is pending, and the removed key signs nothing afterwards', () => {
    const [first, second, stolen] = ['11'.repeat(32), '22'.repeat(32), 'aa'.repeat(32)]
    const cluster = three(() => ({ secrets: [first] }))
    const request = (change: object, more = {}, signer = operatorKey) => {
      const reported = presentAccess(cluster.view(0), { operatorKey } as never)
      const wish = {
        kind: 'access',
        serial: reported.serial + 1,
        ...accessSettingsOf(reported),
        ...change,
      } as const
      return order(cluster, 0, wish, more, signer)
    }
    request({ operators: [stolen, operatorKey] })
    cluster.run(10_000)
    for (const host of [1, 2]) cluster.kill(host)
    cluster.run(20_000)
    request({ operators: [operatorKey] })
    const secret = operator.digest('muster/secret/1', { secret: second })
    request({ secret }, { secret: second })
    for (const host of [1, 2]) cluster.start(host)
    cluster.run(45_000)
    expect(accessIn(cluster)).toMatchObject({ operators: [operatorKey], secret })
    expect(request({ admission: 'approve' }, {}, stolen)).toMatchObject({ reason: 'NotGenuine' })
  })
})

describe('a machine whose voucher cannot admit it', () => {
  const clocks = (cluster: VirtualCluster, seconds: number) => {
    for (const { index } of cluster.hosts) cluster.tell(index, { kind: 'clock', seconds })
  }

  it.each([
    ['voucher-full', 3, 0],
    ['voucher-over', 9, 6_000],
  ])('gets no plan, is in no table, and is told why: %s', (fault, machines, clock) => {
    const pass = voucherFor(machines, 1_000, 5_000)
    const cluster = three((index) => ({ admission: 'voucher', pass: pass(index) }), 4)
    clocks(cluster, clock)
    cluster.start(3)
    cluster.run(30_000)
    expect(planOf(cluster, 3)).toBeUndefined()
    expect(cluster.view(3).door.fault).toBe(fault)
    expect(cluster.view(0).door.guests).toMatchObject([{ nodeId: virtualId(3), fault }])
    expect(cluster.view(0).membership.members).toHaveLength(3)
    order(cluster, 0, { kind: 'admit', subject: virtualId(3), serial: 2_000 })
    expect(cluster.run(60_000, () => isActiveOn(cluster, 3))).toBe(true)
  })

  it('stays pending if it starts together with one that takes the last use', () => {
    const pass = voucherFor(4)
    const cluster = three((index) => ({ admission: 'voucher', pass: pass(index) }), 5)
    for (const host of [3, 4]) cluster.start(host)
    cluster.run(60_000)
    expect(members(cluster)).toHaveLength(4)
    const surplus = members(cluster).includes(3) ? 4 : 3
    expect(cluster.view(0).door.guests).toMatchObject([{ nodeId: virtualId(surplus), fault: 'voucher-full' }])
    // It may have the plan from when its voucher had a use left, and gets no later one.
    const held = planOf(cluster, surplus)
    changeAccess(cluster, 0, { operators: ['ee'.repeat(32), operatorKey] })
    cluster.run(40_000)
    expect(accessIn(cluster).serial).toBe(1)
    expect(planOf(cluster, surplus)?.header).toEqual(held?.header)
  })

  it('needs a newer voucher after it has left, although its own has uses left', () => {
    let pass = voucherFor(9)
    const cluster = three((index) => ({ admission: 'voucher', pass: pass(index) }), 4)
    const leave = (cancel: boolean): void => {
      cluster.tell(3, { kind: 'request', requestId: 2, request: { kind: 'leave', cancel } })
      cluster.run(60_000)
    }
    cluster.start(3)
    expect(cluster.run(60_000, () => members(cluster, 3).includes(3))).toBe(true)
    leave(false)
    leave(true)
    expect(cluster.view(0).door.guests).toMatchObject([{ fault: 'used-before' }])
    pass = voucherFor(1, 2_000)
    restart(cluster, 3)
    expect(cluster.run(60_000, () => members(cluster).includes(3))).toBe(true)
  })

  it('stays outside where the clocks are slow, if the plan has a pass from after the end of the voucher', () => {
    const [expired, current] = [voucherFor(9, 1_000_000, 2_000), voucherFor(3, 3_000_000, 9_000)]
    const cluster = three(
      (index) => ({ admission: 'voucher', pass: (index < 3 ? current : expired)(index) }),
      4,
    )
    cluster.start(3)
    cluster.run(30_000)
    expect(members(cluster)).toEqual([0, 1, 2])
    expect(cluster.view(3).door.fault).toBe('voucher-over')
  })
})

it('a record that names a plan which does not exist holds nothing up once its node is banned', () => {
  const cluster = three()
  const { own } = cluster.view(2)
  const record = { ...own, incarnation: own.incarnation + 5, plan: { ...own.plan, generation: 1_000_000 } }
  const signature = virtualCrypto(virtualId(2)).sign('muster/record/1', record)
  cluster.inject(virtualId(2), 0, { kind: 'hello', record: { record, signature } })
  expect(isUpToDate(planOf(cluster)!, cluster.view(0).membership)).toBe(false)
  order(cluster, 0, { kind: 'ban', subjects: idsOf(2) })
  cluster.run(30_000)
  expect(isUpToDate(planOf(cluster)!, cluster.view(0).membership)).toBe(true)
})

describe('version skew', () => {
  const image = { id: 'b1', version: '0.3.0', pieces: '', bytes: 1, k3sVersion: 'v1.36.3+k3s1' }
  const refusal = (change: object, k3sVersion: string, without: readonly string[] = []) => {
    const rollout = { serial: 1, image, without }
    const plan = { body: { assignments: [{ nodeId: 'b' }], rollout, operatorKey } }
    const view = { members: [{ record: { nodeId: 'b', facts: { k3sVersion } } }] }
    const request = { serial: 2, image, without: [], ...change }
    return refuseRollout(request as never, plan as never, view as never)?.reason
  }
  const other = { ...image, id: 'b2' }

  it.each(['v1.37.0+k3s1', 'v1.34.1+k3s1'])(
    'with a node of %s refuses only what gives it the image',
    (version) => {
      for (const change of [
        { isPaused: true },
        { without: ['b'] },
        { config: other },
        { image: other, without: ['b'] },
      ])
        expect(refusal(change, version)).toBeUndefined()
      expect(refusal({ image: other }, version)).toMatch(/^Skew/)
      expect(refusal({}, version, ['b'])).toMatch(/^Skew/)
    },
  )
})

describe('who may join', () => {
  it.each(['approve', 'voucher'] as const)(
    'with admission %s: not the token alone, and no node that was installed again',
    (admission) => {
      const pass = voucherFor(3)
      // Host 3 is a machine of the site with a new key, host 4 a stranger with the token.
      const cluster = three((index) => (index < 4 ? { admission: 'voucher', pass: pass(index) } : {}), 5)
      order(cluster, 0, { kind: 'access', serial: 1, ...accessSettingsOf(accessIn(cluster)), admission })
      cluster.run(5_000)
      const before = planOf(cluster)
      for (const host of [3, 4]) cluster.start(host)
      cluster.run(60_000)
      expect(planOf(cluster)).toBe(before)
      for (const host of [3, 4])
        expect(cluster.view(host)).toMatchObject({ chain: { headers: [] }, door: { isTurnedAway: true } })
      expect(
        cluster
          .view(0)
          .door.guests.map(({ nodeId }) => nodeId)
          .toSorted(),
      ).toEqual(idsOf(3, 4))
    },
  )

  it('a new token reaches a node that was off, and then the previous one ends', () => {
    const [first, second] = ['11'.repeat(32), '22'.repeat(32)]
    const cluster = three(() => ({ secrets: [first] }))
    cluster.kill(2)
    const secret = operator.digest('muster/secret/1', { secret: second })
    order(
      cluster,
      0,
      { kind: 'access', serial: 1, ...accessSettingsOf(accessIn(cluster)), secret },
      { secret: second },
    )
    cluster.run(20_000)
    expect(cluster.hosts[0]!.secrets).toEqual([second, first])
    cluster.start(2)
    cluster.run(30_000)
    expect(cluster.hosts.map(({ secrets }) => secrets)).toEqual([[second], [second], [second]])
  })

  it('a new token ends the previous one although a banned server is still in the plan', () => {
    const [first, second] = ['11'.repeat(32), '22'.repeat(32)]
    const cluster = three(() => ({ secrets: [first] }))
    order(cluster, 0, { kind: 'ban', subjects: idsOf(2) })
    const secret = operator.digest('muster/secret/1', { secret: second })
    order(
      cluster,
      0,
      { kind: 'access', serial: 1, ...accessSettingsOf(accessIn(cluster)), secret },
      { secret: second },
    )
    cluster.run(30_000)
    expect(cluster.hosts.map(({ secrets }) => secrets)).toEqual([[second], [second], undefined])
  })
})

describe('a request that no plan can carry yet', () => {
  it('reaches a worker although the first message to it is lost', () => {
    const cluster = site(4, () => ({}), 4)
    expect(cluster.run(120_000, () => isActiveOn(cluster, 0, 1, 2, 3))).toBe(true)
    cluster.run(30_000)
    const { voters } = planOf(cluster)!.header
    const [asked, banned, off] = cluster.hosts.filter(({ id }) => voters.includes(id))
    const worker = cluster.hosts.find(({ id }) => !voters.includes(id))!
    cluster.kill(off!.index)
    const handle = worker.node!.handle.bind(worker.node)
    const lostUntil = cluster.now + 100
    worker.node!.handle = (input, now) => {
      if (input.kind !== 'message' || now > lostUntil) handle(input, now)
    }
    order(cluster, asked!.index, { kind: 'ban', subjects: [banned!.id] }, { isForced: true })
    cluster.run(100)
    expect(worker.banned).toEqual([])
    cluster.run(4_000)
    expect(worker.banned).toEqual([banned!.id])
  })
})

describe('a machine that has a plan and no place in it when admission closes', () => {
  it('says that it waits to be admitted, and takes a ticket from a key that replaced the one in its plan', () => {
    const secondKey = 'e1'.repeat(32)
    let fileKey = operatorKey
    const cluster = three((index) => (index === 3 ? { operatorKey: fileKey } : {}), 4)
    // It went off before any plan took it in.
    const { chain, disk } = cluster.hosts[0]!
    cluster.hosts[3]!.chain = [...chain]
    cluster.hosts[3]!.disk.set('plan', disk.get('plan'))

    const change = (settings: object, signer: string): void => {
      const current = accessSettingsOf(accessIn(cluster))
      const request = {
        ...current,
        ...settings,
        serial: accessIn(cluster).serial + 1,
        bases: [digestIn(cluster)],
      }
      expect(order(cluster, 0, { kind: 'access', ...request }, {}, signer)).toMatchObject({
        reason: 'HandedToVoters',
      })
      cluster.run(10_000)
    }
    change({ admission: 'approve', operators: [secondKey, operatorKey] }, operatorKey)
    change({ operators: [secondKey] }, secondKey)
    fileKey = secondKey
    cluster.start(3)
    cluster.run(20_000)
    expect(members(cluster)).toEqual([0, 1, 2])
    expect(cluster.view(3).door.isTurnedAway).toBe(true)

    order(cluster, 0, { kind: 'admit', subject: virtualId(3), serial: 2_000 }, {}, secondKey)
    expect(cluster.run(60_000, () => members(cluster, 3).includes(3))).toBe(true)
    expect(cluster.view(3).door.isTurnedAway).toBe(false)
  })
})
