// Proves when a node stops speaking for its site.
import { expect, it } from 'vitest'
import { isLockedOut } from '../../../src/agent/features/site/locked-out.ts'

const body = {
  assignments: ['a', 'b', 'c', 'stolen'].map((nodeId) => ({ nodeId })),
  access: { banned: ['stolen'] },
}

it.each([
  ['its only peer refuses it', true, ['a'], []],
  ['it was banned together with another', true, ['a', 'b'], ['c']],
  ['one refuses it, and one accepts it', false, ['a'], ['b']],
  ['a banned machine and a stranger refuse it', false, ['stolen', 'stranger'], []],
])('%s: locked out is %s', (_, expected, refusers, linked) => {
  const refusals = refusers.map((peer) => ({ peer, code: 'Banned' }))
  expect(
    isLockedOut({ chain: { newest: { plan: { body } } }, refusals, links: new Set(linked) } as never),
  ).toBe(expected)
})
