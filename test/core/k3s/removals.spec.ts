// Proves which etcd members a chain of plans shows to be gone, and that their nodes put the data away, even if k3s
// leaves no tombstone.
import { expect, it } from 'vitest'
import { removedMembers } from '../../../src/core/k3s/removals.ts'
import { decideK3s } from '../../../src/core/k3s/decide.ts'
import type { OpenChange } from '../../../src/core/model/plan.ts'
import { after, inputOf, planOf, recordOf, secrets } from './support.ts'

const remove = (node: string, etcdMemberId: string): OpenChange => ({ kind: 'remove', node, etcdMemberId })
const add = (node: string): OpenChange => ({ kind: 'add', node })
const removed = (...changes: (OpenChange | null)[]): string[] => [
  ...removedMembers(
    changes.map((openChange) => ({ openChange })),
    'n1',
  ),
]

it('a member is gone when its removal was closed, or an addition opened in its place', () => {
  expect(removed(null, remove('n1', 'a1'))).toEqual([])
  expect(removed(null, remove('n1', 'a1'), remove('n1', 'a1'))).toEqual([])
  expect(removed(null, remove('n1', 'a1'), null)).toEqual(['a1'])
  expect(removed(null, remove('n1', 'a1'), add('n4'))).toEqual(['a1'])
  expect(removed(null, remove('n2', 'a2'), null)).toEqual([])
  expect(removed(remove('n1', 'a1'), add('n1'), null, remove('n1', 'b1'), null)).toEqual(['a1', 'b1'])
})

it('a removal whose place was taken shows nothing before the next closes, and an addition that was given up never does', () => {
  expect(removed(remove('n1', 'a1'), remove('n2', 'a2'))).toEqual([])
  expect(removed(remove('n1', 'a1'), remove('n2', 'a2'), add('n4'))).toEqual(['a1'])
  expect(removed(add('n1'), null)).toEqual([])
})

it('a node that got its role back keeps its member, and no other removal is closed by that', () => {
  const back = { ...add('n1'), etcdMemberId: 'a1' }
  expect(removed(remove('n1', 'a1'), remove('n2', 'a2'), back, remove('n3', 'a3'), null)).toEqual([])
  expect(removed(remove('n1', 'a1'), back, remove('n1', 'a1'), null)).toEqual(['a1'])
  const other = { ...add('n2'), etcdMemberId: 'a2' }
  expect(removed(remove('n1', 'a1'), other)).toEqual([])
  expect(removed(remove('n1', 'a1'), other, remove('n3', 'a3'), null)).toEqual(['a1'])
})

it.each(['worker', 'control-plane'])('a %s that was off when etcd removed it puts its data away', (role) => {
  const plan = planOf({ phase: 'active' }, role === 'worker' ? ['n2', 'n3', 'n4'] : ['n1', 'n2', 'n3'])
  const record = recordOf(plan, { secrets, role: 'server', ready: true, memberId: 'a1' })
  const observation = after(undefined, { unit: 'starting', hasEtcdData: true, caHash: secrets.caHash })
  const steps = (gone: readonly string[]): unknown =>
    decideK3s(inputOf({ plan, record, observation, removed: new Set(gone) })).steps
  expect(steps(['a1'])).toEqual([{ kind: 'clear', reason: 'etcd removed this member', byPlan: true }])
  expect(steps(['a0'])).not.toContainEqual(expect.objectContaining({ kind: 'clear' }))
  // etcd's own log says whose the data are, whatever the node remembers.
  const seen = { ...observation, etcdMember: 'b1' }
  const now = inputOf({ plan, record, observation: seen, removed: new Set(['b1']) })
  expect(decideK3s(now).steps).toMatchObject([{ kind: 'clear' }])
  expect(decideK3s({ ...now, removed: new Set(['a1']) }).steps).not.toMatchObject([{ kind: 'clear' }])
})
