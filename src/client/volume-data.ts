import { randomBytes } from 'node:crypto'
import { appendFile, mkdir, mkdtempDisposable, readFile, rename } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import type { RequestOf, ResponseOf, StreamRoute } from '../api/routes.ts'
import type { VolumeItem, VolumeList } from '../api/site-resources.ts'
import type {
  VolumeBackup,
  VolumeBackupList,
  VolumeChange,
  VolumeCheck,
  VolumeCheckRequest,
  VolumeCommand,
  VolumeEvent,
  VolumeIntent,
  VolumeProposal,
  VolumeSelection,
} from '../api/volume-resources.ts'
import { parseOperatorKey, runProgram, unwrapFileKey, wrapFileKey } from '../components/backup-reading.ts'
import { signRequest } from '../components/keys.ts'
import { lastBackup, repositoryFile } from '../core/backups/volume-choice.ts'
import { directoryOf, directoryPattern, nowhere } from '../core/model/volumes.ts'
import { bytesText, formatAge } from '../core/status/phrases.ts'
import { hasCode, messageOf, MusterError, usage } from '../errors/index.ts'
import { exists } from '../system/files.ts'
import { linesOf, unreachable } from './backups.ts'
import { readOperatorKey } from './operator.ts'
import { reviewText } from './recovery/review.ts'
import { namedNode } from './review.ts'
import type { Session } from './session.ts'
import type { VolumeOptions, VolumeResult } from './types.ts'
import { runErrands } from './volume-errands.ts'
import { requireAccepted } from './volume-loss.ts'
import { requireLevel } from './site-level.ts'

// Saves, restores and moves the data of volumes. Passwords are opened on this computer, and sealed to one node.

type VolumeRoute = Extract<StreamRoute, `${string} /v1/volumes/${string}`>
type ResultOf<R extends VolumeRoute> =
  Extract<ResponseOf<R>, { kind: 'Done' }> extends { result: infer Result } ? Result : never

/** After a restore, a worker has its list once it has rejoined. */
const listMs = 180_000
const resticMs = 24 * 3_600_000

const signerNotes = {
  banned: ', which is banned. A backup from after it was stolen may be forged.',
  unknown: ', which is not a current node.',
}

export async function listVolumeBackups(session: Session, word?: string): Promise<VolumeBackupList> {
  const list = await session.call('GET /v1/volumes/backups')
  if (word === undefined) return list
  const [wanted] = await claimsOf(session, [word])
  const own = await volumeOf(session, wanted)
  return {
    ...list,
    items: list.items.filter(({ claim, volume }) => claim === wanted || volume === own?.name),
  }
}

async function volumeOf(session: Session, wanted: string | undefined): Promise<VolumeItem | undefined> {
  const { items } = await session.call('GET /v1/volumes')
  return items.find(
    ({ claim, state, isReleased }) =>
      claim === wanted && !isReleased && state !== 'set-aside' && state !== 'orphaned',
  )
}

export async function backUpVolumes(
  session: Session,
  { claims = [], namespace }: VolumeSelection,
): Promise<readonly VolumeBackup[]> {
  return request(session, 'POST /v1/volumes/backups', {
    claims: await claimsOf(session, claims, namespace),
    namespace,
  })
}

export async function verifyVolumes(
  session: Session,
  { claims = [], ...rest }: VolumeCheckRequest,
): Promise<readonly VolumeCheck[]> {
  return request(session, 'POST /v1/volumes/verify', {
    ...rest,
    claims: await claimsOf(session, claims, rest.namespace),
  })
}

/** Has a server propose how, asks if that would drop any writes, signs, and waits for the end. */
export async function changeVolumes(
  session: Session,
  action: VolumeIntent['action'],
  words: readonly string[],
  options: VolumeOptions,
  check: (change: VolumeChange) => void = () => undefined,
): Promise<VolumeResult> {
  const { to, fromVolume, fromNode, credentials } = options
  // An age such as 3h is another second by now.
  const at = options.cancel === true ? undefined : options.at
  const claims = await claimsOf(session, words)
  const [newClaim] = await claimsOf(
    session,
    options.newClaim === undefined ? [] : [options.newClaim],
    claims[0]?.split('/')[0],
  )
  const intent = { action, claims, to, at: at && secondsOf(at), fromVolume, fromNode, newClaim, credentials }
  const proposal = await request(session, 'POST /v1/volumes/proposal', intent)
  const { changes, digest, running, toId } = proposal
  changes.forEach(check)
  const result = {
    node: proposal.to,
    changes: changes.map(({ claim, backup, directory }) => ({
      claim,
      takenAt: backup?.takenAt,
      ...(directory?.isEarlier && { isEarlier: true }),
    })),
  }
  if (options.cancel === true) {
    if (running === undefined) throw failed('there is nothing to cancel', 'See `muster volume list`.')
    await submit(session, { kind: 'cancel', id: running })
    return result
  }
  if (running === undefined && changes.length === 0) return result
  const id = running ?? randomBytes(16).toString('hex')
  if (running === undefined) {
    const passwords: Record<string, string> = {}
    for (const { backup, sealed } of changes)
      if (backup && sealed)
        passwords[backup.repository] = await wrapFileKey(
          await openPassword(session, backup.claim, sealed, options),
          toId,
        )
    await review(session, proposal)
    const times = changes.flatMap(({ backup }) => backup?.takenAt ?? [])
    const pinned = {
      ...intent,
      to: to ?? proposal.to,
      at: intent.at ?? (times.length > 0 ? Math.max(...times) : undefined),
    }
    await submit(session, { kind: 'start', id, intent: pinned, digest, passwords })
  }
  await request(session, 'GET /v1/volumes/operation', { id })
  return result
}

/** The copies of repositories that this computer has in a directory. */
export interface VolumeSupply {
  readonly directory: string
  /** Brings the site the backups that it lacks. */
  readonly upload: (list: VolumeList) => Promise<void>
}

/** Runs a command that may need packs from this computer. */
export async function withErrands<T>(session: Session, work: () => Promise<T>): Promise<T> {
  using _ = await runErrands(session, await session.call('GET /v1/volumes'))
  return await work()
}

/**
 * After etcd was restored: gives every volume its current data. One that fails is a warning, and its pods wait. Returns whether
 * none has.
 */
export async function recoverVolumes(
  session: Session,
  lost: readonly string[],
  { credentials, backupKey }: VolumeOptions,
  supply?: VolumeSupply,
): Promise<boolean> {
  const read = (): Promise<VolumeList | undefined> =>
    session.call('GET /v1/volumes').catch(() => {
      session.signal.throwIfAborted()
      return undefined
    })
  const list = await session.poll(read, (one) => one?.source === 'cluster', listMs)
  if (list?.source !== 'cluster') {
    session.warn('volumes-unknown', 'this node cannot list the volumes yet: check `muster volume list`')
    return false
  }
  const isSaved = ({ protection }: VolumeItem): boolean =>
    list.hasBackups === true && protection !== 'unsupported'
  const used = list.items.filter(
    ({ claim, state, isReleased }) =>
      !isReleased && claim !== '' && state !== 'set-aside' && state !== 'orphaned',
  )
  const without = used.filter(
    (one) => !isSaved(one) && (one.state !== 'available' || lost.includes(one.node)),
  )
  for (const { claim, node } of without)
    session.warn(
      'volumes-stranded',
      `the volume ${claim} was on ${node}, and is not back: muster has no backups of it, so its pods wait`,
    )
  if (!list.hasBackups && list.items.length > 0)
    session.warn(
      'volumes-unknown',
      'no volume was restored, because this node lacks restic or has volume backups off: check `muster volume list`',
    )
  let areBack = without.length === 0
  if (!list.hasBackups) return areBack
  using _ = await runErrands(session, list, supply)
  await supply?.upload(list)
  const gone = new Set([
    nowhere,
    ...lost,
    ...list.items.flatMap(({ node, state }) => (state === 'stranded' ? node : [])),
  ])
  const requireLoss = ({ claim, backup, signer, from, isForced, absent = [] }: VolumeChange): void => {
    // The volume may have moved since the backup of etcd.
    const named = list.items.find(
      (one) => one.claim === claim && one.node === from && one.state !== 'set-aside',
    )
    const hasMoved =
      named && backup && directoryOf(backup.directory).generation > directoryOf(named.path).generation
    const silent = isForced && !hasMoved ? from : signer?.state === 'unreachable' && backup?.node
    if (backup && silent && !gone.has(silent)) throw new Error(`${silent} is unreachable, and may return.`)
    const awaited = absent.filter((node) => !gone.has(node))
    if (awaited.length > 0) throw new Error(absentText(claim, awaited))
  }
  for (const { claim } of used.filter(isSaved)) {
    try {
      const result = await changeVolumes(session, 'recover', [claim], { credentials, backupKey }, requireLoss)
      if (result.node !== '') session.emit({ type: 'recovering', message: resultText(result) })
    } catch (error) {
      session.signal.throwIfAborted()
      areBack = false
      const hint = hasCode(error, 'ERR_VOLUME') ? ` ${(error as MusterError).hint}` : ''
      session.warn(
        'volumes-stranded',
        `the volume ${claim} is not back, so its pods wait; \`muster volume move ${claim}\` retries. ${messageOf(error)}${hint}`,
      )
    }
  }
  return areBack
}

export async function discardVolume(
  session: Session,
  word: string,
  node: string | undefined,
  accepted: readonly string[] = [],
): Promise<readonly VolumeItem[]> {
  const [claim] = await claimsOf(session, [word])
  const { items } = await session.call('GET /v1/volumes')
  const aside = items.filter(
    (one) => one.state === 'set-aside' && one.claim === claim && one.node === (node ?? one.node),
  )
  if (aside.length === 0) return []
  // Only a directory that its node has reported has `isFilling`. With backups off, the owner wants no second copy.
  const safe = items.filter(
    ({ state, isFilling, protection }) =>
      state === 'available' &&
      isFilling !== undefined &&
      (protection === 'protected' || protection === 'off'),
  )
  const unprotected = aside.filter((one) => !safe.some(({ name }) => name === one.name))
  const unsaved = aside.filter(({ problem }) => problem !== undefined)
  const places = unsaved.map((one) => `${one.path} on ${one.node}`).join(' and ')
  requireAccepted(
    accepted,
    [...unprotected, ...unsaved].map((one) => ({ ...one, kind: 'set-aside' })),
    unsaved.length > 0
      ? `Its last state was never saved, so it may have writes that the current data lacks. Copy what you need from ${places}.`
      : `The data that replaced it is not protected. Run \`muster volume backup ${claim}\`, and retry once \`muster volume list\` shows it as protected.`,
  )
  const lines = aside.map((one) => ['Delete', `${one.path} on ${one.node}, permanently`] as const)
  const text = reviewText([
    ...lines,
    unsaved.length > 0 && ['Warning', `${places} may have writes that the current data lacks.`],
    unprotected.length > 0 && [
      'Warning',
      `${claim} has no protected volume now, so this may be the only way back.`,
    ],
  ])
  await session.confirm({ action: 'volume', nodes: [], addresses: [], settings: {}, text })
  for (const one of aside) await submit(session, { kind: 'discard', node: one.node, path: one.path })
  return aside
}

/** Restores a backup into a new directory on this computer, with its restic. */
export async function saveVolume(
  session: Session,
  word: string,
  path: string,
  options: VolumeOptions,
): Promise<VolumeBackup> {
  const { signal } = session
  if (await exists(path)) throw usage(`${path} exists: choose another name`)
  const version = await runProgram(['restic', 'version']).catch(() => {
    throw failed('restic is not installed on this computer', 'Install it, and run the command again.')
  })
  const backup = await chooseBackup(session, word, options)
  const invalid = failed('the node sent an invalid name', 'Ask another node.')
  if (!directoryPattern.test(backup.directory) || !/^[0-9a-f]{64}$/.test(backup.snapshot)) throw invalid
  await mkdir(dirname(resolve(path)), { recursive: true })
  await using work = await mkdtempDisposable(`${resolve(path)}.part-`)
  const [repository, files] = [join(work.path, 'repository'), join(work.path, 'files')]
  let password: string | undefined
  session.emit({ type: 'backup-progress', message: `downloading the backups of ${backup.claim}` })
  await request(session, 'GET /v1/volumes/download', { id: backup.repository }, async (name, data) => {
    if (name !== 'password.age') {
      if (!repositoryFile.test(name)) throw invalid
      password ??= String(
        await openPassword(
          session,
          backup.claim,
          await readFile(join(repository, 'password.age'), 'hex'),
          options,
        ),
      )
    }
    await mkdir(dirname(join(repository, name)), { recursive: true })
    await appendFile(join(repository, name), data, 'base64')
  })
  const environment = {
    RESTIC_PASSWORD: password ?? '',
    RESTIC_PASSWORD_FILE: '',
    RESTIC_PASSWORD_COMMAND: '',
    RESTIC_REPOSITORY_FILE: '',
  }
  const command = [
    'restic',
    '--repo',
    repository,
    '--no-cache',
    '--no-lock',
    'restore',
    backup.snapshot,
    '--target',
    files,
    // Since 0.15.
    ...(version.stdout.startsWith('restic 0.14.') ? [] : ['--sparse']),
  ]
  const { exitCode, stderr } = await runProgram(command, { environment, signal, timeoutMs: resticMs })
  if (exitCode !== 0)
    throw failed(
      `restic failed: ${stderr.split('\n')[0]}`,
      'Choose a directory on another disk, or another backup.',
    )
  await rename(join(files, backup.directory), path)
  return backup
}

/** As in place, the claim's own volume comes before its earlier ones. */
async function chooseBackup(
  session: Session,
  word: string,
  { at, fromVolume }: VolumeOptions,
): Promise<VolumeBackup> {
  const { items } = await listVolumeBackups(session, word)
  const own = await volumeOf(session, (await claimsOf(session, [word]))[0])
  const lastOf = (name: string | undefined): VolumeBackup | undefined =>
    lastBackup(
      items.filter(({ volume }) => volume === (name ?? volume)),
      at && secondsOf(at),
    )
  const backup = lastOf(fromVolume ?? own?.name) ?? lastOf(fromVolume)
  if (backup) return backup
  throw failed(`found no such backup of ${word}`, `See \`muster volume list ${word}\`.`)
}

export function resultText({ node, changes }: VolumeResult): string {
  if (changes.length === 0) return node === '' ? 'The volume is already there.' : `The volume is on ${node}.`
  return changes
    .map(
      ({ claim, takenAt, isEarlier }) =>
        `${claim} is on ${node}, with ${takenAt === undefined ? (isEarlier ? 'the data that was kept there' : 'all its data') : `its data as of ${dateText(takenAt)}`}.`,
    )
    .join('\n')
}

/** Clocks may differ by a minute. */
export function ageText(seconds: number, suffix = ''): string {
  const ms = Date.now() - seconds * 1_000
  return ms < -60_000 ? 'in the future' : formatAge(Math.max(0, ms)) + suffix
}

export function dateText(seconds: number): string {
  return new Date(seconds * 1_000).toISOString().replace('.000', '')
}

async function review(session: Session, { changes, to, toId }: VolumeProposal): Promise<void> {
  // A new claim replaces nothing. But the operator sees every password that leaves this computer.
  if (
    !changes.some(({ backup, from, sealed, directory }) => directory || (backup && (from !== '' || sealed)))
  )
    return
  const describe = ({ claim, backup, directory }: VolumeChange): string => {
    if (directory)
      return directory.isEarlier
        ? `${claim} gets the data that ${to} has kept (${directory.path}). Writes to a later copy are not in it.`
        : `${claim} gets what ${to} reports as its current data (${directory.path}). Go on only if the volume was there.`
    if (backup === undefined) return `${claim} moves with all its data.`
    const { takenAt, bytes, node } = backup
    const age = ageText(takenAt, ' ago')
    return `${claim} gets the backup${backup.claim === claim ? '' : ` of ${backup.claim}`} that ${node} took at ${dateText(takenAt)} (${age}, ${bytesText(bytes)}). Later writes are not in it.`
  }
  const signers = changes.flatMap(({ signer }) =>
    signer && signer.state !== 'reachable' && signer.state !== 'unreachable'
      ? signer.id + signerNotes[signer.state]
      : [],
  )
  const silent = changes.find(({ isForced }) => isForced)?.from
  const text = reviewText([
    ...changes.map((change) => ['Volume', describe(change)] as const),
    ...[...new Set(signers)].map((signer) => ['Signed by', signer] as const),
    ['Node', `${to} (${toId})`],
    silent !== undefined && [
      'Unreachable',
      `${silent}. Make sure that it is off, or the application runs twice. If it returns, its data is set aside.`,
    ],
    ...changes.map(
      ({ claim, absent }) => absent !== undefined && (['Later data', absentText(claim, absent)] as const),
    ),
    silent === undefined &&
      changes.some(({ from }) => from !== '') && [
        'Replaced',
        'The pods restart. Any current data is set aside until `muster volume discard`.',
      ],
  ])
  await session.confirm({ action: 'volume', nodes: [namedNode(to, toId)], addresses: [], settings: {}, text })
}

function absentText(claim: string, nodes: readonly string[]): string {
  return `${claim} has moved on since its last backup. Its later data may be on ${nodes.join(' or ')}: bring that node back first.`
}

async function openPassword(
  session: Session,
  claim: string,
  sealed: string,
  { backupKey }: VolumeOptions,
): Promise<Buffer> {
  for (const path of new Set([undefined, backupKey])) {
    const file = await session.key(path)
    const { privateKeyText } = await file.open([(await readOperatorKey(file.path)).publicKey])
    const password = Buffer.from((await unwrapFileKey(sealed, parseOperatorKey(privateKeyText).seed)) ?? [])
    // A node must not have this key open anything but what the operator sees.
    if (password.toString().startsWith(`${claim}:`)) return password
  }
  throw failed(
    `this key does not open the backup of ${claim}`,
    'Pass an operator key of that time with --backup-key FILE.',
  )
}

export async function submit(session: Session, command: VolumeCommand): Promise<void> {
  const access = await session.call('GET /v1/access')
  requireLevel(access)
  const { privateKeyText } = await (await session.key()).open(access.operators)
  const text = JSON.stringify(command)
  const { signer, signature } = signRequest(privateKeyText, { text }, 'muster/volume-command/1')
  session.beforeSubmit()
  await request(session, 'POST /v1/volumes/command', {
    text,
    signer,
    signature: Buffer.from(signature).toString('hex'),
  })
}

/** A name without a namespace is enough if only one claim has it. */
async function claimsOf(
  session: Session,
  words: readonly string[],
  namespace?: string,
): Promise<readonly string[]> {
  const named = words.map((word) =>
    word.includes('/') || namespace === undefined ? word : `${namespace}/${word}`,
  )
  if (named.every((word) => word.includes('/'))) return named
  const known = [
    ...(await session.call('GET /v1/volumes')).items,
    ...(await listVolumeBackups(session)).items,
  ]
  return named.map((word) => {
    const found = word.includes('/')
      ? [word]
      : [...new Set(known.flatMap(({ claim }) => (claim.endsWith(`/${word}`) ? claim : [])))]
    if (found.length === 1) return found[0]!
    throw usage(
      found.length === 0
        ? `unknown claim ${word}: see \`muster volume list\``
        : `${word} is ambiguous: use one of ${found.join(', ')}`,
    )
  })
}

export async function request<R extends VolumeRoute>(
  session: Session,
  route: R,
  body: RequestOf<R>,
  onData?: (name: string, data: string) => Promise<void>,
): Promise<ResultOf<R>> {
  for await (const line of linesOf(session, route, body) as AsyncIterable<VolumeEvent<ResultOf<R>>>) {
    if (line.kind === 'Done') return line.result
    if (line.kind === 'Waiting') session.emit({ type: 'backup-progress', message: line.message })
    if (line.kind === 'Data') await onData?.(line.name, line.data)
  }
  throw unreachable(session)
}

function secondsOf(date: Date): number {
  return Math.floor(date.getTime() / 1_000)
}

function failed(detail: string, remedy: string): MusterError {
  return new MusterError('ERR_VOLUME', { detail, remedy })
}
