import { statSync } from 'node:fs'
import { readIfThere } from './files.ts'

/** Two writes within one tick of a file system's clock leave the same times. FAT has the longest tick. */
const tickMs = 2_000
const filesMax = 256

/** `text` is known once the file has looked the same for a tick. */
const files = new Map<
  string,
  { readonly version: string; readonly since: number; text?: string | undefined }
>()

/** `readIfThere` for a small file on a disk that is read again and again. While it is unchanged, that takes one call. */
export async function readPolled(path: string): Promise<string | undefined> {
  // The kernel has the inode of a polled file in memory. Node's thread pool would cost several times the call.
  const status = statSync(path, { throwIfNoEntry: false })
  if (status === undefined) return void files.delete(path)
  const version = [status.dev, status.ino, status.size, status.mtimeMs, status.ctimeMs].join()
  const [known, now] = [files.get(path), performance.now()]
  if (known?.version === version)
    return now - known.since < tickMs ? readIfThere(path) : (known.text ??= await readIfThere(path))
  if (files.size >= filesMax) files.clear()
  files.set(path, { version, since: now })
  return readIfThere(path)
}
