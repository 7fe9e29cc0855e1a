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
      copies.push({ kind: 'damaged', detail: 'I/O error (EIO)' })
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

/** The two copies of the state document, in the order in which they are written. */
export const copyNames = ['a.state', 'b.state'] as const

/** The two copies of the log of certified headers. Versions before the second one read and write only the first. */
export const chainNames = ['chain.log', 'chain.copy'] as const

/** Names of files that were set aside, for example `a.state.damaged-1`. */
export const asideName = /\.(damaged|cloned)-\d+$/

/**
 * Renames the files of a state, documents first, since the chain alone is not an identity. Deletes nothing: an operator
 * may be able to recover more from the files.
 */
export async function setAside(
  fileSystem: FileSystem,
  directory: string,
  why: 'damaged' | 'cloned',
): Promise<void> {
  const names = await fileSystem.list(directory)
  let number = 1
  while (names.some((name) => name.endsWith(`.${why}-${number}`))) number += 1
  for (const group of [copyNames, chainNames]) {
    for (const name of group.filter((file) => names.includes(file))) {
      await fileSystem.rename(join(directory, name), join(directory, `${name}.${why}-${number}`))
    }
    // The documents must be gone durably before the chain is: a document without its chain looks damaged.
    await fileSystem.syncDirectory(directory)
  }
}
