import type { NodeId } from '../../src/core/model/ids.ts'
import type { EtcdMember } from '../../src/core/model/member.ts'
import type { Change, ClusterPlan, NodeAssignment } from '../../src/core/model/plan.ts'
import { changeOf } from '../../src/core/model/plan.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import { bannedIn, endedLives, lostMember, memberLists, serversOf } from './evidence.ts'
import { restoreIn } from './histories.ts'
import type { Finding } from './violations.ts'

type Of<K extends Change['kind']> = Extract<Change, { readonly kind: K }>

/** How one plan of an active cluster changes the control plane of its parent. */
interface Step {
  readonly before: ClusterPlan
  readonly after: ClusterPlan
  /** Servers of the two plans. */
  readonly was: readonly NodeAssignment[]
  readonly is: readonly NodeAssignment[]
  /** The change of the parent that is no longer open, and the one that this plan opens. */
  readonly ended: Change | null
  readonly begun: Change | null
  /** Whether the addition that ended is taken back. */
  readonly isGivenUp: boolean
  readonly lists: readonly (readonly EtcdMember[])[]
}

/**
 * S6, S7: from the grant to `active` the servers are the team. From then on the roles differ from those of the parent
 * by the change that the plan opens, or by an addition that it gives up, and by nothing else. Each change begins and
 * ends as docs/internals/protocol.md says.
 */
export function controlPlaneViolations(before: ClusterPlan, after: ClusterPlan): readonly Finding[] {
  const first = restoreIn(after.header)?.first
  if (first !== undefined && (after.header.phase !== 'granted' || after.header.grant?.team.join() !== first))
    return [['S6', 'a restore is not granted to its first server alone']]
  if (before.header.phase !== 'active' || first !== undefined)
    return isTeam(after) ? [] : [['S6', 'its servers are not the team']]
  const step = stepOf(before, after)
  const texts = [rolesViolation(step), endViolation(step), beginningViolation(step)]
  const violations: Finding[] = texts.flatMap((text) => (text === undefined ? [] : [['S6', text]]))
  const { was, is, isGivenUp } = step
  const isAsBefore = before.header.openChange === null && is.length === was.length
  if (after.header.openChange === null && is.length % 2 === 0 && !isGivenUp && !isAsBefore)
    violations.push(['S7', `${is.length} servers, and no change is open`])
  return violations
}

function isTeam(plan: ClusterPlan): boolean {
  const { grant } = plan.header
  const servers = idsOf(serversOf(plan))
  return grant === null || (servers.length % 2 === 1 && isSame(servers, grant.team))
}

function stepOf(before: ClusterPlan, after: ClusterPlan): Step {
  const [open, next] = [changeOf(before.header), changeOf(after.header)]
  const goesOn = sameData(open, next)
  const is = serversOf(after)
  return {
    before,
    after,
    was: serversOf(before),
    is,
    ended: goesOn ? null : open,
    begun: goesOn ? null : next,
    isGivenUp: open !== null && open.kind !== 'remove' && next === null && !has(is, open.node),
    lists: memberLists(before, after),
  }
}

/** Whoever becomes a server, or is one no more, must be the node of the change. */
function rolesViolation(step: Step): string | undefined {
  const { before, was, is, ended, begun, isGivenUp } = step
  // With an addition one dead server may go that somebody has deleted from etcd: there is no member to remove.
  const deleted = was.find(({ nodeId }) => !has(is, nodeId) && isDead(step, nodeId))?.nodeId
  const gone = begun !== null && begun.kind !== 'remove' ? deleted : isGivenUp ? ended?.node : begun?.node
  const servers = idsOf(is)
  const expected = [
    ...idsOf(was).filter((id) => id !== gone),
    ...(begun === null || begun.kind === 'remove' ? [] : [begun.node]),
  ]
  if (isSame(servers, expected)) return undefined
  const [found, right] = [servers, expected].map((ids) => ids.map((id) => nameOf(before, id)).join(', '))
  return `its servers are ${found}, and by the change that it names they are ${right}`
}

/** A change ends when etcd has carried it out. The exceptions are those of docs/internals/protocol.md. */
function endViolation(step: Step): string | undefined {
  const { before, was, ended, begun, isGivenUp, lists } = step
  if (ended === null) return undefined
  const name = nameOf(before, ended.node)
  if (isGivenUp)
    return was.some(({ nodeId }) => isOver(step, nodeId))
      ? undefined
      : `the addition of ${name} is given up for no reason`
  // What ended was a removal, or the return of a former server, which was in etcd all the time.
  const mayWait = ended.kind !== 'add'
  const isOvertaken = mayWait && begun?.kind === 'remove' && has(was, begun.node) && isOver(step, begun.node)
  return isOvertaken ||
    begun?.kind === 'return' ||
    lists.some((members) => isCarriedOut(step, ended, members))
    ? undefined
    : `the change of ${name} ends before etcd has carried it out`
}

/**
 * Whether etcd lists the servers of the parent, and nobody else. If the next change removes the member of a worker,
 * more such members may be left over, but not the one that the change before was to remove.
 */
function isCarriedOut({ before, was, begun }: Step, ended: Change, members: readonly EtcdMember[]): boolean {
  const own = members.filter((member) => isOf(member, was))
  const others = members.filter((member) => !isOf(member, was))
  const mayHaveOthers = begun?.kind === 'remove' && !has(was, begun.node)
  return (
    isExactly(own, was) &&
    others.every(
      (member) =>
        mayHaveOthers &&
        (ended.kind !== 'remove' || member.id !== ended.etcdMemberId) &&
        isOf(member, before.body.assignments),
    )
  )
}

function beginningViolation(step: Step): string | undefined {
  if (step.begun === null) return undefined
  const name = nameOf(step.before, step.begun.node)
  switch (step.begun.kind) {
    case 'return':
      return returnViolation(step, step.begun, name)
    case 'add':
      return additionViolation(step, step.begun, name)
    case 'remove':
      return removalViolation(step, step.begun, name)
  }
}

/** Only where no server is left, and by the list of the one that returns. */
function returnViolation(step: Step, { node, etcdMemberId }: Of<'return'>, name: string): string | undefined {
  const { before, after, was } = step
  const own = before.body.assignments.filter(({ nodeId }) => nodeId === node)
  const isServing = memberLists(before, after, [node]).some((members) =>
    members.some((member) => member.id === etcdMemberId && !member.learner && isOf(member, own)),
  )
  if (!isServing) return `${name} gets its role back, and does not list itself in etcd`
  return was.every(({ nodeId }) => isOver(step, nodeId))
    ? undefined
    : `${name} gets its role back beside a server`
}

/** etcd takes in nobody while it is not what the plan says. */
function additionViolation({ is, lists }: Step, { node }: Of<'add'>, name: string): string | undefined {
  const others = is.filter(({ nodeId }) => nodeId !== node)
  return lists.some((members) => isExactly(members, others))
    ? undefined
    : `${name} is added, and etcd does not list the other servers`
}

/** A server goes if the spec wants fewer, or if it is over; a worker that etcd still lists goes in any case. */
function removalViolation(
  step: Step,
  { node, etcdMemberId }: Of<'remove'>,
  name: string,
): string | undefined {
  const { before, after, was, lists } = step
  const own = before.body.assignments.filter(({ nodeId }) => nodeId === node)
  if (!lists.some((members) => members.some((member) => member.id === etcdMemberId && isOf(member, own))))
    return `the removal of ${name} names no member of etcd that is its own`
  const wanted = after.body.spec.controlPlane
  const isSurplus = was.length > wanted - ((wanted + 1) % 2)
  return !has(was, node) || isSurplus || isOver(step, node, etcdMemberId)
    ? undefined
    : `${name} loses its role on the word of no majority`
}

/** Whether a node is dead by the word of a majority, or banned. */
function isDead({ before, after }: Step, id: NodeId): boolean {
  return endedLives(before, after, id).length > 0 || bannedIn(after).includes(id)
}

/** Whether a server is dead by the word of a majority, is banned, or has lost the data of this member by its own word. */
function isOver(step: Step, id: NodeId, memberId?: string): boolean {
  const lost = lostMember(step.before, step.after, id)
  return isDead(step, id) || (lost !== undefined && lost === (memberId ?? lost))
}

/** Whether this list has each of these nodes once, as a voter, and nobody else. */
function isExactly(members: readonly EtcdMember[], nodes: readonly NodeAssignment[]): boolean {
  return (
    members.every(({ learner }) => !learner) &&
    isSame(
      members.map(({ address }) => address),
      nodes.map(({ address4 }) => address4),
    )
  )
}

function isSame(one: readonly string[], other: readonly string[]): boolean {
  return one.toSorted().join() === other.toSorted().join()
}

function isOf({ address }: EtcdMember, nodes: readonly NodeAssignment[]): boolean {
  return nodes.some(({ address4 }) => address4 === address)
}

function has(nodes: readonly NodeAssignment[], id: NodeId): boolean {
  return nodes.some(({ nodeId }) => nodeId === id)
}

function idsOf(nodes: readonly NodeAssignment[]): readonly NodeId[] {
  return nodes.map(({ nodeId }) => nodeId)
}

function nameOf({ body }: ClusterPlan, id: NodeId): string {
  return body.assignments.find(({ nodeId }) => nodeId === id)?.name ?? id
}
