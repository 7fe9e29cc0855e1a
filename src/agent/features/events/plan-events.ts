import type { WrittenCause } from '../../../core/model/cause.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import { levelOf } from '../../../core/model/level.ts'
import type { ClusterPlan, PlanHeader } from '../../../core/model/plan.ts'
import { assignmentOf, changeOf } from '../../../core/model/plan.ts'
import { rolloutOf } from '../../../core/model/rollout.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { serversOf } from '../../../core/planner/evidence.ts'
import { causeOfLevel1 } from '../../../core/planner/level1-causes.ts'
import { causeText } from '../../../core/planner/sentences.ts'
import { counted, listed } from '../../../core/status/phrases.ts'
import type { EventDraft } from './entry.ts'
import {
  about,
  admissions,
  headerRequest,
  keyText,
  plannedNames,
  requestsApplied,
  signerIn,
} from './requests.ts'

/** Two plans, and the names of their nodes. */
interface Step {
  readonly before: ClusterPlan | undefined
  readonly after: ClusterPlan
  readonly name: (id: NodeId) => string
  readonly names: (ids: readonly NodeId[]) => string
}

/** How a plan differs from an earlier one, as at least one event. Pure: every node gets the same events. */
export function planEvents(
  before: ClusterPlan | undefined,
  after: ClusterPlan,
  skipped: readonly PlanHeader[] = [],
): readonly EventDraft[] {
  const name = plannedNames(before, after)
  const step = { before, after, name, names: (ids: readonly NodeId[]) => listed(ids.map(name).toSorted(), 8) }
  const drafts = [
    ...[...skipped, after.header].flatMap((header) => headerRequest({ ...after, header })),
    ...(before === undefined ? [] : requestsApplied(before, after)),
    ...admissions(after),
    ...bootstrap(step),
    ...etcd(step),
    ...roster(step),
    ...decisions(step),
    ...rollout(step),
  ]
  return drafts.length > 0
    ? drafts
    : [{ code: 'PlanChanged', text: `Plan ${after.header.generation} changes no role or setting.` }]
}

function bootstrap({ before, after, name, names }: Step): readonly EventDraft[] {
  const { grant, phase, clusterId, epoch } = after.header
  const drafts: EventDraft[] = []
  if (before === undefined) {
    const ids = after.body.assignments.map(({ nodeId }) => nodeId)
    const text = `${names(ids)} agreed to bootstrap cluster ${clusterId.slice(0, 8)}.`
    drafts.push({ code: 'InitialPlanAgreed', text, fields: { clusterId } })
  }
  const [first, ...others] = grant?.team ?? []
  if (first !== undefined && grant?.number !== before?.header.grant?.number && epoch === 0) {
    const stalled = before?.header.grant?.team[0]
    const cause = stalled === undefined || stalled === first ? '' : `${name(stalled)} made no progress, so `
    const team = others.length === 0 ? '' : `; ${names(others)} will join it`
    drafts.push({
      code: 'FirstServerChosen',
      text: `${cause}${name(first)} is the first server and starts k3s${team}.`,
      subject: first,
    })
  }
  if (phase === 'active' && before?.header.phase !== 'active') {
    const servers = serversOf(after.body.assignments).map(({ nodeId }) => nodeId)
    const text = `The cluster is ${epoch === 0 ? 'bootstrapped' : 'active again'}, with ${counted(servers.length, 'server')}: ${names(servers)}.`
    drafts.push({ code: 'Bootstrapped', text })
  }
  return drafts
}

function roster({ before, after, name, names }: Step): readonly EventDraft[] {
  if (before === undefined) return []
  const earlier = new Map(before.body.assignments.map((one) => [one.nodeId, one]))
  const drafts: EventDraft[] = []
  const joined = after.body.assignments.flatMap(({ nodeId }) => (earlier.has(nodeId) ? [] : nodeId))
  if (joined.length > 0)
    drafts.push({ code: 'NodeJoined', text: `${names(joined)} joined the cluster.`, ...about(joined, name) })
  for (const { nodeId: subject, role, reason } of after.body.assignments) {
    const cause = codeOf(reason)
    // The choice of the first server names these.
    if ((earlier.get(subject)?.role ?? 'worker') === role || cause === 'initialiser' || cause === 'team')
      continue
    const why = causeText(reason).replace(/^(left|joins) the control plane: /, '')
    drafts.push(
      cause === 'server-ended' || cause === 'dead-and-out-of-etcd'
        ? { code: 'ServerLost', text: `${name(subject)} is no longer a server: ${why}.`, subject }
        : {
            code: 'RoleChanged',
            text: `${name(subject)} becomes a ${role === 'worker' ? 'worker' : 'server'} (${why}).`,
            subject,
            fields: { role },
          },
    )
  }
  for (const subject of earlier.keys()) {
    if (assignmentOf(after.body, subject) !== undefined) continue
    const retired = after.body.retired.find(({ nodeId }) => nodeId === subject)
    const signer = signerIn(after, (one) => one.kind === 'remove' && one.subject === subject)
    const text =
      signer === ''
        ? `${name(subject)} is no longer in the cluster${retired === undefined ? '' : `: ${causeText(retired.reason)}`}.`
        : `${keyText(signer)} removed ${name(subject)} from the cluster.`
    drafts.push({ code: 'NodeRemoved', text, subject, fields: signer === '' ? {} : { signer } })
  }
  return drafts
}

function codeOf(cause: WrittenCause): string | undefined {
  return (typeof cause === 'string' ? causeOfLevel1(cause) : cause)?.code
}

function etcd({ before, after, name, names }: Step): readonly EventDraft[] {
  const change = before && changeOf(before.header)
  if (!change || sameData(change, changeOf(after.header)) || before.header.epoch !== after.header.epoch)
    return []
  const subject = change.node
  const isServer = assignmentOf(after.body, subject)?.role === 'control-plane'
  // A change that was given up shows as a change of role.
  if (isServer === (change.kind === 'remove')) return []
  if (!isServer) {
    const isPostponed =
      changeOf(after.header)?.kind === 'remove' &&
      after.body.evidence.every(({ statement }) => statement.kind !== 'members')
    return isPostponed
      ? []
      : [{ code: 'EtcdChanged', text: `${name(subject)} was removed from etcd.`, subject }]
  }
  const servers = serversOf(before.body.assignments).map(({ nodeId }) => nodeId)
  if (servers.length < after.body.spec.controlPlane)
    return [{ code: 'EtcdChanged', text: `${name(subject)} has joined etcd.`, subject }]
  return [
    {
      code: 'ServerReplaced',
      text: `${name(subject)} has joined etcd. The control plane is complete: ${names(servers)}.`,
      subject,
    },
  ]
}

function decisions({ before, after, names }: Step): readonly EventDraft[] {
  if (before === undefined) return []
  const drafts: EventDraft[] = []
  const voters = names(after.header.voters)
  if (!sameData(before.header.voters, after.header.voters))
    drafts.push({ code: 'VotersChanged', text: `The voters are now ${voters}.`, fields: { voters } })
  const level = String(levelOf(after.header))
  if (levelOf(after.header) > levelOf(before.header))
    drafts.push({
      code: 'LevelRaised',
      text: `The cluster switched to protocol level ${level}.`,
      fields: { level },
    })
  return drafts
}

function rollout({ before, after, name, names }: Step): readonly EventDraft[] {
  const [was, is] = [rolloutOf(before?.body ?? {}), rolloutOf(after.body)]
  const failures = is.failures.filter((one) => !was.failures.some((other) => sameData(one, other)))
  const only = (from: typeof is, others: typeof is): readonly NodeId[] =>
    from.turns.flatMap((one) => (others.turns.some((other) => sameData(one, other)) ? [] : one.nodeId))
  const ended = only(was, is).filter((id) => !failures.some(({ nodeId }) => nodeId === id))
  const granted = only(is, was)
  const drafts = failures.map(({ nodeId, fault }): EventDraft => ({
    code: 'RolloutHalted',
    text: `${name(nodeId)} rolled back, so the rollout is halted: ${fault.replace(/\.$/, '')}.`,
    subject: nodeId,
    fields: { fault },
  }))
  if (ended.length > 0)
    drafts.push({
      code: 'RebootFinished',
      text: `The rollout no longer waits for ${names(ended)}.`,
      ...about(ended, name),
    })
  if (granted.length > 0)
    drafts.push({
      code: 'RebootGranted',
      text: `${names(granted)} may restart for the rollout.`,
      ...about(granted, name),
    })
  return drafts
}
