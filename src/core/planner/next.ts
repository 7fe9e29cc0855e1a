import { accessOf } from '../model/access.ts'
import type { NodeId } from '../model/ids.ts'
import { levelMax, levelMin, levelOf } from '../model/level.ts'
import { membersById } from '../model/member.ts'
import type { ClusterPlan, NodeAssignment, PlanBody } from '../model/plan.ts'
import { changeOf } from '../model/plan.ts'
import { rolloutOf } from '../model/rollout.ts'
import { changedAccess, newestTicketOf, pendingAccess } from './access.ts'
import type { NextInput, Planned, PlannedMember } from './context.ts'
import type { PlanningContext } from './planning-context.ts'
import { prepare } from './planning-context.ts'
import type { Draft } from './draft.ts'
import { childPlan, withTeam } from './draft.ts'
import {
  formerLists,
  listReaders,
  memberLists,
  readyProof,
  sortedEvidence,
  stalledProof,
} from './evidence.ts'
import { planRequested } from './epoch.ts'
import type { Candidate } from './fitness.ts'
import { withLanAddresses } from './lan.ts'
import type { PlanAction, Wait } from './notes.ts'
import { awaitingConfig, isOutdated } from './outdated.ts'
import { nextRoles } from './roles.ts'
import { nextRoster } from './roster.ts'
import { serversWithLease } from './rollout.ts'
import { pendingSpec } from './spec-change.ts'
import { chooseOtherTeam, chooseTeam, teamMax } from './team.ts'
import { nextLeases } from './reboot-leases.ts'

/**
 * The plan that should follow the certified one, or nothing, with reasons. Equal input gives an equal plan, whatever
 * the order of members and statements. Activation is a plan of its own. Any other plan does everything that is due: the
 * operator's request, one change of the control plane, retirements, newcomers and voters, and before `active` a grant.
 */
export function planNext(input: NextInput): Planned {
  const context = prepare(input)
  const { plan } = context
  if (levelOf(plan.header) < levelMin) return leaveOldLevel(context)
  const requested = planRequested(plan, context.statements, context.crypto)
  if (requested !== undefined) return requested
  const activation = activate(context)
  if (activation !== undefined) return activation

  let draft = unchanged(plan)
  draft = takeAccess(context, takeSpecRequest(context, draft))
  if (plan.header.phase === 'active') draft = controlPlane(context, draft)
  draft = nextLeases(context, numberLan(context, nextRoster(context, draft)))
  if (plan.header.phase !== 'active') draft = grant(context, draft)
  return finish(context, raiseLevel(context, draft))
}

function unchanged({ header, body }: ClusterPlan): Draft {
  return {
    header: {},
    spec: body.spec,
    operatorSerial: body.operatorSerial,
    assignments: body.assignments,
    retired: body.retired,
    voters: header.voters,
    access: accessOf(body),
    passes: [],
    rollout: rolloutOf(body),
    evidence: [],
    done: [],
    waits: [],
  }
}

/** Below `levelMin`, some nodes may not read what this version writes. So it only raises the level, once all of them can. */
function leaveOldLevel(context: PlanningContext): Planned {
  const raised = raiseLevel(context, unchanged(context.plan))
  return (raised.header.level ?? 0) >= levelMin
    ? finish(context, raised)
    : { kind: 'nothing', waits: [{ code: 'level-too-low' }] }
}

/** Activation comes before everything else, and changes nothing else, so that nothing competes with it. */
function activate(context: PlanningContext): Planned | undefined {
  const { plan, crypto } = context
  if (plan.header.phase !== 'granted') return undefined
  const ready = readyProof(context.statements, plan.header, plan.body.assignments)
  const caHash = ready?.[0]?.statement.caHash
  if (ready === undefined || caHash === undefined) return undefined
  const body: PlanBody = { ...plan.body, caHash, passes: [], evidence: sortedEvidence(ready, crypto) }
  return {
    kind: 'propose',
    plan: childPlan(plan, { phase: 'active' }, body, crypto),
    done: [{ code: 'activated' }],
  }
}

function takeSpecRequest(context: PlanningContext, draft: Draft): Draft {
  const { request, waits } = pendingSpec(context.plan, context.statements)
  if (request === undefined) return { ...draft, waits: [...draft.waits, ...waits] }
  return {
    ...draft,
    spec: request.statement.spec,
    operatorSerial: request.statement.serial,
    evidence: [...draft.evidence, request],
    done: [...draft.done, { code: 'spec-changed', serial: request.statement.serial }],
    waits: [...draft.waits, ...waits],
  }
}

function numberLan({ plan, view }: PlanningContext, draft: Draft): Draft {
  const assignments = withLanAddresses(draft.spec.lan, draft, plan.body, view)
  if (assignments === draft.assignments) return draft
  return { ...draft, assignments, done: [...draft.done, { code: 'lan-numbered' }] }
}

/** Applies pending access requests and bans. */
function takeAccess(context: PlanningContext, draft: Draft): Draft {
  const request = pendingAccess(context.plan, context.statements, context.secrets)
  const { bans, waits } = context.pendingBans
  if (request === undefined && bans.length === 0) return { ...draft, waits: [...draft.waits, ...waits] }
  const access = changedAccess(draft.access, { request, bans })
  const banned = access.banned.filter((id) => !draft.access.banned.includes(id))
  return {
    ...draft,
    access,
    evidence: [...draft.evidence, ...(request === undefined ? [] : [request]), ...bans],
    done: [
      ...draft.done,
      ...(request === undefined ? [] : [{ code: 'access-changed', admission: access.admission } as const]),
      ...(banned.length === 0 ? [] : [{ code: 'nodes-banned', nodes: banned } as const]),
    ],
  }
}

/** The first grant, or another one when a majority of the voters sees the current one stalled. */
function grant(context: PlanningContext, draft: Draft): Draft {
  const { plan } = context
  const previous = plan.header.grant
  const stalled = previous === null ? [] : stalledProof(context.statements, plan.header)
  if (stalled === undefined) {
    const initialiser = previous?.team[0] ?? ''
    return { ...draft, waits: [...draft.waits, { code: 'team-not-ready', initialiser }] }
  }
  const eligible = draft.assignments
    .map((assignment) => assignment.nodeId)
    .filter((id) => context.present(id) && context.canServe(id))
    .filter((id) => draft.voters.includes(id) || context.together(id))
    .map(context.candidateOf)
  const choice = { eligible, voters: draft.voters, controlPlane: draft.spec.controlPlane }
  const chosenBefore = draft.assignments
    .filter((one) => one.role === 'control-plane')
    .map((one) => one.nodeId)
  const doubtful = previous === null ? chosenBefore.filter(context.suspected) : []
  if (doubtful.length > 0 && eligible.length < Math.min(chosenBefore.length, teamMax)) {
    return { ...draft, waits: [...draft.waits, { code: 'team-in-doubt', nodes: doubtful }] }
  }
  const team =
    previous === null
      ? chooseTeam({ ...choice, chosenBefore })
      : // It may be offline or halted by now. The rotation continues from its position anyway.
        chooseOtherTeam(choice, context.candidateOf(previous.team[0] as NodeId))
  if (team === undefined) return { ...draft, waits: [...draft.waits, { code: 'no-initialiser' }] }
  const initialiser = team[0] as NodeId
  return {
    ...draft,
    header: { ...draft.header, phase: 'granted', grant: { number: plan.header.generation + 1, team } },
    assignments: withTeam(draft.assignments, team),
    evidence: [...draft.evidence, ...stalled],
    done: [
      ...draft.done,
      previous === null
        ? { code: 'granted', initialiser, servers: team.length }
        : { code: 'grant-revoked', from: previous.team[0] ?? '', initialiser },
    ],
  }
}

function controlPlane(context: PlanningContext, draft: Draft): Draft {
  const { plan, candidateOf } = context
  // While a server reboots, only urgent changes may take another one out of etcd.
  const isUrgent = context.deaths.size + context.losses.size > 0 || changeOf(plan.header) !== null
  if (!isUrgent && serversWithLease(draft.rollout.turns, draft.assignments).length > 0) return draft
  // Computed on demand: a settled control plane needs no spares.
  let spares: Spares | undefined
  const lists = memberLists(context.statements, plan.header, plan.body)
  const leaving = new Set(listReaders(context.statements, plan.header).filter(context.left))
  // A node that is leaving, but still runs and whose k3s works.
  const isLeaver = (id: NodeId): boolean =>
    context.leavers.includes(id) &&
    !context.banned.has(id) &&
    !context.halted(id) &&
    (context.ready(id) || leaving.has(id))
  const heard = lists.filter(({ signer }) => context.present(signer) || isLeaver(signer))
  // The list of a server whose k3s is not ready may be outdated.
  const fresh = heard.filter(({ signer }) => context.ready(signer))
  const step = nextRoles({
    parent: plan,
    spec: draft.spec,
    assignments: draft.assignments,
    deaths: context.deaths,
    losses: context.losses,
    lists: fresh.length > 0 ? fresh : heard,
    formerLists: formerLists(context.statements, plan.header, plan.body).filter(
      ({ signer }) => context.present(signer) && !context.halted(signer),
    ),
    leaving,
    isLeaver,
    isBanned: (id) => context.banned.has(id),
    etcdAnswers: context.etcdAnswers || !servesHere(context),
    inGrace: context.now < context.graceUntil,
    isPresent: context.present,
    hasHalted: context.halted,
    candidateOf,
    spares: () => (spares ??= promotable(context, draft)).candidates,
  })
  if (!('openChange' in step)) return { ...draft, waits: [...draft.waits, ...step, ...(spares?.waits ?? [])] }
  return {
    ...draft,
    header: { ...draft.header, openChange: step.openChange },
    assignments: step.assignments,
    evidence: [...draft.evidence, ...step.evidence],
    done: [...draft.done, ...step.done],
  }
}

interface Spares {
  readonly candidates: readonly Candidate[]
  readonly waits: readonly Wait[]
}

/** The spares, without those that get the current configuration first. */
function promotable(context: PlanningContext, { assignments, rollout, voters, spec }: Draft): Spares {
  const { plan, view, now, clock } = context
  const workers = sparesOf(context, assignments, context.canServe)
  const awaiting = awaitingConfig(workers, {
    ...{ assignments, rollout, view, now, clock },
    header: { ...plan.header, voters },
    deadAfterMs: spec.timers.deadAfterMs,
    isChanging: changeOf(plan.header) !== null,
  })
  const members = membersById(view)
  const candidates = [...workers, ...sparesOf(context, assignments, context.canWitness)]
    .filter((id) => !awaiting.includes(id))
    .map((id) => ({ ...context.candidateOf(id), isOutdated: isOutdated(members.get(id), rollout) }))
  const names = assignments.filter(({ nodeId }) => awaiting.includes(nodeId)).map(({ name }) => name)
  return { candidates, waits: names.length === 0 ? [] : [{ code: 'config-first', names }] }
}

/** Workers that can become servers: those whose k3s is ready, or all of them if there are none. */
function sparesOf(
  context: PlanningContext,
  assignments: readonly NodeAssignment[],
  isAble: (id: NodeId) => boolean,
): readonly NodeId[] {
  // A node with a reboot lease may reboot at any moment.
  const { turns: leases } = rolloutOf(context.plan.body)
  const isBusy = (id: NodeId): boolean => leases.some(({ nodeId }) => nodeId === id)
  const able = assignments.flatMap(({ nodeId: id, role }) =>
    role === 'worker' && !isBusy(id) && context.stable(id) && isAble(id) && !context.foreign(id) ? [id] : [],
  )
  const near = able.filter(context.together)
  const ready = near.filter(context.ready)
  return ready.length > 0 ? ready : near
}

/** Whether etcd should run on this node. One that has halted sees no members, but this says nothing about etcd. */
function servesHere({ plan, self, halted }: PlanningContext): boolean {
  const own = plan.body.assignments.find((one) => one.nodeId === self)
  return own?.role === 'control-plane' && !halted(self)
}

/** Raises the level of the cluster to the highest one that each machine of the plan has announced. */
function raiseLevel(context: PlanningContext, draft: Draft): Draft {
  const level = levelOf(context.plan.header)
  if (level === levelMax) return draft
  // A banned server may stay in the plan until it is replaced, and is never upgraded.
  // A node that this plan retires still has to read it, and may be one of its voters.
  const levels = [...context.plan.body.assignments, ...draft.assignments].flatMap(({ nodeId }) =>
    draft.access.banned.includes(nodeId) ? [] : (context.levelFor(nodeId) ?? level),
  )
  const common = Math.min(levelMax, ...levels)
  if (common <= level) return draft
  const done: readonly PlanAction[] = [...draft.done, { code: 'level-raised', level: common }]
  return { ...draft, header: { ...draft.header, level: common }, done }
}

function finish(context: PlanningContext, draft: Draft): Planned {
  if (draft.done.length === 0) {
    return { kind: 'nothing', waits: draft.waits.length > 0 ? draft.waits : [{ code: 'all-is-well' }] }
  }
  const members = membersById(context.view)
  const recordOf = (id: NodeId): PlannedMember['record'] | undefined => members.get(id)?.record
  const after = (id: NodeId): number =>
    newestTicketOf(id, { ...context, access: draft.access, recordOf }, context.statements)
  const body: PlanBody = {
    ...context.plan.body,
    spec: draft.spec,
    operatorSerial: draft.operatorSerial,
    assignments: draft.assignments,
    retired: draft.retired.map((one) =>
      context.plan.body.retired.includes(one) ? one : { ...one, after: after(one.nodeId) },
    ),
    access: draft.access,
    passes: draft.passes,
    rollout: draft.rollout.serial === 0 ? null : draft.rollout,
    evidence: sortedEvidence(draft.evidence, context.crypto),
  }
  return {
    kind: 'propose',
    plan: childPlan(context.plan, draft.header, body, context.crypto),
    done: draft.done,
  }
}
