// Proves that the removal of an etcd member that no plan added may directly follow an open change, but only if a list
// of members shows that this change is done.
import { expect, it } from 'vitest'
import type { EtcdMember } from '../../../src/core/model/member.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import { changeOf } from '../../../src/core/model/plan.ts'
import { steps } from './judge-steps.ts'
import type { Spoil } from './spoil.ts'
import { aServer, aWorker, restated, roleOf, spoilt, verdictOf, without } from './spoil.ts'

const { leftover, removal } = steps()

const addressOf = ({ body }: ClusterPlan, id: string): string =>
  body.assignments.find((one) => one.nodeId === id)?.address4 ?? ''

/** The etcd member that the open change of a plan removes. */
const memberOf = ({ header }: ClusterPlan): string => {
  const change = changeOf(header)
  return change?.kind === 'remove' ? change.etcdMemberId : ''
}

/** Address of a worker of `removal`'s plan that etcd does not list. */
const spare = addressOf(removal.plan, aWorker(removal.plan))

/** Every list of members said otherwise. */
function relisted(change: (members: readonly EtcdMember[]) => readonly EtcdMember[]): Spoil {
  return restated((one) => (one.kind === 'members' ? { ...one, members: change(one.members) } : one))
}

/** What is wrong, and how to make it so. */
const table: readonly (readonly [string, Spoil])[] = [
  ['no etcd list', without('members')],
  [
    'a list with the member that was to be removed before',
    relisted((members) => [
      ...members,
      { id: memberOf(removal.plan), name: '', address: spare, learner: false },
    ]),
  ],
  [
    'a list that lacks a server',
    relisted((members) =>
      members.filter(({ address }) => address !== addressOf(removal.plan, aServer(removal.plan))),
    ),
  ],
  [
    'a list with a member of nobody',
    relisted((members) => [...members, { id: 'ff', name: '', address: '10.144.3.3', learner: false }]),
  ],
  [
    'the removal of a server',
    {
      ...roleOf(aServer, 'worker'),
      header: ({ openChange }) => ({
        openChange: openChange && { ...openChange, node: aServer(leftover.plan) },
      }),
    },
  ],
]

it('accepts the planner’s own removal of a leftover', () => {
  expect(removal.plan.header.openChange?.kind).toBe('remove')
  expect(leftover.plan.header.openChange).toMatchObject({ kind: 'remove' })
  expect(verdictOf(leftover, leftover.plan)).toBe('acceptable')
})

it.each(table)('refuses %s', (_what, spoil) => {
  expect(verdictOf(leftover, spoilt(leftover, spoil))).toBe('ChangeNotDone')
})
