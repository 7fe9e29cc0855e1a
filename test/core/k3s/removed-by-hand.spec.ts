// Proves how a server finds out that somebody removed it from etcd, and when it joins again.
import { expect, it } from 'vitest'
import { decideK3s } from '../../../src/core/k3s/decide.ts'
import type { K3sInput } from '../../../src/core/k3s/decision.ts'
import type { K3sStep } from '../../../src/core/k3s/types.ts'
import { addressOf, after, blank, inputOf, member, planOf, recordOf, secrets } from './support.ts'

const active = planOf({ phase: 'active', generation: 2 })
const asWorker = planOf({ phase: 'active', generation: 9 }, ['n1', 'n2'])
const allVoters = ['n1', 'n2', 'n3'].map((node) => member(node))
const rest = allVoters.slice(0, 2)
const down = { ...blank, unit: 'stopped', hasEtcdData: true, caHash: secrets.caHash } as const
const record = recordOf(active, { secrets, role: 'server', memberId: 'a3', server: 'n1' })
const base = inputOf({ plan: active, self: 'n3', record, observation: down })

it('joins again only when its k3s would not remove itself once more', () => {
  const lists = [{ from: 'n1', generation: 2, members: rest }]
  const removed = { ...base, observation: { ...down, tombstone: true }, lists }
  const early = decideK3s({ ...removed, mayJoinAgain: false })
  expect(early).toMatchObject({ steps: [], note: expect.stringContaining('in a minute') })
  expect(decideK3s(removed).steps).toMatchObject([{ kind: 'clear' }])
  // As a worker it has no part in that.
  const worker = { ...removed, plan: asWorker, lists: [{ from: 'n1', generation: 9, members: rest }] }
  expect(decideK3s({ ...worker, mayJoinAgain: false }).steps).toMatchObject([{ kind: 'clear' }])
})

it.each([active, asWorker])('asks those whose lists lack it while its etcd does not answer', (plan) => {
  const { generation } = plan.header
  const lists = [{ from: 'n1', generation, members: rest }]
  const started = decideK3s({ ...base, plan })
  const running = after(started.steps[0], { hasEtcdData: true, caHash: secrets.caHash })
  const decide = (change: Partial<K3sInput>): readonly K3sStep[] =>
    decideK3s({ ...base, plan, record: started.record, observation: running, lists, ...change }).steps
  const ask = { kind: 'confirm-removal', memberId: 'a3', servers: [addressOf('n1')] }
  expect(decide({})).toEqual([ask])
  expect(decide({ lists: [] })).toEqual([])
  expect(decide({ observation: { ...running, members: allVoters } })).toEqual([])
  // A server that is lost as well had listed it before.
  const before = { from: 'n2', generation, members: allVoters }
  expect(decide({ lists: [...lists, before] })).toEqual([])
  expect(decide({ lists: [...lists, { ...before, isOld: true }] })).toEqual([ask])
})
