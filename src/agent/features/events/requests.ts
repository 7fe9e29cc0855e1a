import { withoutSecrets } from '../../../config/secrets.ts'
import type { AccessSettings } from '../../../core/model/access.ts'
import { accessOf } from '../../../core/model/access.ts'
import { hex } from '../../../core/model/bytes.ts'
import type { NodeId } from '../../../core/model/ids.ts'
import { shortId } from '../../../core/model/ids.ts'
import { isObject } from '../../../core/model/json.ts'
import type { ClusterPlan } from '../../../core/model/plan.ts'
import type { RolloutSettings } from '../../../core/model/rollout.ts'
import { hasTarget, rolloutOf } from '../../../core/model/rollout.ts'
import { sameData } from '../../../core/model/same-data.ts'
import type { EpochStatement, SignedStatement, Statement } from '../../../core/model/statement.ts'
import { listed } from '../../../core/status/phrases.ts'
import { targetText } from '../../../core/status/rollout-machine.ts'
import { weeklyText } from '../../../core/model/window.ts'
import type { EventDraft } from './entry.ts'

// The audit log: which key signed what, and what that changed. Every node must arrive at the same sentences, so they depend
// only on plans and requests.

/** The name of a node in a plan, or else the end of its id. */
export function plannedNames(...plans: readonly (ClusterPlan | undefined)[]): (id: NodeId) => string {
  const all = plans.flatMap((plan) =>
    plan === undefined ? [] : [...plan.body.retired, ...plan.body.assignments],
  )
  const names = new Map(all.map(({ nodeId, name }) => [nodeId, name]))
  return (id) => names.get(id) ?? shortId(id)
}

export function keyText(signer: string): string {
  return signer === '' ? 'An operator key' : `Operator key ${signer.slice(0, 8)}`
}

/** The event for a request that a node has accepted; undefined for the statements of nodes. */
export function requestReceived(
  { statement, signer, signature }: SignedStatement,
  plan: ClusterPlan | undefined,
): EventDraft | undefined {
  const wish = wishOf(statement, plan)
  if (wish === undefined || !/^[0-9a-f]{64}$/.test(signer)) return undefined
  return {
    code: 'RequestReceived',
    text: `${keyText(signer)} signed a request to ${wish}.`,
    key: hex(signature.subarray(0, 8)),
    fields: { signer, request: statement.kind },
  }
}

function wishOf(statement: Statement, plan: ClusterPlan | undefined): string | undefined {
  const names = (ids: readonly NodeId[]): string => listed(ids.map(plannedNames(plan)))
  switch (statement.kind) {
    case 'spec':
      return 'change the spec'
    case 'access':
      return 'change the access settings'
    case 'rollout':
      if (!hasTarget(statement) && statement.channel?.isDelegated) return 'delegate upgrades to Kubernetes'
      if (!hasTarget(statement)) return statement.channel ? 'follow a channel' : 'end the rollout'
      return `${statement.isPaused ? 'pause the rollout of' : 'roll out'} ${targetText(statement)}`
    case 'ban':
      return `ban ${names(statement.subjects)}`
    case 'admit':
      return `admit the machine with the id …${shortId(statement.subject)}`
    case 'remove':
      return `remove ${names([statement.subject])}`
    case 'keep':
      return `release ${names([statement.subject])} from quarantine`
    case 'without':
      return `bootstrap without ${listed(statement.without.map(shortId))}`
    case 'epoch':
      return statement.newKeys ? 'replace all keys' : 'restore or recover the cluster'
    case 'heal':
      return 'take in the nodes of another cluster'
    default:
      return undefined
  }
}

/** The key behind the last request of a plan that fits; empty if the plan does not say. */
export function signerIn({ body }: ClusterPlan, fits: (statement: Statement) => boolean): string {
  return (
    [...(body.provenance?.requests ?? []), ...body.evidence].findLast(({ statement }) => fits(statement))
      ?.signer ?? ''
  )
}

/** What signed requests have changed between two plans. */
export function requestsApplied(before: ClusterPlan, after: ClusterPlan): readonly EventDraft[] {
  const name = plannedNames(before, after)
  const drafts: EventDraft[] = []
  const add = (
    code: EventDraft['code'],
    kind: string,
    serial: number,
    verb: string,
    list: readonly string[],
  ): void => {
    const signer = signerIn(after, (one) => one.kind === kind && 'serial' in one && one.serial === serial)
    const changes = list.join('; ') || 'nothing differs'
    drafts.push({ code, text: `${keyText(signer)} ${verb}${changes}.`, fields: { signer, changes } })
  }
  const { spec, operatorSerial } = after.body
  if (operatorSerial !== before.body.operatorSerial)
    add('SpecChanged', 'spec', operatorSerial, 'changed the spec: ', differences(before.body.spec, spec, ''))
  const [was, is] = [accessOf(before.body), accessOf(after.body)]
  if (is.serial !== was.serial)
    add('AccessChanged', 'access', is.serial, 'changed access: ', accessChanges(was, is, name))
  const [previous, rollout] = [rolloutOf(before.body), rolloutOf(after.body)]
  if (rollout.serial !== previous.serial && rollout.followed !== undefined) {
    const version = rollout.image?.version ?? ''
    drafts.push({
      code: 'ChannelFollowed',
      text: `${rollout.channel?.isDelegated ? 'The Rollout object names' : 'The channel has'} a newer image: rolling out ${version}.`,
      fields: { version },
    })
  } else if (rollout.serial !== previous.serial)
    add('RolloutChanged', 'rollout', rollout.serial, '', rolloutChanges(previous, rollout, name))
  const banned = is.banned.filter((id) => !was.banned.includes(id))
  const banner = (id: NodeId): string =>
    signerIn(after, (one) => one.kind === 'ban' && one.subjects.includes(id))
  for (const [signer, ids] of Map.groupBy(banned, banner))
    drafts.push({
      code: 'NodeBanned',
      text: `${keyText(signer)} banned ${listed(ids.map(name))}.`,
      ...about(ids, name, { signer }),
    })
  return drafts
}

/** The nodes that a plan adds by a join ticket. */
export function admissions(plan: ClusterPlan): readonly EventDraft[] {
  const name = plannedNames(plan)
  return [...Map.groupBy(plan.body.passes ?? [], ({ signer }) => signer)].map(([signer, passes]) => {
    const ids = passes.map(({ nodeId }) => nodeId)
    const who = accessOf(plan.body).operators.includes(signer)
      ? keyText(signer)
      : `Voucher ${signer.slice(0, 8)}`
    return {
      code: 'NodeAdmitted',
      text: `${who} admitted ${listed(ids.map(name))}.`,
      ...about(ids, name, { signer }),
    }
  })
}

/** The restore, recovery or heal that a plan applies. */
export function headerRequest(plan: ClusterPlan): readonly EventDraft[] {
  const { request, epoch } = plan.header
  if (request === undefined) return []
  const { statement, signer } = request
  if (statement.kind !== 'epoch') {
    const text = `${keyText(signer)} had the nodes of another cluster give up their data and join this one.`
    return [{ code: 'ClustersReunited', text, fields: { signer } }]
  }
  const text = `${keyText(signer)} began epoch ${epoch}: ${epochText(statement, plannedNames(plan))}.`
  return [{ code: 'EpochBegan', text, subject: statement.first, fields: { signer, epoch: String(epoch) } }]
}

/** The subject and the fields of an event about these nodes. */
export function about(
  ids: readonly NodeId[],
  name: (id: NodeId) => string,
  more: EventDraft['fields'] = {},
): Pick<EventDraft, 'subject' | 'fields'> {
  return {
    subject: ids.length === 1 ? ids[0] : undefined,
    fields: { ...more, nodes: ids.map(name).toSorted().join(',') },
  }
}

function epochText({ source, first, lost, newKeys }: EpochStatement, name: (id: NodeId) => string): string {
  const data =
    source.kind === 'running'
      ? 'etcd keeps running'
      : `${name(first)} restores etcd from ${source.kind === 'backup' ? `backup ${source.id.slice(0, 12)}` : 'its own database'}`
  return `${data}${lost.length === 0 ? '' : `, without ${listed(lost.map(name))}`}${newKeys ? ', with new keys' : ''}`
}

function differences(from: unknown, to: unknown, path: string): readonly string[] {
  if (isObject(from) && isObject(to)) {
    const keys = [...new Set([...Object.keys(from), ...Object.keys(to)])].toSorted()
    return keys.flatMap((key) => differences(from[key], to[key], path === '' ? key : `${path}.${key}`))
  }
  const shown = (value: unknown): string =>
    JSON.stringify(withoutSecrets(value, path.split('.').at(-1))) ?? 'unset'
  return sameData(from, to) ? [] : [`${path} from ${shown(from)} to ${shown(to)}`]
}

function accessChanges(
  was: AccessSettings,
  is: AccessSettings,
  name: (id: NodeId) => string,
): readonly string[] {
  const missing = (from: readonly string[] = [], others: readonly string[] = []): readonly string[] =>
    from.filter((one) => !others.includes(one))
  return [
    ...(is.admission === was.admission ? [] : [`admission from ${was.admission} to ${is.admission}`]),
    ...missing(is.operators, was.operators).map((key) => `added operator key ${key.slice(0, 8)}`),
    ...missing(was.operators, is.operators).map((key) => `removed operator key ${key.slice(0, 8)}`),
    ...(is.secret === was.secret ? [] : ['rotated the token']),
    ...missing(is.unblocked, was.unblocked).map((id) => `unblocked ${name(id)}`),
  ]
}

function rolloutChanges(
  was: RolloutSettings,
  is: RolloutSettings,
  name: (id: NodeId) => string,
): readonly string[] {
  const isSameTarget =
    was.image?.id === is.image?.id && was.config?.id === is.config?.id && was.restart?.at === is.restart?.at
  const verb = is.isPaused ? 'paused' : isSameTarget ? 'resumed' : 'started'
  const ending = hasTarget(was) ? ['ended the rollout'] : []
  const channel =
    is.channel === undefined
      ? `stopped following ${was.channel?.isDelegated ? 'the Rollout object' : 'the channel'}`
      : `${is.channel.isDelegated ? 'let Kubernetes choose images from' : 'set the channel to'} ${is.channel.reference}`
  // The check is a command line, which may contain a secret.
  const shown = ({ pace }: RolloutSettings): object => ({
    ...pace,
    check: '',
    ...(pace.window?.weekly && { window: weeklyText(pace.window.weekly) }),
  })
  const strategy = differences(shown(was), shown(is), '')
  return [
    ...(hasTarget(is) ? [`${verb} the rollout of ${targetText(is)}`] : ending),
    ...(sameData(was.channel, is.channel) ? [] : [channel]),
    ...(is.ignoresHoldsIn === undefined || is.ignoresHoldsIn === was.ignoresHoldsIn
      ? []
      : ['overrode all holds']),
    ...strategy.map((change) => `changed ${change}`),
    ...(was.pace.check === is.pace.check ? [] : ['changed the check command']),
    ...(sameData(was.without, is.without) ? [] : [`excluded ${listed(is.without.map(name)) || 'no node'}`]),
  ]
}
