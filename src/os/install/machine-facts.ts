import { readFile } from 'node:fs/promises'
import { arch } from 'node:process'
import { join } from 'node:path'
import { fieldsOf, parseJson } from '../../core/model/json.ts'
import { configPaths, espPaths, systemPaths } from '../model/layout.ts'
import type { Architecture } from '../model/manifest.ts'
import { parseRelease } from '../model/os-release.ts'
import { parseRunningSystem, type RunningSystem } from '../model/running-system.ts'
import type { InstallerComponents } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import { securityOfMachine } from './boot-security.ts'
import { installedFileSystem } from './data-file-system.ts'
import type { InstalledComponents } from './inspect.ts'
import { requireMounted, requireWritable } from './mounted.ts'

/** What the initrd wrote about this boot. Undefined if this system does not run from a muster image. */
export async function readRunningSystem(root: string): Promise<RunningSystem | undefined> {
  return parseRunningSystem(await readFile(join(root, systemPaths.boot), 'utf8').catch(() => undefined))
}

/** Epoch and version of the running image, from its os-release. The epoch is 0 if there is none. */
export async function readRelease(
  root: string,
): Promise<{ readonly epoch: number; readonly version: string }> {
  const release = parseRelease(await readFile(join(root, systemPaths.release), 'utf8').catch(() => ''))
  const epoch = Number(release.get('MUSTER_EPOCH'))
  const version = release.get('IMAGE_VERSION') ?? ''
  return { epoch: Number.isSafeInteger(epoch) && epoch > 0 ? epoch : 0, version }
}

/** Epoch of the image that this machine was installed with, from its receipt; 0 where there is none. */
async function readInstalledEpoch(root: string): Promise<number> {
  const text = await readFile(join(root, systemPaths.config, configPaths.receipt), 'utf8').catch(() => '')
  const { epoch } = fieldsOf(parseJson(text))
  return typeof epoch === 'number' ? epoch : 0
}

/** This machine's architecture as images name it. */
export function architectureOfMachine(): Architecture {
  return arch === 'arm64' ? 'aarch64' : 'x86_64'
}

/** An installed machine whose disk is open. */
export type OpenedMachine = InstalledComponents & { readonly running: RunningSystem; close(): Promise<void> }

/** The boot entries and image records of a running machine. */
export function recordsOfMachine(
  installer: InstallerComponents,
  root: string,
): Omit<InstalledComponents, 'disk'> {
  return {
    entries: installer.openEntries(join(root, systemPaths.esp, espPaths.entries)),
    records: installer.openText(join(root, systemPaths.config, configPaths.images)),
    manifests: installer.openText(join(root, systemPaths.config, configPaths.manifests)),
    knownEpochs: async () => [(await readRelease(root)).epoch, await readInstalledEpoch(root)],
  }
}

/**
 * Opens the disk that this system runs from, with its boot entries and records. With `write`, nobody else can open them
 * to write until they are closed. Throws ERR_NOT_INSTALLED, and ERR_NOT_MOUNTED if /efi or /config is not mounted; with
 * `write` also ERR_DISK if one of them is read-only, and ERR_IMAGES_BUSY.
 */
export async function openInstalled(
  installer: InstallerComponents,
  root: string,
  mode: 'read' | 'write',
): Promise<OpenedMachine> {
  const running = await readRunningSystem(root)
  if (running === undefined || running.boot.mode === 'live') {
    const detail =
      running === undefined ? 'it did not boot from a muster image' : 'it is running from install media'
    throw new MusterError('ERR_NOT_INSTALLED', { detail })
  }
  await requireMounted(root, systemPaths.esp, systemPaths.config)
  if (mode === 'write') await requireWritable(root, systemPaths.esp, systemPaths.config)
  const lock = mode === 'write' ? await lockImages(installer, root) : undefined
  try {
    const security = await securityOfMachine(installer, root)
    const disk = await installer.openDisk(running.disk, mode)
    const close = async (): Promise<void> => {
      await disk.close()
      await lock?.release()
    }
    const fileSystem = installedFileSystem(root)
    return { ...recordsOfMachine(installer, root), disk, security, fileSystem, running, close }
  } catch (error) {
    await lock?.release()
    throw error
  }
}

/** Two upgrades at once would write to the same slot. */
async function lockImages(
  installer: InstallerComponents,
  root: string,
): Promise<{ release(): Promise<void> }> {
  const lock = await installer.lock(join(root, systemPaths.imagesLock))
  if ('heldBy' in lock) throw new MusterError('ERR_IMAGES_BUSY', { pid: lock.heldBy })
  return lock
}
