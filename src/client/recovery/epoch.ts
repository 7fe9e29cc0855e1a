import type { RecoveryNode, RecoveryResource } from '../../api/resources.ts'
import { accessOf } from '../../core/model/access.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { sortedIds } from '../../core/model/ids.ts'
import type { EtcdSource } from '../../core/model/statement.ts'
import { addressesIn } from '../../core/node/blocked-addresses.ts'
import { formatAge } from '../../core/status/phrases.ts'
import { rotateToken } from '../access.ts'
import { findBackup, listBackups, type OpenedBackup, openBackup, uploadBackup } from '../backups.ts'
import { usage } from '../input.ts'
import { namedNode, printable } from '../review.ts'
import { hasCode, type Session } from '../session.ts'
import type {
  RecoverOptions,
  RecoveryResult,
  RekeyOptions,
  RestoreOptions,
  SigningReview,
  WaitOptions,
} from '../types.ts'
import { readVolumes, volumeNames } from '../volumes.ts'
import { waitFor } from '../wait.ts'
import { checkFit, mayHaveReplacedKeys } from './fit.ts'
import {
  absentNodes,
  checkLost,
  findNode,
  hasEtcdQuorum,
  hasVotersQuorum,
  isHere,
  lostFlagOf,
  matching,
  missingVoters,
  namesOf,
  readSite,
  refused,
  runningRestore,
} from './site.ts'
import { firstServerOf, newestSource } from './source.ts'
import { banAll, follow, submitUntilApplied } from './submit.ts'

// The three commands that begin a new epoch. Each checks everything, shows what it is going to do, and then signs.

/** After a quorum is lost, the surviving servers need a few polls of k3s to notice, and to show their databases. */
const noticeMs = 30_000

/** What a command is going to do. */
interface Intent {
  readonly action: SigningReview['action']
  readonly first: RecoveryNode
  /** `running`: etcd is left alone. */
  readonly source: 'running' | 'database' | OpenedBackup
  readonly newKeys: boolean
  /** Nodes to ban first, with the addresses to block. */
  readonly bans?: ReadonlyMap<NodeId, readonly string[]>
}

export async function restore(
  session: Session,
  path: string,
  options: RestoreOptions,
): Promise<RecoveryResult> {
  const backup = await openBackup(session, { path }, options.backupKey)
  // New machines bootstrap an empty cluster first.
  const { plan, waiting } = await session.call('GET /v1/status')
  const machines = plan === null ? waiting.find((wait) => wait.for === 'machines') : undefined
  if (machines !== undefined)
    session.warn(
      'machines-missing',
      `the new cluster waits for ${machines.need} machines, and has ${machines.have}. If there are no more, boot from the file that \`muster backup config ${path} --machines ${machines.have}\` prints.`,
    )
  if (plan === null || (plan.epoch === 0 && plan.phase !== 'active'))
    await waitFor(session, 'active', options)
  const site = await readSite(session).catch(options.backupKey === undefined ? explainOtherKey : undefined)
  const running = runningRestore(site)
  if (running?.backup === backup.id && (running.newKeys || options.rekey !== true))
    return followRestore(session, site, options)
  checkLost(site, options.lost ?? [])
  const first = firstServerOf(
    site,
    site.items.flatMap(({ self, nodeId }) => (self ? nodeId : [])),
  )
  const known = [...site.banned, ...site.items.flatMap(({ nodeId, role }) => (role === '' ? [] : nodeId))]
  const banned = accessOf(backup.plan.body).banned.filter((id) => !known.includes(id))
  const intent = {
    ...(await fromBackup(session, site, first, backup, options.rekey)),
    action: 'restore' as const,
  }
  const bans = new Map(banned.map((id) => [id, []]))
  await review(session, site, { ...intent, bans })
  await uploadBackup(session, path)
  return followRestore(session, await begin(session, site, { ...intent, bans }), options)
}

export async function recover(session: Session, options: RecoverOptions): Promise<RecoveryResult> {
  let site = await readSite(session)
  const { backup, database = false } = options
  if (backup !== undefined && database) throw usage('choose one source: --backup or --database')
  const running = runningRestore(site)?.backup
  if (running !== undefined && (database ? running === '' : running.startsWith(backup ?? '')))
    return followRestore(session, site, options)
  checkLost(site, options.lost ?? [])
  if (hasEtcdQuorum(site) && hasVotersQuorum(site))
    throw refused(
      'the cluster has its quorum, so there is nothing to recover',
      'A dead server is replaced automatically, and `muster remove` frees its name. To go back in time, run `muster restore FILE`.',
    )
  if (!hasEtcdQuorum(site)) site = await untilServersNotice(session)
  const isIntact = hasEtcdQuorum(site) && backup === undefined
  const intent = isIntact
    ? { first: firstServerOf(site, []), source: 'running' as const, newKeys: false }
    : await fromSurvivors(session, site, false, options)
  await review(session, site, { ...intent, action: 'recover' })
  return followRestore(session, await begin(session, site, intent), options)
}

export async function rekey(
  session: Session,
  options: RekeyOptions,
): Promise<RecoveryResult & { readonly token: string }> {
  const reported = await readSite(session)
  const { banned } = await session.call('GET /v1/access')
  const members = reported.items.filter(({ role }) => role !== '')
  // A banned node leaves the plan.
  const stolen = (options.stolen ?? [])
    .filter((word) => matching(word, members).length > 0 || matching(word, banned).length === 0)
    .map((word) => findNode(reported, word).nodeId)
  if (reported.items.some(({ self, nodeId }) => self && stolen.includes(nodeId)))
    throw refused('this node cannot ban itself', 'Run the command on a node that you trust.')
  const toBan = stolen.filter((id) => !reported.banned.includes(id))
  let site: RecoveryResource = { ...reported, banned: [...reported.banned, ...toBan] }
  if (runningRestore(site)?.newKeys !== true || toBan.length > 0) {
    checkLost(site, options.lost ?? [])
    const { items } = await session.call('GET /v1/members')
    const endpointsOf = (id: NodeId): readonly string[] =>
      items.find(({ nodeId }) => nodeId === id)?.endpoints ?? []
    const bans = new Map(toBan.map((id) => [id, addressesIn(endpointsOf(id))]))
    const intent = { ...(await fromSurvivors(session, site, true)), bans }
    await review(session, site, { ...intent, action: 'rekey' })
    site = await begin(session, site, intent)
  }
  // After the new epoch, which has a majority even if the old one had none, and long before its API opens.
  const { token } = await rotateToken(session)
  session.emit({ type: 'token-rotated', token })
  return { ...(await followRestore(session, site, options)), token }
}

/** The key has opened the backup, so it was removed since, or the cluster is a new one. */
function explainOtherKey(error: unknown): never {
  if (!hasCode(error, 'ERR_OPERATOR_KEY')) throw error
  throw refused(
    "the key opens the backup, but is not one of this cluster's operator keys",
    'Sign with a key of this cluster, and only decrypt with the other: `--key CURRENT_KEY --backup-key OLD_KEY`.',
  )
}

async function untilServersNotice(session: Session): Promise<RecoveryResource> {
  const isUnaware = (site: RecoveryResource): boolean =>
    site.items.some((node) => node.role === 'control-plane' && isHere(site, node) && node.isReady)
  const read = (): Promise<RecoveryResource> => session.call('GET /v1/recovery')
  if (isUnaware(await read()))
    session.emit({ type: 'recovering', message: 'asking the surviving servers for their data' })
  return session.poll(read, (site) => !isUnaware(site) || hasEtcdQuorum(site), noticeMs)
}

/** Chooses among what the surviving nodes hold, and verifies it if it is a backup. */
async function fromSurvivors(
  session: Session,
  site: RecoveryResource,
  newKeys: boolean,
  { backup: wanted, database, backupKey }: RecoverOptions = {},
): Promise<Omit<Intent, 'action'>> {
  const named = wanted === undefined ? undefined : await findBackup(session, wanted)
  const source = named
    ? ({ kind: 'backup', first: firstServerOf(site, named.holders), backup: named } as const)
    : newestSource(site, database === true ? [] : (await listBackups(session)).items)
  if (source.kind === 'database') {
    const hasReplacedKeys = (source.first.database?.epoch ?? site.epoch) < site.rekeyedIn
    return { first: source.first, source: 'database', newKeys: newKeys || hasReplacedKeys }
  }
  return fromBackup(
    session,
    site,
    source.first,
    await openBackup(session, { id: source.backup.id }, backupKey),
    newKeys,
  )
}

async function fromBackup(
  session: Session,
  site: RecoveryResource,
  first: RecoveryNode,
  backup: OpenedBackup,
  newKeys = false,
): Promise<Omit<Intent, 'action'>> {
  checkFit(site, first, backup)
  const { caHash } = await session.call('GET /v1/plan')
  return { first, source: backup, newKeys: newKeys || mayHaveReplacedKeys(site, caHash, backup) }
}

/** Has the operator confirm everything that the request takes from the node. Throws ERR_NOT_CONFIRMED. */
async function review(session: Session, site: RecoveryResource, intent: Intent): Promise<void> {
  const { action, first, source, newKeys, bans = new Map<NodeId, readonly string[]>() } = intent
  const absent = absentNodes(site).filter(({ nodeId }) => !site.banned.includes(nodeId))
  const nameOf = (id: NodeId): string => site.items.find(({ nodeId }) => nodeId === id)?.name ?? id
  const addresses = [...bans.values()].flat()
  const isRepeated =
    typeof source !== 'string' && site.phase === 'active' && site.request?.backup === source.id
  const lines: readonly (readonly [string, string] | false)[] = [
    [
      'Cluster',
      `${site.clusterId.slice(0, 8)}, with ${namesOf(site.items.filter((node) => isHere(site, node)))}`,
    ],
    bans.size > 0 && ['Bans', [...bans.keys()].map(nameOf).concat(addresses).join(', ')],
    absent.length > 0 && [
      'Unreachable',
      `${namesOf(absent)}. They rejoin if they return${newKeys ? ', and get the new keys: ban any that was stolen' : ''}.`,
    ],
    absent.length > 0 &&
      source !== 'running' && [
        'Their pods',
        'They start elsewhere, also those of StatefulSets. Power off any of these nodes that can still write to shared storage.',
      ],
    ...describeSource(site, intent),
    ...(await describeVolumes(session, site, intent)),
    isRepeated && ['Again', 'The last restore used this backup too. It has finished, and this repeats it.'],
    newKeys && [
      'New keys',
      `CAs, passwords, and the keys of service accounts and Secrets${action === 'rekey' ? ', and the network token' : ''}. Every kubeconfig stops working.`,
    ],
    source !== 'running' && [
      'Outage',
      `The API is down until ${first.name} has restored etcd. Then all pods restart. Volumes are not touched, and are in no backup.`,
    ],
    site.hasPendingChanges && ['Dropped', 'Pending requests, except bans. Repeat them afterwards.'],
  ]
  const text = lines
    .flatMap((line) => (line === false ? [] : `${`${line[0]}:`.padEnd(13)}${printable(line[1])}\n`))
    .join('')
  const nodes = [first, ...absent].map(({ name, nodeId }) => namedNode(name, nodeId))
  await session.confirm({ action, nodes, addresses, settings: {}, text })
}

async function describeVolumes(
  session: Session,
  site: RecoveryResource,
  { source }: Intent,
): Promise<readonly (readonly [string, string] | false)[]> {
  const list = await readVolumes(session)
  const here = site.items.filter((node) => isHere(site, node)).map(({ name }) => name)
  const stranded = volumeNames(list, ({ node }) => !here.includes(node))
  const backup = typeof source === 'string' ? undefined : source.manifest
  const isForeign = backup !== undefined && backup.clusterId !== site.clusterId
  const orphaned = volumeNames(
    list,
    ({ createdAt }) => isForeign || createdAt >= (backup?.takenAt ?? Infinity),
  )
  return [
    stranded !== '' && ['Stranded', `Volumes of absent nodes: ${stranded}. Their pods cannot run elsewhere.`],
    orphaned !== '' && [
      'Orphaned',
      `Volumes that the backup does not know: ${orphaned}. Their data stays on disk, unused.`,
    ],
    isForeign && [
      'Volumes',
      "The backup's local volumes have no data here. `muster get volumes` lists them afterwards.",
    ],
  ]
}

function describeSource(
  site: RecoveryResource,
  { first, source }: Intent,
): readonly (readonly [string, string])[] {
  const when = (seconds: number): string =>
    `${new Date(seconds * 1_000).toISOString().replace(/\.\d+/, '')} (${formatAge(Math.max(0, Date.now() - seconds * 1_000))} ago)`
  if (source === 'running')
    return [['Source', 'None: etcd has its quorum and keeps running. Only the voters are replaced.']]
  if (source !== 'database') {
    const { clusterId, revision, takenAt, isPinned } = source.manifest
    const own = isPinned
      ? `Every change that is not in that database, which was put aside at ${when(takenAt)}`
      : `Every change since ${when(takenAt)}`
    const lost =
      clusterId === site.clusterId
        ? own
        : `All objects of this cluster: the backup is from another one, saved at ${when(takenAt)}`
    return [
      [
        'Source',
        `Backup ${source.id.slice(0, 12)} of cluster ${clusterId.slice(0, 8)}, ${isPinned ? 'pinned' : `revision ${revision}`}, restored on ${first.name}`,
      ],
      ['Lost', `${lost}. Servers keep their present database as an encrypted backup.`],
    ]
  }
  const { name, database } = first
  if (database === null)
    return [
      ['Source', `The running database of ${name}`],
      ['Lost', 'At most the writes of the last second before it stops.'],
    ]
  return [
    ['Source', `The database of ${name}, revision ${database.revision}`],
    [
      'Lost',
      // etcd also writes to its file when it starts without a quorum.
      `Whatever the other servers wrote after ${when(database.writtenAt)}. If ${name} was off or cut off before that, also what they wrote meanwhile.`,
    ],
  ]
}

async function begin(
  session: Session,
  site: RecoveryResource,
  intent: Omit<Intent, 'action'>,
): Promise<RecoveryResource> {
  const { first, source: from, newKeys, bans = new Map() } = intent
  const source: EtcdSource =
    typeof from === 'string'
      ? { kind: from }
      : { kind: 'backup', id: from.id, key: await from.keyFor(first.nodeId) }
  await banAll(session, bans)
  const lost = sortedIds(absentNodes(site).map(({ nodeId }) => nodeId))
  return submitUntilApplied(session, site, { kind: 'epoch', first: first.nodeId, lost, source, newKeys })
}

/** Waits until the API of the new epoch is ready. */
async function followRestore(
  session: Session,
  begun: RecoveryResource,
  options: WaitOptions,
): Promise<RecoveryResult> {
  const firstOf = ({ items, request }: RecoveryResource): RecoveryNode | undefined =>
    items.find(({ nodeId }) => nodeId === request?.first)
  const missing = (site: RecoveryResource): string | undefined => {
    const first = firstOf(site)
    if (site.history !== begun.history)
      throw refused(
        'another restore or recovery has replaced this one',
        '`muster status` shows its progress.',
      )
    if (hasEtcdQuorum(site)) return undefined
    if (first?.isReachable !== true)
      return `waiting for ${first?.name}, which is unreachable. If it is gone, run \`muster recover --lost ${first?.name}\``
    const voters = missingVoters(site)
    if (voters.length > 0)
      return `waiting for the voters ${namesOf(voters)}, which are unreachable. If they are gone, run this again with ${lostFlagOf(voters)}`
    return first.history === site.history && first.note !== ''
      ? `${first.name}: ${first.note}`
      : `waiting for ${first.name}`
  }
  const site = await follow(session, missing, options)
  return { epoch: site.epoch, first: firstOf(site)?.name ?? '', newKeys: site.request?.newKeys ?? false }
}
