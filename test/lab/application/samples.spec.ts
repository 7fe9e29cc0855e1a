import { expect, it } from 'vitest'
import { falselyReady, lostOrders, outagesOf, type Sample } from './samples.ts'

/**
 * One sample for each character. `.`: all works; `x`: nothing does, and the node is not ready; `!`: it claims to be;
 * `?`: it claims to be, and its pod does not even answer.
 */
function samplesOf(seconds: string): readonly Sample[] {
  return seconds.split('').map((mark, second) => {
    const works = mark === '.'
    const hosts = { h1: { ready: mark !== 'x', pod: mark !== '?', dns: works } }
    return { at: second * 1_000, page: works, dns: works, volumes: works ? ['orders'] : [], hosts }
  })
}

it.each([
  ['....', 0],
  ['.x..x.x..', 6],
  ['xx........x', 3],
])('counts %s as %i seconds of outage', (seconds, down) => {
  expect(outagesOf(samplesOf(seconds))).toEqual({ page: down, dns: down, orders: down })
})

it('finds a node that stays ready for a minute without DNS', () => {
  expect(falselyReady(samplesOf(`.${'!'.repeat(70)}.`))).toEqual([
    'h1 from 1970-01-01T00:00:01.000Z (lookups fail)',
  ])
  expect(falselyReady(samplesOf('?'.repeat(70)))).toEqual([
    'h1 from 1970-01-01T00:00:00.000Z (no pod answers)',
  ])
  expect(falselyReady(samplesOf(`${'!'.repeat(50)}${'x'.repeat(70)}!!.`))).toEqual([])
})

it('misses only orders that were acknowledged', () => {
  expect(lostOrders(samplesOf('.x..'), 'orders', '0\n3000\n')).toEqual([2_000])
})
