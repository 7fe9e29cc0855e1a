import { open } from 'node:fs/promises'
import { readPart } from './files.ts'

// How many machines an ISO has given the right to bootstrap. It stands in the field "application use" of the primary volume
// descriptor (ECMA-119, 8.4.32), behind the pointer to the applications, so it changes no file and no signature.

export const countField: { readonly offset: number; readonly bytes: number } = {
  offset: 16 * 2_048 + 883 + 64,
  bytes: 32,
}

/** More than any site waits for. */
export const usedUp = 1_000_000

export async function countOn(iso: string): Promise<number> {
  const field = await readPart(iso, countField.offset, countField.bytes).catch(() => '')
  return Number(/^muster installed (\d+) /.exec(field.toString())?.[1] ?? 0)
}

/** Returns false if this is no ISO, and rejects if it cannot be written. */
export async function noteCount(iso: string, count: number): Promise<boolean> {
  if ((await readPart(iso, 16 * 2_048 + 1, 5)).toString() !== 'CD001') return false
  await using file = await open(iso, 'r+')
  await file.write(`muster installed ${count}`.padEnd(countField.bytes), countField.offset)
  await file.sync()
  return true
}
