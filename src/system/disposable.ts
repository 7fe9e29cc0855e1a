import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs'

// Resources for `using`, which releases them at the end of the block.

export function openFile(path: string, flags: string | number, mode?: number): Disposable & { fd: number } {
  const fd = openSync(path, flags, mode)
  return { fd, [Symbol.dispose]: () => closeSync(fd) }
}

/** A new directory whose path begins with `prefix`. It is removed with its content. */
export function scratchDirectory(prefix: string): Disposable & { path: string } {
  const path = mkdtempSync(prefix)
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true, force: true }) }
}

/** The same object, for `await using`. */
export function closing<T extends { close(): Promise<void> | void }>(resource: T): T & AsyncDisposable {
  return Object.assign(resource, { [Symbol.asyncDispose]: async () => resource.close() })
}
