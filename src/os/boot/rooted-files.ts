import {
  constants,
  existsSync,
  fchmodSync,
  fchownSync,
  fsyncSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join, posix, resolve } from 'node:path'
import { orElse } from '../../core/model/or-else.ts'
import { openFile } from '../../system/disposable.ts'
import { isCode, isMissing, replaceFileSync } from '../../system/files.ts'
import { savedText } from '../../system/saved-text.ts'
import type { SavedText } from '../../system/saved-text.ts'

// Files of a machine below a root. All calls are synchronous: at boot, the program has nothing else to do meanwhile,
// and the boot waits for it.

/** A path of the machine below its root; `..` does not lead out of it. */
export function under(root: string, path: string): string {
  return root === '' ? path : join(root, posix.normalize(`/${path}`))
}

/** The text of a file. Undefined if it does not exist, or is a directory. */
export function readIfThere(root: string, path: string): string | undefined {
  return bytesIfThere(root, path)?.toString('utf8')
}

/** The text of a hand-edited file, in any common encoding. Undefined if it does not exist, or is a directory. */
export function savedIfThere(root: string, path: string): SavedText | undefined {
  const bytes = bytesIfThere(root, path)
  return bytes && savedText(bytes)
}

export function bytesIfThere(root: string, path: string): Buffer | undefined {
  try {
    return readFileSync(under(root, path))
  } catch (error) {
    if (isMissing(error) || isCode(error, 'EISDIR')) return undefined
    throw error
  }
}

/** The content of a JSON file, unchecked. Undefined if it is missing or damaged. */
export function jsonAt<T>(root: string, path: string): T | undefined {
  return orElse(() => JSON.parse(readIfThere(root, path) ?? '') as T, undefined)
}

export function exists(root: string, path: string): boolean {
  return existsSync(under(root, path))
}

/** Names in a directory, sorted. Empty if it does not exist. */
export function namesIn(root: string, path: string): readonly string[] {
  try {
    return readdirSync(under(root, path)).toSorted()
  } catch (error) {
    if (isMissing(error)) return []
    throw error
  }
}

/** Ids of a user and a group. */
export interface Ids {
  readonly uid: number
  readonly gid: number
}

export interface WriteOptions {
  readonly mode: number
  readonly ids?: Ids | undefined
  /** The file survives a power loss once the call returns. For files on a disk. */
  readonly durable?: boolean
}

/** Replaces a whole file: readers see either the old or the new one. Missing directories above it are created. */
export function writeWhole(
  root: string,
  path: string,
  content: string | Uint8Array,
  options: WriteOptions,
): void {
  const file = under(root, path)
  replace(file, (temporary) => {
    using handle = openFile(temporary, 'wx', options.mode)
    writeFileSync(handle.fd, content)
    own(handle.fd, options)
    if (options.durable === true) fsyncSync(handle.fd)
  })
  if (options.durable === true) syncDirectory(dirname(file))
}

/** Puts a symbolic link in place of what is there. */
export function writeLink(root: string, path: string, target: string): void {
  replace(under(root, path), (temporary) => symlinkSync(target, temporary))
}

function replace(file: string, create: (temporary: string) => void): void {
  mkdirSync(dirname(file), { recursive: true })
  rmSync(`${file}.muster-new`, { force: true })
  replaceFileSync(file, create, `${file}.muster-new`)
}

/** Creates a directory with its mode and owner, and missing ones above it with the defaults. Throws if it is a link. */
export function makeDirectory(root: string, path: string, options: WriteOptions): void {
  // `resolve` removes a trailing slash. With one, a link would be followed in spite of O_NOFOLLOW.
  const directory = resolve(under(root, path))
  mkdirSync(directory, { recursive: true })
  using handle = openFile(directory, constants.O_DIRECTORY | constants.O_NOFOLLOW)
  own(handle.fd, options)
}

/**
 * Sets owner and mode of the open file, not of its path: the owner of the directory above could have put a link there.
 * The umask has reduced the mode of `open`, and a change of owner removes set-uid bits, so the mode is set last.
 */
function own(handle: number, { ids, mode }: WriteOptions): void {
  if (ids !== undefined) fchownSync(handle, ids.uid, ids.gid)
  fchmodSync(handle, mode)
}

function syncDirectory(path: string): void {
  using handle = openFile(path, 'r')
  fsyncSync(handle.fd)
}
