import type { AccessResource, MemberItem, SignedRequestBody } from '../api/resources.ts'
import type { AccessSettings, Admission } from '../core/model/access.ts'
import { type NodeId, sortedIds } from '../core/model/ids.ts'
import { sameData } from '../core/model/same-data.ts'
import { addressesIn } from '../core/node/blocked-addresses.ts'
import { messageOf, MusterError, usage } from '../errors/index.ts'
import {
  accessRequest,
  admitRequest,
  banRequest,
  fingerprint,
  type Rotation,
  rotation,
  submitWithTickets,
  voucherFor,
  withNewToken,
} from './admission.ts'
import { isNodeId } from './input.ts'
import { type KeyFile, readOperatorKey } from './operator.ts'
import { namedNode, reviewNodes } from './review.ts'
import { conflict, requireOperator, type Session } from './session.ts'
import type { ChangeResult, NamedNode, VoucherOptions } from './types.ts'
import { warnOfStranding } from './volumes.ts'
import { requireLevel } from './site-level.ts'

// The use cases that decide who belongs to the cluster. Each reads the settings, signs, submits, and waits for the plan.

/** How long an admitted machine gets to show its join ticket. */
const connectedWithinMs = 30_000

export async function admit(session: Session, names: readonly string[]): Promise<readonly NamedNode[]> {
  const { key, current } = await begin(session)
  // Resolve all names before any node is admitted.
  const nodes = names.map((name) =>
    namedNode(name, findPending(name, current, '`muster access` lists the pending nodes')),
  )
  await reviewNodes(session, 'admit', nodes)
  const tickets = await ticketsFor(key, current, nodes)
  if (tickets.length > 0) await submitWithTickets(session, tickets.at(-1)!, tickets.slice(0, -1))
  const waiting = await untilAdmitted(session, current, nodes)
  for (const node of nodes) if (!waiting.includes(node)) session.emit({ type: 'admitted', node })
  if (!(await isTokenKey(key, current)))
    session.warn(
      'not-token-key',
      `a new node trusts only the key in its token, ${current.tokenKey?.slice(0, 12)}…: if it stays pending, admit it with that key`,
    )
  if (waiting.length === 0) return nodes
  throw new MusterError('ERR_PENDING', {
    detail: `The admission of ${waiting.map(({ name }) => name).join(', ')} is stored, and takes effect when the machine connects`,
    remedy: '`muster get nodes` shows when it has joined. To keep it out, run `muster node ban`.',
  })
}

/** Returns the nodes that do not show their join ticket to the cluster yet. */
function untilAdmitted(
  session: Session,
  { self }: AccessResource,
  nodes: readonly NamedNode[],
): Promise<readonly NamedNode[]> {
  const waiting = async (): Promise<readonly NamedNode[]> => {
    const { guests } = await session.call('GET /v1/access')
    const { items } = await session.call('GET /v1/members')
    const isInside = (id: NodeId): boolean =>
      items.some(({ nodeId, role, liveness }) => nodeId === id && (role !== '' || liveness === 'alive')) &&
      !guests.some(({ nodeId }) => nodeId === id)
    return nodes.filter(({ nodeId }) => nodeId !== self.nodeId && !isInside(nodeId))
  }
  return session.poll(waiting, (left) => left.length === 0, connectedWithinMs)
}

/** The token is rotated second, so that no node passes the new one to a banned machine. A repetition only rotates it. */
export async function ban(
  session: Session,
  names: readonly string[],
  isForced: boolean,
): Promise<RotationResult> {
  const { key, current } = await begin(session)
  const { items } = await session.call('GET /v1/members')
  const hint = '`muster get nodes` and `muster access` list the nodes'
  const nodes = names.map((name) =>
    namedNode(
      name,
      findMember(name, items) ?? findBannedName(name, current) ?? findPending(name, current, hint),
    ),
  )
  const ids = nodes.map(({ nodeId }) => nodeId)
  if (ids.includes(current.self.nodeId))
    throw usage('a node that is to be banned must not get the new token: ask another one, with --host')
  const addresses = Object.fromEntries(
    ids.map((id) => [id, addressesIn(items.find(({ nodeId }) => nodeId === id)?.endpoints ?? [])]),
  )
  await warnOfStranding(
    session,
    items.flatMap(({ nodeId, name }) => (ids.includes(nodeId) ? name : [])),
  )
  await reviewNodes(session, 'ban', nodes, { addresses: Object.values(addresses).flat() })
  if (!ids.every((id) => bannedByPlan(current).includes(id))) {
    const after =
      !isForced && (await needsPlan(session, current, ids)) ? bannedByPlan(current).length : undefined
    await session.submit(await banRequest(key, current, addresses, isForced, after))
    if (after !== undefined) await untilBanned(session, nodes, after)
  }
  for (const node of nodes) session.emit({ type: 'banned', node })
  warnAfterBan(session, nodes, items)
  try {
    const isDone = (access: AccessResource): boolean => ids.every((id) => bannedByPlan(access).includes(id))
    const result = await rotate(session, key, await session.call('GET /v1/access'))
    return { ...result, applied: result.applied && isDone(await pollAccess(session, isDone)) }
  } catch (error) {
    session.signal.throwIfAborted()
    const detail = `The ban stands, but the token may still be valid. ${messageOf(error).replace(/\.$/, '')}`
    const remedy = 'Run the same `muster node ban` again, which rotates the token.'
    throw new MusterError('ERR_PENDING', { detail, remedy }, { cause: error })
  }
}

function bannedByPlan({ banned }: AccessResource): readonly NodeId[] {
  return banned.flatMap(({ nodeId, isPending }) => (isPending ? [] : nodeId))
}

/** Only the voters can tell whether the cluster can spare a voter or a server. */
async function needsPlan(
  session: Session,
  { level }: AccessResource,
  ids: readonly NodeId[],
): Promise<boolean> {
  if (level < 6) return false
  const { voters, items } = await session.call('GET /v1/plan')
  const servers = items.flatMap(({ nodeId, role }) => (role === 'control-plane' ? nodeId : []))
  return ids.some((id) => voters.includes(id) || servers.includes(id))
}

/** Throws ERR_PENDING, or ERR_ORDER_REFUSED if another ban has come first. */
async function untilBanned(session: Session, nodes: readonly NamedNode[], after: number): Promise<void> {
  const banned = bannedByPlan(await pollAccess(session, (access) => bannedByPlan(access).length !== after))
  if (nodes.every(({ nodeId }) => banned.includes(nodeId))) return
  if (banned.length !== after)
    throw new MusterError('ERR_ORDER_REFUSED', { detail: 'another ban came first: see `muster access`' })
  throw new MusterError('ERR_PENDING', {
    detail: `The ban of ${nodes.map(({ name }) => name).join(', ')} is pending: the voters have not applied it, and the token is not rotated`,
    remedy:
      '`muster why` lists it until they have, and it cannot be withdrawn. Run the command again to rotate the token, or with --force to ban without the voters.',
  })
}

function warnAfterBan(session: Session, nodes: readonly NamedNode[], members: readonly MemberItem[]): void {
  for (const { name, nodeId } of nodes)
    if (members.some((one) => one.nodeId === nodeId && one.liveness === 'unknown'))
      session.warn(
        'no-address-to-block',
        `this node has not heard from ${name} since it started, so it has no address to block. Use \`muster.k3s.api_from\` to restrict access to the Kubernetes API.`,
      )
  const isBanned = ({ nodeId }: MemberItem): boolean => nodes.some((node) => node.nodeId === nodeId)
  const isServer = members.some((one) => one.role === 'control-plane' && isBanned(one))
  const hasSpare = members.some((one) => one.role === 'worker' && one.liveness === 'alive' && !isBanned(one))
  if (isServer && !hasSpare)
    session.warn(
      'no-spare-worker',
      'no worker can replace this server, so the cluster may not survive another failure. Add a node soon.',
    )
}

export async function unblock(session: Session, names: readonly string[]): Promise<ChangeResult> {
  const { key, current } = await begin(session)
  const nodes = names.flatMap((name) => findBanned(name, current).map((nodeId) => namedNode(name, nodeId)))
  await reviewNodes(session, 'unblock', nodes)
  const unblocked = sortedIds([...(current.unblocked ?? []), ...nodes.map(({ nodeId }) => nodeId)])
  return changeAccess(session, key, current, { unblocked })
}

export async function setAdmission(
  session: Session,
  admission: Admission,
  takesOver = false,
): Promise<ChangeResult> {
  const { key, current } = await begin(session)
  // The new join tickets replace those of the nodes, and a new node trusts only nodes that its token's key admitted.
  const isOtherKey = admission !== 'open' && !(await isTokenKey(key, current))
  if (isOtherKey && !takesOver)
    throw new MusterError('ERR_NOT_TOKEN_KEY', { key: current.tokenKey?.slice(0, 12) ?? '' })
  const tickets = await ticketsOfMembers(session, { ...current, admission })
  const result = await changeAccess(session, key, current, { admission }, { tickets })
  if (!isOtherKey) return result
  const { publicKey } = await key.open(current.operators)
  await pollAccess(session, ({ tokenKey }) => tokenKey === publicKey)
  session.warn(
    'not-token-key',
    'new machines need a token that names your key now. Earlier install media cannot join.',
  )
  return result
}

export async function createVoucher(
  session: Session,
  { machines, until, token }: VoucherOptions,
): Promise<string> {
  if (!Number.isInteger(machines) || machines < 1 || Number.isNaN(until.getTime()))
    throw usage('a voucher needs a whole number of machines, at least 1, and a valid date')
  const site = token === undefined ? await session.call('GET /v1/access') : { token }
  // A new machine would not trust the nodes that another key admitted, and could bootstrap a cluster beside them.
  if ('operators' in site && !(await isTokenKey(await session.key(), site)))
    throw new MusterError('ERR_NOT_TOKEN_KEY', { key: site.tokenKey?.slice(0, 12) ?? '' })
  const voucher = await voucherFor(await session.key(), site, machines, until)
  if ('admission' in site && site.clusterId !== '' && site.admission !== 'voucher')
    session.warn('vouchers-disabled', 'the cluster accepts vouchers only after `muster admission voucher`')
  return voucher
}

type RotationResult = ChangeResult & { readonly token: string }

export async function rotateToken(session: Session): Promise<RotationResult> {
  const { key, current } = await begin(session)
  return rotate(session, key, current)
}

async function rotate(session: Session, key: KeyFile, current: AccessResource): Promise<RotationResult> {
  const before = await session.call('GET /v1/token')
  const next = await rotation(key, current, before.token)
  return {
    ...(await changeAccess(session, key, current, { secret: next.digest }, { next })),
    token: next.token,
  }
}

type OperatorKeysResult = ChangeResult & { readonly operators: readonly string[] }

export async function addOperatorKey(session: Session, wanted: string): Promise<OperatorKeysResult> {
  const { key, current } = await begin(session)
  const operators = [...new Set([...current.operators, await publicKeyOf(wanted)])].toSorted()
  return { ...(await changeAccess(session, key, current, { operators })), operators }
}

export async function removeOperatorKey(session: Session, wanted: string): Promise<OperatorKeysResult> {
  const { key, current } = await begin(session)
  const { inForce = current, revoked } = current
  const known = [...new Set([...current.operators, ...inForce.operators, ...(revoked?.keys ?? [])])]
  const removed = findOperatorKey(wanted, known) ?? (await publicKeyOf(wanted))
  const operators = current.operators.filter((each) => each !== removed)
  if (!known.includes(removed))
    throw usage(`${wanted} is not an operator key of this cluster: see \`muster access\``)
  if (operators.length === 0) throw usage('this is the only operator key: add another one first')
  // A mistyped `operator add` leaves a key that nobody has. Only a signature proves that a remaining key exists.
  if (!operators.includes((await key.open(current.operators)).publicKey))
    throw new MusterError('ERR_OPERATOR_SELF', { key: removed.slice(0, 12) })
  const wasTokenKey = current.tokenKey === removed
  // New nodes do not trust the join tickets that the removed key signed.
  const tickets = wasTokenKey ? await ticketsOfMembers(session, current) : []
  const result = await changeAccess(session, key, current, { operators }, { tickets })
  return { ...result, operators }
}

/** The operator key and the current settings. Throws ERR_USAGE, ERR_NO_OPERATOR. */
async function begin(session: Session): Promise<{ key: KeyFile; current: AccessResource }> {
  const key = await session.key()
  const current = await session.call('GET /v1/access')
  requireOperator(current)
  requireLevel(current)
  return { key, current }
}

/** Whether new nodes trust this key. Until they have a plan, they know only the one in their token. */
async function isTokenKey(key: KeyFile, { operators, tokenKey }: AccessResource): Promise<boolean> {
  return tokenKey === undefined || (await key.open(operators)).publicKey === tokenKey
}

/** Signs a join ticket for each node of the cluster, because new nodes trust only admitted ones. */
export async function ticketsOfMembers(
  session: Session,
  current: AccessResource,
): Promise<readonly SignedRequestBody[]> {
  if (current.admission === 'open') return []
  const { items } = await session.call('GET /v1/members')
  const nodes = items
    .filter(({ nodeId, role }) => role !== '' && !current.banned.some((one) => one.nodeId === nodeId))
    // With the role, a name can never equal the id, which would skip the review.
    .map(({ nodeId, name, role }) => namedNode(`${name} (${role})`, nodeId))
  const heading = 'The request admits the nodes of the cluster, as this node reports them:'
  await reviewNodes(session, 'admit', nodes, { heading })
  return ticketsFor(await session.key(), current, nodes)
}

export async function ticketsFor(
  key: KeyFile,
  current: AccessResource,
  nodes: readonly Pick<NamedNode, 'nodeId'>[],
): Promise<readonly SignedRequestBody[]> {
  const tickets: SignedRequestBody[] = []
  // One after another: the first may ask for the passphrase.
  for (const { nodeId } of nodes) tickets.push(await admitRequest(key, current, nodeId))
  return tickets
}

/** Signs and submits a change, and waits a few seconds for its plan. Throws ERR_ORDER_REFUSED if another request won. */
async function changeAccess(
  session: Session,
  key: KeyFile,
  current: AccessResource,
  settings: Partial<AccessSettings>,
  { next, tickets = [] }: { readonly next?: Rotation; readonly tickets?: readonly SignedRequestBody[] } = {},
): Promise<ChangeResult> {
  const request = await accessRequest(key, current, settings, next && { keys: [], secrets: [next.replaces] })
  return withNewToken(session, next, async () => {
    await submitWithTickets(session, { ...request, ...(next && { secret: next.secret }) }, tickets)
    return untilApplied(session, current, settings)
  })
}

async function untilApplied(
  session: Session,
  current: AccessResource,
  settings: Partial<AccessSettings>,
): Promise<ChangeResult> {
  const isDecided = ({ applied }: AccessResource): boolean => applied > current.serial
  const after = await pollAccess(session, isDecided)
  if (!isDecided(after)) return { applied: false, noQuorum: await session.lostQuorum() }
  const hasChange = (reported: AccessSettings | undefined): boolean =>
    Object.entries(settings).every(([name, value]) =>
      sameData(reported?.[name as keyof AccessSettings], value),
    )
  // Of two requests with one serial, the voters apply one.
  if (!hasChange(after) && !hasChange(after.inForce)) throw conflict()
  return { applied: true }
}

function pollAccess(session: Session, isDone: (access: AccessResource) => boolean): Promise<AccessResource> {
  return session.pollVoters(() => session.call('GET /v1/access'), isDone)
}

/** Finds a pending node by its fingerprint, hostname or id. Throws ERR_USAGE. */
function findPending(wanted: string, { guests, self }: AccessResource, hint: string): NodeId {
  const matching = [...guests, self]
    .map((one) => ({ ...one, fingerprint: fingerprint(one.nodeId) }))
    .filter(
      (one) =>
        one.fingerprint === wanted ||
        (isName(wanted) && one.hostname === wanted) ||
        one.nodeId === wanted ||
        (wanted.length >= 6 && one.nodeId.endsWith(wanted)),
    )
  const [first, second] = matching
  if (second !== undefined)
    throw usage(`${wanted} is ambiguous: use one of ${matching.map((one) => one.fingerprint).join(', ')}`)
  if (first !== undefined) return first.nodeId
  if (isNodeId(wanted)) return wanted
  throw usage(`unknown node ${wanted}: ${hint}. A full node id always works`)
}

/** Finds a node of the cluster by its name, hostname or id. Throws ERR_USAGE if several match. */
function findMember(wanted: string, members: readonly MemberItem[]): NodeId | undefined {
  const exact = members.filter(({ name, nodeId }) => nodeId === wanted || (isName(wanted) && name === wanted))
  const found =
    exact.length > 0 || !isName(wanted)
      ? exact
      : members.filter(
          ({ nodeId, hostname }) => hostname === wanted || (wanted.length >= 6 && nodeId.endsWith(wanted)),
        )
  if (found.length > 1)
    throw usage(`${wanted} is ambiguous: use one of ${found.map(({ nodeId }) => nodeId).join(', ')}`)
  return found[0]?.nodeId
}

/** A banned node soon leaves the list of nodes, and the command may have to be repeated. */
function findBannedName(wanted: string, { banned }: AccessResource): NodeId | undefined {
  return banned.findLast(({ name }) => isName(wanted) && name === wanted)?.nodeId
}

/** Whether a word is neither a fingerprint nor an id. A machine could use those of another one as its hostname. */
function isName(word: string): boolean {
  return !/^([0-9a-f]{4}(-[0-9a-f]{4}){3}|12D3KooW\w{44})$/.test(word)
}

/** Finds the banned nodes with this name, id or address. Throws ERR_USAGE. */
function findBanned(wanted: string, { banned }: AccessResource): readonly NodeId[] {
  const found = banned.filter(({ nodeId, name, addresses = [] }) =>
    [nodeId, name, ...addresses].includes(wanted),
  )
  if (found.length === 0)
    throw usage(`${wanted} is neither a banned node nor a blocked address: see \`muster access\``)
  return found.map(({ nodeId }) => nodeId)
}

/** Finds an operator key by the prefix that `muster access` shows, since a lost key has no file. */
export function findOperatorKey(wanted: string, operators: readonly string[]): string | undefined {
  const prefix = wanted.replace(/…$/, '')
  const known = operators.filter((key) => prefix.length >= 8 && key.startsWith(prefix))
  return known.length === 1 ? known[0] : undefined
}

export async function publicKeyOf(keyOrPath: string): Promise<string> {
  return /^[0-9a-f]{64}$/.test(keyOrPath) ? keyOrPath : (await readOperatorKey(keyOrPath)).publicKey
}
