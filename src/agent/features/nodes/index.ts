import { apiVersion } from '../../../api/resources.ts'
import { waitFor } from '../../../core/status/condition-log.ts'
import { acceptedOrThrow, submit } from '../../api/respond.ts'
import type { OperationBoard } from '../../operations/board.ts'
import type { Context, Serving } from '../../runtime/feature.ts'
import { Demotions } from './demotion.ts'
import { OwnNode } from './own-node.ts'
import { NodeReconciler } from './reconciler.ts'
import type { VolumesFeature } from '../volumes/index.ts'

export type NodesFeature = Serving<'leave' | 'drain'> & {
  readonly own: OwnNode
  readonly reconciler: NodeReconciler
}

/** For the controllers that work with Kubernetes objects. Nothing in the plan depends on them. */
export const kubernetesPace = { everyMs: 2_000, failure: { reason: 'NodesUnseen', level: 'debug' } } as const

/** Drains nodes, and keeps their Node objects in line with the plan. */
export function nodesFeature(
  context: Context,
  volumes?: VolumesFeature,
  board?: OperationBoard,
): NodesFeature {
  const init = { ...context, nodes: context.kubernetes.nodes, evacuate: volumes?.evacuate, board }
  const [own, reconciler, demotions] = [new OwnNode(init), new NodeReconciler(init), new Demotions(init)]
  // A pass makes requests for each of hundreds of nodes or pods.
  const pace = { ...kubernetesPace, hangsAfterMs: 3_600_000 }
  return {
    own,
    reconciler,
    controllers: [
      { name: 'drain', ...pace, reconcile: () => own.tick() },
      { name: 'node-objects', ...pace, reconcile: () => reconciler.tick() },
    ],
    waiting: () =>
      [own.drain, demotions.drain].flatMap((drain) =>
        drain ? { ...waitFor('drain', drain.message), since: drain.startedAt } : [],
      ),
    aroundK3s: (k3s) => ({ run: (step) => demotions.run(step, k3s), observe: () => k3s.observe() }),
    routes: {
      'POST /v1/leave': async ({ cancel, drainMs, unlessStranded, acceptLoss = [] }, response) => {
        if (!cancel && drainMs !== undefined)
          return {
            ...acceptedOrThrow(await own.leave(drainMs, unlessStranded ? acceptLoss : undefined)),
            ...(own.stranded && { stranded: own.stranded }),
            ...(own.isMoving && { isMoving: true }),
          }
        own.stay()
        return submit(context.agent, { kind: 'leave', cancel }, response)
      },
      'POST /v1/drain': ({ cancel, drainMs }) => {
        if (cancel) own.stay()
        const progress = cancel ? { isOver: true, message: 'the drain is cancelled' } : own.restart(drainMs)
        return { apiVersion, kind: 'Drain', over: progress.isOver, message: progress.message }
      },
    },
  }
}
