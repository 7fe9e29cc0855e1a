import { X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../../errors/index.ts'
import { readDataDiskState } from '../../system/data-disk-state.ts'
import { closing } from '../../system/disposable.ts'
import { readIfThere } from '../../system/files.ts'
import { keyPaths, partitionNames, systemPaths } from '../model/layout.ts'
import { parseRunningSystem } from '../model/running-system.ts'
import type { DiskRegion, DiskTarget, InstallerComponents } from '../ports.ts'
import type { Tokens } from '../secure/luks-header.ts'
import { readToken, writeTokens } from '../secure/luks-header.ts'
import { readDataDiskRecords } from './data-disk-store.ts'
import { readTable, regionOf } from './read-table.ts'

/** The encrypted disk of the running machine. Its secrets are on /config, inside the encryption. */
export interface EncryptedDisk {
  /** The key of /config. */
  key(): Promise<Uint8Array>
  recoveryKey(): Promise<string>
  /** Whose boot entries may unlock it. The header says so too, but anyone can write there. */
  signers(): Promise<readonly X509Certificate[]>
  saveSigners(signers: readonly X509Certificate[]): Promise<void>
  /** Throws ERR_DISK. */
  saveTokens(tokens: Partial<Tokens>): Promise<void>
  /** Copies the recovery codes to the mounted data disks, which may outlive this one. Throws ERR_DISK. */
  shareRecoveryCodes(): Promise<void>
}

/** A write of the header takes milliseconds. */
const lockWait = { tries: 300, pauseMs: 100 }

/** Undefined if the initrd has unlocked no disk. */
export async function openEncryptedDisk(
  installer: InstallerComponents,
  root: string,
): Promise<EncryptedDisk | undefined> {
  if ((await readIfThere(join(root, systemPaths.unlocked))) === undefined) return undefined
  const path = parseRunningSystem(await readIfThere(join(root, systemPaths.boot)))?.disk ?? ''
  const at = (name: string): string => join(root, systemPaths.config, name)
  const read = async (name: string): Promise<string> =>
    readFile(at(name), 'utf8').catch((error: unknown) => {
      throw new MusterError('ERR_DISK', { disk: at(name), detail: (error as Error).message })
    })
  return {
    key: async () => Buffer.from((await read(keyPaths.config)).trim(), 'hex'),
    recoveryKey: async () => (await read(keyPaths.recovery)).trim(),
    signers: async () =>
      (await read(keyPaths.signers)).split(/(?=-----BEGIN)/).map((pem) => new X509Certificate(pem)),
    saveSigners: (signers) => installer.openText(at(keyPaths.signers)).save(signers.join('')),
    async saveTokens(tokens) {
      await using held = new AsyncDisposableStack()
      held.use(await lockHeader(installer, root))
      await using disk = closing(await installer.openDisk(path, 'write'))
      await writeTokens(disk, await configRegion(disk), tokens)
    },
    async shareRecoveryCodes() {
      await using held = new AsyncDisposableStack()
      held.use(await lockHeader(installer, root))
      await using disk = closing(await installer.openDisk(path, 'read'))
      const items = await readToken(disk, await configRegion(disk), 'muster-recovery')
      const codes = items.filter((item) => !item.startsWith('qr:'))
      if (codes.length > 0) await saveOnDataDisks(installer, root, { 'muster-recovery': codes })
    },
  }
}

async function configRegion(disk: DiskTarget): Promise<DiskRegion> {
  const table = await readTable(disk)
  const region = table && regionOf(table, partitionNames.config, disk)
  if (region !== undefined) return region
  throw new MusterError('ERR_DISK', { disk: disk.path, detail: 'it has no partition table' })
}

async function saveOnDataDisks(
  installer: InstallerComponents,
  root: string,
  tokens: Partial<Tokens>,
): Promise<void> {
  for (const { name, disk: path } of (await readDataDiskState(root)).mounted) {
    const record = (await readDataDiskRecords(root)).find((each) => each.name === name)
    if (path === undefined || record?.key === undefined) continue
    await using disk = closing(await installer.openDisk(path, 'write'))
    const partition = (await readTable(disk))?.partitions.find(({ id }) => id === record.uuid)
    if (partition !== undefined)
      await writeTokens(disk, { offset: partition.firstLba * disk.sectorBytes, bytes: 0 }, tokens)
  }
}

/** The agent and an upgrade write different tokens of the same header. */
async function lockHeader(installer: InstallerComponents, root: string): Promise<AsyncDisposable> {
  for (let tries = 1; ; tries++) {
    const lock = await installer.lock(join(root, systemPaths.headerLock))
    if ('release' in lock) return { [Symbol.asyncDispose]: () => lock.release() }
    if (tries === lockWait.tries) throw new MusterError('ERR_IMAGES_BUSY', { pid: lock.heldBy })
    await sleep(lockWait.pauseMs)
  }
}
