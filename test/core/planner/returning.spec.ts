// Proves that a former server, which etcd has not let go of yet, gets its role back when the last server by the plan is
// over, and that nothing else gives it back.
import { expect, it } from 'vitest'
import { defaultSpec } from '../../../src/core/model/spec.ts'
import type { Case } from './judge-steps.ts'
import { Site } from './site.ts'
import type { Spoil } from './spoil.ts'
import { aServer, aWorker, restated, roleOf, spoilt, verdictOf, without } from './spoil.ts'

const memberOf = (id: string): string => `e${id.slice(-4)}`

interface Scene {
  readonly site: Site
  readonly last: string
  /** Servers no more by the plan, and still in etcd; both are up. */
  readonly former: readonly string[]
}

/** One server is wanted instead of three. The removal of a silent one took the place of the first, and it came back. */
function onlyOneLeft(): Scene {
  const site = new Site(4).born()
  site.settle()
  site.order({ ...defaultSpec, controlPlane: 1 })
  site.report()
  const first = site.propose()?.node ?? ''
  const [silent = '', last = ''] = site.servers()
  site.kill(silent)
  site.report([first])
  expect(site.propose()?.node).toBe(silent)
  site.set(silent, { liveness: 'alive', incarnation: 2 })
  return { site, last, former: [first, silent].toSorted() }
}

/** The last server halts and says that its data are lost; the former ones read what etcd lists. */
function loseLast({ site, last, former }: Scene): void {
  const { generation } = site.chain()
  site.set(last, { phase: 'stopped' })
  site.say(last, { kind: 'lost', ...site.base(), generation, memberId: memberOf(last) })
  const members = site.members([last, ...former])
  for (const id of former) site.say(id, { kind: 'members', ...site.base(), generation, members })
}

/** The planner's own step, with its parent. */
function returning(): Case {
  const scene = onlyOneLeft()
  const parent = scene.site.certified().plan
  loseLast(scene)
  scene.site.propose()
  return { parent, plan: scene.site.certified().plan }
}

it('a former server serves again, and etcd loses the last one and then the other', () => {
  const scene = onlyOneLeft()
  const { site, last, former } = scene
  const [back = '', other = ''] = former
  loseLast(scene)
  expect(site.propose()).toEqual({ kind: 'return', node: back, etcdMemberId: memberOf(back) })
  expect(site.servers().toSorted()).toEqual([back, last].toSorted())
  loseLast(scene)
  expect(site.propose()).toEqual({ kind: 'remove', node: last, etcdMemberId: memberOf(last) })
  expect(site.servers()).toEqual([back])
  site.report([other])
  expect(site.propose()).toEqual({ kind: 'remove', node: other, etcdMemberId: memberOf(other) })
  site.report()
  expect(site.propose()).toBeNull()
  expect(site.servers()).toEqual([back])
})

it('nobody serves again while the last server is well, or where etcd has no quorum', () => {
  const scene = onlyOneLeft()
  const { site, last, former } = scene
  loseLast(scene)
  site.set(last, { phase: 'k3s-ready' })
  expect(site.next().kind).toBe('nothing')
  site.set(last, { phase: 'stopped' })
  site.set(former[1] ?? '', { liveness: 'dead', since: 0 })
  expect(site.next().kind).toBe('nothing')
})

/** What is wrong, how to make it so, and the rule that must catch it. */
const table: readonly (readonly [string, Spoil, string])[] = [
  ['no word of the last server', without('lost'), 'ReturnUnproven'],
  ['no list of its own', without('members'), 'ChangeMember'],
  [
    'a list that shows it as a learner',
    restated((one) =>
      one.kind === 'members'
        ? { ...one, members: one.members.map((member) => ({ ...member, learner: true })) }
        : one,
    ),
    'ChangeMember',
  ],
  [
    'the member of another node',
    { header: ({ openChange }) => ({ openChange: openChange && { ...openChange, etcdMemberId: 'ff' } }) },
    'ChangeMember',
  ],
  ['a second worker that becomes a server', roleOf(aWorker, 'control-plane'), 'OneChange'],
  ['a server that goes', roleOf(aServer, 'worker'), 'OneChange'],
]

it('is accepted as the planner makes it', () => {
  const step = returning()
  expect(verdictOf(step, step.plan)).toBe('acceptable')
})

it.each(table)('is refused with %s', (_what, spoil, rule) => {
  const step = returning()
  expect(verdictOf(step, spoilt(step, spoil))).toBe(rule)
})
