// Proves that a node is ready only while its pods work, says why it is not, and stays ready where a check does not apply.
import { beforeAll, beforeEach, expect, it } from 'vitest'
import { StatusEvents } from '../../../src/agent/features/events/status-events.ts'
import { PodHealth } from '../../../src/agent/features/pods/health.ts'
import { nodeStatus } from '../../../src/agent/status.ts'
import type { PodFinding } from '../../../src/core/model/pod-ports.ts'
import { podConditionTypes } from '../../../src/core/model/readiness.ts'
import type { NodeView } from '../../../src/core/node.ts'
import { ConditionLog } from '../../../src/core/status/condition-log.ts'
import { why } from '../../../src/core/status/why.ts'
import { VirtualCluster } from '../../support/virtual-cluster.ts'

const noDns: PodFinding = { kind: 'failed', check: 'DnsResolves', detail: 'SERVFAIL' }

let active: NodeView
let found: PodFinding | Error
let isK3sReady: boolean

beforeAll(() => {
  const cluster = new VirtualCluster({ count: 3 })
  if (!cluster.run(120_000, () => cluster.isActive())) throw new Error('never active')
  cluster.run(20_000)
  active = cluster.view(0)
})
beforeEach(() => {
  found = { kind: 'working' }
  isK3sReady = true
})

function node({ isEnabled = true, obstacle = undefined as string | undefined } = {}) {
  let { now } = active
  let hasPod = true
  const view = () => ({ ...active, now, k3sObservation: { ...active.k3sObservation!, ready: isK3sReady } })
  const probe = {
    install: async () => obstacle,
    remove: async () => void (hasPod = false),
    check: () => (found instanceof Error ? Promise.reject(found) : Promise.resolve(found)),
  }
  const health = new PodHealth({ probe, isEnabled, view, now: () => now })
  const [log, recorder] = [new ConditionLog(), new StatusEvents()]
  const around = { bootstrapInToken: true, storeFailure: undefined, nextCallInMs: undefined }
  const status = () => nodeStatus(view(), { ...around, conditions: health.conditions(view()) }, log)
  const events: string[] = []
  const pass = async (seconds: number) => {
    for (const end = now + seconds * 1_000; now < end; now += 2_000) {
      await health.tick()
      for (const { code, fields } of recorder.observe(view(), status()))
        events.push(`${code} ${fields?.['type'] ?? ''}`.trim())
    }
  }
  return {
    health,
    pass,
    events,
    isReady: () => status().ready,
    why: () => why(status(), now),
    hasPod: () => hasPod,
  }
}

it.each(podConditionTypes)('a node stops being ready while %s fails, and says so once', async (check) => {
  const { pass, isReady, why, events } = node()
  await pass(2)
  found = { kind: 'failed', check, detail: 'it is broken' }
  await pass(40)
  expect(isReady()).toBe(false)
  expect(why()).toEqual([expect.stringMatching(`^${check}: .*: it is broken\\. \\w`)])
  found = { kind: 'working' }
  await pass(2)
  expect(events).toEqual([
    'NodeReady',
    'NodeNotReady',
    `ConditionFailed ${check}`,
    'NodeReady',
    `ConditionRecovered ${check}`,
  ])
})

it('short failures change nothing, however many', async () => {
  const { pass, events } = node()
  for (let round = 0; round < 5; round++) {
    found = { kind: 'working' }
    await pass(10)
    found = noDns
    await pass(12)
  }
  expect(events).toEqual(['NodeReady'])
})

it('a starting node waits for pods, and gets a hint if that takes long', async () => {
  const { pass, isReady, why } = node()
  expect(isReady()).toBe(false)
  found = noDns
  await pass(60)
  expect(why()).toEqual(['Pods cannot resolve names yet: SERVFAIL. (for 60s)'])
  await pass(62)
  expect(why()[0]).toContain('k8s-app=kube-dns')
})

it('what was found before k3s went down no longer counts', async () => {
  const { pass, isReady } = node()
  await pass(2)
  isK3sReady = false
  await pass(2)
  isK3sReady = true
  expect(isReady()).toBe(false)
  await pass(2)
  expect(isReady()).toBe(true)
})

it('a failure holds up only a rollout during which pods have worked', async () => {
  const { pass, health } = node()
  await pass(2)
  const running = health.watch()
  found = noDns
  await pass(30)
  const repair = health.watch()
  expect([running(), repair()]).toEqual(['Pods cannot resolve names: SERVFAIL', undefined])
})

it('a check that throws is a failure', async () => {
  const { pass, why } = node()
  await pass(2)
  found = new Error('no space left')
  await pass(30)
  expect(why()[0]).toMatch(/^PodsStart: .*no space left/)
})

it.each(['no-dns', 'no-network'] as const)('a site with %s becomes ready', async (kind) => {
  const { pass, why } = node()
  found = { kind }
  await pass(2)
  expect(why()).toEqual(['Nothing: this node is ready.'])
})

it.each([{ isEnabled: false }, { obstacle: 'no kubelet' }])(
  'with %o, a node is ready when k3s is',
  async (options) => {
    const { pass, isReady, hasPod } = node(options)
    isK3sReady = false
    await pass(2)
    isK3sReady = true
    expect([isReady(), hasPod()]).toEqual([true, false])
  },
)
