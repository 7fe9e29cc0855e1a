import type { Cause } from '../model/cause.ts'
import { historyOf } from '../model/epoch.ts'
import type { NodeId } from '../model/ids.ts'
import { compareIds } from '../model/ids.ts'
import { levelOf } from '../model/level.ts'
import { retiredMax, votersMax } from '../model/limits.ts'
import type { Change } from '../model/plan.ts'
import { changeOf } from '../model/plan.ts'
import { admitNewcomers, changedAccess } from './access.ts'
import { isPresent } from './context.ts'
import type { PlanningContext } from './planning-context.ts'
import type { Draft } from './draft.ts'
import { evidenceFits, isMemberOf, memberLists, removalRequest, serversOf, stalledProof } from './evidence.ts'
import { enrol } from './newcomers.ts'
import { membersById } from '../model/member.ts'
import type { PlanAction, TicketFault, Wait } from './notes.ts'
import { nextVoters, voterForInitialiser } from './voters.ts'

/** Retires nodes, takes in newcomers and replaces voters. Voters retire only if the others can go on without them. */
export function nextRoster(context: PlanningContext, draft: Draft): Draft {
  const retired = replaceVoters(context, welcome(context, retire(context, draft)))
  const assigned = new Set(retired.assignments.map((one) => one.nodeId))
  const stuck = retired.voters.filter((id) => !assigned.has(id))
  if (stuck.length === 0) return retired
  const staying = replaceVoters(context, welcome(context, draft))
  return { ...staying, waits: [...staying.waits, { code: 'voters-cannot-leave', nodes: stuck }] }
}

/**
 * Retires banned workers, and those that left or were removed once a majority of the voters attests that they are gone.
 * Any other offline node stays in the plan.
 */
function retire(context: PlanningContext, draft: Draft): Draft {
  const { plan } = context
  if (context.deaths.size === 0) return draft
  const openChange = openChangeOf(context, draft)
  const lists = memberLists(context.statements, plan.header, plan.body)
  const listed = lists.flatMap(({ statement }) => statement.members)
  let result = draft
  for (const leaver of plan.body.assignments) {
    const proof = context.deaths.get(leaver.nodeId)
    if (proof === undefined) continue
    const isBanned = context.banned.has(leaver.nodeId)
    const isLeaver = context.left(leaver.nodeId)
    const request =
      isLeaver || isBanned ? undefined : removalRequest(context.statements, plan, leaver.nodeId, proof)
    if (!isLeaver && !isBanned && request === undefined) continue
    const now = draft.assignments.find((one) => one.nodeId === leaver.nodeId)
    // A former server stays until etcd no longer lists it: an address in use is not free.
    const free = now?.role === 'worker' && leaver.role === 'worker' && openChange?.node !== leaver.nodeId
    if (!free) continue
    if (listed.some((member) => isMemberOf(member, leaver))) continue
    // It may have been a server under an earlier plan. Without a list, we do not know if etcd still has its member.
    if (plan.header.phase === 'active' && lists.length === 0) {
      result = { ...result, waits: [...result.waits, { code: 'leaver-needs-list', name: leaver.name }] }
      continue
    }
    const evidence = [...result.evidence, ...proof.statements, ...(request === undefined ? [] : [request])]
    if (!evidenceFits(evidence.length)) break
    const cause: Extract<PlanAction, { code: 'node-retired' }>['cause'] = isBanned
      ? 'banned'
      : request === undefined
        ? 'left'
        : 'removed-by-order'
    const { nodeId, name, address4, lan } = leaver
    result = {
      ...result,
      assignments: result.assignments.filter((one) => one.nodeId !== nodeId),
      retired: [
        ...result.retired,
        { nodeId, name, address4, ...(lan && { lan }), reason: { code: cause } satisfies Cause },
      ].slice(-retiredMax),
      evidence,
      done: [...result.done, { code: 'node-retired', name, address4, cause }],
    }
  }
  return result
}

function openChangeOf(context: PlanningContext, draft: Draft): Change | null {
  return draft.header.openChange === undefined ? changeOf(context.plan.header) : draft.header.openChange
}

/** Adds all waiting nodes in one plan. */
function welcome(context: PlanningContext, draft: Draft): Draft {
  const { plan } = context
  const assigned = new Set(draft.assignments.map((one) => one.nodeId))
  const waiting = context.view.members
    .filter(
      (member) =>
        !assigned.has(member.record.nodeId) &&
        isPresent(member) &&
        member.record.networkId === context.networkId &&
        !context.foreign(member.record.nodeId) &&
        !context.banned.has(member.record.nodeId),
    )
    .map((member) => member.record.nodeId)
  const level = levelOf(plan.header)
  const able = waiting.filter((id) => (context.levelFor(id) ?? 1) >= level)
  const old = waiting.filter((id) => !able.includes(id))
  const members = membersById(context.view)
  const admission = admitNewcomers(
    {
      access: draft.access,
      networkId: context.networkId,
      retired: draft.retired,
      crypto: context.crypto,
      clock: context.clock,
      recordOf: (id) => members.get(id)?.record,
    },
    able.toSorted(compareIds),
  )
  const newcomers = admission.nodes
  const tooOld: readonly Wait[] = old.length === 0 ? [] : [{ code: 'too-old', level, nodes: old }]
  const outside = [...tooOld, ...notLetIn(admission.refused)]
  if (newcomers.length === 0) return { ...draft, waits: [...draft.waits, ...outside] }
  const enrolment = enrol(
    {
      assignments: draft.assignments,
      retired: draft.retired,
      held: plan.body.assignments.filter((one) => !assigned.has(one.nodeId)),
      prefix4: draft.spec.addresses.ipv4,
      prefix6: plan.body.prefix6,
    },
    newcomers,
    context.view,
    context.crypto,
  )
  const { added, unserved } = enrolment
  const prefix = draft.spec.addresses.ipv4
  const full: readonly Wait[] = unserved.length === 0 ? [] : [{ code: 'no-address', prefix, nodes: unserved }]
  const done: readonly PlanAction[] = added.length === 0 ? [] : [{ code: 'nodes-joined', nodes: added }]
  const passes = admission.passes.filter(({ nodeId }) => added.includes(nodeId))
  return {
    ...draft,
    assignments: enrolment.assignments,
    retired: enrolment.retired,
    access: changedAccess(draft.access, { passes, vouchers: admission.vouchers }),
    passes,
    done: [...draft.done, ...done],
    waits: [...draft.waits, ...outside, ...full],
  }
}

function notLetIn(
  refused: readonly { readonly node: NodeId; readonly fault: TicketFault }[],
): readonly Wait[] {
  const faults = new Set(refused.map(({ fault }) => fault))
  return [...faults].map((fault) => {
    const nodes = refused.flatMap((one) => (one.fault === fault ? [one.node] : []))
    return { code: 'not-let-in', fault, nodes }
  })
}

/** Whether a machine is creating or has created the k3s cluster, and which ones could do so instead. */
function makersOf({ plan, statements, present, canServe }: PlanningContext): {
  readonly isMaking: boolean
  readonly canMake: (id: NodeId) => boolean
} {
  const { phase, grant } = plan.header
  const hasStalled = phase === 'granted' && stalledProof(statements, plan.header) !== undefined
  const previous = hasStalled ? grant?.team[0] : undefined
  return {
    isMaking: phase !== 'chartered' && !hasStalled,
    canMake: (id) => id !== previous && present(id) && canServe(id),
  }
}

function replaceVoters(context: PlanningContext, draft: Draft): Draft {
  const { plan, candidateOf } = context
  const { voters: current, generation } = plan.header
  const history = historyOf(plan.header)
  const banned = new Set(current.filter((id) => context.banned.has(id)))
  const retired = new Set(
    current.filter((id) => !banned.has(id) && !draft.assignments.some((one) => one.nodeId === id)),
  )
  const isOut = (id: NodeId): boolean => retired.has(id) || banned.has(id)
  const dead = new Set(
    context.now < context.graceUntil ? [] : current.filter((id) => !isOut(id) && context.deaths.has(id)),
  )
  const { isMaking, canMake } = makersOf(context)
  const canInitialise = isMaking || current.some(canMake)
  // There is no room for another voter, and all of them stay: no need to look at other nodes.
  if (current.length === votersMax && retired.size + banned.size + dead.size === 0 && canInitialise)
    return draft
  const assigned = new Set(draft.assignments.map((one) => one.nodeId))
  const acknowledged = context.view.members
    .filter(({ record }) => record.plan.clusterId === history && record.plan.generation >= generation)
    .map(({ record }) => record.nodeId)
  const anywhere = acknowledged
    .filter((id) => assigned.has(id) && !current.includes(id) && context.stable(id))
    .map(candidateOf)
  const spares = anywhere.filter(({ id }) => context.together(id))
  // No voter can be added, and none must go: an odd number of voters stays as it is.
  const isSettled = retired.size + banned.size === 0 && dead.size < 2 && current.length % 2 === 1
  if ((canInitialise ? spares : anywhere).length === 0 && isSettled) return draft
  const servers = new Set(serversOf(draft.assignments).map((one) => one.nodeId))
  const isServer = (id: NodeId): boolean => servers.has(id)
  let voters = nextVoters({
    current,
    dead,
    retired,
    banned,
    candidateOf,
    isPresent: context.present,
    isServer,
    spares,
  })
  let forInitialiser = false
  if (!isMaking && !voters.some(canMake)) {
    const able = anywhere.filter((one) => canMake(one.id) && !voters.includes(one.id))
    const near = able.filter((one) => spares.includes(one))
    // A first server in another place is better than none.
    const swapped = voterForInitialiser(voters, candidateOf, near.length > 0 ? near : able)
    if (swapped !== undefined) {
      voters = swapped
      forInitialiser = true
    }
  }
  const joined = voters.filter((id) => !current.includes(id))
  const gone = current.filter((id) => !voters.includes(id))
  if (joined.length === 0 && gone.length === 0) return draft
  // If a voter also leaves the plan, the draft holds the proof already.
  const evidence = [
    ...new Set([...draft.evidence, ...gone.flatMap((id) => context.deaths.get(id)?.statements ?? [])]),
  ]
  if (!evidenceFits(evidence.length)) return draft
  return {
    ...draft,
    voters,
    header: { ...draft.header, voters },
    evidence,
    done: [...draft.done, { code: 'voters-changed', joined, gone, forInitialiser }],
  }
}
