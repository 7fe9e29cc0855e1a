// Proves that a site with few machines, or more than needed, gets a message that is right for its number.
import { describe, expect, it } from 'vitest'
import type { StatusInput } from '../../../src/core/status/types.ts'
import { why } from '../../../src/core/status/why.ts'
import { node, Site } from '../planner/site.ts'
import { condition, edited, inputOf, running, statusOf } from './support.ts'

const wait = (machines: number, change: Partial<StatusInput>): string =>
  statusOf(inputOf(new Site(machines), change)).waiting[0]?.message ?? ''

describe('without a number', () => {
  const auto = { bootstrap: { mode: 'auto' } } as const

  it.each([1, 2])('%i machine(s) are told that a cluster needs three, and what to write', (machines) => {
    const lines = why(statusOf(inputOf(new Site(machines), auto)), 0).join('\n')
    expect(lines).toContain(
      `Without \`expect\` a cluster needs at least 3 nodes. If there are no more, set \`expect: ${machines}\`${machines === 1 ? '' : ' on all of them'}.`,
    )
  })

  it('three are enough', () => {
    expect(why(statusOf(inputOf(new Site(3), auto)), 0).join('\n')).not.toContain('needs at least')
  })
})

it('more machines than needed are enough', () => {
  expect(wait(5, { bootstrap: { mode: 'expect', expect: 3 } })).toMatch(
    /^Enough nodes found \(5, 3 needed\): waiting for .* to propose the initial plan\.$/,
  )
})

it.each([
  [1, 'Looking for an existing cluster'],
  [3, '3 nodes found. Bootstrap is held back'],
])('%i', (machines, beginning) => {
  const bootstrap = { mode: 'expect', expect: machines } as const
  expect(wait(machines, { bootstrap, settleAt: 1e15 })).toContain(beginning)
})

it('one other machine is also called so', () => {
  const site = new Site(2)
  const [first, second] = site.view().members
  const view = edited(site.view(), node(2), {
    facts: { ...second!.record.facts, hostname: first!.record.facts.hostname },
  })
  expect(condition(inputOf(site, { view }), 'HostnameUnique')?.message).toMatch(
    /^1 other node is also called host-/,
  )
})

it('a restarted voter counts who has confirmed its disk', () => {
  expect(wait(3, { voteCheck: { have: 0, need: 1 } })).toBe(
    'This node has restarted. It votes again once 1 other voter has confirmed that its disk was not restored from an old copy (0 so far).',
  )
})

it('a worker waits for its only server if that has halted', () => {
  const site = running(2)
  const idOf = (role: string): string => site.plan!.body.assignments.find((one) => one.role === role)!.nodeId
  const waits = (): string =>
    JSON.stringify(
      statusOf(inputOf(site, { self: idOf('worker'), connected: [idOf('control-plane')] })).waiting,
    )
  expect(waits()).not.toContain('has halted')
  site.set(idOf('control-plane'), { phase: 'stopped' })
  expect(waits()).toContain('it has halted. Run `muster why` there.')
})
