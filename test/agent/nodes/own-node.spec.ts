// Proves that a machine drains its own node before it leaves or restarts, and takes pods again when it stays or is back:
// with production nodes on a virtual clock, and a small Kubernetes in memory.
import { setImmediate } from 'node:timers/promises'
import { beforeEach, expect, it } from 'vitest'
import { Departure } from '../../../src/agent/features/volumes/protection/departure.ts'
import { OwnNode, type OwnNodeInit } from '../../../src/agent/features/nodes/own-node.ts'
import type { Effect, LocalAnswer } from '../../../src/core/effect.ts'
import type { LocalRequest } from '../../../src/core/input.ts'
import { assignmentOf } from '../../../src/core/model/plan.ts'
import { defaultTimers } from '../../../src/core/model/spec.ts'
import { boardOf, underWay } from '../../support/operations.ts'
import { VirtualCluster } from '../../support/virtual-cluster.ts'
import { VirtualNodes } from '../../support/virtual-nodes.ts'

const timers = { ...defaultTimers, deadAfterMs: 20_000, bootGraceMs: 5_000, promoteAfterMs: 5_000 }
const limitMs = 60_000
const logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
}

let cluster: VirtualCluster
let kube: VirtualNodes
let worker = -1

beforeEach(() => {
  cluster = new VirtualCluster({ count: 4, spec: { timers } })
  if (!cluster.run(120_000, () => cluster.isActive())) throw new Error('never active')
  cluster.run(20_000)
  kube = new VirtualNodes()
  kube.report(cluster)
  worker = cluster.hosts.findIndex(({ index }) => roleOf(index) === 'worker')
})

function placeOf(index: number): ReturnType<typeof assignmentOf> {
  return assignmentOf(cluster.view(index).chain.newest!.plan.body, cluster.hosts[index]!.id)
}

function roleOf(index: number): string | undefined {
  return placeOf(index)?.role
}

async function request(index: number, asked: LocalRequest): Promise<LocalAnswer> {
  const effects: Effect[] = []
  cluster.onEffect = (host, effect) => {
    if (host.index === index) effects.push(effect)
  }
  cluster.tell(index, { kind: 'request', requestId: 1, request: asked })
  cluster.onEffect = undefined
  return effects.find((effect) => effect.kind === 'answer')!.answer
}

/** A new agent on this machine, as after a restart. */
function agentOn(index: number): OwnNode {
  const agent = { view: () => cluster.view(index), request: (asked: LocalRequest) => request(index, asked) }
  return new OwnNode({ nodes: kube, agent, logger, now: () => cluster.now })
}

/** Lets time pass, with a tick every two seconds. */
async function pass(own: OwnNode, ms: number): Promise<void> {
  for (const end = cluster.now + ms; cluster.now < end;) {
    cluster.run(2_000)
    await own.tick()
    // The work on volumes runs in the background.
    await setImmediate()
  }
}

it('a machine leaves when its pods are gone, and says which budget keeps one', async () => {
  const { name } = placeOf(worker)!
  const own = agentOn(worker)
  kube.place('web', name)
  kube.place('db', name, { kept: 'the budget db needs 1 healthy pod' })
  // Nobody makes it again, and the machine does not come back.
  kube.place('alone', name, { isReplaced: false })
  expect(await own.leave(limitMs)).toMatchObject({ accepted: true, reason: 'Draining' })
  await pass(own, 10_000)
  expect(kube.on(name)).toEqual(['db'])
  expect(kube.nodes.get(name)).toMatchObject({ takesPods: false, drainedFor: 'leaving' })
  expect((await own.leave(limitMs)).message).toBe(
    `Draining ${name}: 1 pod still running: default/db (the budget db needs 1 healthy pod).`,
  )
  expect(cluster.view(worker).own.left).toBe(false)

  kube.pods_ = kube.pods_.map((pod) => ({ ...pod, kept: '' }))
  await pass(own, 4_000)
  expect(await own.leave(limitMs)).toMatchObject({ accepted: true, reason: 'Leaving' })
  expect(cluster.view(worker).own.left).toBe(true)
  expect(kube.on(name)).toEqual([])
  // It does not take pods while it is leaving, not even after a restart of its agent.
  await pass(agentOn(worker), 4_000)
  expect(kube.log).toEqual([`cordon ${name}: leaving`])
})

it('when the time is over, a machine leaves with the pods that are left', async () => {
  const { name } = placeOf(worker)!
  const own = agentOn(worker)
  kube.place('db', name, { kept: 'its budget' })
  await own.leave(10_000)
  await pass(own, 8_000)
  expect(cluster.view(worker).own.left).toBe(false)
  await pass(own, 6_000)
  expect(cluster.view(worker).own.left).toBe(true)
})

it('a machine that stays after all takes pods again, also after a restart of its agent', async () => {
  const { name } = placeOf(worker)!
  kube.place('db', name, { kept: 'its budget' })
  const own = agentOn(worker)
  await own.leave(limitMs)
  await pass(own, 4_000)
  expect(kube.nodes.get(name)?.takesPods).toBe(false)
  own.stay()
  await pass(own, 2_000)
  expect(kube.nodes.get(name)).toMatchObject({ takesPods: true, drainedFor: '' })

  await own.leave(limitMs)
  await pass(own, 4_000)
  await pass(agentOn(worker), 4_000)
  expect(kube.nodes.get(name)).toMatchObject({ takesPods: true, drainedFor: '' })
  expect(cluster.view(worker).own.left).toBe(false)
})

it('a machine that may not leave is not drained', async () => {
  cluster.kill(worker)
  cluster.run(30_000)
  const server = cluster.hosts.findIndex(({ index, node }) => node && roleOf(index) === 'control-plane')
  const own = agentOn(server)
  expect(await own.leave(limitMs)).toMatchObject({ accepted: false, reason: 'NoSpare' })
  await pass(own, 4_000)
  expect(kube.log).toEqual([])
})

it('before a restart, pods move that are made again elsewhere; the node takes pods when it is back', async () => {
  const { name } = placeOf(worker)!
  const own = agentOn(worker)
  kube.place('web', name)
  kube.place('alone', name, { isReplaced: false })
  expect(own.restart(limitMs).isOver).toBe(false)
  await pass(own, 4_000)
  expect(own.restart(limitMs)).toEqual({ isOver: true, message: `${name} is drained.` })
  expect(kube.on(name)).toEqual(['alone'])
  expect(kube.nodes.get(name)).toMatchObject({ takesPods: false, drainedFor: 'restart' })

  cluster.kill(worker)
  cluster.run(10_000)
  cluster.start(worker)
  const back = agentOn(worker)
  await back.tick()
  // Its k3s is not ready yet.
  expect(kube.nodes.get(name)?.takesPods).toBe(false)
  await pass(back, 20_000)
  expect(kube.nodes.get(name)).toMatchObject({ takesPods: true, drainedFor: '' })
})

it('a node takes pods again if its machine does not restart, unless a person has cordoned it', async () => {
  const { name } = placeOf(worker)!
  const own = agentOn(worker)
  own.restart(limitMs)
  await pass(own, 100_000)
  expect(kube.nodes.get(name)?.takesPods).toBe(false)
  await pass(own, 30_000)
  expect(kube.nodes.get(name)?.takesPods).toBe(true)

  kube.set(name, { takesPods: false })
  own.restart(limitMs)
  await pass(own, 200_000)
  expect(kube.nodes.get(name)).toMatchObject({ takesPods: false, drainedFor: '' })
})

it('nobody waits for a drain that has no sense: no other node takes pods, or no API answers', async () => {
  const { name } = placeOf(worker)!
  kube.place('web', name)
  for (const other of kube.nodes.keys()) if (other !== name) kube.set(other, { takesPods: false })
  const own = agentOn(worker)
  own.restart(limitMs)
  await pass(own, 2_000)
  expect(own.restart(limitMs)).toMatchObject({
    isOver: true,
    message: expect.stringMatching(/no other node is schedulable/),
  })
  expect(kube.nodes.get(name)?.takesPods).toBe(true)

  kube.answers = false
  const deaf = agentOn(worker)
  deaf.restart(limitMs)
  await pass(deaf, 20_000)
  expect(deaf.restart(limitMs).isOver).toBe(false)
  await pass(deaf, 15_000)
  expect(deaf.restart(limitMs)).toMatchObject({
    isOver: true,
    message: expect.stringMatching(/is not responding/),
  })
})

it.each([
  [true, ['move: cordoned, with db', 'finish: cordoned, with ']],
  [false, ['finish: open, with db']],
])('volumes move between cordon and drain, and are saved last (k3s ready: %s)', async (isReady, expected) => {
  const { name } = placeOf(worker)!
  const steps: string[] = []
  const note = async (step: string): Promise<void> =>
    void steps.push(
      `${step}: ${kube.nodes.get(name)?.takesPods ? 'open' : 'cordoned'}, with ${kube.on(name).join()}`,
    )
  const agent: OwnNodeInit['agent'] = {
    view: () => ({ ...cluster.view(worker), ...(!isReady && { k3sObservation: undefined }) }),
    request: (asked) => request(worker, asked),
  }
  const evacuate = () => ({ move: () => note('move'), finish: () => note('finish').then(() => ['db stays']) })
  const own = new OwnNode({ nodes: kube, agent, logger, now: () => cluster.now, evacuate })
  kube.place('db', name)
  expect(await own.leave(limitMs)).toMatchObject({ reason: 'Draining' })
  await pass(own, 20_000)
  expect([steps, own.stranded, cluster.view(worker).own.left]).toEqual([expected, ['db stays'], true])
})

it.each(['leave', 'restart'] as const)(
  '%s evicts no pod while an application is between two versions',
  async (verb) => {
    const { name } = placeOf(worker)!
    const agent: OwnNodeInit['agent'] = {
      view: () => cluster.view(worker),
      request: (asked) => request(worker, asked),
    }
    const running = [underWay.app]
    const own = new OwnNode({
      nodes: kube,
      agent,
      logger,
      now: () => cluster.now,
      board: boardOf(() => running[0]),
    })
    kube.place('web', name)
    await own[verb](8_000)
    await pass(own, 10_000)
    expect([kube.on(name), (await own[verb](8_000)).message]).toEqual([
      ['web'],
      `Waiting for ${underWay.app.title}.`,
    ])
    running.pop()
    await pass(own, 10_000)
    expect(kube.on(name)).toEqual([])
  },
)

it.each([
  [['shop/log'], false, ['web'], 'the volume shop/db cannot move: no room'],
  [['shop/log', 'shop/db'], true, [], ''],
])('leaves only %j behind, or stays without evicting a pod', async (mayStrand, hasLeft, pods, message) => {
  const { name } = placeOf(worker)!
  const volumes = ['shop/log', 'shop/db'].map((claim) => ({ name: claim, claim, node: name, shape: {} }))
  const own = new OwnNode({
    nodes: kube,
    logger,
    now: () => cluster.now,
    agent: { view: () => cluster.view(worker), request: (asked) => request(worker, asked) },
    evacuate: (_, mustMove) =>
      new Departure({
        mustMove,
        peers: { own: { name }, find: () => undefined },
        inventory: { current: async () => volumes },
        evacuate: () => Promise.reject(new Error('no room')),
        backUp: async () => undefined,
      } as never),
  })
  kube.place('web', name)
  await own.leave(limitMs, mayStrand)
  await pass(own, 60_000)
  expect([cluster.view(worker).own.left, kube.on(name)]).toEqual([hasLeft, pods])
  expect((await own.leave(limitMs, mayStrand)).message).toContain(message)
})
