import { chmod, mkdir, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { parseJson } from '../../core/model/json.ts'
import type { InstallerComponents } from '../ports.ts'
import { configPaths, persistentNames, persistentPaths, systemPaths } from '../model/layout.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { exists, isMissing, namesIn, readIfThere, syncPath } from '../../system/files.ts'
import type { ResetLevel } from '../model/reset-level.ts'
import { eraseTables } from './partition-table.ts'
import { requireMounted } from './mounted.ts'
import { resetDataDisks } from './reset-data-disks.ts'
import { noteHostPaths } from './host-paths.ts'
import { volumesSince } from './volumes-on-disk.ts'

// A reset is requested by a flag in /config, and performed at the beginning of the next boot, before anything uses
// the data. It removes files and creates no new file systems, so that both partitions can be mounted whenever the power
// fails. The flag is removed last.

const resetLevels = ['soft', 'data', 'factory', 'reinstall', 'erase'] as const satisfies readonly ResetLevel[]

interface ResetFlag {
  readonly format: 1
  readonly level: ResetLevel
  /** The machine has left the cluster, so its etcd data is no longer needed. */
  readonly left: boolean
  /** UUIDs of the data disks that the operator was told would be deleted. The initrd reads them for `erase`. */
  readonly dataDisks?: readonly string[]
  /** From `markVolumes`: any other volume cancels the reset. Before 0.5.0, a request has none. */
  readonly volumes?: readonly string[] | undefined
}

/** Where k3s keeps etcd, below the persistent partition. */
const etcdPath = 'var/lib/rancher/k3s/server/db'

/**
 * Data below the persistent partition that is removed first, to make room for the backup on a full disk. Every level
 * that removes data removes it anyway, and k3s can recreate it if the reset fails later.
 */
const expendablePaths = ['var/log/pods', 'var/lib/rancher/k3s/agent/containerd']

/** Files in /config that make up the machine's identity. `images.json` stays, because an epoch never goes back. */
const identityNames = [configPaths.state, configPaths.machineId, configPaths.sshKeys, configPaths.goodConfig]

/** Whether this machine holds data of an etcd member. */
export function hasEtcdData(root: string): Promise<boolean> {
  return exists(join(root, systemPaths.persistent, etcdPath, 'etcd'))
}

/** Whether this machine has a key, so that others may know it. */
export async function hasIdentity(root: string): Promise<boolean> {
  const names = await namesIn(join(root, systemPaths.config, configPaths.state))
  return names.some((name) => name !== configPaths.mayBootstrap)
}

/** Requests a reset at the next boot. The flag is durable when this resolves. */
export async function requestReset(
  installer: InstallerComponents,
  root: string,
  request: Omit<ResetFlag, 'format'>,
): Promise<void> {
  await installer
    .openText(join(root, systemPaths.config, configPaths.reset))
    .save(`${JSON.stringify({ format: 1, ...request })}\n`)
}

/** Called after each change of the disk. Tests simulate a power loss there. */
export type OnChange = () => void

/**
 * Performs the requested reset, if there is one. If it is interrupted, it starts again at the next boot. Throws
 * ERR_NOT_MOUNTED if the partition with the data is not mounted; the reset then stays requested.
 */
export async function performReset(
  installer: InstallerComponents,
  root: string,
  disk: string,
  onChange: OnChange = () => undefined,
): Promise<{ readonly restart: boolean; readonly notes: readonly string[] }> {
  const flag = join(root, systemPaths.config, configPaths.reset)
  const text = await installer.openText(flag).load()
  if (text === undefined) return { restart: false, notes: [] }
  const request = parseFlag(text)
  const notes: string[] = []
  const objection = await objectionTo(root, request)
  if (objection !== undefined) {
    await cancelReset(root)
    return { restart: false, notes: [objection] }
  }
  if (request === undefined) notes.push('the reset request is unreadable: nothing was reset')
  else if (request.level === 'erase') notes.push('this image did not erase the disk: nothing was reset')
  else if (request.level === 'reinstall') {
    await resetDataDisks(installer, root, request.level, request.dataDisks ?? [])
    await eraseInstallation(installer, disk)
    return {
      restart: true,
      notes: ['the partition tables are erased: the install media will reinstall this machine'],
    }
  } else {
    if (request.level === 'data' || request.level === 'factory') {
      await requireMounted(root, systemPaths.persistent)
      await resetDataDisks(installer, root, request.level, request.dataDisks ?? [])
      await removeData(root, request, notes, onChange)
    }
    if (request.level === 'factory') await removeIdentity(root, onChange)
    if (request.level === 'data') await letJoinAgain(installer, root, onChange)
    if (request.level !== 'soft') await markReset(installer, root, notes)
    notes.push(`reset ${request.level}: done`)
  }
  await rm(flag)
  await syncDirectory(dirname(flag))
  onChange()
  // The reboot lets the initrd recreate what was removed: the links to container images, and the machine id.
  return { restart: request?.level === 'data' || request?.level === 'factory', notes }
}

/** Makes the next boot run the stage `after-reset`. A full partition must not keep the reset from ending. */
async function markReset(installer: InstallerComponents, root: string, notes: string[]): Promise<void> {
  try {
    await installer.openText(join(root, systemPaths.config, configPaths.afterReset)).save('')
  } catch (error) {
    notes.push(`the stage after-reset will not run: ${messageOf(error)}`)
  }
}

/** Cancels a requested reset that has not been performed yet. */
export async function cancelReset(root: string): Promise<void> {
  const flag = join(root, systemPaths.config, configPaths.reset)
  if (!(await exists(flag))) return
  await rm(flag)
  await syncDirectory(dirname(flag))
}

/**
 * For the agent, which also sees the data disks, and comes before the initrd's `erase`. Returns why it has cancelled a
 * pending reset.
 * @param mounted the paths that this node's pods have mounted writably since the last call
 */
export async function guardReset(root: string, mounted: readonly string[] = []): Promise<string | undefined> {
  await noteHostPaths(root, mounted)
  const text = await readIfThere(join(root, systemPaths.config, configPaths.reset))
  const objection = await objectionTo(root, parseFlag(text ?? ''))
  if (objection !== undefined) await cancelReset(root)
  return objection
}

async function objectionTo(root: string, request: ResetFlag | undefined): Promise<string | undefined> {
  if (request?.volumes === undefined) return undefined
  const names = (await volumesSince(root, request.level, request.volumes)).map(({ claim }) => claim)
  if (names.length === 0) return undefined
  return `the reset is cancelled, because it would also erase the new data of ${names.join(', ')}: run \`muster machine reset\` again`
}

function parseFlag(text: string): ResetFlag | undefined {
  const request = parseJson(text) as ResetFlag | undefined
  return request?.format === 1 && resetLevels.includes(request.level) ? request : undefined
}

async function removeData(
  root: string,
  { level, left }: ResetFlag,
  notes: string[],
  onChange: OnChange,
): Promise<void> {
  const top = join(root, systemPaths.persistent)
  const etcd = join(top, etcdPath)
  // The etcd data of a member that did not leave is only moved, to a backup.
  if (!left && (await exists(join(etcd, 'etcd')))) {
    for (const path of expendablePaths) await removeContents(join(top, path), onChange)
    const backup = await freePath(join(top, persistentNames.backup, 'etcd'))
    // Where the data were, a directory above them keeps others out.
    await mkdir(dirname(backup), { recursive: true, mode: 0o700 })
    await chmod(dirname(backup), 0o700)
    await rename(etcd, backup)
    await syncDirectory(dirname(backup))
    await syncDirectory(dirname(etcd))
    notes.push(`the etcd data was backed up to ${backup.slice(root.length)}`)
    onChange()
  }
  const kept = level === 'data' ? [persistentNames.backup, persistentNames.binds] : [persistentNames.backup]
  const keptPaths = new Set(kept.map((name) => join(top, name)))
  for (const directory of await bottomUp(top)) {
    for (const name of await namesIn(directory)) {
      const path = join(directory, name)
      // The initrd binds these directories by their paths, so they stay, but empty.
      if (keptPaths.has(path) || (await isBound(top, path))) continue
      await rm(path, { recursive: true, force: true })
      onChange()
    }
    await syncDirectory(directory)
  }
}

/** Leaves a mark that makes the agent cancel, at its next start, the leave request that preceded the reset. */
async function letJoinAgain(installer: InstallerComponents, root: string, onChange: OnChange): Promise<void> {
  if (!(await hasIdentity(root))) return
  await installer.openText(join(root, systemPaths.config, configPaths.state, configPaths.joinsAgain)).save('')
  onChange()
}

async function removeIdentity(root: string, onChange: OnChange): Promise<void> {
  const top = join(root, systemPaths.config)
  for (const name of identityNames) {
    if (name === configPaths.state) {
      // It is bound to /var/lib/muster, so it stays. A machine that was in a cluster must not bootstrap a second one.
      await removeContents(join(top, name), onChange, configPaths.mayBootstrap)
    } else {
      await rm(join(top, name), { recursive: true, force: true })
      onChange()
    }
  }
  await syncDirectory(top)
}

async function removeContents(directory: string, onChange: OnChange, kept?: string): Promise<void> {
  for (const name of await namesIn(directory)) {
    if (name === kept) continue
    await rm(join(directory, name), { recursive: true, force: true })
    onChange()
  }
  await syncDirectory(directory)
}

/** Erases both copies of the partition table, because firmware could restore the first from the second. */
async function eraseInstallation(installer: InstallerComponents, path: string): Promise<void> {
  await using disk = closing(await installer.openDisk(path, 'write'))
  await eraseTables(disk)
}

/** Bound paths and the directories that lead to them, parents first. */
const boundPaths = [
  ...new Set(
    persistentPaths.flatMap((path) => {
      const parts = path.split('/').filter((part) => part !== '')
      return parts.map((_, index) => parts.slice(0, index + 1).join('/'))
    }),
  ),
].toSorted((a, b) => a.split('/').length - b.split('/').length)

async function isBound(top: string, path: string): Promise<boolean> {
  return boundPaths.some((bound) => path === join(top, bound)) && exists(path)
}

/** Directories to empty: bound paths before the directories that lead to them. */
async function bottomUp(top: string): Promise<readonly string[]> {
  const found: string[] = []
  for (const bound of boundPaths.toReversed())
    if (await exists(join(top, bound))) found.push(join(top, bound))
  return (await exists(top)) ? [...found, top] : found
}

async function freePath(wanted: string): Promise<string> {
  for (let number = 1; ; number++) {
    const path = `${wanted}-${number}`
    if (!(await exists(path))) return path
  }
}

async function syncDirectory(path: string): Promise<void> {
  try {
    await syncPath(path)
  } catch (error) {
    if (isMissing(error)) return
    throw new MusterError('ERR_DISK', { disk: path, detail: (error as Error).message }, { cause: error })
  }
}
