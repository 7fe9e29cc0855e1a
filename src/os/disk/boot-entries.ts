import { mkdir, open, readdir, rename, rm, stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import type { RunProgram } from '../../core/ports.ts'
import type { BootEntries } from '../ports.ts'
import { MusterError } from '../../errors/index.ts'
import { exists, syncPath } from '../../system/files.ts'

/** Sync after this many bytes. A larger backlog would block other users of the disk for seconds. */
const unsyncedBytesMax = 8 * 1_024 * 1_024

export interface BootEntriesInit {
  /** The directory on the mounted ESP. */
  readonly directory: string
}

/** Port `BootEntries` on a mounted file system. Throws ERR_ESP_FULL, ERR_DISK. */
export function createBootEntries(
  { run }: { readonly run: RunProgram },
  { directory }: BootEntriesInit,
): BootEntries {
  const written = new Set<string>()
  const path = (name: string): string => {
    if (name.includes('/') || name === '' || name.startsWith('.'))
      throw new TypeError(`invalid boot entry name: ${name}`)
    return join(directory, name)
  }
  return {
    list: () =>
      guarded(directory, async () => {
        await mkdir(directory, { recursive: true })
        const names = await readdir(directory)
        return Promise.all(
          names.toSorted().map(async (name) => ({ name, bytes: (await stat(path(name))).size })),
        )
      }),
    freeBytes: () =>
      guarded(directory, async () => {
        const { bavail, bsize } = await statfs(directory)
        return bavail * bsize
      }),
    read: (name, bytesMax = Number.MAX_SAFE_INTEGER, offset = 0) =>
      guarded(directory, async () => {
        await using file = await open(path(name), 'r')
        const { size } = await file.stat()
        const bytes = Buffer.alloc(Math.max(0, Math.min(size - offset, bytesMax)))
        await file.read(bytes, 0, bytes.length, offset)
        return bytes
      }),
    write: (name, content) =>
      guarded(directory, async () => {
        await mkdir(directory, { recursive: true })
        await using file = await open(path(name), 'w')
        written.add(name)
        let unsyncedBytes = 0
        for await (const chunk of content) {
          await file.writeFile(chunk)
          unsyncedBytes += chunk.byteLength
          if (unsyncedBytes < unsyncedBytesMax) continue
          await file.datasync()
          unsyncedBytes = 0
        }
      }),
    rename: (from, to) =>
      guarded(directory, async () => {
        if (await exists(path(to))) throw new Error(`${to} already exists`)
        await rename(path(from), path(to))
        written.delete(from)
        // On FAT, the new name points to the data only after the file itself is synced.
        written.add(to)
      }),
    remove: (name) =>
      guarded(directory, async () => {
        await rm(path(name))
        written.delete(name)
      }),
    sync: () =>
      guarded(directory, async () => {
        for (const name of written) await syncPath(path(name))
        await syncPath(directory)
        for (const name of written) await uncache(run, path(name))
        written.clear()
      }),
  }
}

/**
 * Drops a file from the kernel's cache, so that it is read back from the disk. Other files stay cached: etcd and k3s run
 * from it, and would stand still while they are read again. If this fails, the file may be read back from memory.
 */
export async function uncache(run: RunProgram, path: string): Promise<void> {
  await run(['dd', `if=${path}`, 'iflag=nocache', 'count=0']).catch(() => undefined)
}

/** Turns the errors of the ESP's file system into ERR_ESP_FULL and ERR_DISK. */
export async function guarded<T>(directory: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    if (error instanceof MusterError) throw error
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'ENOSPC') throw new MusterError('ERR_ESP_FULL', { detail: message }, { cause: error })
    throw new MusterError('ERR_DISK', { disk: directory, detail: message }, { cause: error })
  }
}
