// Proves that a refused host is one line in the status, whatever its port, and none once it has been admitted.
import { expect, it } from 'vitest'
import { Refusals } from '../../../src/core/node/refusals.ts'

const refused = (address: string, peer?: string): Parameters<Refusals['note']>[0] => ({
  peer,
  address,
  code: 'ForeignNetwork',
  detail: 'another token',
})

it('counts the tries of one host, and keeps two hosts apart', () => {
  const refusals = new Refusals()
  for (const port of [4_001, 4_002, 4_003]) refusals.note(refused(`/ip4/10.9.0.2/tcp/${port}`), port)
  refusals.note(refused('/ip6zone/eth0/ip6/fe80::1/tcp/4001'), 5_000)
  refusals.note(refused('/ip6zone/eth0/ip6/fe80::2/tcp/4001'), 6_000)
  expect(refusals.all(7_000).map(({ count, lastAt }) => [count, lastAt])).toEqual([
    [3, 4_003],
    [1, 5_000],
    [1, 6_000],
  ])
})

it('forgets what a host was refused for before a machine there was admitted, but no other peer', () => {
  const refusals = new Refusals()
  refusals.note(refused('/ip4/10.9.0.2/tcp/4001'), 1)
  refusals.note(refused('/ip4/10.9.0.3/tcp/4001'), 2)
  refusals.note(refused('/ip4/10.9.0.2/tcp/4001', 'somebody'), 3)
  refusals.admitted('other', '/ip4/10.9.0.2/tcp/4710/p2p/other')
  expect(refusals.all(7_000).map(({ lastAt }) => lastAt)).toEqual([2, 3])
})

it('forgets why a peer was not admitted once it is, and remembers what it did', () => {
  const refusals = new Refusals()
  for (const code of ['ProtocolVersion', 'NotAdmitted', 'Flood'] as const)
    refusals.note({ ...refused('/ip4/10.9.0.2/tcp/4001', 'late'), code }, 1)
  refusals.admitted('late', '/ip4/10.9.0.7/tcp/4710')
  expect(refusals.all(7_000).map(({ code }) => code)).toEqual(['Flood'])
})

it('keeps knowing that the token was rotated, whatever strangers do, until that peer admits this node', () => {
  const refusals = new Refusals()
  refusals.note(refused('/ip4/10.9.0.2/tcp/4001'), 0)
  expect(refusals.isTokenRotated).toBe(false)
  refusals.note({ ...refused('/ip4/10.9.0.3/tcp/4001', 'member'), code: 'TokenRotated' }, 0)
  for (let host = 0; host < 200; host++) refusals.note(refused(`/ip4/10.9.1.${host}/tcp/4001`), 1)
  refusals.admitted('from the same ISO', '/ip4/10.9.0.4/tcp/4710')
  expect(refusals.isTokenRotated).toBe(true)
  expect(refusals.all(86_400_000)).toMatchObject([{ code: 'TokenRotated' }])
  refusals.admitted('member', '/ip4/10.9.0.3/tcp/4710')
  expect(refusals.isTokenRotated).toBe(false)
})

it('forgets who is no longer refused, but not whose votes are ignored', () => {
  const refusals = new Refusals()
  refusals.note(refused('/ip6/2001:db8::2/tcp/4001'), 0)
  refusals.note({ ...refused('', 'voter'), code: 'Equivocation' }, 0)
  expect(refusals.all(3_599_999)).toHaveLength(2)
  expect(refusals.all(3_600_000).map(({ code }) => code)).toEqual(['Equivocation'])
})
