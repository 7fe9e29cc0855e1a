import type { NodeId } from '../model/ids.ts'
import { membersById } from '../model/member.ts'
import { changeOf } from '../model/plan.ts'
import { restartOf } from '../model/rollout.ts'
import type { PlanningContext } from './planning-context.ts'
import type { Draft } from './draft.ts'
import { evidenceFits, isExactly, memberLists, serversOf } from './evidence.ts'
import type { PlanAction } from './notes.ts'
import { scheduleOf } from './schedule.ts'
import type { RolloutChange } from './rollout.ts'
import { changedRollout, pendingRelease, pendingRollout } from './rollout.ts'

/** How long a node needs after its grace period, at most, to find out who was silent before its start. */
const findsSilentMs = 30_000

/** Applies a pending rollout request, ends returned reboot leases, and grants the next ones. */
export function nextLeases(context: PlanningContext, draft: Draft): Draft {
  const { plan } = context
  const { request, over: returned } = pendingRollout(plan, context.statements)
  const over = returned.filter((_, index) => evidenceFits(draft.evidence.length + index + 2))
  const { assignments } = draft
  const isFree = request === undefined && evidenceFits(draft.evidence.length + 1)
  const release = isFree ? pendingRelease(plan, context.statements, context.crypto) : undefined
  const base: RolloutChange = { request, release, over, assignments, generation: plan.header.generation + 1 }
  const settled = changedRollout(draft.rollout, base)
  const { next } = scheduleOf({
    header: { ...plan.header, ...draft.header, voters: draft.voters },
    assignments,
    rollout: settled,
    view: context.view,
    now: context.now,
    deadAfterMs: plan.body.spec.timers.deadAfterMs,
    clock: context.clock,
    isChanging: isChanging(context, draft),
  })
  const isInDoubt = settled.turns.some(({ nodeId }) => mayBeLost(context, nodeId))
  const given = isInDoubt ? [] : next.filter((id) => context.present(id))
  const rollout = given.length === 0 ? settled : changedRollout(draft.rollout, { ...base, given })
  if (rollout === draft.rollout) return draft
  return {
    ...draft,
    rollout,
    evidence: [...draft.evidence, ...[request, release].filter((one) => one !== undefined), ...over],
    done: [...draft.done, ...actionsOf({ ...base, given })],
  }
}

/** Whether a lease holder may have been silent for longer than this node knows, because this node started or woke up later. */
function mayBeLost({ view, graceUntil, deaths }: PlanningContext, id: NodeId): boolean {
  const member = membersById(view).get(id)
  if (member === undefined) return true
  const isSilent = member.liveness === 'dead' || member.liveness === 'suspect'
  return isSilent && (deaths.has(id) || member.since < graceUntil + findsSilentMs)
}

function actionsOf({ request, release, over = [], given = [] }: RolloutChange): readonly PlanAction[] {
  const well = over.filter(({ statement }) => statement.fault === '').map(({ signer }) => signer)
  return [
    ...(request === undefined
      ? []
      : [
          {
            code: 'rollout-ordered',
            versions: restartOf(request.statement)
              ? ['a restart']
              : [request.statement.image, request.statement.config].flatMap((one) => one?.version ?? []),
            isPaused: request.statement.isPaused,
          } as const,
        ]),
    ...(release === undefined
      ? []
      : [{ code: 'channel-followed', version: release.statement.image.version } as const]),
    ...(well.length === 0 ? [] : [{ code: 'leases-over', nodes: well } as const]),
    ...over
      .filter(({ statement }) => statement.fault !== '')
      .map(
        ({ signer, statement }) => ({ code: 'lease-failed', node: signer, fault: statement.fault }) as const,
      ),
    ...(given.length === 0 ? [] : [{ code: 'leases-given', nodes: given } as const]),
  ]
}

/** Whether etcd may have other members than the plan. A change that leaves an even number stays open until the next one. */
function isChanging({ plan, statements }: PlanningContext, { header, assignments }: Draft): boolean {
  if (header.openChange !== undefined) return header.openChange !== null
  if (changeOf(plan.header) === null) return false
  const servers = serversOf(assignments)
  return !memberLists(statements, plan.header, plan.body).some(({ statement }) =>
    isExactly(statement.members, servers),
  )
}
