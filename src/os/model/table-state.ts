import type { DiskGeometry, Gpt, GptExtent } from './gpt.ts'
import { decodeGpt, encodeGpt, isProtectiveMbr } from './gpt.ts'

// Who owns a disk, according to its partition table. The copy at its end can survive when another system takes the
// disk: it counts only if nothing else is at the beginning.

/** The partition table, as both ends of a disk show it. */
export type FoundTable =
  /** No copy of a table can be read. */
  | { readonly kind: 'none' }
  /** The first copy is whole, and the first sector leads to it. */
  | { readonly kind: 'whole'; readonly table: Gpt }
  /**
   * Parts of the beginning are missing, and nothing else is in their place, as after a power loss. `missing` completes
   * the table: write each batch, and sync it before the next.
   */
  | { readonly kind: 'cut'; readonly table: Gpt; readonly missing: readonly (readonly GptExtent[])[] }
  /** A copy can be read, but the beginning holds something else: another system has taken the disk. */
  | { readonly kind: 'stale'; readonly table: Gpt }

/** Both ends of a disk: the bytes of its `tableRegions`. */
export interface TableBytes {
  readonly primary: Uint8Array
  readonly backup: Uint8Array
}

/** Looks for a table at both ends of a disk. */
export function findTable({ primary, backup }: TableBytes, disk: DiskGeometry): FoundTable {
  const { sectorBytes } = disk
  const first = decodeGpt(
    primary.subarray(sectorBytes, 2 * sectorBytes),
    primary.subarray(2 * sectorBytes),
    1,
  )
  if (first !== undefined && isProtectiveMbr(primary.subarray(0, sectorBytes)))
    return { kind: 'whole', table: first }
  const lastLba = Math.floor(disk.sizeBytes / sectorBytes) - 1
  const table = first ?? decodeGpt(backup.subarray(-sectorBytes), backup.subarray(0, -sectorBytes), lastLba)
  if (table === undefined) return { kind: 'none' }
  const { protectiveMbr, primaryEntries, primaryHeader } = encodeGpt(table, disk)
  // A readable first copy is not rewritten: other partitioning tools write parts of it differently.
  const batches = first === undefined ? [[protectiveMbr, primaryEntries], [primaryHeader]] : [[protectiveMbr]]
  const missing = batches.map((batch) =>
    batch.filter((part) => compareExtent(primary, part, sectorBytes) !== 'whole'),
  )
  const isForeign = missing.flat().some((part) => compareExtent(primary, part, sectorBytes) === 'foreign')
  if (isForeign) return { kind: 'stale', table }
  return { kind: 'cut', table, missing: missing.filter((batch) => batch.length > 0) }
}

/** What is in the place of an extent: the extent, part of it with zeroes where sectors are missing, or something else. */
function compareExtent(
  disk: Uint8Array,
  { offset, bytes }: GptExtent,
  sectorBytes: number,
): 'whole' | 'unwritten' | 'foreign' {
  let state: 'whole' | 'unwritten' = 'whole'
  for (let at = 0; at < bytes.byteLength; at += sectorBytes) {
    const found = disk.subarray(offset + at, offset + at + sectorBytes)
    const wanted = bytes.subarray(at, at + sectorBytes)
    if (found.every((byte, index) => byte === wanted[index])) continue
    if (found.some((byte) => byte !== 0)) return 'foreign'
    state = 'unwritten'
  }
  return state
}
