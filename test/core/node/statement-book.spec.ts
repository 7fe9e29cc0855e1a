// Proves that an old statement, whoever repeats it, neither replaces a newer one nor counts as news.
import { describe, expect, it } from 'vitest'
import type { SignedStatement, Statement } from '../../../src/core/model/statement.ts'
import { isPast, StatementBook } from '../../../src/core/node/statement-book.ts'
import { certifiedCharter, digests, id } from '../consensus/decisions.ts'

const { plan } = certifiedCharter()
const { networkId, epoch, clusterId } = plan.header
const base = { networkId, epoch, clusterId }
const scope = { ...base, operators: [], witnesses: [id(1)] }

function said(statement: Statement): SignedStatement {
  return { statement, signer: id(1), signature: digests.sign('muster/statement/1', statement) }
}

describe('a book of statements', () => {
  const book = (): StatementBook => new StatementBook({ ...digests, verify: () => true })
  const pairs: readonly (readonly [string, Statement, Statement])[] = [
    [
      'list of members',
      { kind: 'members', ...base, generation: 4, members: [] },
      { kind: 'members', ...base, generation: 5, members: [] },
    ],
    [
      'word of lost data',
      { kind: 'lost', ...base, generation: 4, memberId: 'aa' },
      { kind: 'lost', ...base, generation: 5, memberId: 'bb' },
    ],
    [
      'word of a death',
      { kind: 'dead', ...base, subject: id(2), incarnation: 1 },
      { kind: 'dead', ...base, subject: id(2), incarnation: 3 },
    ],
  ]
  it.each(pairs)('keeps the newer %s, whichever comes first', (_, older, newer) => {
    for (const order of [
      [older, newer],
      [newer, older],
    ]) {
      const held = book()
      for (const statement of order) held.add(said(statement), scope)
      expect(held.all().map(({ statement }) => statement)).toEqual([newer])
    }
  })
})

describe('a book in a flood of statements about nobody', () => {
  const silent = (signer: string, number: number): SignedStatement => {
    const statement: Statement = { kind: 'silent', ...base, subject: `nobody ${number}`, boot: '' }
    return { statement, signer, signature: digests.sign('muster/statement/1', statement) }
  }

  it('still takes the word of a voter and of the operator', () => {
    const held = new StatementBook({ ...digests, verify: () => true, verifyOperator: () => true })
    for (let number = 0; number < 5_000; number++) held.add(silent(id(4), number), scope)
    const death: Statement = { kind: 'dead', ...base, subject: id(2), incarnation: 1 }
    expect(held.add(said(death), scope)).toBe('added')
    const order: Statement = { kind: 'spec', ...base, serial: 1, spec: plan.body.spec }
    const operator = { ...scope, operators: ['aa'] }
    expect(held.add({ ...said(order), signer: 'aa' }, operator)).toBe('added')
    expect(held.all().length).toBeLessThan(1_000)
  })
})

describe('two orders with one number', () => {
  it('leave the same one everywhere, whichever comes first', () => {
    const order = (controlPlane: number): SignedStatement => ({
      ...said({ kind: 'spec', ...base, serial: 1, spec: { ...plan.body.spec, controlPlane } }),
      signer: 'aa',
    })
    const [first, second] = [order(1), order(5)]
    const heldAfter = (...orders: readonly SignedStatement[]): readonly SignedStatement[] => {
      const held = new StatementBook({ ...digests, verifyOperator: () => true })
      for (const signed of orders) held.add(signed, { ...scope, operators: ['aa'] })
      return held.all()
    }
    expect(heldAfter(first, second)).toHaveLength(1)
    expect(heldAfter(first, second)).toEqual(heldAfter(second, first))
  })
})

describe('an order for the founding', () => {
  it('is of no use any more once there is a cluster, and is not kept', () => {
    const held = new StatementBook({ ...digests, verify: () => true })
    const without = said({ kind: 'without', networkId, serial: 1, without: [id(2)] })
    expect(held.add(without, { ...scope, clusterId: '' })).toBe('added')
    expect(new StatementBook(digests).add(without, scope)).toEqual({
      violation: 'the cluster is already bootstrapped',
    })
  })
})

describe('a statement', () => {
  const grant = { number: 3, team: [id(0)] }
  const granted = { ...plan, header: { ...plan.header, generation: 4, phase: 'granted' as const, grant } }
  const active = { ...granted, header: { ...granted.header, phase: 'active' as const } }
  const initialised = (number: number): Statement => ({
    kind: 'initialised',
    ...base,
    grant: number,
    caHash: 'c'.repeat(64),
  })
  const stalled = (number: number): Statement => ({ kind: 'stalled', ...base, grant: number })

  it('of an earlier grant or generation is past, and one of a later plan is not', () => {
    expect([2, 3, 4].map((number) => isPast(initialised(number), granted))).toEqual([true, false, false])
    expect([2, 3, 4].map((number) => isPast(stalled(number), granted))).toEqual([true, false, false])
    expect([2, 3, 4].map((number) => isPast(stalled(number), active))).toEqual([true, true, false])
    const list = (generation: number): Statement => ({ kind: 'members', ...base, generation, members: [] })
    expect([3, 4, 5].map((generation) => isPast(list(generation), active))).toEqual([true, false, false])
    expect(isPast({ kind: 'dead', ...base, subject: id(2), incarnation: 0 }, active)).toBe(false)
  })

  it('of the operator is past once its serial was carried out', () => {
    const { spec } = plan.body
    const order = (serial: number): Statement => ({ kind: 'spec', ...base, serial, spec })
    const later = { ...active, body: { ...active.body, operatorSerial: 2 } }
    expect([1, 2, 3].map((serial) => isPast(order(serial), later))).toEqual([true, true, false])
  })
})
