import type { NodeId } from './ids.ts'
import { majorityOf } from './majority.ts'
import type { CertifiedHeader, ClusterPlan, PlanHeader } from './plan.ts'
import type { EpochStatement, HealStatement, SignedStatement } from './statement.ts'

// A restore, a recovery from a lost majority, and new keys are one mechanism: a signed request begins a new epoch
// (docs/internals/protocol.md).

/** Digits of `PlanHeader.clusterId`, and of `PlanHeader.origin`. */
export const clusterIdDigits = 32
export const originDigits = 16

/**
 * Names a cluster and its epoch. Two operators can begin epochs with the same number, but never with the same id. Records
 * show it in `plan.clusterId`.
 */
export function historyOf({ clusterId, origin = '' }: Pick<PlanHeader, 'clusterId' | 'origin'>): string {
  return `${clusterId}${origin}`
}

/**
 * Whether a node with this record follows another cluster or epoch. Nothing of k3s may pass between such nodes. After
 * the first epoch, a node has to show that it belongs to this one.
 */
export function isOnOtherHistory(
  record: { readonly plan: { readonly clusterId: string } } | undefined,
  header: Pick<PlanHeader, 'clusterId' | 'origin'>,
): boolean {
  const shown = record?.plan.clusterId ?? ''
  return shown === '' ? header.origin !== undefined : shown !== historyOf(header)
}

/** The request with which this plan begins an epoch; undefined for any other plan. */
export function epochRequestOf(header: Pick<PlanHeader, 'request'> | undefined): EpochStatement | undefined {
  const statement = header?.request?.statement
  return statement?.kind === 'epoch' ? statement : undefined
}

/** The request with which this plan takes in the nodes of another history; undefined for any other plan. */
export function healRequestOf(header: Pick<PlanHeader, 'request'> | undefined): HealStatement | undefined {
  const statement = header?.request?.statement
  return statement?.kind === 'heal' ? statement : undefined
}

/** The requests that a request for an epoch or a heal carries. */
export function attachedTo(request: SignedStatement | undefined): readonly SignedStatement[] {
  return request !== undefined && 'parentHash' in request.statement ? (request.statement.attached ?? []) : []
}

/** The nodes that it bans. */
export function bannedBy(request: SignedStatement): readonly NodeId[] {
  return attachedTo(request).flatMap(({ statement }) => (statement.kind === 'ban' ? statement.subjects : []))
}

/** The request that gave the newest grant of a chain; undefined if its k3s cluster dates from the bootstrap. */
export function restoreRequestOf(headers: readonly CertifiedHeader[]): EpochStatement | undefined {
  const grant = headers.at(-1)?.header.grant
  return grant === null || grant === undefined ? undefined : epochRequestOf(headers[grant.number]?.header)
}

/** The last grant of a chain that was to replace k3s' keys; -1 if there is none. */
export function rekeyedGrantOf(headers: readonly CertifiedHeader[]): number {
  return headers.findLastIndex(({ header }) => epochRequestOf(header)?.newKeys === true)
}

/** The voters that a request leaves, if they are no majority; undefined if they are one, and decide the request. */
export function minorityOf(
  voters: readonly NodeId[],
  { lost }: Pick<EpochStatement, 'lost'>,
): readonly NodeId[] | undefined {
  const survivors = voters.filter((id) => !lost.includes(id))
  return survivors.length >= majorityOf(voters.length) ? undefined : survivors
}

/**
 * The one node that certifies a request on top of this plan, if its voters have lost their majority; undefined if they
 * have not. It depends only on who is lost, so of two operators who agree on that, only one succeeds.
 */
export function arbiterOf(
  { header, body }: ClusterPlan,
  request: Pick<EpochStatement, 'lost'>,
): NodeId | undefined {
  const voters = minorityOf(header.voters, request)
  return (
    voters && (voters[0] ?? body.assignments.find(({ nodeId }) => !request.lost.includes(nodeId))?.nodeId)
  )
}

/** What a server without quorum shows of its etcd database, under the key `database`. */
export interface ShownDatabase {
  /** The last epoch in which it was the cluster's. */
  readonly epoch: number
  readonly revision: number
  /** When it was last written, in seconds since 1970. */
  readonly writtenAt: number
}

export function writeDatabase({ epoch, revision, writtenAt }: ShownDatabase): string {
  return `${epoch} ${revision} ${writtenAt}`
}

/** Undefined: the node has no database, or sees no need to show it. */
export function shownDatabase(specKeys: Readonly<Record<string, string>>): ShownDatabase | undefined {
  const found = /^(\d{1,9}) (\d{1,15}) (\d{1,12})$/.exec(specKeys['database'] ?? '')
  return found === null
    ? undefined
    : { epoch: Number(found[1]), revision: Number(found[2]), writtenAt: Number(found[3]) }
}
