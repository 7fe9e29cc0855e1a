// Proves that programs written against the library's earlier types of `reason` still compile: the type check of this file
// is the test. Also pins the sentences that plans of level 1 carry, which are hashed.
import { expect, it } from 'vitest'
import type { Cause } from '../../../src/core/model/cause.ts'
import { level1Sentence } from '../../../src/core/planner/level1-causes.ts'
import { causeText } from '../../../src/core/planner/sentences.ts'
import type { ClusterPlan, NodeAssignment } from '../../../src/index.ts'

type Retired = ClusterPlan['body']['retired'][number]

const node = { nodeId: 'a', role: 'worker', name: 'h1', address4: '10.144.0.1', address6: 'fd00::1' } as const

it('is a string for a program written for 0.1.0', () => {
  const shout = (one: NodeAssignment | Retired): string => {
    const text: string = one.reason
    return text.toUpperCase()
  }
  expect(shout({ ...node, reason: 'joined as a worker' })).toBe('JOINED AS A WORKER')
})

it('is a string or a code for a program written for later versions', () => {
  const codeOf = ({ reason }: NodeAssignment | Retired): string =>
    typeof reason === 'string' ? reason : reason.code
  expect(codeOf({ ...node, reason: { code: 'joined' } })).toBe('joined')
  expect(codeOf({ ...node, reason: 'left the cluster' })).toBe('left the cluster')
})

it.each<readonly [Cause, string]>([
  [{ code: 'returned' }, 'came back as a worker'],
  [{ code: 'initialiser' }, 'initialiser: makes the cluster'],
  [{ code: 'team' }, 'joins the initialiser before the cluster opens'],
  [{ code: 'not-in-team' }, 'not in the present team'],
  [{ code: 'ended-while-joining', end: 'died' }, 'died before it had joined the control plane'],
  [
    { code: 'server-ended', end: 'died' },
    'left the control plane: dead: a majority of the voters has not heard of it for long',
  ],
])('writes %j as muster 0.1.0 does, and shows it in the same words at every level', (cause, written) => {
  expect(level1Sentence(cause)).toBe(written)
  expect(causeText(written)).toBe(causeText(cause))
  expect(causeText(cause)).not.toBe(written)
})
