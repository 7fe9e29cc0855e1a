import type { CertifiedPlan, ClusterPlan } from '../../src/core/model/plan.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import type { Watcher } from '../world/watcher.ts'
import { specOf } from '../world/wishes.ts'
import type { World } from '../world/world.ts'
import { accessSettings } from './access.ts'
import type { Coverage } from './coverage.ts'
import { bannedIn } from './evidence.ts'
import { mayFollow, rolloutSettings } from './roll-outs.ts'
import type { Violations } from './violations.ts'

/**
 * S21, S22: every plan that a node follows, with or without its parent, has only settings and bans that are in the
 * operator's own books. A request that is bound to earlier settings changes only what the operator meant to change.
 */
export function settingsChecker(world: () => World, violations: Violations, coverage: Coverage): Watcher {
  return {
    persisting: ({ index, disk }, writes) => {
      for (const write of writes) {
        if (write.op !== 'put' || write.key !== 'plan') continue
        const { plan } = write.value as CertifiedPlan
        const held = (disk.document?.values.plan as CertifiedPlan | undefined)?.plan
        const { now } = world().timeline
        for (const what of unsignedIn(plan, world()))
          violations.add('S22', now, index, `follows a plan with ${what} that no operator has signed`)
        if (held?.header.generation !== plan.header.generation - 1) continue
        for (const field of unintended(held, plan, world(), coverage))
          violations.add(
            'S21',
            now,
            index,
            `a request changes \`${field}\`, which the operator meant to keep`,
          )
      }
    },
  }
}

/** What in a plan is neither from the files of the machines nor from a request of the operator. */
function unsignedIn(
  plan: ClusterPlan,
  { keys, accessOperator, releaser, plan: site }: World,
): readonly string[] {
  const { spec, rollout } = plan.body
  const access = accessSettings(plan)
  const requests = [...keys.requests.keys()]
  const specs = [
    ...site.boots.map((_, index) => specOf(site, index)),
    ...requests.flatMap((request) => (request.kind === 'spec' ? [request.spec] : [])),
  ]
  const accesses = [
    accessSettings({ admission: site.admission ?? 'open', operators: [keys.all[0].id], secret: '' }),
    ...requests.flatMap((request) => (request.kind === 'access' ? [accessSettings(request)] : [])),
  ]
  const ordered = requests.filter((request) => request.kind === 'rollout')
  const followed = ordered.flatMap((request) =>
    releaser.pushed.filter((image) => mayFollow(request, image)).map((image) => ({ ...request, image })),
  )
  const rollouts = [undefined, ...ordered, ...followed].map(rolloutSettings)
  return [
    ...(isAmong(spec, specs) ? [] : ['a spec']),
    ...(isAmong(access, accesses) ? [] : ['access settings']),
    ...(isAmong(rolloutSettings(rollout ?? undefined), rollouts) ? [] : ['a rollout']),
    ...(bannedIn(plan).every((id) => accessOperator.ordered.has(id)) ? [] : ['a ban']),
  ]
}

/** The access settings that a bound request changes although its signer only repeated them. */
function unintended(
  before: ClusterPlan,
  after: ClusterPlan,
  { accessOperator }: World,
  coverage: Coverage,
): readonly string[] {
  const request = after.body.evidence.map(({ statement }) => statement).find((one) => one.kind === 'access')
  if (request?.bases === undefined) return []
  if (request.bases.length > 1) coverage.count('request built on a pending one')
  const meant = accessOperator.intents.get(accessOperator.keyOf(request)) ?? []
  const [was, is] = [accessSettings(before), accessSettings(after)]
  return (Object.keys(is) as (keyof typeof is)[]).filter(
    (field) => !sameData(was[field], is[field]) && !meant.includes(field),
  )
}

function isAmong(value: unknown, all: readonly unknown[]): boolean {
  return all.some((one) => sameData(one, value))
}
