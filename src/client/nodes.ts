import type { MemberItem } from '../api/resources.ts'
import { formatAge } from '../core/status/phrases.ts'
import { MusterError, usage } from '../errors/index.ts'
import { isNodeId } from './input.ts'
import { keepRequest, removeRequest, withoutRequest } from './operator.ts'
import { namedNode, reviewNodes } from './review.ts'
import { requireOperator, type Session } from './session.ts'
import type { ChangeResult, RemoveResult, WaitOptions } from './types.ts'
import { warnOfStranding } from './volumes.ts'

// Signed requests about single nodes.

export async function remove(
  session: Session,
  name: string,
  { timeoutMs = 0 }: WaitOptions,
): Promise<RemoveResult> {
  const current = await session.call('GET /v1/spec')
  requireOperator(current)
  const { dead, now } = await findDead(session, name, current.spec.timers.antiEntropyIntervalMs)
  await warnOfStranding(session, [dead.name])
  await reviewNodes(session, 'remove', [namedNode(name, dead.nodeId)])
  const { message } = await session.submit(await removeRequest(await session.key(), current, dead))
  const result = {
    message,
    name: dead.name || dead.nodeId,
    isServer: dead.role === 'control-plane',
    silentMs: dead.lastHeard === null ? undefined : now - dead.lastHeard,
    deadAfterMs: current.spec.timers.deadAfterMs,
  }
  const { silentMs, deadAfterMs } = result
  const silence =
    silentMs === undefined ? 'has not been heard from' : `has been silent for ${formatAge(silentMs)}`
  session.emit({
    type: 'waiting',
    message: `${result.name} ${silence}. The voters remove it after ${formatAge(deadAfterMs)} of silence.`,
    status: undefined,
  })
  return { ...result, ...(await untilRemoved(session, dead, timeoutMs)) }
}

/** Waits only while waiting can help. Throws ERR_ORDER_REFUSED if the node comes back. */
async function untilRemoved(session: Session, dead: MemberItem, timeoutMs: number): Promise<ChangeResult> {
  const startedAt = performance.now()
  for (; ; await session.sleep(500)) {
    const { items } = await session.call('GET /v1/members')
    const node = items.find(({ nodeId }) => nodeId === dead.nodeId)
    if (!node?.role) return { applied: true }
    if (node.liveness === 'alive' && node.incarnation > dead.incarnation)
      throw new MusterError('ERR_ORDER_REFUSED', { detail: `${node.name} has come back, and stays` })
    const noQuorum = await session.lostQuorum()
    const alive = items.filter(({ liveness }) => liveness === 'alive')
    const isHeld = noQuorum !== undefined || (node.role === 'control-plane' && alive.length < 3)
    if (isHeld || performance.now() - startedAt >= timeoutMs) return { applied: false, noQuorum }
  }
}

/** A request names the node's last incarnation. A node that has just joined or started first learns that from its peers. */
async function findDead(
  session: Session,
  name: string,
  syncMs: number,
): Promise<{ dead: MemberItem; now: number }> {
  const read = async (): Promise<{ dead: MemberItem; now: number; hasPeers: boolean }> => {
    const { items, now } = await session.call('GET /v1/members')
    // Names in the plan are unique; hostnames need not be.
    const dead = items.find((item) => item.name === name) ?? findNode(name, items)
    if (dead === undefined) throw unknownNode(name)
    return { dead, now, hasPeers: items.filter(({ liveness }) => liveness === 'alive').length > 1 }
  }
  const first = await read()
  if (first.dead.liveness !== 'unknown' || !first.hasPeers) return first
  session.emit({
    type: 'waiting',
    message: `waiting for what the other nodes know of ${name}`,
    status: undefined,
  })
  return session.poll(read, ({ dead }) => !['unknown', 'suspect'].includes(dead.liveness), 2 * syncMs)
}

export async function keepIdentity(session: Session): Promise<string> {
  const current = await session.call('GET /v1/identity')
  if (current.quarantine === null) return 'this node is not quarantined'
  await reviewNodes(session, 'keep-identity', [namedNode('this node', current.nodeId)])
  const { message } =
    current.operatorKey === 'none'
      ? await session.call('POST /v1/identity/keep')
      : await session.submit(await keepRequest(await session.key(), current))
  return message
}

export async function bootstrapWithout(session: Session, names: readonly string[]): Promise<string> {
  const current = await session.call('GET /v1/spec')
  const { items } = await session.call('GET /v1/members')
  const nodes = names.map((name) => {
    const nodeId = findNode(name, items)?.nodeId
    // A whole id also works for a node that this one has never seen.
    if (nodeId === undefined && !isNodeId(name)) throw unknownNode(name)
    return namedNode(name, nodeId ?? name)
  })
  await reviewNodes(session, 'bootstrap', nodes)
  const without = nodes.map(({ nodeId }) => nodeId)
  const { message } =
    current.operatorKey === 'none'
      ? await session.call('POST /v1/start', { without })
      : await session.submit(await withoutRequest(await session.key(), current, without))
  return message
}

/** Finds a node by its hostname, its id, or the end of its id. Throws ERR_USAGE if several match. */
function findNode(name: string, members: readonly MemberItem[]): MemberItem | undefined {
  const matching = members.filter(
    ({ nodeId, hostname }) =>
      hostname === name || nodeId === name || (name.length >= 6 && nodeId.endsWith(name)),
  )
  if (matching.length > 1)
    throw usage(`${name} is ambiguous: use one of ${matching.map(({ nodeId }) => nodeId).join(', ')}`)
  return matching[0]
}

function unknownNode(name: string): MusterError {
  return usage(`unknown node ${name}: see \`muster get nodes\``)
}
