import {
  accessSync,
  constants,
  existsSync,
  readFile,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs'
import { chmod, mkdir, open, readdir, rename, rm, stat, utimes } from 'node:fs/promises'
import { dirname } from 'node:path'
import { promisify } from 'node:util'

// File helpers: reads treat a missing path as empty, and writes survive a power loss.

/** Whether an error is the system's own, with one of these codes. */
export function isCode(error: unknown, ...codes: readonly string[]): boolean {
  return error instanceof Error && 'code' in error && codes.includes(String(error.code))
}

/** Whether an error says that there is no such path. */
export function isMissing(error: unknown): boolean {
  return isCode(error, 'ENOENT', 'ENOTDIR')
}

export async function exists(path: string): Promise<boolean> {
  return (await unlessMissing(stat(path))) !== undefined
}

/** The agent polls many small files, and this is cheaper than the file handles of `node:fs/promises`. */
const readWhole = promisify(readFile)

/** The text of a file, or undefined where there is none. */
export async function readIfThere(path: string): Promise<string | undefined> {
  return unlessMissing(readWhole(path, 'utf8'))
}

/** Sorted names in a directory; none where it does not exist. */
export async function namesIn(path: string): Promise<readonly string[]> {
  return ((await unlessMissing(readdir(path))) ?? []).toSorted()
}

export async function unlessMissing<T>(work: Promise<T>): Promise<T | undefined> {
  try {
    return await work
  } catch (error) {
    if (isMissing(error)) return undefined
    throw error
  }
}

/** Makes the bytes of a file, or the names in a directory, survive a power loss. */
export async function syncPath(path: string): Promise<void> {
  // Windows flushes only what is open for writing, and no directory.
  const isWindows = process.platform === 'win32'
  if (isWindows && !(await isFile(path))) return
  await using file = await open(path, isWindows ? 'r+' : 'r')
  await file.sync()
}

/** Lets `write` make a temporary file, which takes the place of `path` only if that succeeds. It syncs nothing. */
export async function replaceFile<T>(
  path: string,
  write: (temporary: string) => Promise<T>,
  temporary = `${path}.part`,
): Promise<T> {
  try {
    const result = await write(temporary)
    await rename(temporary, path)
    return result
  } catch (error) {
    // A leftover temporary file could hold a secret.
    await rm(temporary, { force: true }).catch(() => undefined)
    throw error
  }
}

export function replaceFileSync(
  path: string,
  write: (temporary: string) => void,
  temporary = `${path}.part`,
): void {
  try {
    write(temporary)
    renameSync(temporary, path)
  } catch (error) {
    if (existsSync(temporary)) rmSync(temporary)
    throw error
  }
}

/** Writes a file so that after a crash it is either complete or unchanged. Creates its directory. */
export async function writeDurably(path: string, content: string | Uint8Array, mode: number): Promise<void> {
  await makeDirectory(dirname(path))
  await replaceFile(path, (temporary) => writeSynced(temporary, content, mode), `${path}.muster-new`)
  await syncPath(dirname(path))
}

async function writeSynced(path: string, content: string | Uint8Array, mode: number): Promise<void> {
  await using file = await open(path, 'w', mode)
  await file.chmod(mode)
  await file.writeFile(content)
  await file.sync()
}

/** Creates the missing directories of a path. They are world-readable, like those of k3s, regardless of the umask. */
export async function makeDirectory(path: string): Promise<void> {
  const first = await mkdir(path, { recursive: true })
  if (first === undefined) return
  for (let made = path; made.length >= first.length; made = dirname(made)) await chmod(made, 0o755)
}

/** Says that other users can read a file. */
export interface Exposure {
  /** Who they are, in words. */
  readonly readers: string
  /** How to keep them out, a sentence. */
  readonly remedy: string
}

/**
 * Who can read a file besides root, us and the group of its owner. Undefined: nobody, also because of a directory above
 * it, or there is no such file.
 */
export function exposureOf(path: string): Exposure | undefined {
  // Windows has access lists, which the mode does not show.
  if (process.platform === 'win32') return undefined
  try {
    const { uid, mode } = statSync(path)
    // Under sudo, the calling user's files count as our own.
    if (![0, process.getuid?.(), Number(process.env['SUDO_UID'] ?? 0)].includes(uid))
      return { readers: `the user ${uid}`, remedy: `Run \`chown root ${path}\`.` }
    if ((mode & 0o004) === 0) return undefined
    for (let place = realpathSync(path); place !== '/';) {
      place = dirname(place)
      if ((statSync(place).mode & 0o001) === 0) return undefined
    }
    return { readers: 'every user of this machine', remedy: `Run \`chmod 600 ${path}\`.` }
  } catch {
    return undefined
  }
}

export function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}

export async function isFile(path: string): Promise<boolean> {
  return stat(path).then(
    (status) => status.isFile(),
    () => false,
  )
}

/** The text of a file; undefined if it cannot be read for any reason, as is normal in /proc and /sys. */
export function readIfPossible(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return undefined
  }
}

/** Up to `length` bytes of a file. */
export async function readPart(path: string, offset: number, length: number): Promise<Buffer> {
  await using file = await open(path, 'r')
  const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, offset)
  return buffer.subarray(0, bytesRead)
}

/** Why the file system of a directory takes no writes at all; undefined if it does, or if the directory is missing. */
export async function writeFailureOf(directory: string): Promise<string | undefined> {
  try {
    const { atime, mtime } = await stat(directory)
    await utimes(directory, atime, mtime)
    return undefined
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    return code === 'EROFS' || code === 'EIO'
      ? `Cannot write ${directory}: the disk is read-only or fails (${code}).`
      : undefined
  }
}
