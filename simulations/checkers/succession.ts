import type { NodeId } from '../../src/core/model/ids.ts'
import type { CertifiedPlan } from '../../src/core/model/plan.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import type { World } from '../world/world.ts'
import type { Watcher } from '../world/watcher.ts'
import { AccessViolations } from './access.ts'
import { controlPlaneViolations } from './control-plane.ts'
import { forgeries } from './evidence.ts'
import { rolloutViolations } from './roll-outs.ts'
import { rosterViolations } from './roster.ts'
import type { Violations } from './violations.ts'

/**
 * S6 to S9, S19 to S23 and S25: compares every certified plan with its parent, without the production code. It does so
 * once, when a machine writes the plan that has the parent on its disk: others may have skipped generations.
 */
export function successionChecker(world: () => World, violations: Violations): Watcher {
  const compared = new Set<string>()
  const leavers = new Set<NodeId>()
  let access: AccessViolations | undefined
  return {
    persisting: ({ index, identity, disk }, writes) => {
      if (identity === undefined) return
      for (const write of writes) {
        if (write.op === 'append') continue
        if (write.key === 'leaving') leavers.add(identity.id)
        if (write.key !== 'plan') continue
        const { plan } = write.value as CertifiedPlan
        const { generation, parentHash } = plan.header
        const held = (disk.document?.values.plan as CertifiedPlan | undefined)?.plan
        const isParent = held !== undefined && planHash(held.header, identity.crypto) === parentHash
        const hash = planHash(plan.header, identity.crypto)
        if (compared.has(hash) || !(isParent || generation === 0)) continue
        compared.add(hash)
        const before = isParent ? held : undefined
        const findings = [
          ...rosterViolations(before, plan, leavers),
          ...(access ??= new AccessViolations(world().accessOperator)).find(
            before,
            plan,
            world().timeline.now,
          ),
          ...(before === undefined ? [] : controlPlaneViolations(before, plan)),
          ...(before === undefined ? [] : rolloutViolations(before, plan)),
          ...(before === undefined ? [] : forgeries(before, plan, identity.crypto)),
        ]
        for (const [invariant, text] of findings)
          violations.add(invariant, world().timeline.now, index, `generation ${generation}: ${text}`)
      }
    },
  }
}
