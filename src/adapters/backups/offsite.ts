import { rm, stat, statfs } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { KnownBackup } from '../../core/backups/manifest.ts'
import type { RetentionContext } from '../../core/backups/retention.ts'
import { expired } from '../../core/backups/retention.ts'
import type { Crypto } from '../../core/model/crypto.ts'
import type { S3Target } from '../../core/ports.ts'
import { describeErrno } from '../../errors/errno.ts'
import { MusterError } from '../../errors/index.ts'
import { namesIn, readPart } from '../../system/files.ts'
import type { Environment } from '../../system/proxy.ts'
import { borrowedParts, FileCheck } from './file-check.ts'
import { headerBytesMax, readHeader } from './header.ts'
import { onShare } from './share.ts'
import type { StoredBackup } from './store.ts'
import { writeAtomically } from './write-file.ts'

export interface OffsiteInit {
  /** It must exist: a missing one may be a network share that is not mounted. */
  readonly directory: string | undefined
  readonly s3: S3Target | undefined
  readonly environment?: Environment | undefined
  readonly crypto: Pick<Crypto, 'verify'>
}

/** The directory may be on the disk of k3s, whose kubelet evicts pods below 5 % of free space. */
const reservedShare = 0.06

/** tmpfs, ramfs, and overlayfs, which is the root of a machine (statfs(2)). */
const volatileTypes: ReadonlySet<number> = new Set([0x01_02_19_94, 0x85_84_58_f6, 0x79_4c_76_30])

/** Copies a backup to every target, even if one fails. Throws the first failure. */
export async function copyOffsite(
  backup: StoredBackup,
  { directory, s3, crypto, environment }: OffsiteInit,
  { context, signal }: { readonly context: RetentionContext; readonly signal: AbortSignal },
): Promise<void> {
  const upload = { path: backup.path, bytes: backup.manifest.bytes, name: offsiteName(backup), signal }
  const results = await Promise.allSettled([
    directory === undefined
      ? undefined
      : onShare(directory, () =>
          copyToDirectory(backup, directory, crypto).then(() => prune(directory, crypto, context)),
        ),
    s3 === undefined
      ? undefined
      : import('./s3.ts').then(({ putObject }) => putObject(s3, { ...upload, environment })),
  ])
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

/** Names sort by epoch and revision. */
function offsiteName({ id, manifest: { clusterId, epoch, revision } }: KnownBackup): string {
  const position = `e${String(epoch).padStart(3, '0')}-r${String(revision).padStart(12, '0')}`
  return `${prefixOf(clusterId)}${position}-${id.slice(0, 12)}.age`
}

function prefixOf(clusterId: string): string {
  return `muster-${clusterId.slice(0, 12)}-`
}

async function copyToDirectory(
  backup: StoredBackup,
  directory: string,
  crypto: OffsiteInit['crypto'],
): Promise<void> {
  const path = join(directory, offsiteName(backup))
  // An earlier attempt has failed only for the bucket.
  if ((await stat(path).catch(() => undefined))?.size === backup.manifest.bytes) return
  await requireRoom(directory, dirname(backup.path), backup.manifest.bytes)
  const check = new FileCheck({ name: backup.path, crypto, id: backup.id })
  const write = async (append: (part: Uint8Array) => Promise<void>): Promise<void> => {
    for await (const part of check.pass(borrowedParts(backup.path))) await append(part)
  }
  // One name for each server, so that interrupted copies do not pile up.
  const temporary = join(directory, `.muster-${backup.manifest.signer}.part`)
  await writeAtomically(path, write, temporary)
}

/** Applies the nodes' retention to this cluster's backups. Every other file stays, also a renamed backup. */
async function prune(
  directory: string,
  crypto: OffsiteInit['crypto'],
  context: RetentionContext,
): Promise<void> {
  const found: KnownBackup[] = []
  for (const name of await namesIn(directory)) {
    if (!name.startsWith(prefixOf(context.clusterId))) continue
    const manifest = await readPart(join(directory, name), 0, headerBytesMax)
      .then((first) => readHeader(first, name, crypto).manifest)
      .catch(() => undefined)
    const id = name.slice(-'123456789012.age'.length)
    if (manifest?.clusterId === context.clusterId && offsiteName({ id, manifest }) === name)
      found.push({ id, manifest })
  }
  for (const backup of expired(found, context, Number.POSITIVE_INFINITY))
    await rm(join(directory, offsiteName(backup)), { force: true })
}

/** Throws ERR_BACKUP_WRITE unless a directory can keep so many bytes. @param own a path among the node's own backups */
export async function requireRoom(directory: string, own: string, bytes: number): Promise<void> {
  const { blocks, bavail, bsize } = await statfs(directory).catch((error: unknown) => {
    throw new MusterError('ERR_BACKUP_WRITE', { path: directory, detail: describeErrno(error) })
  })
  if (await isInMemory(directory, own))
    throw new MusterError('ERR_BACKUP_WRITE', {
      path: directory,
      detail: 'it is in memory, because no disk or share is mounted there',
    })
  if (bavail * bsize - bytes < blocks * bsize * reservedShare)
    throw new MusterError('ERR_BACKUP_WRITE', { path: directory, detail: 'the disk is almost full' })
}

/** A node whose own backups are on that file system, as in a lab, has nothing more durable. */
export async function isInMemory(directory: string, own: string): Promise<boolean> {
  return (
    volatileTypes.has((await statfs(directory)).type) && (await stat(directory)).dev !== (await stat(own)).dev
  )
}
