import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileParts } from '../adapters/backups/file-check.ts'
import { isOnMachine } from '../adapters/backups/on-machine.ts'
import type { SealInput } from '../adapters/backups/seal.ts'
import type { StatusFile } from '../adapters/backups/status-files.ts'
import type { StoredBackup } from '../adapters/backups/store.ts'
import { BackupStore } from '../adapters/backups/store.ts'
import type { Logger } from '../adapters/log.ts'
import type { AgentConfig } from '../config/index.ts'
import type { RetentionContext } from '../core/backups/retention.ts'
import type { K3sSecrets } from '../core/k3s/types.ts'
import type { Crypto } from '../core/model/crypto.ts'
import { MusterError } from '../errors/index.ts'
import { machineMarks } from '../system/machine-marks.ts'
import type { Environment } from '../system/proxy.ts'

// Composition root of the agent's backups. The code for age, compression and S3 is loaded when it is first needed.

export { FileCheck } from '../adapters/backups/file-check.ts'
export type { ManifestDraft } from '../adapters/backups/seal.ts'
export type { BackupStore, StoredBackup } from '../adapters/backups/store.ts'

/** On an installed machine, `/var/lib/rancher` is on the large persistent partition. */
export const backupDirectory = '/var/lib/rancher/muster/backups'

/** This node's backups, and what can be done with them. */
export interface BackupFiles {
  readonly store: BackupStore
  /** Adds a new backup to the store. */
  seal(input: SealInput): Promise<{ readonly backup: StoredBackup; readonly fileKey: Uint8Array }>
  /** Verifies a backup and writes its snapshot. @param key the file's key, or the same wrapped for this node in hex */
  unpack(backup: StoredBackup, key: Uint8Array | string, snapshotPath: string): Promise<K3sSecrets>
  /** Decrypts what was wrapped for this node, in hex; undefined if it was not. */
  unwrap(wrapped: string): Promise<Uint8Array | undefined>
  /** Undefined: no off-site target is configured. */
  readonly copyOffsite:
    | ((backup: StoredBackup, context: RetentionContext, signal: AbortSignal) => Promise<void>)
    | undefined
  /** Whether a path exists here, and would be lost with this machine. */
  isOnMachine(path: string): Promise<boolean>
  /** Whether an off-site target is configured that outlives this machine. */
  leavesMachine(): Promise<boolean>
  /** Undefined: the site leaves no status off-site. */
  readonly writeStatus?: ((file: StatusFile, signal: AbortSignal) => Promise<void>) | undefined
}

export interface BackupFilesInit {
  readonly root: string
  readonly config: AgentConfig['backup']
  /** Has the machine's proxy variables. */
  readonly environment?: Environment
  readonly crypto: Crypto
  /** Of this node's identity key. */
  readonly seed: Uint8Array
  readonly logger: Logger
}

export function createBackupFiles({
  root,
  config,
  environment,
  crypto,
  seed,
  logger,
}: BackupFilesInit): BackupFiles {
  const store = new BackupStore({
    directory: join(root, backupDirectory),
    crypto,
    // The files would be in memory, and gone after the next reboot.
    blocker: existsSync(join(root, machineMarks.persistFailed)) ? '/persist is not mounted' : undefined,
    onLost: (message) => logger.warn({ reason: 'BackupLost' }, message),
  })
  const directory = config?.directory === undefined ? undefined : join(root, config.directory)
  return {
    store,
    seal: async (input) => {
      const { sealBackup } = await import('../adapters/backups/seal.ts')
      let fileKey: Uint8Array = new Uint8Array(0)
      const backup = await store.add(
        async (sink) => {
          fileKey = await sealBackup(input, sink, crypto)
        },
        { isUrgent: input.draft.isPinned },
      )
      return { backup, fileKey }
    },
    unwrap: async (wrapped) => (await import('./backup-reading.ts')).unwrapFileKey(wrapped, seed),
    unpack: async ({ id, path }, key, snapshotPath) => {
      const { unsealBackup, unwrapFileKey, writeAtomically } = await import('./backup-reading.ts')
      const name = `Backup ${id.slice(0, 12)}`
      const fileKey = typeof key === 'string' ? await unwrapFileKey(key, seed) : key
      if (fileKey === undefined)
        throw new MusterError('ERR_BACKUP_KEY', { name, detail: 'the key was not issued for this node' })
      // If this fails, so does the write, which says why.
      await mkdir(dirname(snapshotPath), { recursive: true, mode: 0o700 }).catch(() => undefined)
      const init = { name, id, crypto, key: async () => ({ fileKey }) }
      const { secrets } = await writeAtomically(
        snapshotPath,
        (onSnapshot) => unsealBackup(fileParts(path), { ...init, onSnapshot }),
        `${snapshotPath}.part`,
      )
      return secrets
    },
    isOnMachine: (path) => isOnMachine(root, path),
    leavesMachine: async () =>
      config?.s3 !== undefined ||
      (config?.directory !== undefined && !(await isOnMachine(root, config.directory))),
    copyOffsite:
      config === undefined
        ? undefined
        : async (backup, context, signal) => {
            const { copyOffsite } = await import('../adapters/backups/offsite.ts')
            await copyOffsite(backup, { directory, s3: config.s3, environment, crypto }, { context, signal })
          },
    writeStatus:
      config === undefined || config.statusMs === null
        ? undefined
        : async (file, signal) => {
            const { writeStatus } = await import('../adapters/backups/status-files.ts')
            await writeStatus(
              file,
              { directory, s3: config.s3, environment },
              join(root, backupDirectory),
              signal,
            )
          },
  }
}
