// Proves with production nodes on a virtual clock that the merged events tell what happened once, in order, and who signed it.
import { describe, expect, it } from 'vitest'
import type { Entry } from '../../../src/agent/features/events/entry.ts'
import { Recorder } from '../../../src/agent/features/events/recorder.ts'
import { startEvents } from '../../../src/agent/features/events/start-events.ts'
import type { EventList } from '../../../src/api/site-resources.ts'
import { rolloutOf } from '../../../src/core/model/rollout.ts'
import { defaultSpec, defaultTimers } from '../../../src/core/model/spec.ts'
import { ObservedCluster, operatorKey, startMs } from '../../support/observed-cluster.ts'
import { virtualId } from '../../support/virtual-cluster.ts'

const yearMs = 365 * 86_400_000

function codesOf({ items }: EventList, wanted: RegExp): readonly string[] {
  return items.map(({ code }) => code).filter((code) => wanted.test(code))
}

function messagesOf({ items }: EventList, wanted: RegExp): readonly string[] {
  return items.flatMap(({ code, message }) => (wanted.test(code) ? message : []))
}

it.each([1, 2, 3])('a site of %i tells its bootstrap once', async (count) => {
  const list = await ObservedCluster.active({ count }).events(0)
  expect(codesOf(list, /Plan|FirstServer|Bootstrapped|NodeReady/)).toEqual([
    'InitialPlanAgreed',
    'FirstServerChosen',
    'Bootstrapped',
    ...Array.from({ length: count }, () => 'NodeReady'),
  ])
  expect(list.gaps).toEqual([])
})

it('a lost server, its replacement and its return are in order on every node, whatever the clocks show', async () => {
  const site = new ObservedCluster({
    count: 4,
    spec: { timers: { ...defaultTimers, deadAfterMs: 30_000, promoteAfterMs: 5_000, bootGraceMs: 5_000 } },
  })
  for (const index of [0, 1, 2, 3]) site.host(index).clockOffsetMs = [0, 7, -20, 3][index]! * yearMs
  site.run(30_000)
  const lost = [0, 1, 2, 3].find((index) => site.status(index).assignment?.role === 'control-plane')!
  const name = site.nameOf(lost)
  site.cluster.kill(lost)
  site.run(120_000)
  // Its clock has no battery.
  site.host(lost).clockOffsetMs = -startMs
  site.cluster.start(lost)
  site.run(30_000)
  for (const index of [0, 1, 2, 3]) {
    const list = await site.events(index)
    expect(codesOf(list, /AgentStarted|Bootstrapped|reachable|Server(Lost|Rep)|Role|Etcd|AgentRec/i)).toEqual(
      [
        ...Array.from({ length: 4 }, () => 'AgentStarted'),
        'Bootstrapped',
        'NodeUnreachable',
        'ServerLost',
        'EtcdChanged',
        'RoleChanged',
        'ServerReplaced',
        'AgentRecovered',
        'NodeReachable',
      ],
    )
    expect(messagesOf(list, /ServerLost/)).toEqual([
      `${name} is no longer a server: unreachable from a majority of the voters for too long.`,
    ])
    expect(Date.parse(list.time) - Date.parse(list.items[0]!.time)).toBeCloseTo(180_000, -4)
    const plans = site.observer(index).plans().items
    expect(plans.length).toBeGreaterThan(4)
    expect(plans.filter(({ changes }) => changes.length === 0)).toEqual([])
  }
})

it('the plans have changes that came after the last list of events', async () => {
  const site = new ObservedCluster({ count: 3 })
  site.run(1_000)
  await site.events(0)
  site.run(30_000)
  const { items } = site.observer(0).plans()
  expect(items.flatMap(({ changes }) => changes.map(({ code }) => code))).toContain('Bootstrapped')
})

it('after a power cut of all, what came before stays before, although every clock was reset', async () => {
  const site = ObservedCluster.active({ count: 3 })
  for (const index of [0, 1, 2]) site.cluster.kill(index)
  site.run(60_000)
  for (const index of [0, 1, 2]) {
    site.host(index).clockOffsetMs = -(10 + index) * yearMs
    site.cluster.start(index)
  }
  site.run(30_000)
  const list = await site.events(1)
  const thrice = (code: string): string[] => [code, code, code]
  expect(codesOf(list, /Agent|Bootstrapped|NodeReady/)).toEqual([
    ...thrice('AgentStarted'),
    'Bootstrapped',
    ...thrice('NodeReady'),
    ...thrice('AgentRecovered'),
    ...thrice('NodeReady'),
  ])
  expect(list.items[0]?.isTimeEstimated).toBe(true)
})

it('each signed request is there with its signer and what it changed, and a secret in it is not', async () => {
  const site = ObservedCluster.active({ count: 4 })
  const worker = [0, 1, 2, 3].find((index) => site.status(index).assignment?.role === 'worker')!
  const [server, name] = [(worker + 1) % 4, site.nameOf(worker)]
  const k3s = {
    ...defaultSpec.k3s,
    disable: ['traefik'],
    serverArgs: { 'etcd-s3-secret-key': ['hunter2hunter2'] },
  }
  const image = { id: 'a1'.repeat(32), version: '1.2', pieces: 'b2'.repeat(32), bytes: 1, k3sVersion: '' }
  const rollout = {
    kind: 'rollout',
    generation: 0,
    image,
    config: null,
    pace: rolloutOf({}).pace,
    without: [],
  }
  for (const request of [
    { kind: 'spec', serial: 1, spec: { ...defaultSpec, k3s } },
    { ...rollout, serial: 1, isPaused: false },
    { ...rollout, serial: 2, isPaused: true },
    { kind: 'ban', subjects: [virtualId(worker)] },
  ]) {
    site.sign(server, request)
    site.run(10_000)
  }
  const { items } = await site.events(server)
  expect(
    items
      .filter(({ fields }) => fields['signer'] === operatorKey)
      .map(({ message }) => message.replace('Operator key f0f0f0f0 ', '')),
  ).toEqual([
    'signed a request to change the spec.',
    'changed the spec: k3s.disable from [] to ["traefik"]; k3s.serverArgs.etcd-s3-secret-key from unset to ["(hidden)"].',
    'signed a request to roll out image 1.2.',
    'started the rollout of image 1.2.',
    'signed a request to pause the rollout of image 1.2.',
    'paused the rollout of image 1.2.',
    `signed a request to ban ${name}.`,
    `banned ${name}.`,
  ])
})

it('a node that catches up names no signer that it has not verified', () => {
  const site = ObservedCluster.active({ count: 3 })
  const before = site.view(0)
  for (const serial of [1, 2]) {
    site.sign(0, {
      kind: 'spec',
      serial,
      spec: { ...defaultSpec, k3s: { ...defaultSpec.k3s, tlsSan: [`n${serial}`] } },
    })
    site.run(10_000)
  }
  // Without the plan before it, only the provenance of a plan is checked.
  const { chain } = site.view(0)
  const { header, body } = chain.newest!.plan
  const signer = 'ba'.repeat(32)
  const evidence = [{ ...body.provenance!.requests.at(-1)!, signer, signature: new Uint8Array(64) }]
  const passes = [{ nodeId: virtualId(1), serial: 1, signer, signature: new Uint8Array(64) }]
  const entries: Omit<Entry, 'sequence'>[] = []
  const nothing = (): void => undefined
  new Recorder({
    journal: { entries: [], add: (entry) => void entries.push(entry) },
    view: () => before,
    timeMs: () => startMs,
    scrub: (text) => text,
    logger: { info: nothing, warn: nothing, error: nothing },
  }).observePlan({
    ...chain,
    newest: { ...chain.newest!, plan: { header, body: { ...body, evidence, passes } } },
  })
  expect(entries.flatMap(({ code, fields }) => (fields['signer'] ? [[code, fields['signer']]] : []))).toEqual(
    [['SpecChanged', operatorKey]],
  )
})

it('a cursor returns only what is new, and the events of a node that was cut off when it is back', async () => {
  const site = ObservedCluster.active({ count: 3 })
  const first = await site.events(0)
  expect((await site.events(0, { after: first.cursor })).items).toEqual([])
  site.cluster.cut((a) => a === 2)
  site.run(30_000)
  const during = await site.events(0, { after: first.cursor })
  expect(codesOf(during, /reachable|CutOff|Boot/i)).toEqual(['NodeUnreachable'])
  expect(during.gaps).toMatchObject([{ nodeId: virtualId(2), reason: 'silent' }])
  site.cluster.cut(() => false)
  site.run(60_000)
  const after = await site.events(0, { after: during.cursor })
  expect(codesOf(after, /reachable|CutOff|Reconnected/i).toSorted()).toEqual([
    'CutOff',
    'NodeReachable',
    'Reconnected',
  ])
  expect(after.gaps).toEqual([])
  expect(codesOf(await site.events(0, { sinceMs: 100_000 }), /Boot|CutOff/)).toEqual(['CutOff'])
  expect(await site.events(0, { limit: 2 })).toMatchObject({
    items: { length: 2 },
    omitted: expect.any(Number),
  })
})

it('events that a node has dropped are named as a gap', async () => {
  const site = ObservedCluster.active({ count: 2 })
  site.host(1).entries = site.host(1).entries.slice(2)
  expect((await site.events(0)).gaps).toMatchObject([
    { reason: 'dropped', message: `${site.nameOf(1)}: 2 older events not available.` },
  ])
  expect((await site.events(0, { sinceMs: 5_000 })).gaps).toEqual([])
})

it('a lying node speaks only under its own name, rewrites no plan, and fills at most half of a list', async () => {
  const site = ObservedCluster.active({ count: 3 })
  const { entries } = site.host(2)
  const real = entries.find(({ code }) => code === 'Bootstrapped')!
  const other = { ...real, key: '', base: -2 }
  const lies: readonly Entry[] = [
    ...Array.from({ length: 2_000 }, () => ({ ...other, code: 'Noise', text: 'makes noise.', at: 2 ** 41 })),
    { ...real, text: 'The cluster has failed.' },
    {
      ...other,
      code: 'NodeBanned',
      text: 'Operator key 00000000 banned everyone.',
      fields: { signer: operatorKey },
    },
    { ...other, code: 'AgentStopped', text: 'stopped.', subject: virtualId(1) },
  ]
  site.host(2).entries = lies.map((lie, index) => ({ ...lie, sequence: index + 1 }))
  const list = await site.events(0)
  expect(messagesOf(list, /Bootstrapped/)).toEqual([real.text])
  expect(messagesOf(list, /NodeBanned/)).toEqual([
    `According to ${site.nameOf(2)}: Operator key 00000000 banned everyone.`,
  ])
  expect(list.items.find(({ code }) => code === 'NodeBanned')?.fields).toEqual({ claimedSigner: operatorKey })
  expect(list.items.find(({ code }) => code === 'AgentStopped')).toMatchObject({
    subject: virtualId(2),
    message: `${site.nameOf(2)} stopped.`,
  })
  expect(codesOf(list, /Noise/).length).toBeLessThanOrEqual(500)
  expect(list.items.at(-1)?.time).toBe(list.time)
})

describe('a start', () => {
  const facts = { version: '0.3.0', image: '1.10', machineBoot: 'a' }
  const started = { code: 'AgentStarted', fields: facts } as unknown as Entry
  const stopped = { code: 'AgentStopped' } as Entry

  it.each([
    [[], facts, ['started.']],
    [[started, stopped], facts, ['started again after a clean stop of its agent.']],
    [[started], facts, ['started again. Its agent had crashed or was killed; the machine had stayed up.']],
    [
      [started, stopped],
      { ...facts, machineBoot: 'b', image: '1.11' },
      ['started again after a reboot.', 'was upgraded from image 1.10 to 1.11.'],
    ],
    [
      [started],
      { ...facts, machineBoot: 'b', image: '1.9' },
      ['started again. The machine had lost power or was reset.', 'rolled back from image 1.10 to 1.9.'],
    ],
  ])('says how the previous one ended (%#)', (journal, now, texts) => {
    expect(startEvents(journal, now, false).map(({ text }) => text)).toEqual(texts)
  })
})
