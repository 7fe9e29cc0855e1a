// Proves that a node forgets the passwords of the cluster with the role that needed them, and never one that it needs.
import { expect, it } from 'vitest'
import { decideK3s } from '../../../src/core/k3s/decide.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import { after, blank, inputOf, member, planOf, recordOf, secrets } from './support.ts'

const active = planOf({ phase: 'active', generation: 9 })
const asWorker = planOf({ phase: 'active', generation: 9 }, ['n1', 'n2'])
const left: ClusterPlan = {
  ...asWorker,
  body: {
    ...asWorker.body,
    assignments: asWorker.body.assignments.filter(({ nodeId }) => nodeId !== 'n3' && nodeId !== 'n5'),
  },
}
const ofWorker = { ...secrets, serverPassword: '' }
const lists = [{ from: 'n1', generation: 9, members: [member('n1'), member('n2')] }]
const server = recordOf(active, { secrets, role: 'server', memberId: 'a3', ready: true })
const removed = {
  ...blank,
  unit: 'stopped',
  hasEtcdData: true,
  tombstone: true,
  caHash: secrets.caHash,
} as const

it.each([
  { what: 'left', plan: left, kept: null },
  { what: 'is a worker', plan: asWorker, kept: ofWorker },
  { what: 'is to join etcd again', plan: active, kept: secrets },
])('a server that $what keeps what it needs, from the moment at which its data go', ({ plan, kept }) => {
  const base = inputOf({ plan, self: 'n3', record: server, observation: removed, lists })
  const going = decideK3s(base)
  expect(going).toMatchObject({ steps: [{ kind: 'clear' }], record: { secrets: kept } })
  // What this start of the agent had received before does not come back.
  const received = { grant: 1, secrets }
  const busy = decideK3s({ ...base, record: going.record, secrets: received, busy: true })
  expect(busy.record?.secrets).toEqual(kept)
})

it('a server that etcd may still have keeps its password: it would need it to serve', () => {
  const observation = { ...removed, tombstone: false }
  const waiting = decideK3s(inputOf({ plan: asWorker, self: 'n3', record: server, observation, lists: [] }))
  expect(waiting.record?.secrets).toEqual(secrets)
})

it.each([
  { how: 'by the open change', openChange: { kind: 'remove', node: 'n3', etcdMemberId: 'a3' }, gone: [] },
  { how: 'by a change that is over', openChange: null, gone: ['a3'] },
  { how: 'without a plan', openChange: null, gone: [], byPlan: false },
] as const)('a removal $how says whether the cluster has all data', ({ openChange, gone, byPlan = true }) => {
  const plan = { ...asWorker, header: { ...asWorker.header, openChange } }
  const input = inputOf({
    plan,
    self: 'n3',
    record: server,
    observation: removed,
    lists,
    removed: new Set(gone),
  })
  expect(decideK3s(input).steps).toMatchObject([{ kind: 'clear', byPlan }])
})

it('a worker that left stops, deletes what it joined with, and asks anew if it returns', () => {
  const started = decideK3s(
    inputOf({ plan: active, self: 'n5', record: recordOf(active, { secrets: ofWorker }) }),
  )
  const running = after(started.steps[0], { ready: true, caHash: secrets.caHash })
  const input = inputOf({ plan: left, self: 'n5', record: started.record, observation: running })
  const gone = decideK3s(input)
  expect(gone).toMatchObject({ steps: [{ kind: 'clear' }], record: { secrets: null } })
  const clean = { ...input, record: gone.record, observation: blank }
  expect(decideK3s(clean)).toMatchObject({ steps: [], record: { secrets: null }, phase: 'stopped' })
  const back = decideK3s({ ...clean, plan: active })
  expect(back.needSecretsFrom).not.toEqual([])
  const given = decideK3s({ ...clean, plan: active, secrets: { grant: 1, secrets: ofWorker } })
  expect(given.steps).toMatchObject([{ kind: 'start', role: 'agent' }])
})

it('data of etcd never leave because a node has no place', () => {
  const record = recordOf(active, { secrets: ofWorker, role: 'agent' })
  const observation = { ...removed, tombstone: false, configured: 'x' }
  const input = inputOf({ plan: left, self: 'n5', record, observation })
  expect(decideK3s(input).steps).toEqual([])
})

it('a server that was retired before it saw its tombstone needs no member list: a closed site sends it none', () => {
  const input = inputOf({ plan: left, self: 'n3', record: server, observation: removed, lists: [] })
  expect(decideK3s(input)).toMatchObject({ steps: [{ kind: 'clear' }], record: { secrets: null } })
})
