// Proves that a witness completes a control plane, and is never its first, its only or its second member without an API.
import { expect, it } from 'vitest'
import { mayLeave } from '../../../src/core/node/departure.ts'
import { checkerOf } from '../../../src/core/planner/schedule.ts'
import { node, nodes, Site } from './site.ts'

/** The witnesses come first, in a zone of their own, so that neither order nor zones hide a preference. */
function siteOf(witnesses: number, full: number, controlPlane = 3): Site {
  const site = new Site(witnesses + full, { controlPlane })
  for (const id of nodes(witnesses + full)) site.set(id, { phase: 'k3s-ready' })
  for (const id of nodes(witnesses))
    site.set(id, { facts: { zone: 'attic', roles: ['worker'] }, specKeys: { role: 'witness' } })
  return site
}

function settled(site: Site): Site {
  site.born().settle()
  return site
}

function serversOverTime(site: Site): readonly string[] {
  const lists = site.history.map(({ body }) =>
    body.assignments.flatMap(({ nodeId, role }) => (role === 'worker' ? [] : nodes(9).indexOf(nodeId) + 1)),
  )
  return lists.map((list) => list.join('')).filter((list, index, all) => list !== all[index - 1])
}

it('makes three servers and three voters of two machines and a witness, which joins last', () => {
  const site = settled(siteOf(1, 2))
  expect(serversOverTime(site)).toEqual([expect.stringMatching(/^[23]$/), '23', '123'])
  expect(site.chain()).toMatchObject({ voters: nodes(3), openChange: null })
})

it('creates no cluster of witnesses alone', () => {
  expect(settled(siteOf(3, 0)).chain().phase).toBe('chartered')
})

it.each([
  [1, 1, 3, nodes(1, 2)],
  [2, 1, 3, nodes(1, 3)],
  [2, 3, 5, nodes(3, 3)],
  [1, 5, 5, nodes(5, 2)],
])(
  'leaves %i witnesses beside %i full machines on standby if %i servers are wanted',
  (a, b, wanted, servers) => {
    expect(settled(siteOf(a, b, wanted)).servers()).toEqual(servers)
  },
)

it('replaces a dead server by a witness where no full machine is left', () => {
  const site = settled(siteOf(1, 3))
  site.kill(node(4))
  site.settle()
  expect(site.servers()).toEqual(nodes(3))
})

it('replaces a dead witness by another one, but never a dead full server by a second one', () => {
  const site = settled(siteOf(2, 2))
  const [witness = '', ...full] = site.servers()
  expect(mayLeave(witness, site.plan, site.view()).accepted).toBe(true)
  expect(mayLeave(node(4), site.plan, site.view()).reason).toBe('NoSpare')
  site.kill(node(4))
  site.settle()
  expect(site.servers()).toEqual([witness, ...full])

  const other = settled(siteOf(2, 2))
  other.kill(witness)
  other.settle()
  expect(other.servers()).toEqual(nodes(4).filter((id) => id !== witness))
})

it('removes the witness first if fewer servers are wanted', () => {
  const site = settled(siteOf(1, 4, 5))
  site.order({ ...site.spec, controlPlane: 3 })
  site.settle()
  expect(serversOverTime(site).slice(-3, -1)).toEqual(['12345', '2345'])
})

it('keeps a server with an API even if both full ones are leaving', () => {
  const site = settled(siteOf(1, 2))
  for (const id of nodes(2, 2)) site.set(id, { left: true })
  site.order({ ...site.spec, controlPlane: 1 })
  site.settle()
  expect(site.servers()).toHaveLength(1)
  expect(site.servers()).not.toContain(node(1))
})

it('runs the pre-reboot check on a server with an API', () => {
  const site = settled(siteOf(1, 2))
  expect(checkerOf(site.certified().plan.body.assignments, site.view())).toBe(node(2))
})
