// Proves who gets which address of `muster.lan`, and that disks rank the servers. The site's judge sees every plan.
import { expect, it } from 'vitest'
import { explainMachine } from '../../../src/core/planner/explain.ts'
import { judgeLan } from '../../../src/core/planner/lan.ts'
import { node, nodes, Site } from './site.ts'

const lanOf = (addresses: string) => ({ addresses, prefix: 24, gateway: '', dns: [] })
const addressesIn = (site: Site) =>
  new Map(site.plan!.body.assignments.map(({ nodeId, lan }) => [nodeId, lan]))
const withRole = (site: Site, wanted: string) =>
  site.plan!.body.assignments.flatMap(({ nodeId, role }) => (role === wanted ? nodeId : []))

function settled(count: number, last: number): Site {
  const site = new Site(count, { lan: lanOf(`192.0.2.11-192.0.2.${last}`) }).born()
  site.settle()
  return site
}

it.each([
  ['worker', 19, 'before'],
  ['worker', 19, 'after'],
  ['worker', 14, 'before'],
  ['control-plane', 19, 'before'],
  ['control-plane', 19, 'after'],
])(
  'the successor of a %s, with a range up to %i, joins %s its removal and gets its address',
  (role, last, when) => {
    const site = settled(4, last)
    const before = addressesIn(site)
    const dead = withRole(site, role).find((id) => id !== node(1))!
    const steps = [() => site.set(node(9), {}), () => site.remove(dead)]
    site.kill(dead)
    for (const step of when === 'before' ? steps : steps.toReversed()) {
      step()
      site.settle()
    }
    expect(addressesIn(site)).toEqual(
      new Map([...before].map(([id, lan]) => [id === dead ? node(9) : id, lan])),
    )
  },
)

it('a node that returns keeps its address, and the newcomer its own', () => {
  const site = settled(4, 19)
  const [absent] = withRole(site, 'worker')
  site.set(absent!, { liveness: 'dead' })
  site.set(node(9), {})
  site.settle()
  const before = addressesIn(site)
  site.set(absent!, { liveness: 'alive' })
  site.settle()
  site.leave(absent!)
  site.settle()
  expect(addressesIn(site).get(node(9))).toBe(before.get(node(9)))
})

it('the judge refuses an address that is held twice, outside the range, or moved', () => {
  const { plan } = settled(3, 19)
  const [first, ...others] = plan!.body.assignments
  const verdicts = [others[0]!.lan!, '192.0.2.20', '192.0.2.19'].map(
    (lan) =>
      judgeLan(plan, { ...plan!, body: { ...plan!.body, assignments: [{ ...first!, lan }, ...others] } })
        ?.reason,
  )
  expect(verdicts).toEqual(['LanAddressTwice', 'LanAddressOutside', 'LanAddressMoved'])
})

it.each(nodes(4).map((id, index) => [id, node(index + 2)]))(
  'slow disks become workers, and stay servers',
  (...slow) => {
    const site = new Site(5)
    for (const id of slow) site.set(id, { specKeys: { disk: 'slow' } })
    site.born().settle()
    expect(withRole(site, 'worker')).toEqual(slow)
    expect(explainMachine(site.view(), site.plan!, slow[0]).join()).toContain('Its disk is slow')
    for (const id of nodes(5)) site.set(id, { specKeys: slow.includes(id) ? {} : { disk: 'failing' } })
    site.settle()
    expect(withRole(site, 'worker')).toEqual(slow)
  },
)
