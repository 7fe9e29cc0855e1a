// Every way in which a plan may change the roles and addresses of its parent, and what no seeded bug shows.
import { describe, expect, it } from 'vitest'
import type { ClusterPlan, OpenChange } from '../../src/core/model/plan.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import type { SignedStatement, Statement } from '../../src/core/model/statement.ts'
import type { Machine } from '../world/machine.ts'
import { taggedCrypto } from '../world/tagged-crypto.ts'
import type { World } from '../world/world.ts'
import { controlPlaneViolations } from './control-plane.ts'
import { successionChecker } from './succession.ts'
import { Violations } from './violations.ts'

const everybody = ['a', 'b', 'c', 'd', 'e']
const voters = ['a', 'b', 'c']
const crypto = taggedCrypto('a')

const addressOf = (id: string): string => `10.0.0.${everybody.indexOf(id) + 1}`
const add = (node: string): OpenChange => ({ kind: 'add', node })
const remove = (node: string): OpenChange => ({ kind: 'remove', node, etcdMemberId: `member-${node}` })

/** A plan of an active cluster; each letter of `servers` is one. */
function planOf(
  servers: string,
  openChange: OpenChange | null = null,
  evidence: readonly SignedStatement[] = [],
): ClusterPlan {
  const assignments = everybody.map((id) => ({
    nodeId: id,
    name: id,
    role: servers.includes(id) ? 'control-plane' : 'worker',
    address4: addressOf(id),
    address6: `fd00::${id}`,
  }))
  const header = { phase: 'active', generation: 7, voters, openChange, bodyHash: servers }
  const body = { spec: { controlPlane: 3 }, assignments, retired: [], evidence }
  return { header, body } as unknown as ClusterPlan
}

function said(signer: string, statement: object): SignedStatement {
  return { signer, statement: statement as Statement, signature: new Uint8Array() }
}

/** What the server `a` reads of etcd; each letter is a voter. */
const lists = (members: string): SignedStatement =>
  said('a', {
    kind: 'members',
    generation: 7,
    members: Array.from(members, (id) => ({ id: `member-${id}`, address: addressOf(id), learner: false })),
  })

/** The word of these voters that a life of this node has ended. */
const dead = (subject: string, by = 'ab', incarnation = 1): readonly SignedStatement[] =>
  Array.from(by, (voter) => said(voter, { kind: 'dead', subject, incarnation }))

const lost = (id: string): SignedStatement =>
  said(id, { kind: 'lost', generation: 7, memberId: `member-${id}` })

describe('the control plane', () => {
  it.each([
    ['stays', planOf('abc'), planOf('abc')],
    ['grows by one', planOf('abc'), planOf('abcd', add('d'), [lists('abc')])],
    ['ends an addition', planOf('abc', add('c')), planOf('abc', null, [lists('abc')])],
    ['follows one addition by the next', planOf('ab', add('b')), planOf('abc', add('c'), [lists('ab')])],
    ['gives up an addition', planOf('abcd', add('d')), planOf('abc', null, dead('b'))],
    ['loses a dead server', planOf('abc'), planOf('ab', remove('c'), [lists('abc'), ...dead('c')])],
    ['loses one without data', planOf('abc'), planOf('ab', remove('c'), [lists('abc'), lost('c')])],
    ['loses one of too many', planOf('abcde'), planOf('abcd', remove('e'), [lists('abcde')])],
    [
      'loses a dead one first',
      planOf('ab', remove('c')),
      planOf('a', remove('b'), [lists('abc'), ...dead('b')]),
    ],
    ['removes a leftover', planOf('abc', remove('d')), planOf('abc', remove('e'), [lists('abce')])],
    ['replaces a deleted member', planOf('abc'), planOf('abd', add('d'), [lists('ab'), ...dead('c')])],
  ])('%s', (_, before, after) => {
    expect(controlPlaneViolations(before, after)).toEqual([])
  })

  it.each([
    ['grows unannounced', planOf('abc'), planOf('abcde')],
    ['grows by two', planOf('abc'), planOf('abcde', add('d'), [lists('abc')])],
    ['shrinks by two', planOf('abcde'), planOf('abc', remove('e'), [lists('abcde')])],
    ['swaps a server', planOf('abc'), planOf('abd', add('d'), [lists('abc'), ...dead('c')])],
    ['changes beside an open change', planOf('abc', add('c')), planOf('abcd', add('c'))],
    ['grows twice at once', planOf('abc', add('c')), planOf('abcd', add('d'), [lists('ab')])],
    ['gives up an addition for nothing', planOf('abcd', add('d')), planOf('abc')],
    ['loses a healthy server', planOf('abc'), planOf('ab', remove('c'), [lists('abc')])],
    [
      'counts two lives as one',
      planOf('abc'),
      planOf('ab', remove('c'), [lists('abc'), ...dead('c', 'a'), ...dead('c', 'b', 2)]),
    ],
    [
      'removes the member of another',
      planOf('abcde'),
      planOf('abcd', { ...remove('e'), etcdMemberId: 'member-a' }, [lists('abcde')]),
    ],
    [
      'believes the list of a worker',
      planOf('abc', add('c')),
      planOf('abc', null, [{ ...lists('abc'), signer: 'e' }]),
    ],
  ])('%s, which breaks S6', (_, before, after) => {
    expect(controlPlaneViolations(before, after).map(([invariant]) => invariant)).toContain('S6')
  })
})

describe('a plan', () => {
  it('is compared by the first machine that holds its parent', () => {
    const violations = new Violations()
    const { persisting } = successionChecker(() => ({ timeline: { now: 0 } }) as World, violations)
    const parent = planOf('abc')
    const child = planOf('abc')
    const assignments = child.body.assignments.with(4, {
      ...child.body.assignments[4]!,
      address4: '10.0.0.9',
    })
    const plan = {
      header: { ...child.header, generation: 8, parentHash: planHash(parent.header, crypto) },
      body: { ...child.body, assignments },
    }
    const write = (held: ClusterPlan): void => {
      const disk = { document: { values: { plan: { plan: held } } } }
      const machine = { index: 0, identity: { id: 'a', crypto }, disk } as unknown as Machine
      persisting?.(machine, [{ op: 'put', key: 'plan', value: { plan } }])
    }
    write(planOf('ab'))
    expect(violations.all).toEqual([])
    write(parent)
    expect(violations.all.map(({ text }) => text)).toEqual([
      'generation 8: e at 10.0.0.5 becomes e at 10.0.0.9',
    ])
  })
})
