import { accessOf } from '../model/access.ts'
import type { NodeId } from '../model/ids.ts'
import { levelMax, levelOf } from '../model/level.ts'
import { membersById } from '../model/member.ts'
import type { NodeAssignment, PlanBody } from '../model/plan.ts'
import { changeOf } from '../model/plan.ts'
import { rolloutOf } from '../model/rollout.ts'
import { changedAccess, newestPassOf, pendingAccess } from './access.ts'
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
import type { Candidate } from './fitness.ts'
import type { Deed } from './notes.ts'
import { nextRoles } from './roles.ts'
import { nextRoster } from './roster.ts'
import { serversWithTurn } from './rollout.ts'
import { pendingSpec } from './spec-change.ts'
import { chooseOtherTeam, chooseTeam, teamMax } from './team.ts'
import { nextLeases } from './reboot-leases.ts'

/**
 * The plan that should follow the certified one, or nothing, with reasons. Equal input gives an equal plan, whatever
 * the order of members and statements. Activation is a plan of its own. Any other plan does everything that is due: the
 * operator's request, one change of the control plane, retirements, newcomers and voters, and before `active` a grant.
 */
export function planNext(input: NextInput): Planned {
  const desk = prepare(input)
  const { plan } = desk
  const activation = activate(desk)
  if (activation !== undefined) return activation

  let draft: Draft = {
    header: {},
    spec: plan.body.spec,
    operatorSerial: plan.body.operatorSerial,
    assignments: plan.body.assignments,
    retired: plan.body.retired,
    voters: plan.header.voters,
    access: accessOf(plan.body),
    passes: [],
    rollout: rolloutOf(plan.body),
    evidence: [],
    done: [],
    waits: [],
  }
  draft = takeAccess(desk, takeOrder(desk, draft))
  if (plan.header.phase === 'active') draft = controlPlane(desk, draft)
  draft = nextLeases(desk, nextRoster(desk, draft))
  if (plan.header.phase !== 'active') draft = grant(desk, draft)
  return finish(desk, raiseLevel(desk, draft))
}

/** Activation comes before everything else, and changes nothing else, so that nothing competes with it. */
function activate(desk: PlanningContext): Planned | undefined {
  const { plan, crypto } = desk
  if (plan.header.phase !== 'granted') return undefined
  const ready = readyProof(desk.statements, plan.header, plan.body.assignments)
  const caHash = ready?.[0]?.statement.caHash
  if (ready === undefined || caHash === undefined) return undefined
  const body: PlanBody = { ...plan.body, caHash, passes: [], evidence: sortedEvidence(ready, crypto) }
  return {
    kind: 'propose',
    plan: childPlan(plan, { phase: 'active' }, body, crypto),
    done: [{ code: 'activated' }],
  }
}

function takeOrder(desk: PlanningContext, draft: Draft): Draft {
  const { order, waits } = pendingSpec(desk.plan, desk.statements)
  if (order === undefined) return { ...draft, waits: [...draft.waits, ...waits] }
  return {
    ...draft,
    spec: order.statement.spec,
    operatorSerial: order.statement.serial,
    evidence: [...draft.evidence, order],
    done: [...draft.done, { code: 'spec-changed', serial: order.statement.serial }],
    waits: [...draft.waits, ...waits],
  }
}

/** Applies pending access requests and bans. */
function takeAccess(desk: PlanningContext, draft: Draft): Draft {
  const { order, bans } = pendingAccess(desk.plan, desk.statements, desk.secrets)
  if (order === undefined && bans.length === 0) return draft
  const access = changedAccess(draft.access, { order, bans })
  const banned = access.banned.filter((id) => !draft.access.banned.includes(id))
  return {
    ...draft,
    access,
    evidence: [...draft.evidence, ...(order === undefined ? [] : [order]), ...bans],
    done: [
      ...draft.done,
      ...(order === undefined ? [] : [{ code: 'access-changed', admission: access.admission } as const]),
      ...(banned.length === 0 ? [] : [{ code: 'nodes-banned', nodes: banned } as const]),
    ],
  }
}

/** The first grant, or another one when a majority of the voters sees the current one stalled. */
function grant(desk: PlanningContext, draft: Draft): Draft {
  const { plan } = desk
  const former = plan.header.grant
  const stalled = former === null ? [] : stalledProof(desk.statements, plan.header)
  if (stalled === undefined) {
    const initialiser = former?.team[0] ?? ''
    return { ...draft, waits: [...draft.waits, { code: 'team-not-ready', initialiser }] }
  }
  const eligible = draft.assignments
    .map((assignment) => assignment.nodeId)
    .filter((id) => desk.present(id) && desk.canServe(id))
    .map(desk.candidateOf)
  const choice = { eligible, voters: draft.voters, controlPlane: draft.spec.controlPlane }
  const chosenBefore = draft.assignments
    .filter((one) => one.role === 'control-plane')
    .map((one) => one.nodeId)
  const doubtful = former === null ? chosenBefore.filter(desk.suspected) : []
  if (doubtful.length > 0 && eligible.length < Math.min(chosenBefore.length, teamMax)) {
    return { ...draft, waits: [...draft.waits, { code: 'team-in-doubt', nodes: doubtful }] }
  }
  const team =
    former === null
      ? chooseTeam({ ...choice, chosenBefore })
      : // It may be offline or halted by now. The rotation continues from its position anyway.
        chooseOtherTeam(choice, desk.candidateOf(former.team[0] as NodeId))
  if (team === undefined) return { ...draft, waits: [...draft.waits, { code: 'no-initialiser' }] }
  const initialiser = team[0] as NodeId
  return {
    ...draft,
    header: { ...draft.header, phase: 'granted', grant: { number: plan.header.generation + 1, team } },
    assignments: withTeam(draft.assignments, team),
    evidence: [...draft.evidence, ...stalled],
    done: [
      ...draft.done,
      former === null
        ? { code: 'granted', initialiser, servers: team.length }
        : { code: 'grant-revoked', from: former.team[0] ?? '', initialiser },
    ],
  }
}

function controlPlane(desk: PlanningContext, draft: Draft): Draft {
  const { plan, candidateOf } = desk
  // While a server reboots, only urgent changes may take another one out of etcd.
  const isUrgent = desk.deaths.size + desk.losses.size > 0 || changeOf(plan.header) !== null
  if (!isUrgent && serversWithTurn(draft.rollout.turns, draft.assignments).length > 0) return draft
  // Computed on demand: a settled control plane needs no spares.
  let spares: readonly Candidate[] | undefined
  const lists = memberLists(desk.statements, plan.header, plan.body)
  const leaving = new Set(listReaders(desk.statements, plan.header).filter(desk.left))
  // A node that is leaving, but still runs and whose k3s works.
  const isLeaver = (id: NodeId): boolean =>
    desk.leavers.includes(id) &&
    !desk.banned.has(id) &&
    !desk.halted(id) &&
    (desk.ready(id) || leaving.has(id))
  const heard = lists.filter(({ signer }) => desk.present(signer) || isLeaver(signer))
  // The list of a server whose k3s is not ready may be outdated.
  const fresh = heard.filter(({ signer }) => desk.ready(signer))
  const step = nextRoles({
    parent: plan,
    spec: draft.spec,
    assignments: draft.assignments,
    deaths: desk.deaths,
    losses: desk.losses,
    lists: fresh.length > 0 ? fresh : heard,
    formerLists: formerLists(desk.statements, plan.header, plan.body).filter(
      ({ signer }) => desk.present(signer) && !desk.halted(signer),
    ),
    leaving,
    isLeaver,
    isBanned: (id) => desk.banned.has(id),
    etcdAnswers: desk.etcdAnswers || !servesHere(desk),
    inGrace: desk.now < desk.graceUntil,
    isPresent: desk.present,
    hasHalted: desk.halted,
    candidateOf,
    spares: () => (spares ??= sparesOf(desk, draft.assignments).map(candidateOf)),
  })
  if (!('openChange' in step)) return { ...draft, waits: [...draft.waits, ...step] }
  return {
    ...draft,
    header: { ...draft.header, openChange: step.openChange },
    assignments: step.assignments,
    evidence: [...draft.evidence, ...step.evidence],
    done: [...draft.done, ...step.done],
  }
}

/** Workers that can become servers: those whose k3s is ready, or all of them if there are none. */
function sparesOf(desk: PlanningContext, assignments: readonly NodeAssignment[]): readonly NodeId[] {
  // A node with a reboot lease may reboot at any moment.
  const { turns } = rolloutOf(desk.plan.body)
  const isBusy = (id: NodeId): boolean => turns.some(({ nodeId }) => nodeId === id)
  const able = assignments.flatMap(({ nodeId: id, role }) =>
    role === 'worker' && !isBusy(id) && desk.stable(id) && desk.canServe(id) && !desk.foreign(id) ? [id] : [],
  )
  const ready = able.filter(desk.ready)
  return ready.length > 0 ? ready : able
}

/** Whether etcd should run on this node. One that has halted sees no members, but this says nothing about etcd. */
function servesHere({ plan, self, halted }: PlanningContext): boolean {
  const own = plan.body.assignments.find((one) => one.nodeId === self)
  return own?.role === 'control-plane' && !halted(self)
}

/** Raises the level of the cluster to the highest one that each machine of the plan has announced. */
function raiseLevel(desk: PlanningContext, draft: Draft): Draft {
  const level = levelOf(desk.plan.header)
  if (level === levelMax) return draft
  // A banned server may stay in the plan until it is replaced, and is never upgraded.
  const levels = draft.assignments.flatMap(({ nodeId }) =>
    draft.access.banned.includes(nodeId) ? [] : (desk.levelFor(nodeId) ?? level),
  )
  const common = Math.min(levelMax, ...levels)
  if (common <= level) return draft
  const done: readonly Deed[] = [...draft.done, { code: 'level-raised', level: common }]
  return { ...draft, header: { ...draft.header, level: common }, done }
}

function finish(desk: PlanningContext, draft: Draft): Planned {
  if (draft.done.length === 0) {
    return { kind: 'nothing', waits: draft.waits.length > 0 ? draft.waits : [{ code: 'all-is-well' }] }
  }
  const level = draft.header.level ?? levelOf(desk.plan.header)
  const members = membersById(desk.view)
  const recordOf = (id: NodeId): PlannedMember['record'] | undefined => members.get(id)?.record
  const after = (id: NodeId): number =>
    newestPassOf(id, { ...desk, access: draft.access, recordOf }, desk.statements)
  const body: PlanBody = {
    ...desk.plan.body,
    spec: draft.spec,
    operatorSerial: draft.operatorSerial,
    assignments: draft.assignments,
    retired: draft.retired.map((one) =>
      desk.plan.body.retired.includes(one) || level === 1 ? one : { ...one, after: after(one.nodeId) },
    ),
    access: draft.access,
    passes: draft.passes,
    rollout: draft.rollout.serial === 0 ? null : draft.rollout,
    evidence: sortedEvidence(draft.evidence, desk.crypto),
  }
  return {
    kind: 'propose',
    plan: childPlan(desk.plan, draft.header, body, desk.crypto),
    done: draft.done,
  }
}
