import { resolve } from 'node:path'
import { AgentError, callRoute, streamRoute } from '../api/call.ts'
import type { BackupItem, BackupList, BackupReport } from '../api/resources.ts'
import { apiVersion } from '../api/resources.ts'
import type { RequestOf, ResponseOf, StreamRoute } from '../api/routes.ts'
import {
  ageIdentity,
  FileCheck,
  fileParts,
  parseOperatorKey,
  unsealBackup,
  verifyingCrypto,
  wrapFileKey,
  writeAtomically,
} from '../components/backup-reading.ts'
import type { BackupManifest } from '../core/backups/manifest.ts'
import { historyOf } from '../core/model/epoch.ts'
import type { Hash, NodeId } from '../core/model/ids.ts'
import type { ClusterPlan } from '../core/model/plan.ts'
import { assignmentOf } from '../core/model/plan.ts'
import type { RecoveryRecord } from '../core/model/recovery-record.ts'
import { hasCode, MusterError, usage } from '../errors/index.ts'
import { readOperatorKey } from './operator.ts'
import type { Session } from './session.ts'

export type { BackupItem } from '../api/resources.ts'

/** The node sends a line every few seconds, and syncs an upload in less time than this. */
const silenceMs = 120_000

const saveTriesMax = 3

/** A backup that was decrypted and verified. */
export interface OpenedBackup {
  readonly id: Hash
  readonly manifest: BackupManifest
  readonly plan: ClusterPlan
  /** It contains the token. */
  readonly siteConfig: string | undefined
  readonly recoveryKeys: readonly RecoveryRecord[]
  /** The key of this backup, encrypted to one node, in hex. */
  keyFor(nodeId: NodeId): Promise<string>
}

/** The backups of the connected node and of all that it can reach, the newest first. */
export function listBackups(session: Session): Promise<BackupList> {
  return session.call('GET /v1/backups')
}

/** Has a server take a backup now. Throws ERR_BACKUP_FAILED. */
export async function takeBackup(session: Session): Promise<BackupItem> {
  for await (const event of linesOf(session, 'POST /v1/backups', undefined)) {
    if (event.kind === 'Done') return event.item
    if (event.kind === 'Waiting') session.emit({ type: 'backup-progress', message: event.message })
  }
  throw unreachable(session)
}

/** Checks a file, stores it on the connected node for at least a day, and returns its id. */
export async function uploadBackup(session: Session, path: string): Promise<string> {
  const { socket, signal } = session
  const { id } = await new FileCheck({ name: path, crypto: verifyingCrypto() }).read(fileParts(path, signal))
  const upload = { id, parts: fileParts(path, signal) }
  await callRoute(socket, 'POST /v1/backups/import', upload, { signal, timeoutMs: silenceMs }).catch(
    (error: unknown) => {
      signal.throwIfAborted()
      throw error
    },
  )
  return id
}

/** Decrypts a backup with the session's operator key or another one, and verifies all of it. A file needs no agent. */
export async function openBackup(
  session: Session,
  source: { readonly path: string } | { readonly id: string },
  keyPath?: string,
): Promise<OpenedBackup> {
  const { name, wanted, parts } =
    'path' in source
      ? { name: source.path, wanted: undefined, parts: fileParts(source.path, session.signal) }
      : { name: nameOf(source.id), wanted: source.id, parts: remoteParts(session, source.id) }
  const keyFile = await session.key(keyPath)
  const { publicKey } = await readOperatorKey(keyFile.path)
  const {
    id,
    manifest,
    plan,
    siteConfig,
    recoveryKeys = [],
    fileKey,
  } = await unsealBackup(parts, {
    name,
    id: wanted,
    crypto: verifyingCrypto(),
    key: async ({ operators }) => {
      if (operators.includes(publicKey))
        return parseOperatorKey((await keyFile.open(operators)).privateKeyText)
      const keys = operators.map((key) => key.slice(0, 12)).join(', ')
      const detail = `${keyFile.path} holds the key ${publicKey.slice(0, 12)}, and it is encrypted to ${keys}`
      throw new MusterError('ERR_BACKUP_KEY', { name, detail })
    },
  })
  return {
    id,
    manifest,
    plan: plan.plan,
    siteConfig,
    recoveryKeys,
    keyFor: (nodeId) => wrapFileKey(fileKey, nodeId),
  }
}

/** Saves a new backup, or the one whose id begins with these digits. Begins again if the connection breaks. */
export async function saveBackup(
  session: Session,
  path: string,
  id: string | undefined,
): Promise<BackupItem> {
  let item: BackupItem | undefined
  for (let tries = 1; ; tries++) {
    try {
      // The file is opened first, so that a wrong path fails before a backup is taken.
      const saved = await writeAtomically(path, async (append) => {
        item ??= await (id === undefined ? takeBackup(session) : findBackup(session, id))
        for await (const part of checkedParts(session, item.id)) await append(part)
        return item
      })
      await reportSaved(session, saved.id, path)
      return saved
    } catch (error) {
      if (tries === saveTriesMax || !hasCode(error, 'ERR_AGENT_UNREACHABLE')) throw error
      // Only an agent that responds again is worth another try.
      await session.call('GET /v1/status').catch(() => Promise.reject(error as Error))
      session.emit({ type: 'backup-progress', message: 'the connection broke; retrying' })
    }
  }
}

/** The file is good even if the node does not learn of it. */
async function reportSaved(session: Session, id: string, path: string): Promise<void> {
  const receipt = await session.call('POST /v1/backups/receipt', { id, path: resolve(path) }).catch(() => {
    session.signal.throwIfAborted()
  })
  if (receipt?.isElsewhere === false)
    session.warn(
      'backup-on-node',
      `${path} is on the node itself, and would be lost with it: copy it to another machine`,
    )
}

/** Opens a file, and describes it without its secrets. */
export async function verifyBackup(session: Session, path: string): Promise<BackupReport> {
  const { id, manifest, plan, siteConfig } = await openBackup(session, { path })
  const { clusterId, epoch, revision, takenAt, bytes, isPinned, k3sVersion, signer, snapshotBytes } = manifest
  const history = historyOf(manifest)
  const item = { id, clusterId, epoch, history, revision, takenAt, bytes, isPinned, k3sVersion, signer }
  const signerName = assignmentOf(plan.body, signer)?.name ?? signer
  const hasSiteConfig = siteConfig !== undefined
  return { apiVersion, kind: 'BackupReport', ...item, signerName, snapshotBytes, hasSiteConfig }
}

/** The session's operator key as an identity for the `age` tool. It is a secret. */
export async function backupIdentity(session: Session): Promise<string> {
  const keyFile = await session.key()
  const { publicKey } = await readOperatorKey(keyFile.path)
  return ageIdentity(parseOperatorKey((await keyFile.open([publicKey])).privateKeyText).seed)
}

/** The backup whose id begins with these digits. Throws ERR_BACKUP_NOT_FOUND, ERR_USAGE. */
export async function findBackup(session: Session, prefix: string): Promise<BackupItem> {
  if (!/^[0-9a-f]{4,64}$/.test(prefix)) throw usage('a backup id has 4 to 64 hexadecimal digits')
  const [found, ...others] = (await listBackups(session)).items.filter(({ id }) => id.startsWith(prefix))
  if (found === undefined)
    throw new MusterError('ERR_BACKUP_NOT_FOUND', { id: prefix, detail: 'no reachable node has it' })
  if (others.some(({ id }) => id !== found.id))
    throw usage(`several backups begin with ${prefix}: give more digits`)
  return found
}

function checkedParts(session: Session, id: string): AsyncIterable<Uint8Array> {
  return new FileCheck({ name: nameOf(id), crypto: verifyingCrypto(), id }).pass(remoteParts(session, id))
}

async function* remoteParts(session: Session, id: string): AsyncGenerator<Uint8Array> {
  for await (const line of linesOf(session, 'GET /v1/backups/download', { id })) {
    if (line.kind === 'Done') return
    if (line.kind === 'Data') yield Buffer.from(line.data, 'base64')
  }
  throw unreachable(session)
}

/** The lines of a route. Throws the node's error, and ends if the node falls silent. */
export async function* linesOf<
  R extends Extract<StreamRoute, `${string} /v1/${'backups' | 'volumes'}${string}`>,
>({ socket, signal }: Session, route: R, request: RequestOf<R>): AsyncGenerator<ResponseOf<R>> {
  const ending = new AbortController()
  const wait = (): NodeJS.Timeout => setTimeout(() => ending.abort(), silenceMs)
  let silence = wait()
  try {
    for await (const line of streamRoute(socket, route, request, AbortSignal.any([signal, ending.signal]))) {
      // The caller may take long, for example to ask for a passphrase.
      clearTimeout(silence)
      if (line.kind === 'Error') throw new AgentError(line)
      yield line
      silence = wait()
    }
  } catch (error) {
    signal.throwIfAborted()
    throw error
  } finally {
    clearTimeout(silence)
    ending.abort()
  }
  signal.throwIfAborted()
}

export function unreachable({ socket }: Session): MusterError {
  return new MusterError('ERR_AGENT_UNREACHABLE', { path: typeof socket === 'string' ? socket : socket.path })
}

function nameOf(id: string): string {
  return `Backup ${id.slice(0, 12)}`
}
