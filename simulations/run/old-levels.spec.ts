// Proves that an upgraded node does no harm in a site below the oldest supported level and says what comes first, and that
// such a site goes on, with the traits of its charter, once all its nodes are upgraded.
import { expect, it } from 'vitest'
import { nodeStatus } from '../../src/agent/status.ts'
import { levelMax, levelOf } from '../../src/core/model/level.ts'
import { ConditionLog } from '../../src/core/status/condition-log.ts'
import { generatePlan } from '../plan/generate.ts'
import type { Plan } from '../plan/plan.ts'
import type { World } from '../world/world.ts'
import { simulate } from './simulate.ts'

const around = { bootstrapInToken: false, storeFailure: undefined, nextCallInMs: undefined }

it.each([1, 2, 3, 4])('a site of level %i stays as it is until its last node is upgraded', (level) => {
  const all = [0, 1, 2, 3]
  const faults: Plan['faults'] = [
    ...[0, 1, 2].map((node) => ({ kind: 'renew', at: 50_000 + 4_000 * node, forMs: 500, node }) as const),
    { kind: 'command', at: 70_000, node: 0, how: 'rekey' },
    { kind: 'renew', at: 100_000, forMs: 500, node: 3 },
  ]
  const calm = generatePlan({ seed: 1, nodes: all.length, faults: 'clean' })
  const plan = {
    ...calm,
    boots: all.map(() => 0),
    previous: all,
    level,
    faults,
    hasData: true,
    horizonMs: 121_000,
  }
  const seen = new Map<number, { readonly levels: readonly number[]; readonly condition: unknown }>()
  const at = ({ timeline, machines }: World): void => {
    const core = machines[0]!.core
    if (core === undefined) return
    const levels = core.glance().chain.headers.map(({ header }) => levelOf(header))
    const status = timeline.now > 60_000 ? nodeStatus(core.view(), around, new ConditionLog()) : undefined
    seen.set(timeline.now, {
      levels,
      condition: status?.conditions.find(({ type }) => type === 'AllUpgraded'),
    })
  }
  expect(simulate(plan, { look: { everyMs: 15_000, at } }).result.violations).toEqual([])
  const { levels } = seen.get(45_000)!
  expect(new Set(levels)).toEqual(new Set([level]))
  expect(seen.get(90_000)).toMatchObject({ levels, condition: { status: 'false', reason: 'LevelTooLow' } })
  expect(seen.get(120_000)!.levels.slice(0, levels.length + 1)).toEqual([...levels, levelMax])
})
