import { chmod, mkdir, open, readdir, readFile, rename, rm, stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { describeErrno } from '../../errors/errno.ts'
import { MusterError } from '../../errors/index.ts'
import { isCode, syncPath } from '../../system/files.ts'
import { acquireLock, type Lock } from '../../system/file-lock.ts'

/**
 * The few file system calls that the store makes, so that a test can stop the machine at every one of them.
 * Failures are Node's own errors with their `code`.
 */
export interface FileSystem {
  /** Makes a directory that only its owner can use (0700), or makes an existing one so. */
  ensureDirectory(path: string): Promise<void>
  /** Names in a directory. */
  list(path: string): Promise<readonly string[]>
  /** The whole file, or undefined where there is none. */
  read(path: string): Promise<Uint8Array | undefined>
  /** Makes or replaces a file (0600). Its bytes, not yet its name, are durable when it resolves. */
  writeSynced(path: string, bytes: Uint8Array): Promise<void>
  /** Cuts the file at `offset` and appends. Creates it if necessary (0600). The bytes are durable when it resolves. */
  appendSynced(path: string, offset: number, bytes: Uint8Array): Promise<void>
  /** Replaces `to` in one step. Not durable before `syncDirectory`. */
  rename(from: string, to: string): Promise<void>
  /** Removes a file if it is there. */
  remove(path: string): Promise<void>
  /** Makes the names in a directory durable. */
  syncDirectory(path: string): Promise<void>
  /** Takes a lock. If another process holds it, resolves with that process's id (0: unknown). */
  lock(path: string): Promise<Lock | { readonly heldBy: number }>
}

/** The real file system. */
export const nodeFileSystem: FileSystem = {
  async ensureDirectory(path) {
    await makeDirectory(resolve(path), 0o700)
    if (!(await stat(path)).isDirectory()) {
      throw Object.assign(new Error(`not a directory: ${path}`), { code: 'ENOTDIR' })
    }
    await chmod(path, 0o700)
  },
  list: (path) => readdir(path),
  async read(path) {
    try {
      return await readFile(path)
    } catch (error) {
      if (isCode(error, 'ENOENT')) return undefined
      throw error
    }
  },
  async writeSynced(path, bytes) {
    await using file = await open(path, 'w', 0o600)
    await file.writeFile(bytes)
    await file.sync()
  },
  async appendSynced(path, offset, bytes) {
    // `a` would write at the end, wherever a torn write left that.
    await using file = await openOrMake(path)
    await file.truncate(offset)
    let written = 0
    while (written < bytes.length) {
      const result = await file.write(bytes, written, bytes.length - written, offset + written)
      written += result.bytesWritten
    }
    await file.sync()
  },
  rename,
  remove: (path) => rm(path, { force: true }),
  syncDirectory: syncPath,
  lock: acquireLock,
}

/**
 * Makes a directory and the missing ones above it, and syncs the name of each: an identity must not vanish with its
 * directory. (Node's own recursive mkdir does not sync. It also loops forever if a filesystem answers ENOENT although
 * the parent exists, as /proc does.)
 */
async function makeDirectory(path: string, mode: number): Promise<void> {
  const parent = dirname(path)
  try {
    await mkdir(path, { mode })
  } catch (error) {
    if (isCode(error, 'EEXIST')) return
    if (!isCode(error, 'ENOENT') || parent === path) throw error
    await makeDirectory(parent, 0o755)
    await mkdir(path, { mode })
  }
  await syncPath(parent)
}

async function openOrMake(path: string): ReturnType<typeof open> {
  try {
    return await open(path, 'r+')
  } catch (error) {
    if (!isCode(error, 'ENOENT')) throw error
    return open(path, 'wx+', 0o600)
  }
}

/** Turns the error of a file system call into one that names the directory and what to do. */
export function stateError(directory: string, error: unknown): MusterError {
  if (error instanceof MusterError) return error
  if (isCode(error, 'ENOSPC', 'EDQUOT')) {
    return new MusterError('ERR_STATE_FULL', { path: directory }, { cause: error })
  }
  return new MusterError(
    'ERR_STATE_UNREADABLE',
    { path: directory, detail: describeErrno(error) },
    { cause: error },
  )
}
