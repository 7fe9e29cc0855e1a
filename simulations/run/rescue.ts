import type { Aftermath, Standing } from '../checkers/aftermath.ts'
import type { Coverage } from '../checkers/coverage.ts'
import type { Excused } from '../checkers/liveness.ts'
import type { Violations } from '../checkers/violations.ts'
import type { World } from '../world/world.ts'

const pollEveryMs = 1_000
/** The operator watches a site for this long before each command. */
const watchMs = 10_000
/** The limits of L9 and L10, from the last fault or command. */
const activeMs = 300_000
const readyMs = 180_000
/** An operator who needs more commands than this is not getting anywhere. */
const commandsMax = 6

/** How a site with disasters is run after its faults. */
export interface Rescue {
  readonly aftermath: Aftermath
  readonly violations: Violations
  readonly coverage: Coverage
  readonly advance: (until: number) => boolean
  /** Whether an older disk has certified a second plan within one history. */
  readonly isSplit: () => boolean
}

/**
 * Ends the faults of the surviving machines, which must then become one ready cluster. The operator runs a command only
 * where the protocol asks for one. Undefined with a violation.
 */
export function rescue(
  world: World,
  { aftermath, violations, coverage, advance, isSplit }: Rescue,
): { readonly kind: 'formed'; readonly at: number } | Excused | undefined {
  const { plan, timeline, disasters } = world
  const { rescuer } = disasters
  const core = plan.core.filter((index) => !disasters.dead.has(index))
  world.heal(core)
  let since = plan.horizonMs
  let commands = 0
  let before: Standing | undefined
  for (let now = since + pollEveryMs; advance(now); now += pollEveryMs) {
    if (isSplit()) return { kind: 'excused', why: 'the site is forked' }
    const standing = aftermath.standing(core)
    // A command of the plan may still be running.
    if (rescuer.isBusy || (standing.kind === 'needs') !== (before?.kind === 'needs')) since = now
    before = standing
    if (rescuer.isBusy) continue
    if (standing.kind === 'whole') return { kind: 'formed', at: timeline.now }
    if (standing.kind === 'excused' && now >= since + watchMs) return standing
    if (standing.kind === 'needs' && now >= since + watchMs) {
      if (rescuer.refusal.includes('there is no backup file'))
        return { kind: 'excused', why: 'no backup can be restored' }
      if (++commands > commandsMax) {
        const text = `${standing.why}, and ${standing.how} does not help: ${rescuer.refusal}`
        violations.add(standing.how === 'heal' ? 'R9' : 'L9', now, standing.on.index, text)
        break
      }
      coverage.count(`${standing.how} after the faults`)
      // If the survivors have no source, the operator has a file.
      const isFileNeeded = standing.how === 'recover' && rescuer.refusal.includes('no surviving node has')
      rescuer.refusal = ''
      rescuer.run(standing.on, { how: isFileNeeded ? 'restore' : standing.how })
      since = now
    }
    if (standing.kind === 'owes' && now >= since + limitOf(standing, plan.patienceMs))
      violations.add(standing.invariant, now, standing.node, standing.text)
  }
  return undefined
}

function limitOf({ invariant }: Extract<Standing, { kind: 'owes' }>, patienceMs: number): number {
  return invariant === 'L9' ? activeMs : invariant === 'L10' || invariant === 'R9' ? readyMs : patienceMs
}
