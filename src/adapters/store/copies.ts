import { join } from 'node:path'
import { isCode } from '../../system/files.ts'
import type { FileSystem } from './file-system.ts'

/** A copy of a file that is of no use. */
export type BadCopy = { readonly kind: 'missing' } | { readonly kind: 'damaged'; readonly detail: string }

/** Reads both copies of a file. One that the disk cannot read counts as damaged if the other is valid. */
export async function readCopies<T extends { readonly kind: string }>(
  fileSystem: FileSystem,
  directory: string,
  names: readonly string[],
  decode: (file: Uint8Array | undefined) => T,
): Promise<readonly (T | BadCopy)[]> {
  const failures: unknown[] = []
  const copies: (T | BadCopy)[] = []
  for (const name of names) {
    try {
      copies.push(decode(await fileSystem.read(join(directory, name))))
    } catch (error) {
      if (!isCode(error, 'EIO')) throw error
      failures.push(error)
      copies.push({ kind: 'damaged', detail: 'the disk cannot read it (EIO)' })
    }
  }
  // The cause may be a loose cable, which must not cost a node its identity.
  if (failures.length > 0 && !copies.some((copy) => copy.kind === 'valid')) throw failures[0]
  return copies
}

/** Where a new version of a copy is written before it takes the place of the old one. */
export const temporary = (name: string): string => `${name}.tmp`

/** Replaces a copy by the version that was written and synced beside it. Durable when this resolves. */
export async function putInPlace(fileSystem: FileSystem, directory: string, name: string): Promise<void> {
  const path = join(directory, name)
  await fileSystem.rename(temporary(path), path)
  await fileSystem.syncDirectory(directory)
}
