// Proves that what S20 and L8 excuse hides no neighbouring fault. The corpus has the runs that need the excuses.
import { expect, it } from 'vitest'
import type { Input } from '../../src/core/input.ts'
import type { Message } from '../../src/core/model/message.ts'
import { ClusterNode } from '../../src/core/node.ts'
import { generatePlan } from '../plan/generate.ts'
import type { Fault } from '../plan/plan.ts'
import { simulate } from '../run/simulate.ts'
import type { Machine } from '../world/machine.ts'
import type { World } from '../world/world.ts'
import { outsiderChecker } from './outsiders.ts'
import { Violations } from './violations.ts'

it('L8 finds a rollout that halts without a cause, although an earlier image did fail', () => {
  class BlamesTheSecondImage extends ClusterNode {
    override handle(input: Input, now: number): void {
      const isGood =
        input.kind === 'system-reported' && input.report.serial === 2 && input.report.state === 'done'
      super.handle(isGood ? { ...input, report: { ...input.report, state: 'refused' } } : input, now)
    }
  }
  const faults: Fault[] = [
    { kind: 'roll-out', at: 60_000, node: 0, how: 'image', image: 1, flaws: [{ node: 0, how: 'hangs' }] },
    { kind: 'roll-out', at: 160_000, node: 0, how: 'image', image: 2 },
  ]
  const plan = { ...generatePlan({ seed: 1, nodes: 1, faults: 'clean' }), faults, horizonMs: 220_000 }
  expect(simulate(plan).result.violations).toEqual([])
  expect(simulate(plan, { core: (init) => new BlamesTheSecondImage(init) }).result.violations).toMatchObject([
    { invariant: 'L8', text: expect.stringContaining('did not go back') },
  ])
})

it.each([
  ['was admitted, and has no place in the plan yet', 'alive', [], ['S20']],
  ['is pending', 'alive', [{ nodeId: 'sender' }], []],
  ['has left', 'left', [], []],
])('S20 judges a node that ignores a ban whose sender %s', (_, liveness, guests, broken) => {
  const access = { admission: 'approve', operators: ['operator'], banned: [] }
  const plan = { header: { clusterId: 'c' }, body: { access, assignments: [] } }
  const view = { membership: { members: [{ record: { nodeId: 'sender' }, liveness }] }, door: { guests } }
  const machine = (id: string, turns = 0): Machine =>
    ({
      index: 0,
      turns,
      identity: { id, crypto: { verifyOperator: () => true } },
      disk: { document: { values: { plan: { plan } } } },
      core: { generation: 1, view: () => view, glance: () => ({ chain: {} }) },
    }) as unknown as Machine
  const world = {
    timeline: { now: 0 },
    network: {},
    machines: [{}],
    accessOperator: { ordered: new Set(['thief']) },
  }
  const statement = { kind: 'ban', subjects: ['thief'], clusterId: 'c' }
  const ban = { kind: 'statement', signed: { statement, signer: 'operator' } } as unknown as Message
  const violations = new Violations()
  const checker = outsiderChecker(() => world as unknown as World, violations)
  checker.delivered?.(1, machine('sender'), machine('receiver'), ban)
  checker.settled?.(machine('receiver', 1))
  checker.sent?.(2, machine('receiver', 1), machine('thief'), { kind: 'ping', nonce: 1, claims: [] }, 'thief')
  expect(violations.all.map(({ invariant }) => invariant)).toEqual(broken)
})
