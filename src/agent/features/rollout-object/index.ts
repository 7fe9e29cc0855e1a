import { checkerOf } from '../../../core/planner/schedule.ts'
import type { Context, Feature } from '../../runtime/feature.ts'
import type { Neighbours, Publisher } from './publisher.ts'

/** Rollouts as Kubernetes sees them. Every node heeds its holds, and the first healthy server keeps the Rollout object. */
export function rolloutObjectFeature(context: Context, neighbours: Neighbours): Feature {
  let publisher: Publisher | undefined
  const reconcile = async (): Promise<void> => {
    const { chain, membership } = context.glance()
    const assignments = chain.newest?.plan.body.assignments ?? []
    if (checkerOf(assignments, membership) !== context.self || !neighbours.isServing()) return
    publisher ??= new (await import('./publisher.ts')).Publisher(context, neighbours)
    await publisher.publish()
  }
  return {
    controllers: [neighbours.watch, { name: 'rollout-object', everyMs: 5_000, pausesFirst: true, reconcile }],
  }
}
