import type { RecoveryNode, RecoveryResource, StatusResource } from '../../api/resources.ts'
import type { NodeId } from '../../core/model/ids.ts'
import { sortedIds } from '../../core/model/ids.ts'
import type { EtcdSource } from '../../core/model/statement.ts'
import { trustOf } from '../../core/model/trust.ts'
import { addressesIn } from '../../core/node/blocked-addresses.ts'
import { hasCode, usage } from '../../errors/index.ts'
import { rotateToken } from '../access.ts'
import { findBackup, listBackups, type OpenedBackup, openBackup, uploadBackup } from '../backups.ts'
import type { Session } from '../session.ts'
import type { RecoverOptions, RecoveryResult, RekeyOptions, RestoreOptions, WaitOptions } from '../types.ts'
import { supplyVolumes, volumesBeside } from '../volume-copies.ts'
import { recoverVolumes, type VolumeSupply } from '../volume-data.ts'
import { waitFor } from '../wait.ts'
import { checkFit, mayHaveReplacedKeys } from './fit.ts'
import { type Submitted, submitIntent } from './intent.ts'
import { type Intent, review } from './review.ts'
import { noRevocations, revocationsOf } from './revocations.ts'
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
import { follow } from './submit.ts'
import { describeOutdated, findOutdated, noneOutdated, warnOfOutdated, withdrawOutdated } from './volumes.ts'

// The three commands that begin a new epoch. Each checks everything, shows what it is going to do, and then signs.

/** After a quorum is lost, the surviving servers need a few polls of k3s to notice, and to show their databases. */
const noticeMs = 30_000

/** How long a revocation waits for the API. */
const electionMs = 60_000

/** How long a restore waits for one more of the machines that a new cluster expects. */
const nextMachineMs = 60_000

export async function restore(
  session: Session,
  path: string,
  options: RestoreOptions,
): Promise<RecoveryResult> {
  const backup = await openBackup(session, { path }, options.backupKey)
  await untilBootstrapped(session, path, options)
  const site = await readSite(session).catch(options.backupKey === undefined ? explainOtherKey : undefined)
  const running = runningRestore(site)
  const supply: VolumeSupply = {
    directory: volumesBeside(path),
    upload: (list) => supplyVolumes(session, { path, manifest: backup.manifest }, list),
  }
  if (running?.backup === backup.id && (running.newKeys || options.rekey !== true))
    return followWithVolumes(session, site, options, supply)
  checkLost(site, options.lost ?? [])
  const first = firstServerOf(
    site,
    site.items.flatMap(({ self, nodeId }) => (self ? nodeId : [])),
  )
  const intent = await fromBackup(session, site, first, backup, options.rekey)
  const outdated = await findOutdated(session, options)
  await review(session, site, { ...intent, action: 'restore' }, describeOutdated(outdated))
  await uploadBackup(session, path)
  await withdrawOutdated(session, site.history, outdated)
  return followWithVolumes(session, (await beginWithReturned(session, site, intent)).site, options, supply)
}

/** A busy node can look unreachable for a moment. Its return changes nothing that was confirmed, if the source is a file. */
async function beginWithReturned(
  session: Session,
  site: RecoveryResource,
  intent: Omit<Intent, 'action'>,
): Promise<Submitted> {
  try {
    return await begin(session, site, intent)
  } catch (error) {
    if (!hasCode(error, 'ERR_ORDER_REFUSED')) throw error
    const now = await session.call('GET /v1/recovery')
    const absent = new Set(absentNodes(site).map(({ nodeId }) => nodeId))
    const back = now.items.filter((node) => absent.has(node.nodeId) && isHere(site, node))
    if (back.length === 0) throw error
    session.emit({ type: 'recovering', message: `${namesOf(back)} can be reached again` })
    const items = site.items.map((node) => back.find(({ nodeId }) => nodeId === node.nodeId) ?? node)
    return beginWithReturned(session, { ...site, items }, intent)
  }
}

/** New machines bootstrap an empty cluster first. Throws ERR_RECOVERY_REFUSED if they are too few for that. */
async function untilBootstrapped(session: Session, path: string, options: WaitOptions): Promise<void> {
  const read = (): Promise<StatusResource> => session.call('GET /v1/status')
  const lackIn = ({ plan, waiting }: StatusResource): StatusResource['waiting'][number] | undefined =>
    plan === null ? waiting.find((wait) => wait.for === 'machines') : undefined
  let status = await read()
  for (let lack = lackIn(status); lack !== undefined; lack = lackIn(status)) {
    const { have, need } = lack
    const hasGrown = (now: StatusResource): boolean => (lackIn(now)?.have ?? Infinity) > have
    session.emit({
      type: 'recovering',
      message: `waiting a minute for another machine: ${have} of ${need} are here`,
    })
    status = await session.poll(read, hasGrown, Math.min(nextMachineMs, options.timeoutMs ?? Infinity))
    if (!hasGrown(status))
      throw refused(
        `the new cluster expects ${need} machines, and has ${have}`,
        `If more are coming, run \`muster wait active\` first. Otherwise, boot these from the file that \`muster backup config ${path} --machines ${have} --operator-key KEY\` prints.`,
      )
  }
  const { plan } = status
  if (plan === null || (plan.epoch === 0 && plan.phase !== 'active'))
    await waitFor(session, 'active', options)
}

export async function recover(session: Session, options: RecoverOptions): Promise<RecoveryResult> {
  let site = await readSite(session)
  const { backup, database = false } = options
  if (backup !== undefined && database) throw usage('choose one source: --backup or --database')
  const running = runningRestore(site)?.backup
  if (running !== undefined && (database ? running === '' : running.startsWith(backup ?? '')))
    return followWithVolumes(session, site, options)
  checkLost(site, options.lost ?? [])
  if (hasEtcdQuorum(site) && hasVotersQuorum(site))
    throw refused(
      'the cluster has its quorum, so there is nothing to recover',
      'A dead server is replaced automatically, and `muster node remove` frees its name. To go back in time, run `muster restore FILE`.',
    )
  if (!hasEtcdQuorum(site)) site = await untilServersNotice(session)
  const isIntact = hasEtcdQuorum(site) && backup === undefined
  const intent = isIntact
    ? {
        first: firstServerOf(site, []),
        source: 'running' as const,
        newKeys: false,
        revocations: noRevocations,
      }
    : await fromSurvivors(session, site, false, options)
  const outdated = isIntact ? noneOutdated : await findOutdated(session, options)
  await review(session, site, { ...intent, action: 'recover' }, describeOutdated(outdated))
  await withdrawOutdated(session, site.history, outdated)
  return followWithVolumes(session, (await begin(session, site, intent)).site, options)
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
  const site: RecoveryResource = { ...reported, banned: [...reported.banned, ...toBan] }
  if (runningRestore(site)?.newKeys === true && toBan.length === 0) {
    // A node may have been banned since it got the token of that request.
    const { token } = await rotateToken(session)
    session.emit({ type: 'token-rotated', token })
    return { ...(await followRestore(session, site, options)), token }
  }
  checkLost(site, options.lost ?? [])
  const { items } = await session.call('GET /v1/members')
  const addressesOf = (id: NodeId): readonly string[] =>
    addressesIn(items.find(({ nodeId }) => nodeId === id)?.endpoints ?? [])
  const chosen = await fromSurvivors(session, site, true)
  const bans = new Map([...chosen.revocations.bans, ...toBan.map((id) => [id, addressesOf(id)] as const)])
  const intent = { ...chosen, revocations: { ...chosen.revocations, bans, rotatesToken: true } }
  await review(session, site, { ...intent, action: 'rekey' })
  const begun = await begin(session, site, intent)
  const result = await followRestore(session, begun.site, options)
  // Not beforehand, because a stolen node could claim later data of every volume.
  await warnOfOutdated(session)
  return { ...result, token: begun.token! }
}

/**
 * A rekey that follows a revocation, whose token is new already. It takes only a database that is serving, so nothing is
 * lost. Returns false if there is no Kubernetes. Throws ERR_RECOVERY_REFUSED.
 */
export async function replaceExposedKeys(session: Session, options: WaitOptions): Promise<boolean> {
  const { plan } = await session.call('GET /v1/status')
  if (plan === null || !(await readSite(session)).items.some(({ k3sVersion }) => k3sVersion !== ''))
    return false
  // A banned server may have led etcd.
  const site = await session.poll(() => session.call('GET /v1/recovery'), hasEtcdQuorum, electionMs)
  const intent = hasEtcdQuorum(site) ? await fromSurvivors(session, site, true) : undefined
  if (intent?.source !== 'database') throw refused('the Kubernetes API is not ready', 'See `muster why`.')
  checkLost(site, [])
  await review(session, site, { ...intent, action: 'rekey' })
  await followRestore(session, (await beginWithReturned(session, site, intent)).site, options)
  await warnOfOutdated(session)
  return true
}

/** The key has opened the backup, so it was removed since, or the cluster is a new one. */
function explainOtherKey(error: unknown): never {
  if (!hasCode(error, 'ERR_OPERATOR_KEY')) throw error
  throw refused(
    "the key opens the backup, but is not one of this cluster's operator keys",
    'Sign with a key of this cluster, and only decrypt with the other: `--operator-key CURRENT_KEY --backup-key OLD_KEY`. New machines trust the key in their token: `muster backup config` prints a file for your key.',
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
    return {
      first: source.first,
      source: 'database',
      newKeys: newKeys || hasReplacedKeys,
      revocations: noRevocations,
    }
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
  const trust = trustOf(backup.plan.body)
  // A backup cannot ban the nodes that restore it.
  const banned = trust.banned.filter(
    (id) => !site.items.some((node) => node.nodeId === id && isHere(site, node)),
  )
  const revocations = await revocationsOf(
    session,
    site,
    { ...trust, banned, networkId: backup.manifest.networkId },
    "the backup's cluster",
  )
  return { first, source: backup, newKeys: newKeys || mayHaveReplacedKeys(site, caHash, backup), revocations }
}

async function begin(
  session: Session,
  site: RecoveryResource,
  intent: Omit<Intent, 'action'>,
): Promise<Submitted> {
  const { first, source: from, newKeys, revocations } = intent
  const source: EtcdSource =
    typeof from === 'string'
      ? { kind: from }
      : { kind: 'backup', id: from.id, key: await from.keyFor(first.nodeId) }
  const lost = sortedIds(absentNodes(site).map(({ nodeId }) => nodeId))
  return submitIntent(
    session,
    site,
    { kind: 'epoch', first: first.nodeId, lost, source, newKeys },
    revocations,
    [],
  )
}

async function followWithVolumes(
  session: Session,
  begun: RecoveryResource,
  options: RestoreOptions,
  supply?: VolumeSupply,
): Promise<RecoveryResult> {
  const result = await followRestore(session, begun, options)
  const lost = (options.lost ?? []).flatMap((word) => matching(word, begun.items).map(({ name }) => name))
  const areBack = await recoverVolumes(session, lost, options, supply)
  if (options.releases !== undefined || options.credentials !== undefined)
    await (await import('../apps/requests.ts')).supplyReleases(session, options)
  return areBack ? result : { ...result, lacksVolumes: true }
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
